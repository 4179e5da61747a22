"""The `maxNewNodes` expectation."""

from __future__ import annotations

from collections import Counter
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.results import AutoscalerName, pool_title
from kschedctl.errors import UsageError
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.whatif.scenarios.baseline import unscheduled_amounts
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.scenarios.context import ScenarioInputs
from kschedctl.whatif.scenarios.registry import ExpectationType, count_schema
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.simulate import SimulationResult, simulate


def check_new_nodes(
    max_new_nodes: int, simulation_result: SimulationResult, inputs: ScenarioInputs, max_pending: int
) -> ExpectationResult:
    """Check that the pods fit with at most this many nodes from autoscalers, even if autoscaling is off.

    Pods must fit, or a pool at its limit would pass by adding nothing.

    Raises:
        UsageError: Pods are pending, and the input shows no autoscaler.
    """
    result = simulation_result
    add_assumptions = result.api_state.scale_up.add_assumptions
    if result.pending and not result.api_state.autoscaling.enabled:
        autoscaling = replace(inputs.base_session.autoscaling, enabled=True)
        result = simulate(inputs.base_session.with_autoscaling(autoscaling), inputs.options, inputs.spec)
        add_assumptions(result.api_state.scale_up.unmodeled)
    new_nodes = result.api_state.scale_up.nodes
    violations = []
    uses_karpenter = any(new_node.autoscaler is AutoscalerName.KARPENTER for new_node in new_nodes)
    if uses_karpenter and result.api_state.autoscaling.instance_types is None:
        assumption = "maxNewNodes assumes the instance types of existing nodes; set instanceTypes or --instance-types"
        add_assumptions([assumption])
    if len(new_nodes) > max_new_nodes:
        node_count_by_pool = Counter(pool_title(new_node.autoscaler, new_node.pool) for new_node in new_nodes)
        pools_text = format_names([f"{node_count} in {pool}" for pool, node_count in node_count_by_pool.items()])
        message = f"autoscaling adds {plural(len(new_nodes), 'node')}, expected at most {max_new_nodes} ({pools_text})"
        wording = Wording(
            f"the pods need {plural(len(new_nodes), 'new node')}, but maxNewNodes allows {max_new_nodes}",
            (f"Autoscaling would add {pools_text}.",),
            f"Set maxNewNodes to {len(new_nodes)} if that cost is acceptable, or lower the replicas or requests",
        )
        violations.append(Violation(message, amounts={"nodes": len(new_nodes)}, wording=wording))
    unscheduled = list(filter(inputs.must_schedule, (*result.pending, *result.not_created, *result.kubelet_rejected)))
    if len(unscheduled) > max_pending:
        if unscheduled[0].pending and not result.session.has_autoscaler:
            raise UsageError(
                "maxNewNodes requires a node autoscaler, but the input shows none",
                hint="Include the NodePools or the cluster-autoscaler-status ConfigMap, or set nodeGroups.",
            )
        example_pod = min(unscheduled, key=lambda pod: pod.was_pending)
        summary = f"with {plural(len(new_nodes), 'new node')}, {plural(len(unscheduled), 'pod')} cannot be scheduled"
        violations.append(
            Violation(
                f"{summary}. {example_pod.name}: {example_pod.cause}",
                example_pod.workload,
                already_pending=example_pod.was_pending,
                amounts=unscheduled_amounts(unscheduled),
            )
        )
    title = f"fits with at most {plural(max_new_nodes, 'new node')}"
    return ExpectationResult(ExpectationRule.MAX_NEW_NODES, title, ("maxNewNodes",), tuple(violations))


MAX_NEW_NODES: Final = ExpectationType[int](
    rule="max-new-nodes",
    failure="the allowed new nodes are not enough",
    key="maxNewNodes",
    description="The number of nodes that autoscalers add is within the limit.",
    schema=count_schema("The pods must fit with at most this many nodes from Karpenter or Cluster Autoscaler."),
    check=lambda maximum, context: [
        check_new_nodes(maximum, context.result, context.basis, context.expectations.max_pending or 0)
    ],
    attributes=("max_new_nodes",),
    order=100,
)
