"""The scheduler does not wait: it decides the pods that it has yet to try before anything else finishes."""

from __future__ import annotations

from dataclasses import dataclass

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.objects.pod import Pod, PodStatus
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.simulation.recorded.records import Records
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Key, pod_key
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.simulate import SimulationSpec, simulate
from kschedctl.whatif.waiting_pods import KeepPlaces


def untried_pods(records: Records) -> list[Pod]:
    """Return the pending pods about which the scheduler has recorded nothing."""
    return [
        pod
        for pod in records.store.pods_on([""])
        if not (pod.is_terminating or pod.spec.scheduling_gates or pod.status.conditions or records.events_of(pod))
    ]


@dataclass(frozen=True)
class FirstAttempts(Change):
    """A change that nominates those pods for the nodes that they get in the input, and evicts their victims.

    They stay pending, so that the question itself reports on them.
    """

    places: tuple[tuple[Key, str], ...] = ()
    victims: tuple[Key, ...] = ()

    @classmethod
    def of(cls, records: Records, session: Session, options: SchedulingOptions) -> FirstAttempts:
        """Let the scheduler decide on the cluster as it was recorded."""
        if not (pods := untried_pods(records)):
            return cls()
        workloads = frozenset(map(records.store.workload_of, pods))
        result = simulate(session.with_autoscaling(None), options, SimulationSpec(pending_of=workloads))
        places = KeepPlaces.after(result.simulator, set(map(pod_key, pods)))
        preemptors = {"/".join(key) for key in places.nodes}
        victims = (pod_key(each.pod) for each in result.evictions if each.preemptor in preemptors)
        return cls(tuple(places.nodes.items()), tuple(victims))

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        KeepPlaces(dict(self.places)).apply(api_state)
        for pod in filter(None, map(api_state.pod, self.victims)):
            api_state.evict_pod(pod, origin=PodOrigin.PREEMPTED)


@dataclass(frozen=True)
class BindFirst(Change):
    """A change that also binds those pods. A nomination does not hold against a pod of higher priority."""

    attempts: FirstAttempts

    def apply(self, api_state: ApiState) -> None:
        """See `Change.apply`."""
        self.attempts.apply(api_state)
        for key, node in self.attempts.places:
            if pod := api_state.pod(key):
                api_state.put(replace(pod, spec=replace(pod.spec, node_name=node), status=PodStatus("Running")))
