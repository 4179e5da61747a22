"""Kinds that could not be read, and the pods whose result depends on them.

If a pod is unschedulable only because such objects are missing, the result is unknown rather than no.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, Protocol

from msgspec import Struct

from kschedctl.findings.required_kinds import Effects, Reading, readings_of
from kschedctl.objects.core import PriorityClass, RuntimeClass
from kschedctl.objects.kinds import KINDS, Kind, kind_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.sources.snapshot import Header

_NAMED: Final = 3


class UnreadKind(Struct, frozen=True):
    """A kind whose objects are missing, entirely or in part.

    Attributes:
        kind: The kind.
        reason: A short cause such as `Forbidden`; empty if `text` is set.
        weakens: The effect on results.
        text: A complete message that replaces the standard one.
        detail: The message in the snapshot's header, such as the served versions.
    """

    kind: Kind
    reason: str
    weakens: str = ""
    text: str = ""
    detail: str = ""


Gaps = Mapping[type[TopLevel], UnreadKind]


def gaps_of(
    headers: Iterable[Header], skipped: Mapping[tuple[str, str], int]
) -> dict[type[TopLevel], UnreadKind]:
    """Return the kinds that the headers list as missing or that were skipped for their API version."""
    by_resource = {kind.resource: kind for kind in KINDS}
    gaps = {}
    for entry in (entry for header in headers for entry in header.missing if entry.weakens):
        kind = by_resource.get(entry.resource)
        if kind is not None:
            gaps[kind.type] = UnreadKind(kind, entry.reason, entry.weakens, detail=entry.message)
    for kind, text in unread_versions(skipped):
        gaps.setdefault(kind.type, UnreadKind(kind, "", text=text))
    return gaps


def unread_versions(skipped: Mapping[tuple[str, str], int]) -> Iterator[tuple[Kind, str]]:
    """Yield each relevant kind that was skipped for its API version, with a message."""
    for (api_version, name), count in sorted(skipped.items()):
        if (kind := kind_of(api_version, name)) is not None and kind.is_in_group_of(api_version):
            read = ", ".join(kind.api_versions)
            yield kind, f"{count} {name} in version {api_version} ignored; supported: {read}"


class FilterFailure(Protocol):
    """A plugin's rejection of a node."""

    @property
    def plugin(self) -> str | None:
        """The plugin."""

    @property
    def reasons(self) -> Sequence[str]:
        """Its reasons."""


class NodeResult(Protocol):
    """The filter results of one node."""

    @property
    def feasible(self) -> bool:
        """Whether every filter accepts the node."""

    @property
    def status(self) -> FilterFailure | None:
        """The failure that kube-scheduler reports."""

    @property
    def all_failures(self) -> Sequence[FilterFailure]:
        """Every failure, if all filters were run."""


def unevaluated_pods(gaps: Gaps, session: Session, tasks: Iterable[TrackedPod]) -> dict[str, str]:
    """Map each pending pod whose result depends on the gaps to the cause."""
    causes = {task.name: _cause_of(task, gaps, session) for task in tasks if task.pending} if gaps else {}
    return {name: cause for name, cause in causes.items() if cause is not None}


def _cause_of(task: TrackedPod, gaps: Gaps, session: Session) -> str | None:
    if task.record is None:
        return why_rejected(gaps, task.pod)
    return why_inspected(gaps, session, [task.record], task.inspected)


def why_inspected(gaps: Gaps, session: Session, pods: Sequence[PodRecord], inspected: Any) -> str | None:
    """Like `why_unschedulable`, for what a simulation's `inspect` callback returned."""
    if getattr(inspected, "outcome", None) != Outcome.UNSCHEDULABLE.value:
        return None
    return why_unschedulable(gaps, session, pods, lambda: inspected.nodes)


def why_unschedulable(
    gaps: Gaps, session: Session, pods: Sequence[PodRecord], nodes: Callable[[], Iterable[NodeResult]]
) -> str | None:
    """Return the cause if missing kinds are all that keeps an unschedulable pod off some node, or None."""
    readings = readings_of(pods, session.scheduler, session.cluster, gaps, Effects())
    return why_filtered(gaps, readings, nodes()) if readings else None


def why_filtered(gaps: Gaps, readings: Iterable[Reading], nodes: Iterable[NodeResult]) -> str | None:
    """Like `why_unschedulable`, given the kinds that the pod depends on."""
    missing = [reading for reading in readings if reading.kind in gaps and reading.refusals]
    blamed = frozenset().union(*(reading.refusals for reading in missing))
    if not blamed or not any(_only_by(blamed, node) for node in nodes if not node.feasible):
        return None
    return _because(gaps, [reading.kind for reading in missing])


def _only_by(blamed: frozenset[str], node: NodeResult) -> bool:
    """Whether nothing else rejects the node."""
    failures = node.all_failures or ([node.status] if node.status else [])
    return all(f.plugin in blamed or blamed.issuperset(f.reasons) for f in failures)


def why_rejected(gaps: Gaps, pod: Pod) -> str | None:
    """Return the cause if the pod names a PriorityClass or RuntimeClass that could not be read, or None."""
    named: dict[type[TopLevel], str | None] = {
        PriorityClass: pod.spec.priority_class_name,
        RuntimeClass: pod.spec.runtime_class_name,
    }
    return _because(gaps, [kind for kind, name in named.items() if name and kind in gaps]) or None


def _because(gaps: Gaps, kinds: Iterable[type[TopLevel]]) -> str:
    by_reason: dict[str, list[str]] = {}
    texts = []
    for gap in (gaps[kind] for kind in dict.fromkeys(kinds)):
        if gap.text:
            texts.append(gap.text)
        else:
            by_reason.setdefault(gap.reason, []).append(gap.kind.resource)
    causes = (f"{format_names(names, _NAMED)} could not be read ({why})" for why, names in by_reason.items())
    return "; ".join([*causes, *texts])
