"""Offer to delete and recreate an object whose manifest changes an immutable field, in case that change is meant."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from shlex import quote
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.rejection import RuleViolation
from kschedctl.causes.base import named
from kschedctl.findings.finding import Finding
from kschedctl.findings.wording import option_reference
from kschedctl.objects.phrases import lower_first
from kschedctl.objects.proposal import Proposal
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey

_STATELESS_KINDS: Final = frozenset(kind.__name__ for kind in WORKLOAD_TYPES) - {"StatefulSet"}
"""Only these get a command. A test cannot show what deleting another kind does to data, or to its users."""
_VOLUME_KINDS: Final = ("PersistentVolumeClaim", "PersistentVolume")
_DELETION_RISKS: Final = (
    (_VOLUME_KINDS, "can destroy the volume's data"),
    (("StatefulSet",), "stops the pods (unless --cascade=orphan) and can delete PVCs under a retention policy"),
    (_STATELESS_KINDS, "stops the pods"),
    (("Pod",), "stops the pod"),
)


def with_recreation(
    finding: Finding, keys: Sequence[WorkloadKey], violations_by_request: Sequence[Sequence[RuleViolation]]
) -> Finding:
    """Add how to recreate the refused objects, through their deploy tool if that works for all of them."""
    tool_steps = {violation.next_step for violation in chain(*violations_by_request) if violation.is_immutable}
    uses_tool = len(tool_steps) == 1 and all(tool_steps)
    flags = " ".join(f"--delete {quote(option_reference(key))}" for key in keys)
    alternative = tool_steps.pop() if uses_tool else _deletion_advice(keys, flags)
    deletion = Proposal(
        f"Delete the live {'objects' if keys[1:] else keys[0].kind} first, as {flags} simulates",
        deletions=[named(key) for key in keys],
        other_advice=finding.next_step,
        is_workaround=True,
        is_test_only=uses_tool or any(key.kind not in _STATELESS_KINDS for key in keys),
    )
    # Deleting a volume also takes stopping the pods that use it, which only the user can decide.
    proposals = [] if any(key.kind in _VOLUME_KINDS for key in keys) else [deletion]
    return replace(
        finding,
        next_step=f"{finding.next_step}. Or {lower_first(alternative)}",
        alternative=alternative,
        proposals=(*finding.proposals, *proposals),
    )


def _deletion_advice(keys: Sequence[WorkloadKey], flags: str) -> str:
    risks = (text for kinds, text in _DELETION_RISKS if any(key.kind in kinds for key in keys))
    warning = next((f", which {risk}" for risk in risks), "")
    return f"Delete the live object first{warning}. To simulate that, add {flags}"
