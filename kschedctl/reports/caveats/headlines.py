"""The caveats that a headline has to mention, because it would mislead without them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from kschedctl.reports.caveats.custom_resources import FIELDS_IGNORED, KINDS_NOT_EVALUATED
from kschedctl.reports.document import Headline
from kschedctl.reports.model import Caveat
from kschedctl.reports.tone import Tone

_QUALIFIERS: Final = {
    "apply-rejected": "but the API server would reject an object",
    "drain-blocked-by-pdb": "but a PDB would block the drain",
    "job-fails": "but a Job would fail",
    "multi-attach": "but a volume is in use on another node",
    "namespace-node-selector": "unless the cluster enforces the namespace's node selector",
    "pod-security": "but Pod Security would reject pods",
    "pods-not-replaced": "but some pods would not be replaced",
    "rollout-may-be-stuck": "uncertain: a rollout may get stuck",
    "runtime-class-missing": "but a RuntimeClass is missing",
    "scheduler-differs": "uncertain: the cluster's scheduler is configured differently",
    "unscheduled-not-counted": "but some pods are not scheduled",
    "workload-unfinished": "but later pods would not fit",
    KINDS_NOT_EVALUATED: "some custom resources not counted",
    FIELDS_IGNORED: "some custom resource fields ignored",
}


def qualified_headline(tone: Tone, verdict: str, caveats: Iterable[Caveat]) -> Headline:
    """Return a headline that mentions the caveats that limit it."""
    text = qualified(verdict, caveats)
    return Headline(tone, text, is_qualified=text != verdict)


def qualified(verdict: str, caveats: Iterable[Caveat]) -> str:
    """Extend a headline with the caveats that limit it."""
    codes = {caveat.code for caveat in caveats}
    if KINDS_NOT_EVALUATED in codes:
        codes.discard(FIELDS_IGNORED)
    texts = "; ".join(text for code, text in _QUALIFIERS.items() if code in codes)
    first, but, rest = texts.partition("but ")
    texts = first + but + rest.replace("; but ", "; ")
    if not texts:
        return verdict
    return f"{verdict}, {texts}" if verdict.endswith(")") else f"{verdict} ({texts})"
