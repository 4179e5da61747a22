"""PodDisruptionBudgets as the disruption controller and the Eviction API apply them. Preemption has its own rules."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping

from msgspec import Struct

from kschedctl.objects.core import PodDisruptionBudget, PodDisruptionBudgetStatus
from kschedctl.objects.int_or_percent import scaled
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import NOTHING, Selector, SelectorError, parse_label_selector
from kschedctl.simulation.store import Key, Store
from kschedctl.simulation.world import World
from kschedctl.workloads import replicas_of
from kschedctl.workloads.readiness import is_ready
from kschedctl.workloads.replicated import HASH_LABEL


class Budget(Struct, eq=False):
    """A PDB and its current status."""

    source: PodDisruptionBudget
    selector: Selector
    expected: int = 0
    desired: int = 0
    healthy: int = 0
    allowed: int = 0

    @property
    def name(self) -> str:
        """`namespace/name`."""
        return self.source.full_name

    def covers(self, pod: Pod) -> bool:
        """Return whether it selects a pod. Unlike in preemption, an empty selector matches the whole namespace."""
        return pod.namespace == self.source.namespace and self.selector.matches(pod.metadata.labels)

    def allows(self, pod: Pod) -> bool:
        """Return whether the Eviction API would evict a running pod that only this PDB selects."""
        always = self.source.spec.unhealthy_pod_eviction_policy == "AlwaysAllow"
        return self.allowed > 0 or (not is_healthy(pod) and (always or self.healthy >= self.desired > 0))

    def status(self) -> PodDisruptionBudgetStatus:
        """Return the status as the disruption controller writes it."""
        return PodDisruptionBudgetStatus(
            expected_pods=self.expected,
            desired_healthy=self.desired,
            current_healthy=self.healthy,
            disruptions_allowed=self.allowed,
        )

    @property
    def needs_scale(self) -> bool:
        """Whether its rule takes the pod count from the scale subresource of the pods' owners."""
        spec = self.source.spec
        return spec.max_unavailable is not None or isinstance(spec.min_available, str)

    def state(self) -> str:
        """Explain why it allows no disruption."""
        spec = self.source.spec
        if spec.max_unavailable is None and spec.min_available is None:
            return "it sets neither minAvailable nor maxUnavailable"
        rule = f"minAvailable {spec.min_available}"
        rule = rule if spec.max_unavailable is None else f"maxUnavailable {spec.max_unavailable}"
        if not self.expected:
            return f"it cannot count its pods (expectedPods: 0), so it cannot apply {rule}"
        if self.healthy > self.desired:
            return "its status reports disruptionsAllowed: 0"
        state = f"{self.healthy} of {self.expected} pods healthy, {self.desired} needed by {rule}"
        return f"{state}, which never allows an eviction" if self.desired >= self.expected else state


class DisruptionBudgets:
    """The PDBs of a world. Each status is computed when it is first needed, and again after `refresh`."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._budgets: dict[str, Budget] = {}
        self._selecting: dict[object, list[Budget]] = {}
        self._current: set[Budget] = set()
        self._inputs: dict[Budget, object] = {}

    @property
    def all(self) -> list[Budget]:
        """Every PDB."""
        return [self._updated(self._budget(pdb)) for pdb in self._world.all(PodDisruptionBudget)]

    def named(self, names: Container[str]) -> list[Budget]:
        """Return the PDBs with the given `namespace/name`s."""
        pdbs = self._world.all(PodDisruptionBudget)
        return [self._updated(self._budget(pdb)) for pdb in pdbs if pdb.full_name in names]

    def _budget(self, pdb: PodDisruptionBudget) -> Budget:
        if (name := pdb.full_name) not in self._budgets:
            self._budgets[name] = Budget(pdb, _selector(pdb))
        return self._budgets[name]

    def refresh(self) -> None:
        """Let the disruption controller count the pods again."""
        self._current.clear()

    def unchanged(self, budgets: Iterable[Budget]) -> set[Budget]:
        """Return the PDBs whose pods and workloads are as they were when their status was last computed."""
        return {budget for budget in budgets if self._inputs.get(budget) == self._inputs_of(budget)}

    def _inputs_of(self, budget: Budget) -> object:
        world = self._world
        pods = world.candidates(budget.source.namespace, budget.selector)
        return world.ownership.revision, list(pods.values()), pods.keys() & world.requested.keys()

    def of(self, pod: Pod) -> list[Budget]:
        """Return the PDBs that the Eviction API checks for a pod: none if the pod is not running."""
        if pod.is_terminating or pod.status.phase in ("Pending", "Succeeded", "Failed"):
            return []
        labels = pod.metadata.labels.items()
        if (key := (pod.namespace, *labels)) not in self._selecting:
            index = self._world.index(PodDisruptionBudget, _required_label)
            near = (self._budget(pdb) for label in (None, *labels) for pdb in index[key[0], label].values())
            self._selecting[key] = sorted((b for b in near if b.covers(pod)), key=lambda budget: budget.name)
        return [self._updated(budget) for budget in self._selecting[key]]

    def refusing(self, pod: Pod) -> list[Budget]:
        """Return the PDBs that block a pod's eviction. The Eviction API always rejects a pod that has several."""
        budgets = self.of(pod)
        return [] if len(budgets) == 1 and budgets[0].allows(pod) else budgets

    def request_eviction(self, pod: Pod) -> list[Budget]:
        """Use up one allowed disruption for a pod, or return the PDBs that block its eviction."""
        budgets = self.of(pod)
        if len(budgets) != 1 or not budgets[0].allows(pod):
            return budgets
        if is_healthy(pod):
            budgets[0].healthy, budgets[0].allowed = budgets[0].healthy - 1, budgets[0].allowed - 1
        return []

    def _updated(self, budget: Budget) -> Budget:
        """Believe a reported status, and adjust it only by what the simulation has changed since."""
        if budget in self._current:
            return budget
        self._current.add(budget)
        self._inputs[budget] = self._inputs_of(budget)
        world, pdb, status = self._world, budget.source, budget.source.status
        counts = _Census.of(world, pdb.namespace, budget.selector, world.requested).counts(world, pdb)
        loaded = (
            world.loaded.find(PodDisruptionBudget, pdb.name, pdb.namespace) if status.is_reported else None
        )
        correction = 0
        if loaded is not None:
            if (key := (PodDisruptionBudget, budget.name)) not in world.loaded.memo:
                census = _Census.of(world.loaded, pdb.namespace, _selector(loaded), {})
                world.loaded.memo[key] = census.total > 0, census.counts(world.loaded, loaded)
            had_pods, before = world.loaded.memo[key]
            reported = (status.expected_pods, status.desired_healthy, status.current_healthy)
            if any(reported) or status.disruptions_allowed:
                reported = reported if any(reported) else before
                counts = tuple(r + now - then for r, now, then in zip(reported, counts, before, strict=True))
                spare = reported[2] - reported[1]
                correction = status.disruptions_allowed - (
                    spare if status.disruptions_allowed else max(spare, 0)
                )
            elif had_pods and loaded.spec == pdb.spec:
                counts = (0, 0, 0)  # upstream failSafe: the controller cannot sync this PDB
        budget.expected, budget.desired, budget.healthy = counts
        synced = budget.expected > 0 or (loaded is not None and status.disruptions_allowed > 0)
        budget.allowed = max(budget.healthy - budget.desired + correction, 0) if synced else 0
        return budget


def is_healthy(pod: Pod) -> bool:
    """Return whether a pod is bound, ready and not terminating."""
    return bool(pod.spec.node_name) and is_ready(pod)


def _required_label(pdb: PodDisruptionBudget) -> tuple[str, tuple[str, str] | None]:
    labels = pdb.spec.selector.match_labels if pdb.spec.selector else {}
    return pdb.namespace, max(labels.items(), default=None)


def _selector(pdb: PodDisruptionBudget) -> Selector:
    try:
        return parse_label_selector(pdb.spec.selector)
    except SelectorError:
        return NOTHING


class _Census:
    """Counts of the pods that a selector matches. An update inspects only the pods that have changed."""

    def __init__(self) -> None:
        self.total = self._healthy = 0
        self._by_id: dict[int, Pod] = {}
        self._by_owner: dict[object, tuple[Pod, int]] = {}

    def __reduce__(self) -> tuple[type[_Census], tuple[()]]:
        return _Census, ()  # `id()` keys are process-specific

    @classmethod
    def of(cls, store: Store, namespace: str, selector: Selector, uncreated: Mapping[Key, object]) -> _Census:
        census: _Census = store.memo.get((namespace, selector)) or cls()
        store.memo[namespace, selector] = census
        pods = store.candidates(namespace, selector)
        old, new = census._by_id, dict(zip(map(id, pods.values()), pods.values(), strict=True))
        for key in pods.keys() & uncreated.keys():
            del new[id(pods[key])]
        for changed in old.keys() ^ new.keys():
            pod, sign = (new[changed], 1) if changed in new else (old[changed], -1)
            if not pod.is_terminal and selector.matches(pod.metadata.labels):
                census.total += sign
                census._healthy += sign * is_healthy(pod)
                owner = pod.metadata.owner_references, pod.metadata.labels.get(HASH_LABEL)
                census._by_owner[owner] = pod, census._by_owner.get(owner, (pod, 0))[1] + sign
        census._by_id = new
        return census

    def counts(self, store: Store, pdb: PodDisruptionBudget) -> tuple[int, int, int]:
        """Return expectedPods, desiredHealthy and currentHealthy, as upstream trySync computes them."""
        spec = pdb.spec
        if spec.max_unavailable is not None:
            expected = self._scale(store)
            return expected, max(expected - scaled(spec.max_unavailable, expected, up=True), 0), self._healthy
        if spec.min_available is None:
            return 0, 0, self._healthy
        expected = self.total if isinstance(spec.min_available, int) else self._scale(store)
        return expected, scaled(spec.min_available, expected, up=True), self._healthy

    def _scale(self, store: Store) -> int:
        """Sum the replicas of the pods' workloads, or return 0 if one has no scale subresource.

        A workload that is not in the input counts by its pods. A pod without a controller does not count.
        """
        workloads: dict[object, int] = {}
        for pod, count in self._by_owner.values():
            if not count or pod.metadata.controller is None:
                continue
            key = store.ownership.scaled_by(pod)
            if key.kind in ("Job", "DaemonSet"):
                return 0
            workload = store.ownership.workload(key)
            replicas = None if workload is None else replicas_of(workload)
            workloads[key] = workloads.get(key, 0) + count if replicas is None else replicas
        return sum(workloads.values())
