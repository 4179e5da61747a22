"""Released methods of classes that still exist. Each function takes the instance first."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from kschedctl._compat.runners import Created
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.run.run import Run
from kschedctl.simulation.disruption_budgets import Budget, DisruptionBudgets
from kschedctl.simulation.replacement import successor
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.task import PodOrigin, Task
from kschedctl.simulation.world import World
from kschedctl.sources.redaction.derived import Derived
from kschedctl.sources.redaction.names import Names
from kschedctl.whatif.disruption.survival import FatalFailure, Survival
from kschedctl.workloads import succession
from kschedctl.workloads.claims_of_pods import claims_made_for
from kschedctl.workloads.stateful_set import ordinal_of

created = property(lambda self: [Created(t.pod, t.origin) for t in self.watch.created if not t.running_on])
came_from = property(lambda self: {pod_key(t.pod): t.running_on for t in self.tasks if t.running_on})
origins = property(lambda self: {pod_key(t.pod): t.origin for t in self.tasks if t.running_on})
keeps_claims = False  # a replacement pod now gets its own claims


def create_pods(
    self: World, pods: Iterable[Pod], origin: PodOrigin = PodOrigin.NEW, batch: object = None
) -> None:
    """Request pods."""
    for pod in pods:
        self.create_pod(pod, origin)


def recreate(self: World, pod: Pod, origin: PodOrigin = PodOrigin.DISPLACED, name: str | None = None) -> None:
    """Request the replacement of a pod, in place of any pod of the same name."""
    new = successor(pod, name, succession.named_node(pod, self.find))
    if (existing := self.find(Pod, new.name, new.namespace)) is not None:
        self.delete_pod(existing)
    self.create_pod(new, origin, admitted=True).running_on = pod.spec.node_name


def is_replaced_once_gone(self: World, pod: Pod) -> bool:
    """Return whether a pod's controller waits for it to finish terminating."""
    return succession.is_replaced_once_gone(pod, self.find)


def renew_volume_claims(self: World, pod: Pod) -> None:
    """Replace the PVCs of a pod's ephemeral volumes with new ones."""
    for claim in claims_made_for(pod, self.find):
        if isinstance(claim, PersistentVolumeClaim):
            self.drop(claim)
    self.with_claims(successor(replace(pod, spec=replace(pod.spec, resource_claims=()))))


def charge(self: Budget) -> None:
    """Count one healthy pod less."""
    self.healthy, self.allowed = self.healthy - 1, max(self.allowed - 1, 0)


def credit(self: Budget) -> None:
    """Count one more healthy pod."""
    self.healthy += 1
    self.allowed = max(min(self.allowed + 1, self.healthy - self.desired), 0)


def rule(self: Budget) -> str:
    """Describe the PDB's rule, or return an empty string if it has none."""
    spec = self.source.spec
    rules = {"maxUnavailable": spec.max_unavailable, "minAvailable": spec.min_available}
    return next((f"{name} {value}" for name, value in rules.items() if value is not None), "")


def lose(self: DisruptionBudgets, pod: Pod) -> None:
    """Charge a pod's PDBs."""
    for budget in self.of(pod):
        charge(budget)


def recover(self: DisruptionBudgets, pod: Pod) -> None:
    """Credit a pod's PDBs."""
    for budget in self.of(pod):
        credit(budget)


def fatal(
    self: Survival, session: Session, workload_of: object, tasks: Sequence[Task] = (), losses: object = None
) -> list[FatalFailure]:
    """Return the failures that a cluster does not survive. One that cannot be tested is fatal to all `tasks`."""
    return [
        replace(failure, failed=(failure.untested,), pending=tuple(tasks)) if failure.untested else failure
        for failure in self.failures(Simulator.attach(session))
    ]


def numbered(self: Session, namespace: str, name: str) -> list[tuple[int, PodRecord]]:
    """Return the loaded pods named `NAME-ORDINAL`, by ordinal."""
    pods = ((ordinal_of(pod.name), pod) for pod in self.loaded_pods if pod.namespace == namespace)
    return sorted(((i, pod) for i, pod in pods if pod.name == f"{name}-{i}"), key=lambda pair: pair[0])


def start(self: Run, pod: PodRecord) -> None:
    """Add a pod that names its node, as a step of its own."""
    self._settle()
    self.add(pod)
    self.story.end_step()


def derived(self: Names, namespace: str, name: str, prefix: str, inner: str, suffix: str) -> None:
    """Record the parts of a name."""
    self.derived(namespace, name, Derived(prefix, inner, suffix))
