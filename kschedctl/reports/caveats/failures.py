"""Caveats about the simulated loss of any node or zone."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.phrases import names_text
from kschedctl.reports.model import Caveat
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.nodes import UNREACHABLE, tolerates_forever
from kschedctl.simulation.replacement import running_pod
from kschedctl.volumes.attached_elsewhere import ClaimUsers
from kschedctl.whatif.changes.utilization import ZONE_KEYS, is_reserved
from kschedctl.whatif.disruption.survival import Survival
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads.succession import is_replaced_once_gone


def failure_caveats(run: SimulationResult, survival: Survival, pods: Sequence[PodRecord]) -> Iterator[Caveat]:
    """Yield what surviving a failure does not cover. `pods` are the bound pods, except DaemonSet and static pods."""
    nodes = [node for node in run.world.nodes if not is_reserved(node)] if survival.zones else []
    unlabeled = [node.name for node in nodes if node.metadata.first_label(ZONE_KEYS) is None]
    if 0 < len(unlabeled) < len(nodes):
        message = f"no {ZONE_KEYS[0]} label on {names_text(unlabeled)}; such nodes keep running in every zone failure"
        yield Caveat(code="nodes-without-zone", message=message, may_change_answer=True)

    unreachable = survival.mode is FailMode.UNREACHABLE
    lost, attached, users = [], [], ClaimUsers(run.session.cluster) if unreachable else None
    for record in pods:
        if record.pod_class.controller is None or (
            unreachable and tolerates_forever(record.pod.spec, UNREACHABLE)
        ):
            lost.append(record.full_name)
        elif (
            users is not None
            and users.attached_elsewhere(record, -1)
            and not is_replaced_once_gone(running_pod(record.pod, ""), run.world.find)
        ):
            attached.append(record.full_name)
    if lost:
        cause = "no controller" + (
            ", or an unlimited toleration for unreachable nodes" if unreachable else ""
        )
        message = f"{names_text(sorted(lost))} would not be replaced after a node failure ({cause})"
        yield Caveat(code="pods-not-replaced", message=message, may_change_answer=False)
    if attached:
        message = (
            f"a replacement for {names_text(sorted(attached))} cannot start while its ReadWriteOnce volume is "
            "attached to the unreachable node (Multi-Attach)"
        )
        yield Caveat(code="multi-attach", message=message, may_change_answer=True)
