"""Word why none of some nodes is meant for a pod, with only the constraints that rule any of them out."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.selectors import required_node_affinity
from kschedctl.whatif.own_nodes import NodeDemands, is_in_service

_NO_DEMANDS = NodeDemands(PodSpec(), "", (), ())


def unmet_demands(demands: NodeDemands, nodes: Sequence[Node], possessive: str) -> str:
    """Return the predicate of a clause that starts with "no other node", such as `has nvidia.com/gpu`.

    A constraint that rules out all nodes is named alone. `possessive` is `its` or `their`.
    """
    if not nodes:
        return "exists"
    predicates = []
    for predicate, is_met in _constraints(demands, possessive):
        if not any(map(is_met, nodes)):
            return predicate
    for predicate, is_met in _constraints(demands, possessive):
        if len(remaining := list(filter(is_met, nodes))) < len(nodes):
            predicates.append(predicate)
        nodes = remaining
    return " and ".join(predicates)


def _constraints(demands: NodeDemands, possessive: str) -> Iterator[tuple[str, Callable[[Node], bool]]]:
    only = partial(replace, _NO_DEMANDS)
    affinity_count = int(required_node_affinity(demands.spec) is not None)
    yield f"matches {possessive} nodeName", only(pinned_node=demands.pinned_node).selects
    for resource in demands.extended_resources:
        yield f"has {resource}", only(extended_resources=(resource,)).selects
    yield f"matches {possessive} nodeSelector", only(spec=demands.spec).selects
    yield f"matches {possessive} node affinity", only(affinities=demands.affinities[:affinity_count]).selects
    yield f"can reach {possessive} volumes", only(affinities=demands.affinities[affinity_count:]).selects
    yield (
        f"has only taints that {possessive} tolerations cover",
        lambda node: not demands.reserving_taints(node.spec.taints),
    )
    yield "is in service", is_in_service
