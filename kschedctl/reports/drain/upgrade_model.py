"""The data model of a node pool upgrade."""

from __future__ import annotations

from typing import Annotated

from kschedctl.objects.reporting.report_object import ReportObject, doc


class UpgradePoolReport(ReportObject, frozen=True, kw_only=True):
    """A node pool and its upgrade settings."""

    name: Annotated[str, doc("The pool name. Empty for nodes without a pool label.")]
    strategy: Annotated[str, doc("The simulated procedure: eks, gke, aks, openshift or generic.")]
    nodes: Annotated[int, doc("The number of selected nodes.")]
    max_surge: Annotated[int, doc("The surge in nodes, after applying defaults and percentages.")]
    max_unavailable: Annotated[int, doc("The unavailable nodes, after applying defaults and percentages.")]


class UpgradeNode(ReportObject, frozen=True):
    """A node that an upgrade adds or drains."""

    name: Annotated[str, doc("Name.")]
    zone: Annotated[str | None, doc("Zone, if known.")]


class UpgradeStepReport(ReportObject, frozen=True, kw_only=True):
    """One drain of an upgrade."""

    pool: Annotated[str, doc("The pool name.")]
    added: Annotated[list[UpgradeNode], doc("The surge nodes that are added before the drain.")]
    drained: Annotated[list[UpgradeNode], doc("The drained nodes.")]
    removes_surge: Annotated[bool, doc("Whether the drained nodes are temporary surge nodes.")]
    evicted: Annotated[int, doc("The number of evicted pods.")]
    waves: Annotated[int, doc("The number of eviction waves.")]


class UpgradeReport(ReportObject, frozen=True, kw_only=True):
    """The course of a node pool upgrade."""

    pools: Annotated[list[UpgradePoolReport], doc("The pools, in the order in which they are upgraded.")]
    total_steps: Annotated[int, doc("The number of steps of the complete upgrade.")]
    steps: Annotated[list[UpgradeStepReport], doc("The steps, up to the first that fails.")]
    blocked_step: Annotated[
        int | None, doc("The first step that is blocked or leaves pods without a node, from 1. Null if none.")
    ]
    consequence: Annotated[str, doc("What the platform does at that step, if known.")]
    smallest_surge: Annotated[
        int | None, doc("The smallest --max-surge that worked in a simulation. Null if none was found.")
    ]
    other_blocking_pdbs: Annotated[
        list[str], doc("Other PDBs that refuse an eviction from the pools before a failed upgrade starts.")
    ]
    karpenter_blockers: Annotated[list[str], doc("What keeps Karpenter from starting the blocked step.")] = []
