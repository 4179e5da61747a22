"""Checks for scenarios that may pass without testing what they are meant to."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.diagnosis.findings.checks.cluster_input import uncollected_claims
from kschedctl.diagnosis.findings.checks.kinds import NOT_JUDGED, unread_nodes_finding
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import CheckedScenario
from kschedctl.diagnosis.findings.wording import agreeing, export_command, listed, title_of, titles_of
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.simulation.stages import Stage

UNSCHEDULED_NOT_COUNTED = register(
    "unscheduled-not-counted",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "An expectation passed without the pods that the change leaves unscheduled.",
    "some pods are not scheduled",
    "Add the expectation schedulable: all to the scenario, which shows why they have no node",
    excuse=Excuse.SHARED,
)
PARTIAL_GROWTH = register(
    "partial-growth",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The replicas that `growth` adds fit, but the same growth of other requests, such as single replicas, does not.",
    "only a part of the requests has room to grow",
    "Add nodes that those workloads can use. If they will not grow, select the others, as in growth: NAMESPACE=30%",
    excuse=Excuse.SHARED,
)
HEADROOM_UNUSABLE = register(
    "headroom-unusable",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The expectation `headroom` passes only through nodes that the scenario's workloads cannot use.",
    "the headroom is on nodes that the workloads cannot use",
    "Add nodes that those pods can use, or set a share for each pool with the nodes field of headroom",
    can_change="yes",
    excuse=Excuse.SHARED,
)
MANIFESTS_UNUSED = register(
    "manifests-unused",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A gate ignored `-f` or `-k`, because every scenario names its own manifests.",
    "some manifests were not checked",
    "Add those paths to the manifests field of a scenario, or remove that field",
)
BASE_UNREADABLE = register(
    "base-unreadable",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The base revision is invalid, so a gate deleted nothing and ignored no existing failure.",
    "the base revision was ignored",
    "Pass a valid revision as --base, such as the one that is deployed",
)
BASE_NOT_DEPLOYED = register(
    "base-not-deployed",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The base revision has a failure that the cluster lacks, so deploying the change may start it. "
    "A note if the cluster does not have the workload.",
    "the cluster does not run the failing base revision",
    "Pass the deployed revision as --base, or take a new snapshot",
)
BASE_OUTDATED = register(
    "base-outdated",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The change passes only with values that both revisions share, and that the cluster has differently.",
    "the branch may be behind the cluster",
    "Rebase the branch, and run the gate again. If it is up to date, take a new snapshot or commit the live values",
    can_change="yes",
)


@runs_on(CheckedScenario)
def unreadable_base(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report a base revision that cannot be read. It is not an error, since the change may be the one to repair it."""
    if scenario.base_error:
        yield BASE_UNREADABLE.finding(
            "the base revision cannot be read, so nothing was deleted",
            evidence=[as_sentence(f"The error is: {scenario.base_error}")],
        )


@runs_on(CheckedScenario)
def unscheduled_pods(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report expectations that may be met only because pods of the change have no node."""
    if not all(outcome.passed for outcome in scenario.outcomes):  # a failure stands with or without those pods
        return
    from kschedctl.whatif.scenarios.rule_ids import ExpectationRule

    scheduled_only_rules = (
        ExpectationRule.ON_NODES,
        ExpectationRule.SPREAD,
        ExpectationRule.HEADROOM,
        ExpectationRule.MAX_UTILIZATION,
        ExpectationRule.SURVIVES,
        ExpectationRule.DRAINABLE,
        ExpectationRule.UPGRADABLE,
    )
    ignored_pods_by_rule = dict.fromkeys(scheduled_only_rules, scenario.result.unscheduled)
    ignored_pods_by_rule[ExpectationRule.MAX_PENDING] = scenario.result.not_created
    field_workload_pairs = {
        (str(outcome.field[0]), tracked_pod.workload)
        for outcome in scenario.outcomes
        for tracked_pod in ignored_pods_by_rule.get(outcome.rule, ())
        if not tracked_pod.was_pending and outcome.workload in (None, tracked_pod.workload)
    }
    if field_workload_pairs:
        expectation_fields = sorted({field for field, _ in field_workload_pairs})
        workloads = sorted({workload_key for _, workload_key in field_workload_pairs}, key=str)
        yield UNSCHEDULED_NOT_COUNTED.finding(
            f"the {agreeing(expectation_fields, 'expectation', 'expectations')} {listed(expectation_fields)} "
            f"passed without counting the unscheduled pods of {titles_of(workloads)}",
            workloads,
        )


@runs_on(CheckedScenario)
def partial_growth(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report a growth that fits only because some requests keep their size."""
    if not all(outcome.passed for outcome in scenario.outcomes):
        return
    for outcome in scenario.outcomes:
        if outcome.extent and (missing := outcome.extent.missing_room):
            pool = f"pool {missing.pool}" if missing.pool else "the cluster"
            resource = "pod slots" if missing.resource == "pods" else missing.resource
            yield PARTIAL_GROWTH.finding(
                f"the added replicas fit, but {pool} lacks the {resource} for the same growth of its other requests",
                missing.workloads,
                evidence=[f"Those include {titles_of(missing.workloads)}."],
            )


@runs_on(CheckedScenario)
def unusable_headroom(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report a headroom that the nodes of some workloads lack, although the total has it."""
    for shortage in (shortage for outcome in scenario.outcomes for shortage in outcome.unusable_headroom):
        users = titles_of(shortage.workloads) or "the cluster's workloads"
        names = set(shortage.nodes)
        pools = sorted({node_pool(node) or "" for node in scenario.result.api_state.nodes if node.name in names})
        in_pools = f", in {agreeing(pools, 'pool', 'pools')} {listed(pools)}" if all(pools) else ""
        yield HEADROOM_UNUSABLE.finding(
            f"{shortage.free_percent:g}% of {shortage.expected.resource} stays free on the nodes that {users} can use",
            shortage.workloads,
            evidence=[
                f"{agreeing(shortage.nodes, 'That is', 'Those are')} {listed(shortage.nodes)}{in_pools}.",
                f"The expected {shortage.expected.percent:g}% is reached only by counting other nodes.",
            ],
        )


@runs_on(CheckedScenario)
def unused_manifests(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report the manifests on the command line that every scenario overrides."""
    if scenario.unused_paths:
        yield MANIFESTS_UNUSED.finding(
            f"no scenario checks {listed(scenario.unused_paths)}",
            evidence=["-f and -k apply only to scenarios that have no manifests field."],
        )


@runs_on(CheckedScenario)
def unevaluated_violations(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report a drain or the loss of a node that fails only because PVCs or Nodes were not collected."""
    has_failure = not all(outcome.passed for outcome in scenario.outcomes)
    if scenario.cluster.forbids_nodes or (has_failure and scenario.cluster.lacks_nodes(scenario.result.session)):
        yield unread_nodes_finding(scenario.cluster)
    violations = (
        violation
        for outcome in scenario.outcomes
        for violation in outcome.findings
        if violation.failed or violation.drained
    )
    for task in filter(None, (part.task for violation in violations for part in violation.parts or [violation])):
        for cause in uncollected_claims(scenario.cluster, [task.pod]).values():
            yield NOT_JUDGED.finding(
                cause,
                evidence=[f"So {title_of(task.workload)} cannot be evaluated."],
                blocks=[task.workload],
                commands=[export_command("persistentvolumeclaims")],
            )
