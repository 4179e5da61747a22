"""Caveats for kinds that could not be read.

If a pod is unschedulable only because such objects are missing, the result is unknown rather than no.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.objects.core import PriorityClass, RuntimeClass
from kschedctl.objects.kinds import KINDS, Kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod
from kschedctl.reports.caveats.kinds_read import Reading
from kschedctl.reports.explain.model import Failure, NodeReport, NodeVerdict
from kschedctl.reports.model import Caveat
from kschedctl.sources.access import resource_of
from kschedctl.sources.snapshot import Header
from kschedctl.workloads import WORKLOADS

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
    by_resource = {resource_of(kind): kind for kind in KINDS}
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
    known = {kind.kind: kind for kind in KINDS}
    for (api_version, name), count in sorted(skipped.items()):
        kind = known.get(name)
        if kind is not None and kind.is_in_group_of(api_version):
            read = ", ".join(kind.api_versions)
            yield kind, f"{count} {name} in version {api_version} ignored; supported: {read}"


def missing_kinds_caveats(gaps: Gaps, readings: Iterable[Reading], *, changes: bool = False) -> list[Caveat]:
    """Return one caveat per reason for the missing kinds that a result depends on.

    Set `changes` if existing workloads were updated or their pods recreated; all workload kinds then matter.
    """
    grave: dict[type[TopLevel], bool] = dict.fromkeys(gaps.keys() & set(WORKLOADS), True) if changes else {}
    for reading in readings:
        if reading.kind in gaps:
            grave[reading.kind] = grave.get(reading.kind, False) or reading.decides
    read = [gaps[kind.type] for kind in KINDS if kind.type in grave]
    caveats = []
    for reason in dict.fromkeys(gap.reason for gap in read if not gap.text):
        alike = [gap for gap in read if gap.reason == reason and not gap.text]
        decides = any(grave[gap.kind.type] for gap in alike)
        caveats.append(Caveat(code="kind-missing", message=_told(alike), may_change_answer=decides))
    for gap in read:
        if gap.text:
            decides = grave[gap.kind.type]
            caveats.append(Caveat(code="version-not-read", message=gap.text, may_change_answer=decides))
    return caveats


def _told(gaps: Sequence[UnreadKind]) -> str:
    """Describe kinds that are missing for one reason, grouped by their effect."""
    by_effect: dict[str, list[str]] = {}
    for gap in gaps:
        by_effect.setdefault(gap.weakens, []).append(resource_of(gap.kind))
    if len(by_effect) == 1:
        ((weakens, resources),) = by_effect.items()
        return f"{names_text(resources, len(resources))} could not be read ({gaps[0].reason}): {weakens}"
    effects = "; ".join(f"{names_text(names, len(names))}: {weakens}" for weakens, names in by_effect.items())
    return f"{len(gaps)} kinds could not be read ({gaps[0].reason}). {effects}"


def why_not_judged(gaps: Gaps, readings: Iterable[Reading], nodes: Iterable[NodeReport]) -> str | None:
    """Return the cause if missing kinds are all that keeps an unschedulable pod off some node, or None."""
    wanting = [reading for reading in readings if reading.kind in gaps and reading.refusals]
    blamed = frozenset().union(*(reading.refusals for reading in wanting))
    if not blamed or not any(_only_by(blamed, node) for node in nodes if not node.feasible):
        return None
    return _because(gaps, [reading.kind for reading in wanting])


def _only_by(blamed: frozenset[str], node: NodeReport) -> bool:
    """Whether nothing else rejects the node."""
    failures: Sequence[Failure | NodeVerdict] = node.all_failures or ([node.status] if node.status else [])
    return all(f.plugin in blamed or blamed.issuperset(f.reasons) for f in failures)


def why_refusal_not_judged(gaps: Gaps, pod: Pod) -> str | None:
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
            by_reason.setdefault(gap.reason, []).append(resource_of(gap.kind))
    told = (f"{names_text(names, _NAMED)} could not be read ({why})" for why, names in by_reason.items())
    return "; ".join([*told, *texts])
