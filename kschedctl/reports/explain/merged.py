"""Make one diagnostic from the reports on several pods."""

from __future__ import annotations

from collections.abc import Hashable, Sequence

from msgspec.structs import replace

from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject
from kschedctl.reports.model import Blocked, worst_answer


def merged_diagnosis(parts: Sequence[tuple[ScreenSubject, Answer]]) -> tuple[ScreenSubject, Answer]:
    """Return the first report's subject and fixes, with the causes and findings of all.

    A workload has one entry for each type of cause, although the pods of a DaemonSet fail on different nodes.
    """
    entries = dict[Hashable, Blocked]()
    subjects = dict[Hashable, ScreenSubject]()
    for subject, answer in parts:
        for entry in answer.blocked:
            subjects.setdefault(_key(entry), subject)
            earlier = entries.get(_key(entry))
            entries[_key(entry)] = replace(earlier, pods=(earlier.pods or 1) + (entry.pods or 1)) if earlier else entry
    first_subject, first_answer = parts[0]
    merged_subject = replace(
        first_subject,
        state=lambda entry: subjects.get(_key(entry), first_subject).state(entry),
        failures=[failure for subject, _ in parts for failure in subject.failures],
    )
    return merged_subject, replace(
        first_answer,
        simulated=worst_answer(answer.simulated for _, answer in parts),
        blocked=list(entries.values()),
        other_clusters=[("", answer.cluster) for _, answer in parts[1:] if answer.cluster],
        caveats=list(dict.fromkeys(caveat for _, answer in parts for caveat in answer.caveats)),
    )


def _key(entry: Blocked) -> Hashable:
    return entry.workload, entry.cause.type or entry.cause.code
