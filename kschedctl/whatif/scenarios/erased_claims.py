"""Find the data that a release erases, although its application goes on."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from kschedctl.control_plane.workloads import Workload, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.stateful_set import desired_ordinals
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.reporting.loss import ChangeLoss, worst_first
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.state.losses import lost_claims
from kschedctl.simulation.store import Store
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, applicable_changes, simulate


class ErasedClaim(NamedTuple):
    """A PVC whose data is erased, and a clause on why that data seems to be needed."""

    loss: ChangeLoss
    evidence: str


def erased_by_release(result: SimulationResult) -> list[ErasedClaim]:
    """Return the erased PVCs that a remaining workload mounts, or in whose namespace the release adds another.

    Without either, the release just removes an application with its volumes. Certain losses come first.
    """
    state = result.api_state
    spec = result.spec
    if not (spec.manifests or spec.pruned):
        return []
    losses = [loss for loss in worst_first(lost_claims(state, result.leaving_pods)) if loss.destroys_data]
    erased = [ErasedClaim(loss, evidence) for loss in losses if (evidence := _why_needed(loss, result))]
    requested = _deleted_by_changes(result) if erased else set()
    return [claim for claim in erased if claim.loss.name not in requested]


def _why_needed(loss: ChangeLoss, result: SimulationResult) -> str:
    state = result.api_state
    namespace, _, name = loss.name.partition("/")
    for user, claim_name in _mounted_claims(state, namespace):
        if claim_name == name:
            return f"{user.kind} {user.full_name} still mounts PVC {name}"
    for manifest in result.spec.manifests:
        if manifest.namespace == namespace and (new_name := _new_claim(manifest, state.loaded)):
            return f"the release adds PVC {namespace}/{new_name}, as a rename does, but moves no data to it"
    return ""


def _deleted_by_changes(result: SimulationResult) -> set[str]:
    """Return the PVCs that go without the release too, so that the user has asked for it, as with `--delete`."""
    session = result.base_session
    changes = applicable_changes(session, SimulationSpec(changes=result.spec.changes))
    if not changes:
        return set()
    alone = simulate(session, result.session.scheduler.options, SimulationSpec(changes=changes, ignore_pending=True))
    return {loss.name for loss in lost_claims(alone.api_state, alone.leaving_pods)}


def _new_claim(manifest: TopLevel, loaded: Store) -> str | None:
    """Return the name of a PVC that a manifest adds, by itself or as a StatefulSet."""
    names: Iterable[str] = ()
    if isinstance(manifest, PersistentVolumeClaim):
        names = [manifest.name]
    elif isinstance(manifest, StatefulSet):
        live = loaded.find(StatefulSet, manifest.name, manifest.namespace)
        existing = set(_template_claims(live)) if live else set()  # An input may lack these PVCs.
        names = (name for name in _template_claims(manifest) if name not in existing)
    return next((name for name in names if loaded.find(PersistentVolumeClaim, name, manifest.namespace) is None), None)


def _template_claims(stateful_set: StatefulSet) -> Iterator[str]:
    for template in stateful_set.spec.volume_claim_templates:
        for ordinal in desired_ordinals(stateful_set):
            yield f"{template.name}-{stateful_set.name}-{ordinal}"


def _mounted_claims(state: ApiState, namespace: str) -> Iterator[tuple[WorkloadKey, str]]:
    """Yield the workloads that remain in a namespace, with the name of each PVC that they use."""
    # ReplicaSets and Jobs stay after their pods have ended, so only those pods count.
    workloads: list[Workload] = [
        *state.all(Deployment),
        *state.all(StatefulSet),
        *state.all(DaemonSet),
        *state.all(CronJob),
    ]
    for workload in workloads:
        if workload.namespace == namespace:
            key = workload_key(workload)
            yield from ((key, name) for name in pod_template(workload).spec.claim_names)
            if isinstance(workload, StatefulSet):
                yield from ((key, name) for name in _template_claims(workload))
    for pod in state.pods_in(namespace):
        is_leaving = not state.deleted_objects.keys().isdisjoint(state.loaded.ownership.owner_chain(pod))
        if not (is_leaving or pod.is_terminating or pod.is_terminal):
            yield from ((state.workload_of(pod), name) for name in pod.spec.claim_names)
