"""What the checks of all expectations can read about a simulation."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import cached_property

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import UNREACHABLE_TAINT
from kschedctl.observer import Observer
from kschedctl.parallel import Workers
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.sources.line_map import FieldPath
from kschedctl.whatif.changes.targets import find_object
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.whatif.scenarios.check_results import Violation
from kschedctl.whatif.scenarios.values import ALL, MANIFEST_PODS, Expectations
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey, replica_count, workload_key
from kschedctl.workloads.ownership import would_adopt
from kschedctl.workloads.pod_template import template_path


class ScenarioInputs(Struct, frozen=True):
    """A scenario's inputs, kept to simulate it again with more nodes.

    `must_schedule` selects the pods that must be scheduled. None selects all.
    """

    base_session: Session
    options: SchedulingOptions
    spec: SimulationSpec
    must_schedule: Callable[[TrackedPod], bool] | None = None


class CheckContext:
    """A settled simulation, with its inputs and the scenario's expectations."""

    def __init__(
        self,
        expectations: Expectations,
        result: SimulationResult,
        release: ManifestSet,
        basis: ScenarioInputs | None,
        observer: Observer,
        workers: Workers,
    ) -> None:
        self.expectations = expectations
        self.result = result
        self.release = release
        self.observer = observer
        self.workers = workers
        self.manifests = list(release.workload_locations)
        self._basis = basis

    @cached_property
    def basis(self) -> ScenarioInputs:
        """The inputs for another simulation, scoped to the pods that `schedulable` covers."""
        assert self._basis is not None
        return replace(self._basis, must_schedule=self._scope(self.expectations.schedulable))

    def _scope(self, wanted: str | tuple[str, ...]) -> Callable[[TrackedPod], bool] | None:
        """Return a test for the pods that `schedulable` covers, or None if it covers all."""
        if not wanted or wanted == ALL:
            return None
        keys = (
            self.manifests
            if wanted == MANIFEST_PODS
            else [self.workload_key(reference) for reference in wanted]
        )
        return lambda task: self.belongs_to_any(task, keys)

    def workload_key(self, reference: str) -> WorkloadKey:
        """Resolve `[NAMESPACE/]KIND/NAME`. A pod resolves to its workload."""
        known = next((t.workload for t in self.result.tasks if str(t.workload) == reference), None)
        if known is not None:
            return known
        obj = find_object(self.result.api_state, reference)
        if isinstance(obj, WORKLOAD_TYPES):
            return workload_key(obj)
        return self.result.api_state.workload_of(obj) if isinstance(obj, Pod) else workload_key(obj)

    def workload_of_pod(self, pod: str) -> WorkloadKey | None:
        """Return the workload of a simulated pod, given as `namespace/name`."""
        return next((task.workload for task in self.result.tasks if task.name == pod), None)

    def _owns(self, pod: Pod, key: WorkloadKey) -> bool:
        """Check whether a workload owns a pod, directly or indirectly, or would adopt it."""
        ownership = self.result.api_state.ownership
        if key in ownership.owner_chain(pod):
            return True
        workload = ownership.workload(key)
        return workload is not None and would_adopt(workload, pod)

    def belongs_to_any(self, task: TrackedPod, keys: Iterable[WorkloadKey]) -> bool:
        """Check whether a pod belongs to one of the workloads."""
        return any(task.workload == key or self._owns(task.pod, key) for key in keys)

    def require_pods(self, key: WorkloadKey) -> list[Violation]:
        """Report a workload without pods, which would otherwise pass every check vacuously."""
        workload = self.result.api_state.ownership.workload(key)
        if workload is not None and replica_count(workload) == 0:
            return []
        if self.nodes_by_pod(key) or any(self.belongs_to_any(task, (key,)) for task in self.result.tasks):
            return []
        return [Violation(f"{key} has no pods", key)]

    def require_scheduled_pods(self, key: WorkloadKey) -> list[Violation]:
        """Report a workload without scheduled pods, which would otherwise pass placement checks."""
        findings = self.require_pods(key)
        first = next((task for task in self.result.tasks if self.belongs_to_any(task, (key,))), None)
        if findings or first is None or self.nodes_by_pod(key):
            return findings
        return [Violation(f"no pod of {key} is scheduled: {first.cause}", key, task=first)]

    def nodes_by_pod(self, key: WorkloadKey) -> dict[str, str]:
        """Map a workload's pods to their final nodes, omitting terminating pods and those on unreachable nodes."""
        world = self.result.api_state
        nodes = (
            n.name for n in world.nodes if all(taint.key != UNREACHABLE_TAINT for taint in n.spec.taints)
        )
        pods = (
            pod for pod in world.pods_on(nodes) if pod.namespace == key.namespace and not pod.is_terminating
        )
        return {pod.full_name: pod.spec.node_name for pod in pods if self._owns(pod, key)}

    def domains(self, label: str) -> dict[str, str]:
        """Map the nodes that have a label to its value."""
        return {
            node.name: node.metadata.labels[label]
            for node in self.result.session.cluster.nodes.objects
            if label in node.metadata.labels
        }


def pod_field(key: WorkloadKey, name: str) -> FieldPath:
    """Return the path of a pod spec field in a workload's manifest."""
    return (*template_path(key.kind), "spec", name)
