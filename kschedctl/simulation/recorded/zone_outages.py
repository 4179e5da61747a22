"""The zones that the input shows to be down. A node that is launched there is unlikely to join."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final

from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.objects.karpenter import NodeClaim
from kschedctl.objects.node import Node, is_unreachable
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.recorded.records import loaded_records

_USUAL_REGISTRATION: Final = 300
"""The seconds after which a node that has not joined counts as a sign of an outage."""


def failed_zones(nodes: Sequence[Node], late_claims: Iterable[NodeClaim] = ()) -> set[str]:
    """Return the zones whose nodes are all unreachable, while other nodes work.

    One dead node says nothing about its zone, unless one of the `late_claims` has not joined there either.
    """
    signs = Counter(node.metadata.labels.get(ZONE) for node in nodes if is_unreachable(node))
    if not signs:
        return set()
    working_zones = {node.metadata.labels.get(ZONE) for node in nodes if not is_unreachable(node)}
    if not working_zones:
        return set()
    signs.update(signs.keys() & {claim.metadata.labels.get(ZONE) for claim in late_claims})
    return {zone for zone, count in signs.items() if zone and count > 1 and zone not in working_zones}


def zones_down_in(loaded: LoadedCluster) -> set[str]:
    """Return the zones that are down in a cluster before any change."""

    def find_zones() -> set[str]:
        nodes = [obj for obj in loaded.objects if type(obj) is Node]
        return failed_zones(nodes, _late_claims(loaded))

    return loaded.cached(zones_down_in, find_zones)


def _late_claims(loaded: LoadedCluster) -> Iterable[NodeClaim]:
    records = loaded_records(loaded)
    for claim in records.store.all(NodeClaim):
        if not claim.status.node_name and records.is_older(_USUAL_REGISTRATION, claim.metadata.creation_timestamp):
            yield claim
