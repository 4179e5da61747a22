"""Decide whether a recorded failure of a NodePool says anything about the nodes that it launches after a change."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.autoscaling.karpenter.requirements import build_terms
from kschedctl.autoscaling.results import NewNode
from kschedctl.objects.karpenter import Ec2NodeClass, NodePool
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.records import Record
from kschedctl.simulation.store import Store

_ACCOUNT_LIMITS: Final = ("LimitExceeded", "MaxSpotInstanceCountExceeded")
"""EC2's errors for quotas, which span instance types and zones."""


def is_about_other_nodes(record: Record, nodes: Sequence[NewNode], loaded: Store, pool: NodePool | None) -> bool:
    """Return whether a NodePool, as it was when it failed, could have launched none of its new nodes.

    Args:
        record: The failure.
        nodes: The new nodes of the pool.
        loaded: The cluster that has the record.
        pool: The NodePool after the change.
    """
    loaded_pool = pool and loaded.find(NodePool, pool.name)
    if not (pool and loaded_pool and nodes) or any(error in record.message for error in _ACCOUNT_LIMITS):
        return False
    template = loaded_pool.spec.template
    if record.event is None or "NodeClass" in record.text:  # as for a bad image or role, which no other zone repairs
        return template.spec.node_class_ref != pool.spec.template.spec.node_class_ref
    terms = build_terms(None, template.spec.requirements)
    node_class = loaded.find(Ec2NodeClass, template.spec.node_class_ref.name) or Ec2NodeClass()
    zones = {subnet.zone for subnet in node_class.status.subnets}

    def was_excluded(labels: dict[str, str]) -> bool:
        lacked_subnet = bool(zones) and ZONE in labels and labels[ZONE] not in zones
        return lacked_subnet or any(key in labels and labels[key] not in values for key, values in terms)

    return all(was_excluded(node.node.metadata.labels) for node in nodes)
