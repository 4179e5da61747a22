"""Find what changes would lose if a user made them now, without running the scheduler.

The changes are made in a scratch copy of the cluster. Its rollouts then go as far as they can before any new pod is
ready. A workload that has no ready pod left at that point has an outage, however quickly its new pods start.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.control_plane.workloads.job import idle_reason
from kschedctl.control_plane.workloads.replica_sets import with_changed_template
from kschedctl.control_plane.workloads.workload import replica_count
from kschedctl.errors import UsageError
from kschedctl.objects.apps import Job, StatefulSet
from kschedctl.objects.digests.template_digest import ROLLOUT_KINDS
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.loss import ChangeLoss, LossKind, at_the_cost_of, loss_sentences
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import join_sentences
from kschedctl.simulation.controllers.release import install_release
from kschedctl.simulation.controllers.workloads import WorkloadController
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.state.losses import lost_claims, lost_work, outages
from kschedctl.simulation.store import Store
from kschedctl.simulation.workloads.apply import apply_object
from kschedctl.simulation.workloads.stateful_set_pods import StatefulSetPods
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import JsonPatch, reference_key


def losses_of_changes(
    cluster: Store,
    namespaces: set[str],
    changes: Sequence[Change] = (),
    *,
    manifests: Sequence[TopLevel] = (),
    restarted: Iterable[WorkloadKey] = (),
    session: Session | None = None,
) -> frozenset[ChangeLoss]:
    """Return what is lost by applying manifests, making changes and then restarting some workloads.

    `namespaces` are those of the changed objects. The empty one, of a cluster-scoped object, stands for all.
    """
    state = _scratch_copy(cluster, namespaces)
    if session is not None:
        state.configure(session)
    install_release(state, manifests, RolloutMode.ROLLING, runs_in_phases=False)
    restarted = list(restarted)
    for change in changes:
        try:
            change.apply(state)
        except UsageError:
            # Its object exists only in a simulation, or its field only after the user's own changes.
            if isinstance(change, JsonPatch) and any(
                op["path"].startswith("/spec/template/") for op in change.operations
            ):
                restarted.append(reference_key(change.reference))
    for workload in map(state.ownership.workload, restarted):
        if isinstance(workload, ROLLOUT_KINDS):
            apply_object(state, with_changed_template(workload))

    # Only a workload that runs has something to lose, and creating the pods of the others takes time.
    state.scaled_workloads.clear()
    state.deployed = {
        key: applied
        for key, applied in state.deployed.items()
        if key.kind != "CronJob" and any(pod.spec.node_name for pod in cluster.descendant_pods(key))
    }
    controller = WorkloadController()
    controller.reconcile(state)
    while any(rollout.step() for rollout in controller.rollouts):
        pass
    for stateful_set in state.all(StatefulSet):  # a scale-down that has to wait still ends with these pods deleted
        if stateful_set is not state.loaded.find(StatefulSet, stateful_set.name, stateful_set.namespace):
            for pod in StatefulSetPods(state, stateful_set).condemned:
                state.remove(pod)
    replaced_later = (pod for rollout in controller.rollouts for pod in rollout.remaining_pods)
    stopped = state.stopped_pods
    return frozenset(
        (
            *lost_claims(state, replaced_later),
            *lost_work(cluster, stopped.values()),
            *outages(cluster, stopped),
            *_deleted_unseen(cluster, state),
        )
    )


def _deleted_unseen(cluster: Store, state: ApiState) -> Iterator[ChangeLoss]:
    """Yield the losses of the deleted workloads whose pods the input lacks. They may well be running."""
    for key, obj in state.deleted_objects.items():
        if isinstance(obj, WORKLOAD_TYPES) and not (obj.metadata.controller or cluster.descendant_pods(key)):
            if isinstance(obj, Job) and not idle_reason(obj):
                yield ChangeLoss(LossKind.JOB_PROGRESS, key.full_name)
            elif isinstance(obj, ROLLOUT_KINDS) and replica_count(obj) != 0:
                yield ChangeLoss(LossKind.OUTAGE, key.full_name)


def losses_of_restart(cluster: Store, workload: WorkloadKey, *changes: Change) -> frozenset[ChangeLoss]:
    """Return what a rollout of a workload loses, as after an edit of its pod template."""
    return losses_of_changes(cluster, {workload.namespace}, changes, restarted=[workload])


def with_price_of_restart(advice: Wording, cluster: Store, workload: WorkloadKey, *changes: Change) -> Wording:
    """Judge untested advice that starts a rollout. If that loses anything, say so first, and print no command."""
    if losses := losses_of_restart(cluster, workload, *changes):
        text = join_sentences(at_the_cost_of(losses, advice.advice), *loss_sentences(losses))
        return replace(advice, advice=text.removesuffix("."), commands=())
    return advice


def _scratch_copy(cluster: Store, namespaces: set[str]) -> ApiState:
    """Copy the objects that changes in some namespaces can reach. The pods are read only if they are needed."""
    is_cluster_wide = "" in namespaces
    objects = (
        obj
        for object_type, kind in KIND_BY_TYPE.items()
        if object_type is not Pod and cluster.has_any(object_type)
        for obj in cluster.all(object_type)
        if is_cluster_wide or not kind.namespaced or obj.namespace in namespaces
    )
    if is_cluster_wide:
        return ApiState(objects, lambda: cluster.all(Pod))
    return ApiState(objects, lambda: (pod for namespace in sorted(namespaces) for pod in cluster.pods_in(namespace)))
