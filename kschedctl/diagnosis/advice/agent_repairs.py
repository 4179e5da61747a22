"""Test the repair of a node agent by simulation, so that a report does not advise a repair that would not work.

A node agent is a DaemonSet that other pods need, such as a CSI driver. For example, a toleration does not bring the
agent to a node that is also full.
"""

from __future__ import annotations

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.best_effort import candidate_errors
from kschedctl.diagnosis.advice.trials import trial_options
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.objects.patches.json_patch import Operation
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.simulate import SimulationSpec, simulate


def repair_fails(agent: WorkloadKey, repair: Operation, session: Session) -> bool:
    """Return whether the DaemonSet `agent` still lacks pods after a patch. Return False if that cannot be tested."""
    would_call_extenders = session.scheduler.transport is not None
    if would_call_extenders or session.cluster.objects.ownership.workload(agent) is None:
        return False
    spec = SimulationSpec(changes=[JsonPatch(Reference(*agent).path, (repair,))], pending_of=frozenset([agent]))
    with candidate_errors():
        result = simulate(session, trial_options(session.scheduler.options), spec)
        return any(pod.workload == agent for pod in result.unscheduled)
    return False
