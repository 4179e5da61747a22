"""Find what a screen would tell a third time, or twice in words. `-o wide` and JSON keep all of it."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from kschedctl.objects.reporting.report_object import Setting
from kschedctl.reports.blocked_facts import QuotedRecord, RevisionDifference
from kschedctl.reports.cause_settings import RUNNING_REVISION, stated_change
from kschedctl.reports.model import Blocked, BlockedCause

_REFUSED_POD: Final = re.compile(r'^Pod "[^"]+" ')
_FULLY_WORDED: Final = ("quota-exceeded", "limit-range-rejected")
"""The refusals whose headline and evidence leave out nothing of the API server's message."""


def quoting_sentences(entry: Blocked, evidence: Sequence[str]) -> list[str]:
    """Return the sentences that quote the first row of the table of records, which no screen cuts.

    The first sentence is not among them, because it takes the place of that table.
    """
    records = entry.facts.recorded if entry.facts else []
    message = records[0].message.rstrip(".") if records else ""
    return [sentence for sentence in evidence[1:] if message and sentence.endswith(f": {message}.")]


def telling_records(records: Sequence[QuotedRecord], cause: BlockedCause) -> list[QuotedRecord]:
    """Give each refusal to create a pod once, and not at all if both the headline and the evidence word it."""
    is_explained = cause.code in _FULLY_WORDED and not set(cause.evidence).issubset(cause.asides)
    refusals = set[str]()
    kept = []
    for record in records:
        if record.reason.endswith("FailedCreate") and record.message:
            # A Deployment repeats the message of its ReplicaSet as a condition, with the name of another attempt.
            refusal = _REFUSED_POD.sub("", record.message)
            if refusal in refusals or (is_explained and refusal in cause.text):
                continue
            refusals.add(refusal)
        kept.append(record)
    return kept


def unstated_differences(entry: Blocked) -> list[RevisionDifference]:
    """Return how the revisions differ, apart from the change that the evidence or the next step gives."""
    differences = entry.facts.differences if entry.facts else []
    changed = stated_change(entry)
    if changed is None or changed.source != RUNNING_REVISION:
        return differences
    same_field = [difference for difference in differences if _is_same_field(difference, changed)]
    # Of a renamed key, the evidence has only the new one. Of a whole `affinity`, it names no part.
    if len(same_field) != 1 or (same_field[0].old and not changed.before):
        return differences
    return [difference for difference in differences if difference not in same_field]


def _is_same_field(difference: RevisionDifference, changed: Setting) -> bool:
    first, second = f"{difference.path}/", f"{changed.path}/"
    return bool(difference.path) and (first.startswith(second) or second.startswith(first))
