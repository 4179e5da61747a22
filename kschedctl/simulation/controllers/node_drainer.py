"""`kubectl drain`: evicts the pods of cordoned nodes in waves, each as large as the PodDisruptionBudgets allow."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum

from msgspec import Struct, field

from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import EVERYTHING, Selector
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.disruption_budgets import Budget, DisruptionBudgets
from kschedctl.simulation.nodes import shutdown_of
from kschedctl.simulation.task import Deletion, Task
from kschedctl.simulation.world import World
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.controllers import is_daemon, is_recreated, is_static


class DrainOptions(Struct, frozen=True):
    """The flags of `kubectl drain`. `--ignore-daemonsets` and `--delete-emptydir-data` are always on.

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


class Treatment(StrEnum):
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


def treatment_of(pod: Pod, *, force: bool) -> Treatment:
    """Return what `kubectl drain` does with a pod."""
    if pod.is_terminal:
        return Treatment.FINISHED
    if is_static(pod):
        return Treatment.STATIC
    if is_daemon(pod):
        return Treatment.DAEMON
    if pod.is_terminating:
        return Treatment.ENDING
    if is_recreated(pod):
        return Treatment.EVICT
    return Treatment.DELETE if force else Treatment.REFUSE


class Drained(Struct, eq=False):
    """A pod on a drained node.

    Attributes:
        pod: The pod.
        workload: The top of its chain of owners.
        treatment: What the drain does with it.
        wave: The wave that evicts it, starting at 1, or 0 if none does.
        waited_for: The PDBs that delayed or blocked its eviction.
        deletion: Its deletion, once it is evicted.
    """

    pod: Pod
    workload: WorkloadKey
    treatment: Treatment
    wave: int = 0
    waited_for: list[Budget] = field(default_factory=list)
    deletion: Deletion | None = None

    @property
    def node(self) -> str:
        """The drained node."""
        return self.pod.spec.node_name

    @property
    def goes(self) -> bool:
        """Whether the drain tries to evict it."""
        return self.treatment in (Treatment.EVICT, Treatment.DELETE)

    @property
    def task(self) -> Task | None:
        """Its replacement pod, if any."""
        return None if self.deletion is None else self.deletion.replacement


class NodeDrainer(Controller):
    """Drains nodes that are already cordoned.

    Attributes:
        pods: The selected pods, by node, namespace and name.
        waves: The number of the last wave.
    """

    def __init__(self, world: World, nodes: Sequence[str], options: DrainOptions, waves: int = 0) -> None:
        self.pods = [
            Drained(pod, world.workload_of(pod), treatment_of(pod, force=options.force))
            for node in nodes
            for pod in world.pods_on([node], finished=True)
            if options.pod_selector.matches(pod.metadata.labels)
        ]
        self.waves, self._options = waves, options
        self._remaining = [drained for drained in self.pods if drained.goes]
        self._budgets = DisruptionBudgets(world)

    def on_idle(self, world: World) -> bool:
        """Evict every remaining pod that its PDB allows."""
        self._budgets.refresh()
        evicted = False
        unchanged = self._budgets.unchanged(
            {pdb for drained in self._remaining for pdb in drained.waited_for}
        )
        for drained in self._remaining:
            if drained.waited_for and unchanged.issuperset(drained.waited_for):
                continue
            pod = world.pod((drained.pod.namespace, drained.pod.name))
            if (
                pod is not drained.pod
            ):  # preempted by a pod that tolerates the cordon, or replaced by a rollout
                drained.wave = max(self.waves, 1)
                drained.deletion = next((e.deletion for e in world.evictions if e.pod is drained.pod), None)
            elif not self._options.disable_eviction and (blocking := self._budgets.request_eviction(pod)):
                drained.waited_for = blocking
            else:
                drained.wave, evicted = self.waves + 1, True
                drained.deletion = world.evict_pod(
                    pod, shutdown_of(world, pod), grace=self._options.grace_period
                )
        self._remaining = [drained for drained in self._remaining if not drained.wave]
        self.waves += evicted
        return evicted
