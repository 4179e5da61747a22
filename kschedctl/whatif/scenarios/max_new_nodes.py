"""The `maxNewNodes` expectation."""

from __future__ import annotations

from collections import Counter
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.results import AutoscalerName, pool_title
from kschedctl.errors import UsageError
from kschedctl.objects.phrases import format_names, plural
from kschedctl.whatif.scenarios.check_results import ExpectationResult, ExpectationRule, Violation
from kschedctl.whatif.scenarios.context import ScenarioInputs
from kschedctl.whatif.scenarios.registry import ExpectationType, count_schema
from kschedctl.whatif.simulate import SimulationResult, simulate


def check_new_nodes(
    max_new_nodes: int, result: SimulationResult, inputs: ScenarioInputs, max_pending: int
) -> ExpectationResult:
    """Check that the pods fit with at most this many nodes from autoscalers, even if autoscaling is off.

    Pods must fit, or a pool at its limit would pass by adding nothing.

    Raises:
        UsageError: Pods are pending, and the input shows no autoscaler.
    """
    add_assumptions = result.api_state.scale_up.add_assumptions
    if result.pending and not result.api_state.autoscaling.enabled:
        autoscaling_session = inputs.base_session.with_autoscaling(
            replace(inputs.base_session.autoscaling, enabled=True)
        )
        result = simulate(autoscaling_session, inputs.options, inputs.spec)
        add_assumptions(result.api_state.scale_up.unmodeled)
    nodes, findings = result.api_state.scale_up.nodes, []
    if result.api_state.autoscaling.instance_types is None and any(
        new_node.autoscaler is AutoscalerName.KARPENTER for new_node in nodes
    ):
        add_assumptions(
            [
                "maxNewNodes assumes the instance types of existing nodes; set instanceTypes or --instance-types"
            ]
        )
    if len(nodes) > max_new_nodes:
        pools = Counter(pool_title(new_node.autoscaler, new_node.pool) for new_node in nodes)
        pools_text = format_names([f"{count} in {pool}" for pool, count in pools.items()])
        findings.append(
            Violation(
                f"autoscaling adds {plural(len(nodes), 'node')}, expected at most {max_new_nodes} ({pools_text})"
            )
        )
    pending = [
        *filter(inputs.must_schedule, (*result.pending, *result.not_created, *result.kubelet_rejected))
    ]
    if len(pending) > max_pending:
        if pending[0].pending and not result.session.has_autoscaler:
            raise UsageError(
                "maxNewNodes requires a node autoscaler, but the input shows none",
                hint="Include the NodePools or the cluster-autoscaler-status ConfigMap, or set nodeGroups.",
            )
        first = min(pending, key=lambda tracked_pod: tracked_pod.was_pending)
        text = f"with {plural(len(nodes), 'new node')}, {plural(len(pending), 'pod')} cannot be scheduled"
        findings.append(
            Violation(
                f"{text}. {first.name}: {first.cause}", first.workload, already_pending=first.was_pending
            )
        )
    return ExpectationResult(
        ExpectationRule.MAX_NEW_NODES,
        f"fits with at most {plural(max_new_nodes, 'new node')}",
        ("maxNewNodes",),
        tuple(findings),
    )


MAX_NEW_NODES: Final = ExpectationType[int](
    rule="max-new-nodes",
    key="maxNewNodes",
    description="The number of nodes that autoscalers add is within the limit.",
    schema=count_schema(
        "The pods must fit with at most this many nodes from Karpenter or Cluster Autoscaler."
    ),
    check=lambda maximum, context: [
        check_new_nodes(maximum, context.result, context.basis, context.expectations.max_pending or 0)
    ],
    attributes=("max_new_nodes",),
    order=100,
)
