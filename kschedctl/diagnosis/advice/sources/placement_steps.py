"""Propose steps for workloads whose pods all run, but not where a scenario's `onNodes` or `spread` expects them.

For example, if a scenario expects shop/web on the nodes `pool=web`, the proposal is that nodeSelector.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.control_plane.workloads import replica_count
from kschedctl.diagnosis.causes.pods.replicas_together import placement_step, spread_candidates
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.patches.json_patch import add_op, add_with_parents, to_document
from kschedctl.simulation.store import Store
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.placement_wording import single_label
from kschedctl.whatif.scenarios.values import Expectations, SpreadExpectation


def placement_steps(
    failed: Iterable[ExpectationResult], expectations: Expectations, store: Store
) -> list[list[Steps]]:
    """Return untested alternative steps for each failed expectation. Only `onNodes` and `spread` get any."""
    return [[(step,) for step in _candidates(outcome, expectations, store)] for outcome in failed]


def _candidates(outcome: ExpectationResult, expectations: Expectations, store: Store) -> Iterator[ChangeStep]:
    workload = store.ownership.workload(outcome.workload) if outcome.workload else None
    match outcome.field, workload:
        case ("onNodes", int(index)), Deployment() | StatefulSet() | DaemonSet() as selecting:
            yield from _selector_steps(selecting, expectations.on_nodes[index].nodes)
        case ("spread", int(index)), Deployment() | StatefulSet() as replicated:
            yield from _spread_steps(replicated, expectations.spread[index])


def _selector_steps(workload: Deployment | StatefulSet | DaemonSet, expected_nodes: str) -> Iterator[ChangeStep]:
    """Yield the step that adds a nodeSelector, if `expected_nodes` is one label that the pods do not yet select."""
    if (label := single_label(expected_nodes)) is None:
        return
    key, value = label
    if (workload.spec.template.spec.node_selector or {}).get(key) != value:
        operation = add_with_parents(to_document(workload), value, "spec", "template", "spec", "nodeSelector", key)
        consequence = "Its pods then stay pending if those nodes are full."
        yield placement_step(
            workload, f"Set the nodeSelector {key}={value}", [operation], FixKind.SETTING, consequence
        )


def _spread_steps(workload: Deployment | StatefulSet, expectation: SpreadExpectation) -> Iterator[ChangeStep]:
    """Yield a scale-up if there are fewer replicas than expected domains, and otherwise stricter spreading rules."""
    needed = expectation.min_domains or 0
    if (replica_count(workload) or 0) < needed:
        operation = add_op(needed, "spec", "replicas")
        yield placement_step(workload, f"Set replicas to {needed}", [operation], FixKind.SCALE_UP)
    else:
        yield from spread_candidates(workload, expectation.topology_key)
