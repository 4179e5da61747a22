"""Checks for results that depend on a race, or on a fail mode that the user did not choose."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.findings.checks.cuts import cut_findings
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, unknown_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import Disruptions, DrainedNodes, RepeatedQuestion, UpgradedPools
from kschedctl.diagnosis.findings.wording import kubectl_on, listed, titles_of
from kschedctl.objects.node import Taint
from kschedctl.objects.nodes.node_pools import is_in_cloud_pool
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.storage import StorageClass
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.objects.well_known import CORDON_TAINT
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.changes.targets import find_nodes_to_drain
from kschedctl.whatif.orders import describe_unscheduled
from kschedctl.whatif.risks.effects import RiskEffect

if TYPE_CHECKING:
    from kschedctl.objects.pod import Pod
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.whatif.disruption.drain import DrainSimulation
    from kschedctl.whatif.risks.failure_tolerance import FatalFailure
    from kschedctl.whatif.simulate import SimulationResult

ORDER_DEPENDENT = register(
    "order-dependent",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The result differs between orders of events, an autoscaler's random choices or the zones of Immediate volumes.",
    "it depends on timing",
    "Add a node or free some capacity first, so that the pods fit in any order",
    excuse=Excuse.RACE,
)
FAIL_MODE_ASSUMED = register(
    "fail-mode-assumed",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "No fail mode was chosen, and the pods are rescheduled only if the Node objects of failed nodes are deleted.",
    "only if the failed Node objects are deleted",
    "Run this again with --fail-mode unreachable (failMode in a scenario) to see the fixes. If something "
    "deletes your failed nodes, use --fail-mode gone",
    excuse=Excuse.GAP_IN_TEST,
    further_options=("--fail-mode", "unreachable"),
)
POD_MAY_RETURN = register(
    "pod-may-return",
    Stage.EVICT,
    Weight.UNKNOWN,
    "An evicted pod tolerates the cordon, so its replacement may be scheduled on the drained node.",
    "{} may return to a drained node",
    f"Narrow its tolerations so that none matches {CORDON_TAINT}:NoSchedule",
    excuse=Excuse.SHARED,
)

_MAX_NAMED_FAILURES: Final = 3
_ALLOW_OR_RULE_OUT: Final = (
    "Allow for that outcome in the scenario's expectations, or change the release to rule it out"
)
_CORDON: Final = Taint(key=CORDON_TAINT, effect="NoSchedule")


@runs_on(RepeatedQuestion)
def disagreeing_repeats(repeats: RepeatedQuestion) -> Iterator[Finding]:
    """Report a question that fails in some orders or with nodes that stay unreachable, or that got too few orders."""
    if repeats.problem_if_unreachable:
        yield FAIL_MODE_ASSUMED.finding(
            "the pods come back only if something deletes the failed nodes from the cluster",
            evidence=[as_sentence(f"If the failed nodes stay unreachable, {repeats.problem_if_unreachable}")],
        )
    if repeats.loss_change is not None:
        yield ORDER_DEPENDENT.finding(
            "depending on timing, this change makes a failure of nodes worse", evidence=repeats.loss_change.sentences()
        )
    if (comparison := repeats.comparison) is None:
        yield from cut_findings(repeats.cuts)
        return
    total = len(comparison.orders)
    failure = comparison.failure
    open_classes = list(failure.result.api_state.immediate_volumes.open_classes) if failure.result else []
    # If every pod has a node, the run has failed another expectation, such as a limit on new nodes.
    lacks_pods = failure.result is None or not failure.result.succeeds
    subject = "the pods fit" if lacks_pods else "it passes"
    if comparison.question.title:
        subject = f"{comparison.question.title} succeeds"
    tally = f"{subject} in {total - len(comparison.failed_orders)} of {total} simulated runs"
    evidence = [as_sentence(f"In another run, {failure.problem}")]
    if open_classes:
        message = (
            f"StorageClass {listed(open_classes)} binds in Immediate mode, so it picks a zone without knowing the pod"
        )
        evidence = [*islice(_pods_with_several_claims(failure.result), 1), as_sentence(tally), *evidence]
        next_step = "Use a StorageClass with volumeBindingMode: WaitForFirstConsumer"
    else:
        message = f"depending on timing, {tally}"
        next_step = "" if comparison.spare_runs else f"Run this again with --orders {total} to search for a fix"
        if not lacks_pods:
            next_step = comparison.advice or _ALLOW_OR_RULE_OUT
    if repeats.fix:
        next_step = as_sentence(repeats.fix).removesuffix(".")
    workloads = {tracked_pod.workload for tracked_pod in failure.result.unscheduled} if failure.result else ()
    is_about_classes = repeats.changes is None or FixKind.STORAGE_CLASS in repeats.changes.kinds
    commands = _class_exports(open_classes, failure.result) if is_about_classes else []
    finding = ORDER_DEPENDENT.finding(
        message, sorted(workloads), evidence=evidence, next_step=next_step, commands=commands
    )
    yield replace(finding, is_step_tested=bool(repeats.fix))


def _class_exports(names: Sequence[str], result: SimulationResult | None) -> list[str]:
    """Return the commands that print StorageClasses to base new ones on. A class may be only in the manifests."""
    existing = [name for name in names if result and result.api_state.loaded.find(StorageClass, name)]
    return [kubectl_on("get", WorkloadKey("StorageClass", "", name), "-o", "yaml") for name in existing]


def _pods_with_several_claims(result: SimulationResult | None) -> Iterator[str]:
    for pod in result.pending if result else ():
        claims = pod.pod.spec.claim_names
        if len(claims) > 1:
            yield f"The pod's PVCs {listed(claims)} can end up in different zones."


@runs_on(Disruptions)
def assumed_fail_mode(disruptions: Disruptions) -> Iterator[Finding]:
    """Report a failure that the cluster survives only in the default mode."""
    if not disruptions.survival.is_mode_assumed:
        return
    if disruptions.restarted is None:
        if failure := _failure_of_question(disruptions):
            yield _needs_deleted_node([failure], Weight.UNKNOWN)
        return
    for workloads, weight in _by_weight_of_a_lost_pod(disruptions):
        if failures := list(islice(_failures_if_unreachable(disruptions, workloads, weight), _MAX_NAMED_FAILURES)):
            yield _needs_deleted_node(failures, weight)
            return


def _failures_if_unreachable(
    disruptions: Disruptions, workloads: set[WorkloadKey], weight: Weight
) -> Iterator[FatalFailure]:
    """Yield the failures that depend on the mode, each for other workloads."""
    from kschedctl.whatif.risks.fail_modes import fatal_only_if_unreachable  # slow to import

    while workloads:
        with disruptions.result.simulator.fork() as fork:
            if weight is Weight.NOTE:  # the verdict does not rest on what autoscalers assume in these trials
                fork.api_state.scale_up.unmodeled = []
            failure = fatal_only_if_unreachable(
                fork, disruptions.survival, is_survived=disruptions.is_survived, workloads=workloads
            )
        if failure is None:
            return
        yield failure
        workloads = workloads.difference(pod.workload for pod in failure.pending)


def _needs_deleted_node(failures: Sequence[FatalFailure], weight: Weight) -> Finding:
    pending = sorted({tracked_pod.workload for failure in failures for tracked_pod in failure.pending})
    others = ", and possibly others," if len(failures) == _MAX_NAMED_FAILURES else ""
    failure = failures[0]
    problem = f"If {' and '.join(failure.failed)} stays unreachable, {describe_unscheduled(failure.pending)}"
    return FAIL_MODE_ASSUMED.finding(
        f"pods of {titles_of(pending)}{others} come back only if something deletes the failed node from the cluster",
        pending,
        evidence=[as_sentence(problem)],
        weight=weight,
    )


def _cloud_nodes(api_state: ApiState) -> frozenset[str]:
    """Return the nodes whose fail mode is not in doubt. The provider removes a failed instance and its Node object."""
    return frozenset(node.name for node in api_state.nodes if is_in_cloud_pool(node))


def _failure_of_question(disruptions: Disruptions) -> FatalFailure | None:
    """Return a failure that depends on the mode. A change answers only for node failures that did not before it."""
    from kschedctl.whatif.risks.fail_modes import fatal_only_if_unreachable  # slow to import

    api_state = disruptions.result.api_state
    reach = disruptions.reach
    spared = disruptions.survival.unreached.union(_cloud_nodes(api_state), reach.spared_nodes if reach else ())
    tolerance = replace(disruptions.survival, unreached=spared)
    workloads = set(map(api_state.workload_of, api_state.pods)) if reach else None
    while True:
        with disruptions.result.simulator.fork() as fork:
            failure = fatal_only_if_unreachable(
                fork, tolerance, is_survived=disruptions.is_survived, workloads=workloads
            )
        if failure is None or failure.zones or reach is None or workloads is None:
            return failure
        tolerance = replace(tolerance, zones=0)
        for key in sorted({pod.workload for pod in failure.pending}):
            if not fatal_only_if_unreachable(
                reach.impact.before.simulator, tolerance, is_survived=True, workloads={key}
            ):
                return replace(failure, pending=tuple(pod for pod in failure.pending if pod.workload == key))
            workloads.remove(key)


def _by_weight_of_a_lost_pod(disruptions: Disruptions) -> Iterator[tuple[set[WorkloadKey], Weight]]:
    """Yield the workloads that fail `check` if a node's pods are not replaced, and then the others.

    It is by design that one of several replicas waits for its node.
    """
    api_state = disruptions.result.api_state
    workloads = set(disruptions.restarted or ()).difference(disruptions.excused)
    unmanaged = {node.name for node in api_state.nodes} - _cloud_nodes(api_state)
    failing = set()
    for key in workloads if RiskEffect.DOWN.rank <= disruptions.fail_on.rank else ():
        hosts = {pod.spec.node_name for pod in api_state.descendant_pods(key)}
        if len(hosts) == 1 and hosts <= unmanaged:
            failing.add(key)
    yield failing, Weight.UNKNOWN
    yield workloads - failing, Weight.NOTE


@runs_on(DrainedNodes)
def may_return_in_drain(drained_nodes: DrainedNodes) -> Iterator[Finding]:
    """Name the evicted pods that tolerate the cordon. Where their replacements go is a race."""
    from kschedctl.whatif.disruption.upgrade import UpgradeSimulation

    drain = drained_nodes.result
    if not isinstance(drain, UpgradeSimulation):
        yield from _may_return_after(drain, (drained_pod.pod for drained_pod in drain.pods if drained_pod.task))


@runs_on(UpgradedPools)
def may_return_in_upgrade(upgraded_pools: UpgradedPools) -> Iterator[Finding]:
    """Like `may_return_in_drain`, for the platforms that do not simply delete the node with such a pod."""
    result = upgraded_pools.result
    steps = (step for step in result.steps if step.pool.strategy.needs_empty_node or step.pool.strategy.in_place)
    yield from _may_return_after(result, (drained.pod for step in steps for drained in step.pods if drained.task))


@runs_on(Disruptions)
def may_return_if_drained(disruptions: Disruptions) -> Iterator[Finding]:
    """Like `may_return_in_drain`, for the drains that succeed in a scenario or in `check`."""
    if disruptions.passed_drains is None:
        return
    api_state = disruptions.result.api_state
    drains = disruptions.passed_drains
    nodes = {node.name for node in find_nodes_to_drain(api_state, drains.nodes, together=drains.together)}
    pods = (pod for pod in api_state.pods_on(nodes) if is_recreated(pod) and not pod.is_terminating)
    selected = disruptions.restarted
    for finding in _may_return(
        api_state, (pod for pod in pods if selected is None or api_state.workload_of(pod) in selected)
    ):
        yield replace(finding, weight=unknown_if(disruptions.fail_on is RiskEffect.BLOCKS_MAINTENANCE))


def _may_return_after(drain: DrainSimulation, evicted_pods: Iterable[Pod]) -> Iterator[Finding]:
    if drain.succeeds:
        yield from _may_return(drain.api_state, evicted_pods)


def _may_return(api_state: ApiState, evicted_pods: Iterable[Pod]) -> Iterator[Finding]:
    tolerating_pods = (pod for pod in evicted_pods if is_tolerated(pod.spec.tolerations, _CORDON))
    if workloads := sorted({api_state.workload_of(pod) for pod in tolerating_pods}):
        from kschedctl.whatif.template_proposals import respect_cordons  # few drains need it

        yield POD_MAY_RETURN.finding(
            f"pods of {titles_of(workloads)} tolerate the cordon, so they may return to the drained node",
            workloads,
            evidence=[f"Their tolerations match the taint {CORDON_TAINT}."],
            proposals=respect_cordons(workloads[0], api_state),
        )
