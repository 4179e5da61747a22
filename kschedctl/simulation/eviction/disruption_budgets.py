"""PodDisruptionBudgets as the disruption controller and the Eviction API apply them. Preemption has its own rules."""

from __future__ import annotations

from collections.abc import Collection, Container, Mapping
from math import ceil
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.change_log import LogCursor
from kschedctl.control_plane.workloads import replica_count
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.control_plane.workloads.replica_sets import HASH_LABEL
from kschedctl.objects.core import PodDisruptionBudget, PodDisruptionBudgetStatus
from kschedctl.objects.extensions import CustomResourceDefinition
from kschedctl.objects.int_or_percent import scaled_value
from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.meta import OwnerReference
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import Selector, lenient_selector
from kschedctl.simulation.eviction.operator_budgets import is_lifted, lifting_rule
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Key, Store, pod_key

SYNC_FAILED: Final = "SyncFailed"


class PdbState(Struct, eq=False):
    """A PDB and its current status."""

    source: PodDisruptionBudget
    selector: Selector
    expected_pods: int = 0
    desired_healthy: int = 0
    healthy: int = 0
    disruptions_allowed: int = 0

    @property
    def name(self) -> str:
        """`namespace/name`."""
        return self.source.full_name

    def selects(self, pod: Pod) -> bool:
        """Return whether it selects a pod. Unlike in preemption, an empty selector matches the whole namespace."""
        return pod.namespace == self.source.namespace and self.selector.matches(pod.metadata.labels)

    def allows_eviction(self, pod: Pod) -> bool:
        """Return whether the Eviction API would evict a running pod that only this PDB selects."""
        if self.disruptions_allowed > 0:
            return True
        always_allow = self.source.spec.unhealthy_pod_eviction_policy == "AlwaysAllow"
        return not is_healthy(pod) and (always_allow or self.healthy >= self.desired_healthy > 0)

    def status(self) -> PodDisruptionBudgetStatus:
        """Return the status as the disruption controller writes it."""
        return PodDisruptionBudgetStatus(
            expected_pods=self.expected_pods,
            desired_healthy=self.desired_healthy,
            current_healthy=self.healthy,
            disruptions_allowed=self.disruptions_allowed,
        )

    @property
    def needs_scale(self) -> bool:
        """Whether its rule takes the pod count from the scale subresource of the pods' owners."""
        spec = self.source.spec
        return spec.max_unavailable is not None or isinstance(spec.min_available, str)

    def blocks_without(self, pod_count: int) -> bool:
        """Return whether it would allow no eviction after a scale-down by some pods, even if all were healthy."""
        spec = self.source.spec
        expected_pods = self.expected_pods - pod_count
        if spec.max_unavailable is not None:
            return not scaled_value(spec.max_unavailable, expected_pods, round_up=True)
        return scaled_value(spec.min_available or 0, expected_pods, round_up=True) >= expected_pods

    def blocking_reason(self) -> str:
        """Explain why it allows no disruption."""
        spec = self.source.spec
        if spec.max_unavailable is None and spec.min_available is None:
            return "it sets neither minAvailable nor maxUnavailable"
        budget_rule = f"minAvailable {spec.min_available}"
        budget_rule = budget_rule if spec.max_unavailable is None else f"maxUnavailable {spec.max_unavailable}"
        if not self.expected_pods:
            return f"it cannot count its pods (expectedPods: 0), so it cannot apply {budget_rule}"
        if self.healthy > self.desired_healthy:
            return "its status reports disruptionsAllowed: 0"
        summary = (
            f"{self.healthy} of {self.expected_pods} pods healthy, {self.desired_healthy} needed by {budget_rule}"
        )
        if self.desired_healthy < self.expected_pods:
            return summary
        percent = scaled_value(spec.min_available, 100, round_up=True) if isinstance(spec.min_available, str) else 100
        if percent < 100:
            return f"{summary}, which allows no eviction below {ceil(100 / (100 - percent))} replicas"
        return f"{summary}, which never allows an eviction"


class DisruptionBudgets:
    """The PDBs of an API state. Each status is computed when it is first needed, and again after `refresh`."""

    def __init__(self, api_state: ApiState) -> None:
        self._api_state = api_state
        self._pdb_state_by_name: dict[str, PdbState] = {}
        self._pdbs_by_labels: dict[object, list[PdbState]] = {}
        self._synced_pdbs: set[PdbState] = set()
        self._liftable_pdbs: set[PdbState] = set()
        """Their operators look at other pods and at nodes."""
        self._last_inputs: tuple[LogCursor[Pod], int, set[Key]] | None = None

    @property
    def all(self) -> list[PdbState]:
        """Every PDB."""
        return [self._sync_status(self._state_for(pdb)) for pdb in self._api_state.all(PodDisruptionBudget)]

    def by_names(self, pdb_names: Container[str]) -> list[PdbState]:
        """Return the PDBs with the given `namespace/name`s."""
        pdbs = self._api_state.all(PodDisruptionBudget)
        return [self._sync_status(self._state_for(pdb)) for pdb in pdbs if pdb.full_name in pdb_names]

    def _state_for(self, pdb: PodDisruptionBudget) -> PdbState:
        if (pdb_name := pdb.full_name) not in self._pdb_state_by_name:
            self._pdb_state_by_name[pdb_name] = PdbState(pdb, lenient_selector(pdb.spec.selector))
            if lifting_rule(pdb) is not None:
                self._liftable_pdbs.add(self._pdb_state_by_name[pdb_name])
        return self._pdb_state_by_name[pdb_name]

    def refresh(self) -> None:
        """Let the disruption controller count the pods again."""
        self._synced_pdbs.clear()

    def changed(self) -> Collection[PdbState]:
        """Return the PDBs that may decide differently than at the last call."""
        api_state = self._api_state
        last_inputs = self._last_inputs
        revision = api_state.ownership.revision
        uncreated_pods = set(api_state.uncreated_pods)
        self._last_inputs = api_state.watch_pods(), revision, uncreated_pods
        if last_inputs is None or last_inputs[1] != revision or (written_pods := last_inputs[0].read_new()) is None:
            return list(self._pdb_state_by_name.values())
        pods = [*written_pods, *filter(None, map(api_state.pod, uncreated_pods ^ last_inputs[2]))]
        pod_by_labels = {(pod.metadata.namespace, id(pod.metadata.labels)): pod for pod in pods}
        return self._liftable_pdbs.union(*map(self._selecting, pod_by_labels.values()))

    def of(self, pod: Pod) -> list[PdbState]:
        """Return the PDBs that the Eviction API checks for a pod: none if the pod is not running."""
        if pod.is_terminating or pod.status.phase in ("Pending", "Succeeded", "Failed"):
            return []
        return [
            self._sync_status(pdb_state)
            for pdb_state in self._selecting(pod)
            if not (pdb_state in self._liftable_pdbs and is_lifted(self._api_state, pdb_state.source, pod))
        ]

    def _selecting(self, pod: Pod) -> list[PdbState]:
        labels = pod.metadata.labels.items()
        if (labels_key := (pod.namespace, *labels)) not in self._pdbs_by_labels:
            pdbs_by_label = self._api_state.index(PodDisruptionBudget, _required_label)
            pdbs = (pdb for label in (None, *labels) for pdb in pdbs_by_label[pod.namespace, label].values())
            selecting = [state for state in map(self._state_for, pdbs) if state.selects(pod)]
            self._pdbs_by_labels[labels_key] = sorted(selecting, key=lambda state: state.name)
        return self._pdbs_by_labels[labels_key]

    def refuses_alike(self, refusing_pdbs: list[PdbState], pod: Pod) -> bool:
        """Return whether the refusal of a pod holds for all other healthy pods of its PDB until `refresh`."""
        return len(refusing_pdbs) == 1 and not self._liftable_pdbs and is_healthy(pod)

    def refusing(self, pod: Pod) -> list[PdbState]:
        """Return the PDBs that block a pod's eviction. The Eviction API always rejects a pod that has several."""
        pdb_states = self.of(pod)
        return [] if len(pdb_states) == 1 and pdb_states[0].allows_eviction(pod) else pdb_states

    def request_eviction(self, pod: Pod) -> list[PdbState]:
        """Use up one allowed disruption for a pod, or return the PDBs that block its eviction."""
        pdb_states = self.of(pod)
        if len(pdb_states) != 1 or not pdb_states[0].allows_eviction(pod):
            return pdb_states
        if is_healthy(pod):
            pdb_states[0].healthy -= 1
            pdb_states[0].disruptions_allowed -= 1
        return []

    def _sync_status(self, pdb_state: PdbState) -> PdbState:
        """Believe a reported status, and adjust it only by what the simulation has changed since."""
        if pdb_state in self._synced_pdbs:
            return pdb_state
        self._synced_pdbs.add(pdb_state)
        api_state = self._api_state
        pdb = pdb_state.source
        status = api_state.reported_pdb_statuses.get(pdb_state.name, pdb.status)
        pods = _PodCounts.for_selector(api_state, pdb.namespace, pdb_state.selector, api_state.uncreated_pods)
        status_counts = pods.status_counts(api_state, pdb)
        loaded = api_state.loaded
        loaded_pdb = loaded.find(PodDisruptionBudget, pdb.name, pdb.namespace) if status.is_reported else None
        allowed_correction = 0
        if loaded_pdb is not None:
            if (cache_key := (PodDisruptionBudget, pdb_state.name)) not in loaded.shared_cache:
                loaded_pods = _PodCounts.for_selector(
                    loaded, pdb.namespace, lenient_selector(loaded_pdb.spec.selector), {}
                )
                loaded.shared_cache[cache_key] = loaded_pods.total > 0, loaded_pods.status_counts(loaded, loaded_pdb)
            had_pods, loaded_counts = loaded.shared_cache[cache_key]
            reported_counts = (status.expected_pods, status.desired_healthy, status.current_healthy)
            # After a failed sync, the status still has the counts of the last one that worked.
            is_stale = any(condition.reason == SYNC_FAILED for condition in status.conditions)
            if (any(reported_counts) and not is_stale) or status.disruptions_allowed:
                reported_counts = reported_counts if any(reported_counts) else loaded_counts
                counts = zip(reported_counts, status_counts, loaded_counts, strict=True)
                status_counts = tuple(reported + current - initial for reported, current, initial in counts)
                spare = reported_counts[2] - reported_counts[1]
                allowed_correction = status.disruptions_allowed - (
                    spare if status.disruptions_allowed else max(spare, 0)
                )
            elif had_pods and loaded_pdb.spec == pdb.spec:
                status_counts = (0, 0, 0)  # upstream failSafe: the controller cannot sync this PDB
        pdb_state.expected_pods, pdb_state.desired_healthy, pdb_state.healthy = status_counts
        is_synced = pdb_state.expected_pods > 0 or (loaded_pdb is not None and status.disruptions_allowed > 0)
        allowed = pdb_state.healthy - pdb_state.desired_healthy + allowed_correction
        pdb_state.disruptions_allowed = max(allowed, 0) if is_synced else 0
        return pdb_state


def update_pdb(api_state: ApiState, pdb: PodDisruptionBudget) -> None:
    """Store a PDB. If its rule has changed, the disruption controller rewrites the status, which preemption reads."""
    old = api_state.find(PodDisruptionBudget, pdb.name, pdb.namespace)
    api_state.put(pdb)
    if old is None or old.spec == pdb.spec or old.status != pdb.status or not pdb.status.is_reported:
        return
    api_state.reported_pdb_statuses = {pdb.full_name: old.status, **api_state.reported_pdb_statuses}
    (state,) = DisruptionBudgets(api_state).by_names([pdb.full_name])
    api_state.put(replace(pdb, status=state.status()))


def counted_status(store: Store, pdb: PodDisruptionBudget) -> tuple[int, int, int]:
    """Return a PDB's expectedPods, desiredHealthy and currentHealthy, from the pods that are ready now."""
    pods = _PodCounts.for_selector(store, pdb.namespace, lenient_selector(pdb.spec.selector), {})
    return pods.status_counts(store, pdb)


def is_healthy(pod: Pod) -> bool:
    """Return whether a pod is bound, ready and not terminating."""
    return bool(pod.spec.node_name) and is_ready(pod)


def has_scale_subresource(store: Store, owner: OwnerReference) -> bool | None:
    """Return whether upstream getScaleController can read a controller's replicas, or None if no CRD says."""
    if is_upstream_group(owner.api_version):
        return owner.kind not in ("Job", "DaemonSet")
    definitions = store.index(CustomResourceDefinition, _defined_kind)[owner.api_version.partition("/")[0], owner.kind]
    return any(definition.has_scale for definition in definitions.values()) if definitions else None


def split_by_scale(store: Store, pdb_state: PdbState) -> tuple[list[Pod], list[Pod]]:
    """Split a PDB's pods, including finished ones, into those whose owner has no scale subresource and the others."""
    pods: tuple[list[Pod], list[Pod]] = ([], [])
    candidates = store.candidate_pods(pdb_state.source.namespace, pdb_state.selector)
    for pod in filter(pdb_state.selects, candidates.values()):
        owner = pod.metadata.controller
        pods[owner is None or has_scale_subresource(store, owner) is not False].append(pod)
    return pods


def _affects_counts(store: Store, pod: Pod) -> bool:
    """Upstream getExpectedScale reads the owners of finished pods too, and fails if one has no scale subresource."""
    if not pod.is_terminal:
        return True
    return (owner := pod.metadata.controller) is not None and has_scale_subresource(store, owner) is False


def _defined_kind(definition: CustomResourceDefinition) -> tuple[str, str]:
    return definition.spec.group, definition.spec.names.kind


def _required_label(pdb: PodDisruptionBudget) -> tuple[str, tuple[str, str] | None]:
    labels = pdb.spec.selector.match_labels if pdb.spec.selector else {}
    return pdb.namespace, max(labels.items(), default=None)


def selector_keys(pdb: PodDisruptionBudget) -> set[str]:
    """Return the pod labels that a PDB's selector reads."""
    return {requirement.key for requirement in lenient_selector(pdb.spec.selector).requirements}


class _PodCounts:
    """Counts of the pods that a selector matches. An update inspects only the pods that have changed."""

    def __init__(self) -> None:
        self.total = self._healthy_count = 0
        self._counted_pods: dict[Key, tuple[Pod, bool]] = {}
        """The matching pods, and whether each was healthy."""
        self._pod_count_by_owner: dict[object, tuple[Pod, int]] = {}
        self._uncreated_keys: set[Key] = set()
        self._writes: LogCursor[Pod] | None = None

    def __reduce__(self) -> tuple[type[_PodCounts], tuple[()]]:
        return _PodCounts, ()  # cheaper to count again than to copy

    @classmethod
    def for_selector(
        cls, store: Store, namespace: str, selector: Selector, uncreated_pods: Mapping[Key, object]
    ) -> _PodCounts:
        if (pod_counts := store.shared_cache.get((namespace, selector))) is None:
            pod_counts = store.shared_cache[namespace, selector] = cls()
        assert isinstance(pod_counts, _PodCounts)
        pods = store.candidate_pods(namespace, selector)
        counted_pods = pod_counts._counted_pods
        uncreated_keys = pods.keys() & uncreated_pods.keys()
        writes = pod_counts._writes
        written_pods = writes.read_new() if writes and writes.log.end - writes.position < len(pods) else None
        if written_pods is None:
            keys = [*pods, *sorted(counted_pods.keys() - pods.keys())]
        else:
            keys = [*map(pod_key, written_pods), *(uncreated_keys ^ pod_counts._uncreated_keys)]
        pod_counts._uncreated_keys = uncreated_keys
        pod_counts._writes = store.watch_pods()
        for key in keys:
            pod = None if key in uncreated_keys else pods.get(key)
            counted = counted_pods.get(key)
            if counted is not None and counted[0] is pod:
                continue
            if counted is not None:
                pod_counts._add(*counted_pods.pop(key), -1)
            if pod is not None and selector.matches(pod.metadata.labels) and _affects_counts(store, pod):
                counted_pods[key] = pod, store.is_available(pod) if isinstance(store, ApiState) else is_healthy(pod)
                pod_counts._add(*counted_pods[key], 1)
        return pod_counts

    def _add(self, pod: Pod, is_available: bool, sign: int) -> None:
        if not pod.is_terminal:
            self.total += sign
            self._healthy_count += sign * is_available
        owner = pod.metadata.owner_references, pod.metadata.labels.get(HASH_LABEL)
        self._pod_count_by_owner[owner] = pod, self._pod_count_by_owner.get(owner, (pod, 0))[1] + sign

    def status_counts(self, store: Store, pdb: PodDisruptionBudget) -> tuple[int, int, int]:
        """Return expectedPods, desiredHealthy and currentHealthy, as upstream trySync computes them."""
        spec = pdb.spec
        if spec.max_unavailable is not None:
            expected_pods = self._get_expected_scale(store)
            max_unavailable = scaled_value(spec.max_unavailable, expected_pods, round_up=True)
            return expected_pods, max(expected_pods - max_unavailable, 0), self._healthy_count
        if spec.min_available is None:
            # Upstream expects no pods if neither limit is set, so such a PDB allows no disruption.
            return 0, 0, self._healthy_count
        expected_pods = self.total if isinstance(spec.min_available, int) else self._get_expected_scale(store)
        return (expected_pods, scaled_value(spec.min_available, expected_pods, round_up=True), self._healthy_count)

    def _get_expected_scale(self, store: Store) -> int:
        """Sum the replicas of the pods' workloads, or return 0 if one has no scale subresource.

        A workload that is not in the input counts by its pods. A pod without a controller does not count.
        """
        scale_by_workload: dict[object, int] = {}
        for pod, pod_count in self._pod_count_by_owner.values():
            if not pod_count or pod.metadata.controller is None:
                continue
            owner_key = store.ownership.scale_owner(pod)
            if has_scale_subresource(store, pod.metadata.controller) is False:
                return 0
            workload = store.ownership.workload(owner_key)
            replicas = None if workload is None else replica_count(workload)
            if replicas is None:
                replicas = scale_by_workload.get(owner_key, 0) + pod_count
            scale_by_workload[owner_key] = replicas
        return sum(scale_by_workload.values())
