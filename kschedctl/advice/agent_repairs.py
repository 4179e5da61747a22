"""The trial of a node agent's repair, which a cause would otherwise advise even if it does not work."""

from __future__ import annotations

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.trials import trial_options
from kschedctl.causes.steps.edits import Reference
from kschedctl.objects.json_patch import Operation
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.simulate import SimulationSpec, simulate
from kschedctl.workloads import WorkloadKey


def repair_fails(agent: WorkloadKey, repair: Operation, session: Session) -> bool:
    """Return whether a trial shows that a patched DaemonSet of the cluster still lacks pods."""
    if session.scheduler.transport is not None or session.cluster.objects.ownership.workload(agent) is None:
        return False
    spec = SimulationSpec(changes=[JsonPatch(Reference(*agent).path, (repair,))], pending_of=frozenset([agent]))
    with candidate_errors():
        result = simulate(session, trial_options(session.scheduler.options), spec)
        return any(pod.workload == agent for pod in result.unscheduled)
    return False
