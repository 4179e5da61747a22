"""The rules and the results of a timed run, in which rollouts go on while deleted pods take their grace period."""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Any, Final, Protocol

from msgspec import Struct

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.apps import CronJob, Deployment, Job
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.products.rollout_controllers import ROLLOUT_CONTROLLERS
from kschedctl.simulation.store import Key

QUICK_SECONDS: Final = 60
"""A pod with more grace than this is slow."""
AGENT_SECONDS: Final = 5
"""An assumption: how long it takes to replace a pod that exits when it is asked to."""
DEFAULT_DEADLINE: Final = 600
"""The default `progressDeadlineSeconds`. It also applies to the workloads that have no deadline."""
PROGRESSING_KINDS: Final = ("Deployment", *(row.kind for row in ROLLOUT_CONTROLLERS))
"""The workloads whose deadline starts again whenever one of their pods becomes ready."""


class EndingPod(Struct, frozen=True):
    """A pod that something under way removes, and the most seconds until it is gone."""

    pod: Pod
    workload: WorkloadKey
    seconds: float


class HelmWait(Struct, frozen=True):
    """How Helm waits for the workloads of one release, or a Flux Kustomization for those that it checks.

    Attributes:
        seconds: Its timeout.
        is_legacy: Whether it judges their readiness as Helm 3 does.
        resource: The HelmRelease, Kustomization or Application, unless a command line runs Helm.
        setting: The flag, or the field of that resource, which sets the timeout.
        checks_again: Whether the rollout goes on after the timeout, and a later check can succeed.
        wave: The phase and the wave of a sync. All waves of one Application share the timeout.
    """

    seconds: float
    is_legacy: bool = False
    resource: WorkloadKey | None = None
    setting: str = "--timeout"
    checks_again: bool = False
    wave: tuple[int, int] | None = None

    @property
    def is_sync(self) -> bool:
        """Whether Argo CD waits, within the timeout of a sync."""
        return self.wave is not None


class Timing(Struct, frozen=True):
    """What a timed run knows beyond the objects.

    Attributes:
        deadlines: The deadlines that the manifests set.
        min_ready_seconds: Those of the manifests' StatefulSets and DaemonSets, whose objects do not store them.
        helm_waits: How Helm waits for each workload that it waits for.
        sleep_seconds: For how long the `preStop` hooks of a workload's old pods sleep.
        pending_pods: The pending pods of the input whose waits are a part of the question.
        ending_pods: The pods that leave on the clock, by the key of the stand-in that holds their capacity until then.
        has_trials: Whether a slow pod has ended in the trial of a loss or a drain, so that those need timing too.
    """

    deadlines: Mapping[WorkloadKey, int] = {}
    min_ready_seconds: Mapping[WorkloadKey, int] = {}
    helm_waits: Mapping[WorkloadKey, HelmWait] = {}
    sleep_seconds: Mapping[WorkloadKey, int] = {}
    pending_pods: frozenset[Key] = frozenset()
    ending_pods: Mapping[Key, EndingPod] = {}
    has_trials: bool = False

    def with_other_waves(self, seconds: Mapping[WorkloadKey, float]) -> dict[WorkloadKey, float]:
        """Add to the time of each awaited workload that of the slowest one in every other wave of its sync."""
        waits = {key: self.helm_waits[key] for key in seconds}
        slowest: dict[WorkloadKey | None, dict[tuple[int, int], float]] = {}
        for key, wait in waits.items():
            if wait.wave is not None:
                waves = slowest.setdefault(wait.resource, {})
                waves[wait.wave] = max(waves.get(wait.wave, 0), seconds[key])
        return {
            key: seconds[key] + sum(time for wave, time in slowest.get(wait.resource, {}).items() if wave != wait.wave)
            for key, wait in waits.items()
        }


_NO_MANIFESTS: Final = Timing()


class Trial(Protocol):
    """A loss or a drain that is tried in a fork."""

    @property
    def title(self) -> str:
        """It in words, as in "the loss of node a1"."""

    def simulate(self, simulator: Any) -> object:
        """Let it happen in the fork of a `Simulator`, and settle that."""

    def __hash__(self) -> int: ...


class NeedsTiming(Struct, frozen=True):
    """Reports that time may decide a simulation which has ended a slow pod, or has skipped `minReadySeconds`."""

    is_trial: bool


class Lack(Enum):
    """What a pod waits for."""

    CAPACITY = auto()
    QUOTA = auto()
    VOLUME = auto()
    PREDECESSOR = auto()
    """Its controller creates it only once an old pod is gone. Only Helm's timeout runs meanwhile."""


class Deadline(Enum):
    """What limits a wait."""

    PROGRESS = auto()
    JOB = auto()
    DEFAULT = auto()
    HELM = auto()


class WorkloadDeadline(Struct, frozen=True):
    """For how long a workload may take.

    Attributes:
        seconds: The longest that one of its pods may wait.
        limit: Where that comes from.
        is_set: Whether the workload has a field for it.
        helm: The timeout for all its pods together, if Helm waits for them.
    """

    seconds: int
    limit: Deadline
    is_set: bool
    helm: HelmWait | None

    @property
    def shortest(self) -> float:
        """The longest wait that fails the release by neither."""
        return min(self.seconds, self.helm.seconds) if self.helm and not self.helm.checks_again else self.seconds


def deadline_of(key: WorkloadKey, workload: TopLevel | None, timing: Timing = _NO_MANIFESTS) -> WorkloadDeadline:
    """Return the deadline of a workload, which is None for a custom resource. That of a Job runs while pods pend."""
    match workload:
        case Deployment():
            stored = workload.spec.progress_deadline_seconds
        case Job():
            stored = workload.spec.active_deadline_seconds
        case CronJob():
            stored = workload.spec.job_template.spec.active_deadline_seconds
        case _:
            stored = None
    seconds = max(timing.deadlines.get(key, stored or 0), 0)
    limit = Deadline.JOB if seconds else Deadline.DEFAULT
    if key.kind in PROGRESSING_KINDS:
        limit = Deadline.PROGRESS
    return WorkloadDeadline(seconds or DEFAULT_DEADLINE, limit, bool(seconds), timing.helm_waits.get(key))


class Holder(Struct, frozen=True):
    """The pod whose end has ended a wait.

    Attributes:
        key: Its namespace and name.
        workload: The top of its chain of owners.
        is_terminating: Whether it already terminates in the input.
        is_under_way: Whether something other than the question removes it.
    """

    key: Key
    workload: WorkloadKey
    is_terminating: bool = False
    is_under_way: bool = False


class QuotaNeed(Struct, frozen=True):
    """The `amount` of a quota's entry that covers the old and the new pods together."""

    quota: WorkloadKey
    entry: str
    amount: str


class LateWait(Struct, frozen=True, kw_only=True):
    """The longest wait of a workload in one simulation, which is beyond its deadline.

    Attributes:
        workload: The workload.
        pod: The pod that waits. A replacement has the name of the pod that it replaces.
        is_replacement: Whether it is one.
        holder: The pod that it waits for. None if only `minReadySeconds` exceeds Helm's timeout.
        lack: What it needs of that pod.
        seconds: The wait. For Helm's timeout, it is the time that all pods of the workload need.
        other_wave_seconds: The part of that which the other waves of a sync take.
        retry_seconds: How much later its controller may try again, after a quota has refused the pod.
        deadline: The seconds that it may wait.
        limit: Where that deadline comes from.
        helm: How Helm waits, if that is the limit.
        pod_count: How many of the workload's pods are late.
        peak_count: How many of those wait at the same time.
        trial: The loss or drain in which it waits, if it is not the question's own simulation.
        node_count: The number of nodes before that trial.
        quota_need: The quota that would spare it the wait.
        requests: The cpu and memory that the waiting pod requests.
        is_unlikely: Whether it is late only if quick pods use more of their grace period than most.
    """

    workload: WorkloadKey
    pod: Key
    is_replacement: bool = False
    holder: Holder | None
    lack: Lack
    seconds: float
    other_wave_seconds: float = 0
    retry_seconds: float = 0
    deadline: float
    limit: Deadline
    helm: HelmWait | None = None
    pod_count: int = 1
    peak_count: int = 1
    trial: Trial | None = None
    node_count: int = 0
    quota_need: QuotaNeed | None = None
    requests: tuple[tuple[str, int], ...] = ()
    is_unlikely: bool = False

    @property
    def is_for_own_pods(self) -> bool:
        """Whether the workload waits for one of its own old pods."""
        return self.holder is not None and self.holder.workload == self.workload
