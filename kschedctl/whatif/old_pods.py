"""Find the old pods that are no obstacle to a pod of a new revision, because its rollout deletes them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import pod_key
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, start_simulator


def pods_deleted_by_rollout(
    session: Session, release: ManifestSet, workload: Workload, mode: RolloutMode
) -> Iterator[list[Pod]]:
    """Yield the old pods that the first step of a rollout deletes, and then all that it deletes, if those are more.

    A rolling update frees nothing unless it completes without preemption. Otherwise, a first pod that fits would
    hide that the rollout gets stuck.
    """
    manifests = [obj for obj in release.objects if obj is workload or not isinstance(obj, (Pod, *WORKLOAD_TYPES))]
    spec = SimulationSpec(manifests, mode, count_excess_pods=True, release=release)
    options = replace(session.scheduler.options, preemption=False, every_failure=False, score_single=False)
    simulator = start_simulator(session, options, spec, pending=False)
    api_state = simulator.api_state
    old_pods = [pod for pod in api_state.loaded.descendant_pods(workload_key(workload)) if pod.spec.node_name]

    def deleted_so_far() -> list[Pod]:
        return [pod for pod in old_pods if api_state.pod(pod_key(pod)) is not pod]

    deleted_first = deleted_so_far()
    if mode is RolloutMode.ROLLING:
        simulator.settle()
        if not SimulationResult(simulator, spec, session).succeeds:
            return
    if deleted_first:
        yield deleted_first
    if (deleted := deleted_so_far()) != deleted_first:
        yield deleted


def without_pods(session: Session, pods: Sequence[Pod]) -> list[TopLevel]:
    """Return the objects of a cluster once some pods are gone, and have released their claims and quota."""
    api_state = ApiState(session.objects)
    for pod in pods:
        if (stored := api_state.pod(pod_key(pod))) is not None:
            api_state.delete_pod(stored)
    return Simulator.start(api_state, session, session.scheduler.options, pending=False).objects()
