"""The preemption section of the `explain` report."""

from __future__ import annotations

from typing import Annotated

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.model import Code


class Victim(ReportObject, frozen=True, kw_only=True):
    """A pod that would be evicted."""

    namespace: Annotated[str, doc("Namespace.")]
    name: Annotated[str, doc("Name.")]
    priority: Annotated[int, doc("Priority.")]
    breaks_budget: Annotated[bool, doc("Whether its eviction violates a PodDisruptionBudget.")]
    unmanaged: Annotated[bool, doc("Whether it has no controller to recreate it.")] = False
    controller_kind: Annotated[str, doc("The kind of its controller. Empty if it has none.")] = ""


class SparedPod(ReportObject, frozen=True, kw_only=True):
    """A pod that a PodDisruptionBudget keeps from being the victim."""

    pod: Annotated[str, doc("namespace/name.")]
    node: Annotated[str, doc("Its node.")]
    priority: Annotated[int, doc("Priority.")]
    pdb: Annotated[str, doc("namespace/name of the PDB.")]


class PreemptionCandidate(ReportObject, frozen=True, kw_only=True):
    """A node on which the pod fits after preemption."""

    node: Annotated[str, doc("Name of the node.")]
    victims: Annotated[list[Victim], doc("The most important first.")]
    pdb_violations: Annotated[int, doc("Number of victims whose eviction violates a PDB.")]
    lost_by: Annotated[str | None, doc("The criterion on which it lost. Null if it can be chosen.")]


class PreemptionFailure(ReportObject, frozen=True, kw_only=True):
    """A node on which the pod does not fit even without lower-priority pods."""

    node: Annotated[str, doc("Name of the node.")]
    plugin: Annotated[str, doc("The plugin that still rejects it. Empty if there are no victims.")]
    code: Annotated[Code, doc("Its code.")]
    reasons: Annotated[list[str], doc("Its reasons.")]


class PreemptionReport(ReportObject, frozen=True, kw_only=True):
    """The preemption result for an unschedulable pod."""

    eligible: Annotated[bool, doc("Whether the pod may preempt at all.")]
    nominated: Annotated[str | None, doc("The nominated node.")]
    chosen: Annotated[list[str], doc("The best candidates, any of which may be nominated.")]
    candidates: Annotated[list[PreemptionCandidate], doc("Nodes on which preemption helps. Empty with -q.")]
    failed: Annotated[
        list[PreemptionFailure], doc("Nodes on which preemption was tried and does not help. Empty with -q.")
    ]
    message: Annotated[str, doc("kube-scheduler's message if no node is nominated.")]
    spared: Annotated[list[SparedPod], doc("Up to two protected pods of lower priority than a victim.")] = []
