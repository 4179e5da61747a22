"""Turn the pods that an answer has taken on trust into operations that only may finish."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import inf

from kschedctl.objects.apps import Deployment
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.phrases import duration_phrase, plural
from kschedctl.simulation.pod_account import PodAccount, TrustedPod
from kschedctl.simulation.records import SILENT_GRACE
from kschedctl.simulation.store import pod_key
from kschedctl.whatif.motion.under_way import Motion, MotionKind
from kschedctl.workloads import WorkloadKey, workload_key
from kschedctl.workloads.manifest_set import ManifestSet


class Accounts:
    """The accounts of one question.

    Attributes:
        soon: The seconds for which every workload of the release can wait.
        finishing: That of the simulations which finish what is under way.
        asking: That of the question's own simulations.
    """

    def __init__(self, release: ManifestSet) -> None:
        self._deadlines = _progress_deadlines(release)
        self.soon = min([SILENT_GRACE, *self._deadlines.values()])
        self.finishing = PodAccount(self.soon)
        self.asking = PodAccount(self.soon)

    def motions(self) -> list[Motion]:
        """Return one operation for each workload and kind of trust."""
        growing = self.asking.growing
        deadlines = [self._deadlines.get(key, SILENT_GRACE) for key in growing]
        deadline = min(deadlines or self._deadlines.values(), default=SILENT_GRACE)
        asked = self.asking.trusted.values()
        # A workload loses nothing if it waits for another's pod as long as it would for its own.
        longest = max((each.seconds or inf for each in asked if each.has_successor), default=0)
        rivals = set(growing) if any(wait < longest for wait in growing.values()) else set()
        # Without a rival, only a pod's own successor can wait for it.
        own = (each for each in asked if not each.has_successor or rivals - {each.workload})
        entries = (*self.finishing.trusted.values(), *own)
        late = (each for each in entries if each.seconds is None or each.seconds > deadline)
        groups = group_pairs(((each.workload, each.may_return, each.seconds is None), each) for each in late)
        return [_motion_of(group) for _, group in sorted(groups.items())]


def _progress_deadlines(release: ManifestSet) -> Mapping[WorkloadKey, int]:
    def deadlines() -> Iterator[tuple[WorkloadKey, int]]:
        documents = release.documents_by_id()
        for obj in release.objects:
            if isinstance(obj, Deployment):
                seconds = (documents.get(id(obj), {}).get("spec") or {}).get("progressDeadlineSeconds")
                yield workload_key(obj), seconds if isinstance(seconds, int) else SILENT_GRACE

    return dict(deadlines())


def _motion_of(group: Sequence[TrustedPod]) -> Motion:
    last = max(group, key=lambda each: each.seconds or 0)
    pods = tuple(pod_key(each.pod) for each in group)
    if last.may_return:
        doubt = f"That pod is terminating, and {last.workload.in_words} may create it again"
        return Motion(MotionKind.RETURN, last.pod, doubt, takes_capacity=True, pods=pods)
    others = f" and {plural(len(group) - 1, 'other')} of {last.workload.in_words}" if group[1:] else ""
    if last.seconds is None:
        doubt = f"Nothing shows when that pod{others} will end"
    elif last.seconds == inf:
        doubt = f"That pod{others} may stay, because {last.delay}"
    else:
        doubt = f"That pod{others} may take up to {_rounded_up(last.seconds)} to terminate"
        doubt += f", because {last.delay}" if last.delay else ""
    return Motion(MotionKind.TERMINATION, last.pod, doubt, pods=pods)


def _rounded_up(seconds: float) -> str:
    """A grace period of six hours that began a minute ago must not read as five."""
    unit = 3600 if seconds > 2 * 3600 else 60 if seconds > 60 else 1
    return duration_phrase(-(-seconds // unit) * unit)
