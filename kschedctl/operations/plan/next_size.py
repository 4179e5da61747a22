"""Plan spare capacity again with the pods that will be larger once they are replaced."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TypeAlias, TypeVar

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.checks.next_size import larger_replacements
from kschedctl.errors import KschedError
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.shared.alternatives import Alternative
from kschedctl.operations.shared.early_verdict import only_no
from kschedctl.operations.shared.futures import at_rest_with_finding
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.standing import Standing
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.next_size import Growth, waiting_growth
from kschedctl.whatif.simulate import applicable_changes, start_simulator

R = TypeVar("R")
Ask: TypeAlias = Callable[[PreparedSimulation, Observer], R]


def minding_next_size(ask: Ask[R], outcome_of: Callable[[R], Standing]) -> Ask[R]:
    """Return `ask` with a doubt for a plan that lacks nodes once those pods are replaced."""

    def ask_both(prepared: PreparedSimulation, observer: Observer) -> R:
        if not (growth := _waiting_growth(prepared)):
            return ask(prepared, observer)
        report = ask(prepared, only_no(observer))
        outcome = outcome_of(report)
        if not Alternative.NEXT_SIZE.may_change(outcome):
            return report
        later = prepared.for_trial_of(())
        later = replace(later, options=replace(later.options, replaces_growing_pods=True))
        try:
            later_outcome = outcome_of(ask(later, SILENT))
        except KschedError as error:
            later_outcome = Standing.of_error(error)
        if not (problem := Alternative.NEXT_SIZE.problem(outcome, later_outcome)):
            return report
        doubt = larger_replacements(growth, problem, prepared.release)
        return ask(replace(prepared, cluster=at_rest_with_finding(prepared.cluster, doubt)), observer)

    return ask_both


def _waiting_growth(prepared: PreparedSimulation) -> Mapping[WorkloadKey, Growth]:
    """Leave out a pool that is replaced, since its node type may still be open, and its pods all move anyway."""
    spec = prepared.plan()
    spec = replace(spec, changes=[change for change in spec.changes if not isinstance(change, ReplacePool)])
    spec = replace(spec, changes=applicable_changes(prepared.cluster.session, spec), count_excess_pods=True)
    simulator = start_simulator(
        prepared.cluster.session.with_autoscaling(None), prepared.scheduling, spec, pending=False
    )
    simulator.settle()
    return dict(sorted(waiting_growth(simulator.api_state).items()))
