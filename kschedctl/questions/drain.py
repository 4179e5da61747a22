"""The Python API of `drain`: whether nodes can be drained safely.

    from kschedctl import Cluster, DrainQuestion, drain

    answer = drain(Cluster.load("prod.json.gz"), DrainQuestion(nodes=["n4"]))
    print(answer.possible, answer.waves)

The result is a `kschedctl.reports.drain.model.Drain`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.findings.required_kinds import Effects
from kschedctl.findings.subjects import (
    DrainedNodes,
    UpgradedPools,
)
from kschedctl.objects.selectors import Selector
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.group_advice import with_suggestions
from kschedctl.questions.inspectors import add_suggestions, inspector
from kschedctl.questions.options import SimulationOptions
from kschedctl.questions.prepared import PreparedSimulation
from kschedctl.reports.drain.build import drain_report
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.drain.scale_down import scale_down_report
from kschedctl.reports.upgrade.build import with_upgrade
from kschedctl.simulation.controllers.node_drainer import DrainOptions
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.targets import parse_selector
from kschedctl.whatif.disruption.after_removal import after_removal
from kschedctl.whatif.disruption.drain import DrainPlan
from kschedctl.whatif.disruption.drain import drain as drain_nodes
from kschedctl.whatif.disruption.scale_down.nodes import check_scale_down
from kschedctl.whatif.disruption.upgrade import UpgradePlan
from kschedctl.whatif.disruption.upgrade_search import simulate_upgrade
from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings


class DrainQuestion(SimulationOptions, frozen=True, kw_only=True):
    """Options for `drain`, in addition to those of `SimulationOptions`.

    Attributes:
        nodes: The nodes to drain, by name or label selector.
        force: Delete pods that have no controller.
        timeline: Include the event log in the report.
        pod_selector: A label selector for the pods to evict. Empty selects all.
        disable_eviction: Delete pods without checking PodDisruptionBudgets.
        grace_period: Seconds that each pod takes to terminate. If negative, the pod's own value applies.
        timeout: Add a caveat if the drain may take longer than this many seconds.
        skip_wait_for_delete_timeout: If positive, do not wait for pods that are stuck terminating.
        upgrade: Replace the nodes batch by batch, as a node pool upgrade does. If None, drain them all at once.
    """

    nodes: Sequence[str]
    force: bool = False
    timeline: bool = False
    pod_selector: str = ""
    disable_eviction: bool = False
    grace_period: int = -1
    timeout: float | None = None
    skip_wait_for_delete_timeout: int = 0
    upgrade: UpgradeSettings | None = None


def drain(cluster: Cluster, question: DrainQuestion, *, observer: Observer = SILENT) -> Drain:
    """Simulate a drain: evict pods in waves as PodDisruptionBudgets allow, and schedule their replacements.

    Raises:
        UsageError: A node was not found.
        InputError: The manifests are invalid.
    """
    prepared = PreparedSimulation.read(cluster, question, observer=observer)
    head, options, spec = prepared.head, prepared.scheduling, prepared.plan(tells=question.timeline)
    flags = DrainOptions(
        question.force,
        Selector(parse_selector(question.pod_selector) if question.pod_selector else ()),
        question.disable_eviction,
        None if question.grace_period < 0 else question.grace_period,
    )

    def run(loaded: Session, *, find_surge: bool = False) -> tuple[DrainPlan, int | None]:
        if question.upgrade is None:
            plan = drain_nodes(
                loaded,
                options,
                question.nodes,
                flags=flags,
                plan=spec,
                inspector=inspector(cluster, head),
                observer=observer,
            )
            return plan, None
        return simulate_upgrade(
            loaded,
            options,
            spec,
            question.nodes,
            question.upgrade,
            find_surge=find_surge,
            flags=flags,
            inspector=inspector(cluster, head),
            observer=observer,
        )

    plan, surge = run(cluster.session, find_surge=True)
    if surge is None:  # a surge that works fixes the whole upgrade, and other fixes only one step
        add_suggestions(plan, cluster, plan.nodes)
    evicts = not question.disable_eviction and any(drained.goes for drained in plan.pods)
    settled = prepared.settled(plan, Effects(drains=evicts, changes=True))
    head = prepared.checked(
        settled,
        DrainedNodes(plan, question.timeout, question.skip_wait_for_delete_timeout),
        *([UpgradedPools(plan)] if isinstance(plan, UpgradePlan) else []),
    )
    report = drain_report(
        plan,
        head,
        prepared.change_texts,
        list(settled.unevaluated),
        timeline=question.timeline,
        after_removal=after_removal(plan),
    )
    if isinstance(plan, UpgradePlan):
        report = with_upgrade(report, plan, surge)
    else:
        checked = check_scale_down(cluster.session, options, question.changes, plan.nodes)
        report = replace(report, scale_down=list(map(scale_down_report, checked)))
    if plan.held:
        from kschedctl.advice.pdb_fixes import pdb_fixes
        from kschedctl.reports.suggest.drains import pdb_fix_reports

        report = replace(report, suggestions=pdb_fix_reports(pdb_fixes(plan, flags)))
    if not all(group.satisfied for group in report.groups):
        report = replace(report, groups=with_suggestions(report.groups, plan.tasks, plan.session, cluster))
    if plan.pending and plan.session.has_autoscaler:
        from kschedctl.questions.scale_up import with_autoscaler_advice

        report = with_autoscaler_advice(report, plan, cluster, lambda loaded: run(loaded)[0])
    return report
