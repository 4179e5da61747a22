"""Test `kubectl rollout undo` by simulation before a report advises it.

Unlike other fixes, a rollback is not expressed as a patch, because a snapshot omits many fields of the old template.
"""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.diagnosis.advice.trials import trial_options
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store
from kschedctl.whatif.simulate import SimulationSpec, simulate


def rollback_completes(workload: WorkloadKey, replica_set: str, session: Session, store: Store) -> bool:
    """Return whether a Deployment's rollback to the template of `replica_set` can be simulated, and succeeds."""
    deployment = store.find(Deployment, workload.name, workload.namespace)
    running = store.find(ReplicaSet, replica_set, workload.namespace)
    if deployment is None or running is None or deployment.spec.paused:  # kubectl cannot undo a paused rollout.
        return False
    if session.scheduler.transport is not None:  # a trial must not call extenders
        return False
    template = running.spec.template
    labels = {key: value for key, value in template.metadata.labels.items() if key != HASH_LABEL}
    template = replace(template, metadata=replace(template.metadata, labels=labels))
    rolled_back = replace(deployment, spec=replace(deployment.spec, template=template))
    spec = SimulationSpec(manifests=[rolled_back], pending_of=frozenset([workload]))
    return simulate(session, trial_options(session.scheduler.options), spec).succeeds
