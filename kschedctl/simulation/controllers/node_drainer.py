"""`kubectl drain`: evicts the pods of cordoned nodes in waves, each as large as the PodDisruptionBudgets allow."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from enum import StrEnum

from msgspec import Struct, field

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated, is_static_pod
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import EVERYTHING, Selector
from kschedctl.products.node_upgrades import drain_controller
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets, PdbState
from kschedctl.simulation.eviction.drain_requests import DrainRefusal, DrainRequests
from kschedctl.simulation.nodes.lifecycle import shutdown_mode
from kschedctl.simulation.pods.tracked_pod import Deletion, TrackedPod
from kschedctl.simulation.state.api_state import ApiState


class DrainOptions(Struct, frozen=True):
    """The flags of `kubectl drain`. Only checks read the last three. The simulation runs as if they were on.

    Attributes:
        force: Delete pods that have no controller.
        pod_selector: Leave all other pods on the node.
        disable_eviction: Delete pods without checking PodDisruptionBudgets.
        grace_period: Seconds that each pod takes to terminate, or None for the pod's own value.
    """

    force: bool = False
    pod_selector: Selector = EVERYTHING
    disable_eviction: bool = False
    grace_period: int | None = None
    ignore_daemonsets: bool = True
    delete_emptydir_data: bool = True
    skips_wait_for_delete: bool = False


class DrainAction(StrEnum):
    """What `kubectl drain` does with a pod."""

    EVICT = "evict"
    """It is evicted, and its controller creates a replacement."""
    DELETE = "delete"
    """It has no controller, and --force deletes it permanently."""
    REFUSE = "refuse"
    """It has no controller, so the drain does not start without --force."""
    DAEMON = "daemon"
    """It is a DaemonSet pod and stays."""
    STATIC = "static"
    """It is a static pod and stays."""
    FINISHED = "finished"
    """It has succeeded or failed, and is deleted."""
    ENDING = "ending"
    """It is already terminating."""


def drain_action(pod: Pod, *, force: bool) -> DrainAction:
    """Return what `kubectl drain` does with a pod."""
    if pod.is_terminal:
        return DrainAction.FINISHED
    if is_static_pod(pod):
        return DrainAction.STATIC
    if is_daemon_set_pod(pod):
        return DrainAction.DAEMON
    if pod.is_terminating:
        return DrainAction.ENDING
    if is_recreated(pod):
        return DrainAction.EVICT
    return DrainAction.DELETE if force else DrainAction.REFUSE


class PodOnDrainedNode(Struct, eq=False):
    """A pod on a drained node.

    Attributes:
        pod: The pod.
        workload: The top of its chain of owners.
        action: What the drain does with it.
        wave: The wave that evicts it, starting at 1, or 0 if none does.
        blocking_pdbs: The PDBs that delayed or blocked its eviction.
        deletion: Its deletion, once it is evicted.
        refusal: Why admission keeps it on the node.
    """

    pod: Pod
    workload: WorkloadKey
    action: DrainAction
    wave: int = 0
    blocking_pdbs: list[PdbState] = field(default_factory=list)
    deletion: Deletion | None = None
    refusal: DrainRefusal | None = None

    @property
    def node(self) -> str:
        """The drained node."""
        return self.pod.spec.node_name

    @property
    def is_evictable(self) -> bool:
        """Whether the drain tries to evict it."""
        return self.action in (DrainAction.EVICT, DrainAction.DELETE)

    @property
    def task(self) -> TrackedPod | None:
        """Its replacement pod, if any."""
        return None if self.deletion is None else self.deletion.replacement


class NodeDrainer(Controller):
    """Drains nodes that are already cordoned.

    Attributes:
        pods: The selected pods, by node, namespace and name.
        waves: The number of the last wave.
    """

    def __init__(self, api_state: ApiState, nodes: Sequence[str], options: DrainOptions, waves: int = 0) -> None:
        self.pods = [
            PodOnDrainedNode(pod, api_state.workload_of(pod), drain_action(pod, force=options.force))
            for node in nodes
            for pod in api_state.pods_on([node], finished=True)
            if options.pod_selector.matches(pod.metadata.labels) and not drain_controller(pod.metadata.labels)
        ]
        self.waves = waves
        self._drain_options = options
        requests = DrainRequests(api_state, disable_eviction=options.disable_eviction)
        for drained_pod in self.pods:  # admission comes before the PDBs, and kubectl does not retry after a refusal
            if drained_pod.action is not DrainAction.REFUSE:
                drained_pod.refusal = requests.request_removal(drained_pod.pod)
        # kubectl evicts concurrently, so any of a PDB's pods may be the one that it lets go.
        self._pods_to_evict = api_state.order.shuffled(
            (drained_pod for drained_pod in self.pods if drained_pod.is_evictable and not drained_pod.refusal),
            name=lambda drained_pod: drained_pod.pod.full_name,
        )
        self._pdbs = DisruptionBudgets(api_state)
        self._due_positions = set(range(len(self._pods_to_evict)))
        self._positions_by_blocker: defaultdict[PdbState, set[int]] = defaultdict(set)
        """A refused eviction is requested again only after its PDB has changed."""
        self._only_blocker: dict[int, PdbState] = {}
        """By position, for the healthy pods that one PDB has refused."""

    def on_idle(self, api_state: ApiState) -> bool:
        """Evict every remaining pod that its PDB allows."""
        self._pdbs.refresh()
        has_evicted = False
        used_up_pdbs = set[PdbState]()
        due_positions = self._due_positions
        self._due_positions = set()
        for pdb in self._pdbs.changed():
            due_positions.update(self._positions_by_blocker.pop(pdb, ()))
        for position in sorted(due_positions):
            if (drained_pod := self._pods_to_evict[position]).wave:
                continue
            pod = api_state.pod((drained_pod.pod.namespace, drained_pod.pod.name))
            if pod is not drained_pod.pod:  # preempted by a pod that tolerates the cordon, or replaced by a rollout
                drained_pod.wave = max(self.waves, 1)
                drained_pod.deletion = next(
                    (eviction.deletion for eviction in api_state.evictions if eviction.pod is drained_pod.pod), None
                )
            elif (blocker := self._only_blocker.get(position)) and blocker in used_up_pdbs:
                self._positions_by_blocker[blocker].add(position)
            elif not self._drain_options.disable_eviction and (refusing_pdbs := self._pdbs.request_eviction(pod)):
                drained_pod.blocking_pdbs = refusing_pdbs
                for pdb in refusing_pdbs:
                    self._positions_by_blocker[pdb].add(position)
                if self._pdbs.refuses_alike(refusing_pdbs, pod):
                    self._only_blocker[position] = refusing_pdbs[0]
                    used_up_pdbs.add(refusing_pdbs[0])
            else:
                drained_pod.wave = self.waves + 1
                has_evicted = True
                drained_pod.deletion = api_state.evict_pod(
                    pod, shutdown_mode(api_state, pod), grace_period=self._drain_options.grace_period
                )
        self.waves += has_evicted
        if not (has_evicted or self._drain_options.disable_eviction):
            self._find_pdbs_of_bare_pods(api_state)
        return has_evicted

    def _find_pdbs_of_bare_pods(self, api_state: ApiState) -> None:
        """Note the PDBs that would refuse the pods without a controller, even with --force."""
        if bare_pods := [drained for drained in self.pods if drained.action is DrainAction.REFUSE]:
            pdbs = DisruptionBudgets(api_state)
            for drained in bare_pods:
                drained.blocking_pdbs = pdbs.request_eviction(drained.pod)
