"""Turn causes into their report model. No decision reads that model."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.base import BlockCause, BlockedWorkload, WaitChain, named
from kschedctl.diagnosis.causes.naming import title
from kschedctl.diagnosis.causes.reasons import ReasonGroup, main_reason
from kschedctl.objects.selectors import companion_selectors
from kschedctl.objects.text.phrases import as_clause
from kschedctl.reports.cause.model import CauseFact, RootCause
from kschedctl.reports.model import Blocked, BlockedCause, ChainLink, ChainRoot

_CYCLE_STEPS: Final = {
    "PodAffinity": "Make the pod affinity of {} preferred, or start the other workload first",
    "Webhook": "Exclude the pods of {} from that webhook with a namespaceSelector or an objectSelector",
    "Autoscaler": "Add a node for {} by hand",
    "Scheduler": "Let default-scheduler schedule the pods of {}",
}


def cause_report(cause: BlockCause) -> RootCause:
    """Word a cause."""
    facts = [CauseFact(fact.code, fact.text) for fact in cause.facts()]
    return RootCause(
        code=cause.code,
        summary=cause.summary(),
        text=_joined(cause.text(), cause.evidence()),
        next_step=cause.advice(),
        object=cause.owner,
        field=cause.field,
        decisive=cause.names_fault,
        recurs=cause.recurs,
        settings=cause.settings(),
        key=cause.key(),
        facts=facts,
        next_step_first=cause.hint_comes_first,
    )


def cause_of_reasons(reasons: Sequence[ReasonGroup]) -> RootCause | None:
    """Return the cause for a report that has only the reasons, such as one of an earlier release."""
    from kschedctl.diagnosis.causes.symptoms.symptom import filter_rejection  # only a failure needs it

    return cause_report(filter_rejection(reasons)) if reasons else None


def blocked_report(entry: BlockedWorkload) -> Blocked:
    """Word an entry that `blocked_workloads` has returned."""
    cause = entry.cause
    words = _cause_in_words(cause, entry.workload, entry.origins)
    text = words.text
    root = chain_report(entry.chain) if entry.chain else None
    if root and root.cause:
        text = _joined(
            words.reason, [*words.evidence, f"The root cause is in {title(root.workload)}: {root.cause.text}"]
        )
    return Blocked(
        waits_for=root.links[0].waits_for if root else None,
        root=root,
        workload=named(entry.workload),
        stage=None if entry.stage is None else entry.stage.value,
        pods=entry.pod_count or None,
        during=str(entry.during) or None,
        lacks_resources=_lacks_resources(entry),
        cause=replace(
            words,
            code=str(entry.general_code or cause.code),
            text=text,
            settings=list(entry.settings),
        ),
    )


def _lacks_resources(entry: BlockedWorkload) -> bool:
    """Return whether a workload would stay blocked next to any further pods. A device plugin adds its resource."""
    from kschedctl.diagnosis.causes.stages.base import StageCause  # Only a failure needs this import.

    if isinstance(entry.cause, StageCause) and entry.cause.reason.exceeds_quota:
        return True
    if not entry.reasons or entry.pod is None or companion_selectors(entry.pod.spec):
        return False
    rejection = main_reason(entry.reasons).cause
    return rejection.code in SHORTAGES and rejection.key in ("cpu", "memory", "ephemeral-storage", "pods", "")


def _joined(reason: str, evidence: Sequence[str]) -> str:
    """Return a cause's `text`: its reason and evidence on one line."""
    return "; ".join([reason, *map(as_clause, evidence)])


def _cause_in_words(cause: BlockCause, workload: WorkloadKey, origins: Sequence[str] = ()) -> BlockedCause:
    reason = cause.text()
    evidence = cause.evidence()
    evidence = [*evidence[:1], *origins, *evidence[1:]]  # a screen shows only the first sentences
    return BlockedCause(
        code=str(cause.code),
        type=str(cause.precise_code),
        text=cause.exact_message() or _joined(reason, evidence),
        reason=reason,
        shared_reason=cause.shared_text(),
        names_workload=cause.names_workload,
        evidence=evidence,
        asides=cause.asides(),
        key=cause.key(),
        next_step=cause.advice(),
        commands=cause.advice_commands(),
        proposals=list(cause.advice_proposals(workload)),
        alternative=cause.alternative(),
        stated_changes=cause.stated_changes(),
        next_step_first=cause.hint_comes_first,
    )


def chain_report(chain: WaitChain) -> ChainRoot:
    """Word the root of a chain."""
    cause = chain.root.cause
    root = ChainRoot(
        workload=named(chain.root.workload),
        code=str(cause.precise_code),
        facts=cause_report(cause).lines(),
        cause=_cause_in_words(cause, chain.root.workload),
        stage=None if chain.root.stage is None else chain.root.stage.value,
        next_step=cause.advice(),
        links=[
            ChainLink(workload=named(link.workload), waits_for=named(link.waits_for), code=link.code, text=link.text)
            for link in chain.links
        ],
    )
    if not chain.is_cycle:
        return root
    from kschedctl.diagnosis.causes.steps.candidate import as_proposals  # Only a failure needs this import.

    code = next(link.code for link in chain.links if link.workload == chain.root.workload)
    name = f"{chain.root.workload.namespace}/{chain.root.workload.name}"
    step = _CYCLE_STEPS.get(code, "Let {} start without the workload that it waits for").format(name)
    awaited = next(link.waits_for for link in chain.links if link.workload == chain.root.workload)
    members = f"and {awaited.namespace}/{awaited.name} wait for each other"
    reason = f"{name} {'waits for its own pods' if awaited == chain.root.workload else members}"
    cycle = BlockedCause(
        code="Cycle",
        type="Cycle",
        text=reason,
        reason=reason,
        names_workload=True,
        evidence=["That is a cycle, so waiting does not help."],
        key=f"Cycle {chain.root.workload}",
        next_step=step,
        proposals=as_proposals(cause.candidates(), chain.root.workload) if code == "PodAffinity" else [],
    )
    facts = ["it is in a cycle, so waiting does not help", root.facts[0]]
    return replace(root, code="Cycle", facts=facts, next_step=step, cause=cycle)
