"""What `drain` adds to its diagnostic: the result, what the drain loses, and other ways to drain."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.reporting.loss import at_the_cost_of, loss_sentences
from kschedctl.objects.text.phrases import nodes_phrase, plural
from kschedctl.reports.blocked import named_workload, short_title, without_step
from kschedctl.reports.diagnostic.causes import cause_key
from kschedctl.reports.diagnostic.findings import ranked_doubts
from kschedctl.reports.diagnostic.subject import Answer, ScreenSubject, blocked_drain_state, predicted_state
from kschedctl.reports.drain import sentences
from kschedctl.reports.drain.model import Drain, HeldByBudget, PassingDrain
from kschedctl.reports.drain.scale_down_summary import with_scale_down_evidence
from kschedctl.reports.drain.upgrade_subject import with_upgrade_subject
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.model import Blocked
from kschedctl.reports.scale_up.document import with_new_nodes_subject
from kschedctl.reports.simulate.group_entries import blocked_of_groups
from kschedctl.reports.simulate.outages import down_workloads, outage_warnings
from kschedctl.reports.simulate.sentences import preemption_warnings
from kschedctl.reports.wording.sentences import join_names


def drain_answer(report: Drain) -> Answer:
    """Return the causes and fixes. What blocks evictions comes before what stops replacement pods."""
    down = set(down_workloads(report.outages))
    entries = report.blocked_workloads
    if report.verdict == "no":
        entries = blocked_of_groups(entries, report.pending, report.not_created, report.refused)
    entries = sorted(entries, key=lambda entry: (entry.stage != "evict", entry.workload not in down))
    if report.upgrade and report.upgrade.smallest_surge is not None:
        # The surge was tested, so it replaces the advice that was not. But a pod may return with any surge.
        entries = [entry if entry.cause.code == "returns-to-node" else without_step(entry) for entry in entries]
    fixes = report.fixes
    if not (fixes and fixes[0].is_complete):
        fixes = joined_fixes(fixes, report.fixes_for_pdbs, *(group.fixes_for_workload for group in report.pending))
    if report.passes_with and report.passes_with.leaves_pods_pending:
        # Whoever drains the only node expects its pods to wait, and needs no second node.
        fixes = [fix for fix in fixes if FixKind.NEW_NODE not in fix.kinds]
    answer = replace(Answer.of(report, fixes), blocked=entries)
    return _without_untested_advice(answer) if report.passes_with else answer


def _without_untested_advice(answer: Answer) -> Answer:
    return replace(
        answer,
        blocked=list(map(without_step, answer.blocked)),
        caveats=[replace(caveat, next_step="") if caveat.blocks else caveat for caveat in answer.caveats],
    )


def drain_subject(report: Drain, answer: Answer) -> ScreenSubject:
    """Return the question and the result of a drain or an upgrade."""
    nodes = nodes_phrase(report.nodes)
    verb = "drained" if report.blocked or report.has_eviction_blocker else "safely drained"
    lost_count = len(sentences.lost_pods(report))
    loss = f"--force permanently deletes {plural(lost_count, 'pod')} without a controller"
    subject = ScreenSubject(
        result=sentences.verdict(report),
        short_result=f"{sentences.verdict(report)}, but {loss}" if lost_count else "",
        question=f"whether {nodes} can be drained",
        failure=f"{sentences.leading_nodes(report.nodes)} cannot be {verb}",
        state=partial(_state, report),
        evidence=list(_evidence(report)),
        warnings=[*_stall_warnings(report, answer.blocked), *_loss_warnings(report)],
        is_qualified=bool(lost_count),
        steps=list(_steps(report, answer.blocked)),
    )
    if report.upgrade:
        subject = with_upgrade_subject(subject, report, report.upgrade)
    subject = with_new_nodes_subject(subject, report.cluster)
    # What makes a drain fail matters more than what the autoscaler does.
    is_safe = report.succeeds and report.verdict != "no"
    return with_scale_down_evidence(subject, report.scale_down) if is_safe else subject


def _state(report: Drain, entry: Blocked) -> str:
    if entry.stage == "evict":
        own_pods = (pod for pod in report.pods if named_workload(pod.workload) == entry.workload)
        nodes = sorted({pod.node for pod in own_pods if pod.wave is None}) or report.nodes
        return blocked_drain_state(f"{sentences.leading_nodes(nodes)} cannot be drained", entry)
    if outcome := sentences.workload_outcome(report, entry):
        return f"draining {nodes_phrase(report.nodes)} {outcome}"
    return predicted_state(entry)


def _evidence(report: Drain) -> Iterator[str]:
    if report.succeeds and report.verdict != "no" and not report.upgrade:
        count = len(report.evicted)
        timing = f" in {report.waves} waves" if report.waves > 1 else " at the same time" if count > 1 else ""
        if count:
            yield f"{plural(count, 'pod')} {'is' if count == 1 else 'are'} evicted{timing}."
        elif not ranked_doubts(report.cluster.caveats):  # a doubt can be about pods that the node has now
            yield "There are no pods to evict."


def _stall_warnings(report: Drain, entries: Sequence[Blocked]) -> Iterator[str]:
    """Say how long the pods wait, and which PDBs stop the drain as a consequence of the causes."""
    stated = {entry.workload for entry in entries if entry.stage == "evict"}
    stated_pods = {pod.full_name for pod in report.pods if named_workload(pod.workload) in stated}
    if pdbs := [pdb for pdb in report.deadlocks if stated_pods.isdisjoint(pdb.pods)]:
        yield _stalled_pdbs_text(report, pdbs, entries)
    if report.deadlocks and not report.upgrade and len(cordoned := _cordoned_nodes(entries)) > 1:
        yield f"Replacement pods cannot use {nodes_phrase(cordoned)}, which are cordoned at the same time."
    leaves_no_node = not (report.upgrade or report.changes) and len(report.nodes) == report.cluster.nodes
    if report.pending and leaves_no_node and not report.passes_with:
        yield "No other node is left, so the pending pods return only after kubectl uncordon."
    if report.waits_for_removal and report.blocked:
        yield "Do not delete a node that still runs blocked pods."
    elif report.waits_for_removal and not (report.cluster.scale_up and report.cluster.scale_up.count):
        pods = join_names([waiting.pod for waiting in report.waits_for_removal], 2)
        nodes = "nodes are" if len(report.nodes) > 1 else "node is"
        yield f"The drain finishes, but {pods} must wait until the {nodes} deleted or uncordoned."


def _is_held_by_volume(entry: Blocked) -> bool:
    """Return whether its own node is the only drained one that reaches its volume, so that no order lets it move."""
    rows = entry.facts.nodes if entry.facts else []
    codes_by_node = {node: {each.cause.code for each in row.reasons} for row in rows for node in row.nodes}
    cordoned = [codes for codes in codes_by_node.values() if CauseCode.CORDONED in codes]
    return len(cordoned) > 1 and sum(CauseCode.VOLUME_TOPOLOGY not in codes for codes in cordoned) == 1


def _cordoned_nodes(entries: Sequence[Blocked]) -> list[str]:
    """Return the cordoned nodes, if a blocked pod would otherwise fit on one of them."""
    rows = (row for entry in entries if entry.facts for row in entry.facts.nodes)
    cordoned = [row for row in rows if any(each.cause.code == CauseCode.CORDONED for each in row.reasons)]
    return (
        []
        if all(len(row.reasons) > 1 for row in cordoned)
        else sorted({node for row in cordoned for node in row.nodes})
    )


def _stalled_pdbs_text(report: Drain, pdbs: Sequence[HeldByBudget], entries: Sequence[Blocked]) -> str:
    """Present PDBs as a consequence of the headline only if they protect workloads with its cause."""
    leading = {entry.workload for entry in entries if cause_key(entry) == cause_key(entries[0])}
    leading_pods = {pod.full_name for pod in report.pods if named_workload(pod.workload) in leading}
    names = f"{'PDBs' if len(pdbs) > 1 else 'PDB'} {join_names([pdb.budget for pdb in pdbs], 2)}"
    if any(leading_pods.isdisjoint(pdb.pods) for pdb in pdbs):
        return f"The drain is also blocked by {names}."
    # An upgrade says itself how long its platform waits.
    outcome = "" if report.upgrade else ", so the drain never finishes"
    return f"{names} then {'allow' if len(pdbs) > 1 else 'allows'} no more evictions{outcome}."


def _loss_warnings(report: Drain) -> Iterator[str]:
    if pods := sentences.lost_pods(report):
        yield f"--force permanently deletes {join_names(pods)}, which no controller recreates."
    yield from outage_warnings(report.outages, is_failure=report.verdict == "no")
    yield from preemption_warnings(report.evictions)


def _steps(report: Drain, entries: Sequence[Blocked]) -> Iterator[Advice]:
    """Yield the advice that is about the drain and not about a workload."""
    if passing := report.passes_with:
        yield _passing_step(passing, report.nodes)
    if report.waits_for_removal and not report.blocked:
        yield Advice("Delete the drained nodes once they are empty, or uncordon them if they stay")
        is_offered = any(FixKind.SPREAD_RELAX in fix.kinds for fix in report.fixes_for_question)
        if not is_offered and all(pod.avoided_by_honor for pod in report.waits_for_removal):
            instruction = "Set nodeTaintsPolicy: Honor in the spread constraint before draining"
            yield Advice(
                instruction, price=["That can restart the pods."], trial_result="partial", tested_for="for this cause"
            )
    if report.upgrade or len(report.nodes) <= 1:
        return
    if report.deadlocks and _cordoned_nodes([entry for entry in entries if not _is_held_by_volume(entry)]):
        yield Advice("Test a rolling replacement, with --replace --max-surge 0 --max-unavailable 1")
    yield from _nodes_to_keep(report)


def _passing_step(passing: PassingDrain, nodes: Sequence[str]) -> Advice:
    """Offer the drain with further flags. The note on deleted volumes has already named the PVCs."""
    flags = passing.added_flags
    instruction = f"Drain with {' '.join(flags)}"
    if "--delete-emptydir-data" in flags:
        instruction += " if the emptyDir data may be lost"
    other_losses = [loss for loss in passing.losses if not loss.volume]
    price = loss_sentences(other_losses)
    if "--disable-eviction" in flags:
        price.append("If the protected pods serve volumes, first stop their users, which could otherwise lose writes.")
    if "--disable-eviction" in flags and other_losses == passing.losses:
        price.append(f"The pods return after you uncordon {nodes[0]}.")
    return Advice(
        at_the_cost_of(passing.losses, instruction),
        [passing.command],
        price,
        trial_result="partial" if passing.leaves_pods_pending else "passes",
        tested_for="to empty the node" if passing.leaves_pods_pending else "",
        is_disruptive=True,
        is_withheld=any(loss.destroys_data for loss in passing.losses),
    )


def _nodes_to_keep(report: Drain) -> Iterator[Advice]:
    """Name the nodes whose pods cannot leave because of their volumes, if the drain has other nodes."""
    workloads = {
        group.workload
        for group in report.pending
        if any(reason.cause.code == CauseCode.VOLUME_TOPOLOGY for reason in group.reasons)
        and not group.fixes_for_workload
    }
    nodes = sorted({pod.node for pod in report.pods if pod.workload in workloads and pod.placed_on is None})
    if 0 < len(nodes) < len(report.nodes):
        names = join_names(sorted(map(short_title, workloads)), 2)
        yield Advice(f"Leave {join_names(nodes, 5)} out of the drain to keep {names} running")
