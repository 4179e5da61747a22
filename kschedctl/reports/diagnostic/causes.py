"""State each cause once: group the blocked workloads, and follow those that wait to the one that they wait for."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import as_clause, as_sentence, plural
from kschedctl.reports.cause_settings import setting_location
from kschedctl.reports.diagnostic.findings import advice_of, finding_statement
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject, short_name, waits_for_own_pod
from kschedctl.reports.grouping import grouped, taking_turns
from kschedctl.reports.layout.diagnostic import Statement
from kschedctl.reports.model import Blocked, Caveat, ChainRoot
from kschedctl.reports.wording.sentences import join_names

_MAX_NAMES: Final = 3
_ROOT_STATES: Final = {
    "apply": "cannot be applied",
    "create": "gets no pods",
    "hold": "is held back",
    "schedule": "is pending",
    "start": "does not start",
}


class StatedCause(Struct, frozen=True):
    """One cause in words.

    Attributes:
        statement: What is wrong and why, with the advice that cannot be simulated.
        entries: The workloads that it blocks.
        needs_lead: Whether the statement is only a reason, which the command's own failure precedes in a headline.
        step_comes_first: Whether its advice precedes the fixes, which only work around it.
        step_outlasts_fix: Whether its advice is worth giving beside a fix that makes the question pass.
        proposals: Its advice as changes that can be tested. Beside a fix, it then needs no untested form.
        asides: The evidence that the default view leaves out.
        alternative: The part of its advice that is still worth giving beside a fix that does the first part.
    """

    statement: Statement
    entries: Sequence[Blocked] = ()
    needs_lead: bool = False
    step_comes_first: bool = False
    step_outlasts_fix: bool = False
    proposals: Sequence[Proposal] = ()
    asides: Sequence[str] = ()
    alternative: str = ""

    @property
    def key(self) -> str:
        """What a step names it by."""
        if not self.entries:
            return self.statement.text
        cause = self.entries[0].leading_cause
        return cause.key or cause.reason_or_text

    @property
    def is_about_scheduling(self) -> bool:
        """Whether it keeps pods from getting a node, and does not stop them at another stage."""
        return bool(self.entries) and all(entry.stage == "schedule" and not entry.root for entry in self.entries)

    @property
    def workloads(self) -> set[NamedObject]:
        """The blocked workloads, and the one that they wait for."""
        roots = {entry.root.workload for entry in self.entries if entry.root}
        return roots | {entry.workload for entry in self.entries}


def stated_causes(subject: ScreenSubject, answer: Answer) -> list[StatedCause]:
    """Return all causes of a no, the worst first. Kinds take turns, so that many of one cannot hide another."""
    blockers = {caveat.reason or caveat.message: caveat for caveat in answer.caveats if caveat.blocks}
    stated_reasons = {cause.reason_or_text for entry in answer.blocked for cause in (entry.cause, entry.leading_cause)}
    other_blockers = [blocker for reason, blocker in blockers.items() if reason not in stated_reasons]
    entries = list(answer.blocked)
    early = list[StatedCause]()
    if subject.first_obstacle:
        early.append(StatedCause(subject.first_obstacle, step_comes_first=True))
    late = list[StatedCause]()
    for blocker in taking_turns(other_blockers, lambda blocker: blocker.code):
        statement = finding_statement(blocker)
        effects = [
            entry for entry in entries if entry.cause.reason_or_text not in blockers and _follows_from(entry, blocker)
        ]
        entries = [entry for entry in entries if entry not in effects]
        cause = StatedCause(
            statement,
            needs_lead=True,
            step_comes_first=blocker.stage == "evict",
            step_outlasts_fix=blocker.stage == "apply",
            proposals=blocker.proposals,
            asides=blocker.asides,
            alternative=blocker.alternative,
        )
        # A blocked workload leads with the first thing that stops it.
        (late if blocker.workloads and not effects else early).append(cause)
    groups = taking_turns(grouped(entries, cause_key), lambda group: group[0].leading_cause.type)
    causes = [_of_workloads(group, subject, blockers) for group in groups]
    causes += late
    failures = list(map(StatedCause, subject.failures))
    if subject.leads_with_failure:
        early += failures[:1]
        del failures[:1]
    return [*early, *causes[:1], *failures[:1], *causes[1:], *failures[1:]]


def _follows_from(entry: Blocked, blocker: Caveat) -> bool:
    """Return whether a workload's cause only restates a blocker, because it is about the same field."""
    return entry.stage == blocker.stage and any(
        own.object == setting.object and f"{own.path}/".startswith(f"{setting.path}/")
        for own in entry.cause.settings[:1]
        for setting in blocker.settings
        if setting.object and setting.path
    )


def cause_key(entry: Blocked) -> Hashable:
    """Return what is equal for the workloads that share one statement."""
    cause = entry.leading_cause
    return cause.type, cause.key or cause.reason_or_text, entry.during


def _of_workloads(group: Sequence[Blocked], subject: ScreenSubject, blockers: dict[str, Caveat]) -> StatedCause:
    """Word the cause of some workloads. Its figures are those of the first one that waits for no other."""
    group = sorted(group, key=lambda entry: entry.root is not None and not waits_for_own_pod(entry))
    first = group[0]
    cause = first.leading_cause
    if first.root is not None:
        text, evidence = _through_chain(first, first.root, subject)
    else:
        text = cause.reason_or_text if cause.names_workload else f"{subject.state(first)}: {cause.reason_or_text}"
        evidence = cause.evidence
    blocker = blockers.get(cause.reason_or_text)
    finding = finding_statement(blocker) if blocker else None
    statement = Statement(
        text,
        list(dict.fromkeys(evidence)),
        advice_of(cause),
        location=finding.location if finding else _location(first),
        asks_for_edit=finding is not None and finding.asks_for_edit,
        workload=short_name(first.workload),
        scope=list(other_workloads(group)),
    )
    return StatedCause(
        statement,
        group,
        needs_lead=cause.names_workload and first.root is None,
        step_comes_first=cause.next_step_first,
        step_outlasts_fix=first.stage == "apply",
        proposals=cause.proposals,
        asides=cause.asides,
        alternative=(blocker.alternative if blocker else "") or cause.alternative,
    )


def _through_chain(entry: Blocked, root: ChainRoot, subject: ScreenSubject) -> tuple[str, list[str]]:
    """Return the headline and the evidence for a workload whose cause is that of another one."""
    cause = entry.leading_cause
    links = [as_sentence(link.text) for link in root.links]
    evidence = [*links, *cause.evidence, *_need_for_node(entry, root)]
    return f"{subject.state(entry)}: {root_reason(entry)}", evidence


def root_reason(entry: Blocked) -> str:
    """Return a clause with a workload's cause, or with the workload that it waits for and the cause of that one."""
    root = entry.root
    cause = entry.leading_cause
    if root is None or cause.names_workload or root.workload == entry.workload:
        return cause.reason_or_text
    root_state = f"{short_name(root.workload)}, which {_ROOT_STATES.get(root.stage or '', 'is not running')}"
    return f"it waits for {root_state} because {cause.reason_or_text}"


def other_workloads(group: Sequence[Blocked], *, with_total: bool = True) -> Iterator[str]:
    """Say which other workloads have the cause of the first, or wait for one that has it."""
    first, *others = group
    others = [entry for entry in others if entry.workload != first.workload]
    waiting = [entry for entry in others if entry.root and not first.root]
    if len(waiting) == 1 and (root := waiting[0].root):
        yield as_sentence(root.links[0].text)
        yield from _need_for_node(waiting[0], root)
        others.remove(waiting[0])
    if not (names := list(dict.fromkeys(short_name(entry.workload) for entry in others))):
        return
    sentence = f"The same cause affects {join_names(names, _MAX_NAMES)}"
    # The pods of different failures do not add up.
    if with_total and len(names) > 1 and all(entry.pods and not entry.during for entry in group):
        sentence += f" ({plural(sum(entry.pods or 0 for entry in group), 'pod')} in total)"
    yield f"{sentence}."


def _need_for_node(entry: Blocked, root: ChainRoot) -> Iterator[str]:
    """Say why a workload that waits for an autoscaler fits no present node, which is a fault of its own."""
    if root.links[0].code == "Autoscaler" and entry.cause.evidence:
        yield as_sentence(f"For {short_name(entry.workload)}, {as_clause(entry.cause.evidence[0])}")


def _location(entry: Blocked) -> str:
    """Return the line in the manifests that is most likely at fault, if there is one."""
    if entry.root is not None and entry.root.workload != entry.workload:
        return ""  # the advice is about the workload that it waits for
    settings = entry.cause.settings[:2]
    if any(setting.source and not setting.file for setting in settings):
        return ""  # what has changed is in the cluster
    if all(setting.path.endswith("/hostPort") for setting in settings):
        settings = settings[:1]  # the advice leaves the port to the pod that has it
    if any(setting.object and setting.object.kind != "Node" and not setting.file for setting in settings):
        return ""  # the advice may be about that object, such as a volume or a quota
    return next((setting_location(setting) for setting in settings if setting.file and setting.line), "")
