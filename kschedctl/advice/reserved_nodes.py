"""Reserve new nodes for a few pods, where other pods would take ordinary ones first."""

from __future__ import annotations

from dataclasses import replace

from kschedctl.advice.fix import Fix
from kschedctl.advice.question import Failures
from kschedctl.causes.pools.new_node_fixes import add_nodes_text
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.causes.steps.step import ChangeStep
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.tracked_pod import pod_count
from kschedctl.whatif.changes.changes import AddNode, TaintNodes

_KEY = "dedicated"
_MAX_NODES_PER_POD = 2
_MAX_VALUE_LENGTH = 63


def reserved_node_step(ordinary: Fix, failures: Failures) -> ChangeStep | None:
    """Return one tainted node for each pod of a single workload, if it takes far more of the `ordinary` ones."""
    additions = [change for change in ordinary.changes if isinstance(change, AddNode)]
    count = pod_count(failures.pods)
    keys = {pod.workload for pod in failures.pods}
    if len(keys) != 1 or len(additions) < len(ordinary.changes):
        return None
    if sum(addition.count for addition in additions) <= _MAX_NODES_PER_POD * count:
        return None
    (key,) = keys
    source = failures.definitions.cluster.find(Node, additions[0].like)
    if source is None or len(key.name) > _MAX_VALUE_LENGTH or _is_in_use(key.name, source, failures):
        return None
    # With NoSchedule, the nodes would lack the DaemonSets that do not tolerate it.
    taint = Taint(key=_KEY, value=key.name, effect="PreferNoSchedule")
    by_zone = {addition.labels.get(ZONE): addition for addition in additions if addition.like == source.name}
    counts = [len(range(index, count, len(by_zone))) for index in range(len(by_zone))]
    zone_counts = (f"{own} in {zone}" for zone, own in zip(by_zone, counts, strict=True) if zone and own)
    zones = f" ({zone_text})" if (zone_text := ", ".join(zone_counts)) else ""
    changes = (
        *(
            replace(addition, count=own_count, labels={**addition.labels, _KEY: key.name})
            for addition, own_count in zip(by_zone.values(), counts, strict=True)
            if own_count
        ),
        TaintNodes(f"{_KEY}={key.name}", taint),
    )
    return ChangeStep(
        FixKind.NEW_NODE,
        f"{add_nodes_text(source, count)}{zones}, with label and taint {taint}",
        changes=changes,
        consequence="That adds cost. Without the taint, other pods take the new nodes first.",
    )


def _is_in_use(value: str, source: Node, failures: Failures) -> bool:
    """Return whether the label would replace that of the copied node, or select an existing node."""
    nodes = failures.definitions.cluster.nodes
    return _KEY in source.metadata.labels or any(node.metadata.labels.get(_KEY) == value for node in nodes)
