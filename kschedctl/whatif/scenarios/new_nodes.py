"""The `maxNewNodes` expectation."""

from __future__ import annotations

from collections import Counter
from typing import Final

from msgspec.structs import replace

from kschedctl.autoscaling.results import AutoscalerName, pool_title
from kschedctl.errors import UsageError
from kschedctl.objects.phrases import names_text, plural
from kschedctl.whatif.scenarios.checks import ExpectationResult, Rule, Violation
from kschedctl.whatif.scenarios.context import Basis
from kschedctl.whatif.scenarios.registry import ExpectationType, count_schema
from kschedctl.whatif.simulate import SimulationResult, simulate


def check_new_nodes(
    maximum: int, result: SimulationResult, basis: Basis, max_pending: int
) -> ExpectationResult:
    """Check that the pods fit with at most this many nodes from autoscalers, even if autoscaling is off.

    Pods must fit, or a pool at its limit would pass by adding nothing.

    Raises:
        UsageError: Pods are pending, and the input shows no autoscaler.
    """
    assume = result.world.scale_up.assume
    if result.pending and not result.world.autoscaling.enabled:
        loaded = basis.loaded.with_autoscaling(replace(basis.loaded.autoscaling, enabled=True))
        result = simulate(loaded, basis.options, basis.plan)
        assume(result.world.scale_up.unmodeled)
    nodes, findings = result.world.scale_up.nodes, []
    if result.world.autoscaling.instance_types is None and any(
        new.autoscaler is AutoscalerName.KARPENTER for new in nodes
    ):
        assume(
            [
                "maxNewNodes assumes the instance types of existing nodes; set instanceTypes or --instance-types"
            ]
        )
    if len(nodes) > maximum:
        pools = Counter(pool_title(new.autoscaler, new.pool) for new in nodes)
        where = names_text([f"{count} in {pool}" for pool, count in pools.items()])
        findings.append(
            Violation(f"autoscaling adds {plural(len(nodes), 'node')}, expected at most {maximum} ({where})")
        )
    pending = [*filter(basis.scope, (*result.pending, *result.not_created, *result.refused))]
    if len(pending) > max_pending:
        if pending[0].pending and not result.session.has_autoscaler:
            raise UsageError(
                "maxNewNodes requires a node autoscaler, but the input shows none",
                hint="Include the NodePools or the cluster-autoscaler-status ConfigMap, or set nodeGroups.",
            )
        first = min(pending, key=lambda task: task.was_pending)
        text = f"with {plural(len(nodes), 'new node')}, {plural(len(pending), 'pod')} cannot be scheduled"
        findings.append(
            Violation(
                f"{text}. {first.name}: {first.cause}", first.workload, already_pending=first.was_pending
            )
        )
    return ExpectationResult(
        Rule.MAX_NEW_NODES,
        f"fits with at most {plural(maximum, 'new node')}",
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
