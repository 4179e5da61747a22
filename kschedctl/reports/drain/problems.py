"""What is wrong in a drain, for the summary: what blocks evictions, and what the cordon does to replacements."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.filter_wording import SEVERAL_BUDGETS
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.grouping import group_pairs
from kschedctl.reports.cause.chains import root_problem
from kschedctl.reports.document import NEXT_STEP_LABEL, Fact
from kschedctl.reports.drain.model import Drain, HeldByBudget
from kschedctl.reports.grouping import grouped
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.model import PendingGroup
from kschedctl.reports.simulate.problems import pod_problems
from kschedctl.reports.suggest.fixes import FixReport, is_complete, not_verified
from kschedctl.reports.summary import Problem, cause_facts, step_rows
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.stages import BlockCode

_QUOTA_HINT: Final = (
    "Raise the ResourceQuota before draining, to at least its usage plus the replacement pods' requests. It rejects "
    "them even after the old pods terminate, so it may have changed since those pods started"
)


def drain_causes(report: Drain) -> list[Fact]:
    """Return the causes: what blocks evictions first, then what stops replacement pods."""
    waiting = {waiting.pod for waiting in report.waits_for_removal}
    pending = [group for group in report.pending if not waiting.issuperset(group.pods)]
    is_consequence = bool(report.pending or report.not_created)
    blocked = list(_waiting_pdbs(report))
    return [
        *cause_facts(_own_problems(report)),
        *cause_facts(_roots_of_pdbs(report)),
        *cause_facts(pod_problems(report, pending)),
        *(
            Fact("blocked", problem.facts) if is_consequence and not problem.cause else cause_facts([problem])[0]
            for problem in blocked
        ),
    ]


def drain_fixes(report: Drain) -> Iterator[tuple[str, str]]:
    """Yield labeled rows with the fixes and next steps."""
    # If a PDB blocks the drain, the nodes never become empty, so the pending pods need another fix.
    waiting = {waiting.pod for waiting in report.waits_for_removal if not report.deadlocks}
    pending = [_before_draining(group) for group in report.pending if not waiting.issuperset(group.pods)]
    by_quota = {
        group.workload
        for group in report.not_created
        if group.blocked_by_quota and not (group.blocked_by and group.blocked_by.unset_fields)
    }
    replacements = (
        replace(problem, hint=_QUOTA_HINT) if problem.name in by_quota and problem.kind == BlockCode.QUOTA else problem
        for problem in pod_problems(report, pending)
    )
    problems = [
        *_roots_of_pdbs(report),
        *_own_problems(report),
        *_waiting_pdbs(report),
        *_nodes_to_keep(report),
        *replacements,
    ]
    yield from step_rows(problems, report.fixes_for_question)
    yield from ((NEXT_STEP_LABEL, not_verified(text)) for text in _lasting_advice(report))


def _own_problems(report: Drain) -> Iterator[Problem]:
    if names := [pod.full_name for pod in report.treated("refuse")]:
        have, them = ("has", "it") if len(names) == 1 else ("have", "them")
        yield Problem([f"{join_names(names)} {have} no controller; --force would delete {them} permanently"])
    for pdbs in grouped((pdb for pdb in report.deadlocks if pdb.overlapping), lambda pdb: tuple(pdb.pods)):
        text = (
            f"Cannot evict {join_names(pdbs[0].pods)}: {SEVERAL_BUDGETS} ({join_names([pdb.budget for pdb in pdbs])})"
        )
        yield _with_advice(Problem([text]), pdbs, report)
    own_fault = (pdb for pdb in report.deadlocks if not (pdb.overlapping or pdb.waits_for))
    for pdbs in grouped(own_fault, lambda pdb: pdb.why):
        yield _with_advice(Problem(_pdb_facts(pdbs[0]), key=pdbs[0].why, label=f"PDB {pdbs[0].budget}"), pdbs, report)
        for pdb in pdbs[1:]:
            yield Problem([pdb.why], key=pdb.why, label=f"PDB {pdb.budget}", fixes=_pdb_fixes(pdb, report))
    yield from _spread_wait(report)
    for setting, pods in _returning_by_setting(report).items():
        keep = "" if setting == "spec.nodeName" else ", and tolerate only the taints that it needs"
        yield Problem(
            [
                f"{join_names(pods)} would be recreated on a drained node",
                f"{setting} in the pod template bypasses the cordon",
            ],
            hint=f"Remove {setting} from the template of {join_names(pods, 2)}{keep}",
        )


def _roots_of_pdbs(report: Drain) -> list[Problem]:
    """Return why PDBs lack healthy pods, unless the PDB's own entry or that of a replacement says so."""
    if not any(entry.root for entry in report.blocked_workloads):
        return []
    listed = {
        entry.root.workload if entry.root else entry.workload
        for entry in report.blocked_workloads
        if entry.stage != "evict"
    }
    stated = {pdb.cause.lines()[0] for pdb in report.deadlocks if pdb.cause}
    roots = {entry.root.workload: entry.root for entry in report.blocked_workloads if entry.root}
    return [
        root_problem(root) for root in roots.values() if root.workload not in listed and root.facts[0] not in stated
    ]


def _pdb_facts(pdb: HeldByBudget) -> list[str]:
    main, *others = pdb.facts or [pdb.why]
    awaited = [pod for pod in pdb.waits_for if pod != pdb.already_pending]
    waiting = [f"it is waiting for {join_names(awaited)} to be scheduled"] if awaited else []
    return [f"PDB {pdb.budget} {main}", f"it keeps {join_names(pdb.pods)} from being evicted", *others, *waiting]


def _pdb_fixes(pdb: HeldByBudget, report: Drain) -> list[FixReport]:
    return [] if _changing(pdb, report.fixes_for_question[:1]) else _changing(pdb, report.fixes_for_pdbs)


def _changing(pdb: HeldByBudget, fixes: Sequence[FixReport]) -> list[FixReport]:
    return [fix for fix in fixes if any(step.subject == f"PodDisruptionBudget {pdb.budget}" for step in fix.steps)]


def _with_advice(problem: Problem, pdbs: Sequence[HeldByBudget], report: Drain) -> Problem:
    """Add the fixes of the first PDB, and the advice for those that have none."""
    fixed_names = {pdb.budget for pdb in pdbs if _changing(pdb, report.fixes_for_pdbs)}
    fixed_names |= _pdbs_advised_by_root(report)
    hint = _shared_advice([pdb for pdb in pdbs if pdb.next_step and pdb.budget not in fixed_names])
    return replace(problem, hint=hint, fixes=[fix for pdb in pdbs[:1] for fix in _pdb_fixes(pdb, report)])


def _pdbs_advised_by_root(report: Drain) -> set[str]:
    """Return the PDBs whose root cause has a next step. It replaces the advice to find out why pods are not ready."""
    roots = {problem.key for problem in _roots_of_pdbs(report) if problem.cause and problem.cause.next_step}
    return {
        f"{setting.object.namespace}/{setting.object.name}"
        for entry in report.blocked_workloads
        if entry.root and entry.root.workload in roots
        for setting in entry.cause.settings
        if setting.object and setting.object.kind == "PodDisruptionBudget"
    }


def _shared_advice(pdbs: Sequence[HeldByBudget]) -> str:
    """Return the first PDB's next step, and name the others that need a similar one."""
    advice = pdbs[0].next_step if pdbs else ""
    if other_names := [pdb.budget for pdb in pdbs if pdb.next_step != advice and not pdb.cause]:
        advice += f". Do the same for {join_names(other_names, 3)}"
    return advice


def _waiting_pdbs(report: Drain) -> Iterator[Problem]:
    """Yield the PDBs that block evictions as a consequence of pending pods."""
    pdbs = [pdb for pdb in report.deadlocks if pdb.waits_for and not pdb.overlapping]
    if len(pdbs) == 1:
        yield _with_advice(Problem(_pdb_facts(pdbs[0])), pdbs, report)
        return
    deadlocked = [pdb for pdb in pdbs if pdb.cause and pdb.cause.code == "Deadlock"]
    for same in grouped(deadlocked, lambda pdb: pdb.cause and pdb.cause.text):
        assert same[0].cause is not None
        yield _with_advice(Problem(same[0].cause.lines(), cause=same[0].cause), same, report)
    if others := [pdb for pdb in pdbs if pdb not in deadlocked]:
        names = join_names([pdb.budget for pdb in others])
        text = f"PDBs {names} allow no further evictions while some of their pods are pending"
        yield _with_advice(Problem([text]), others, report)


def _spread_wait(report: Drain) -> Iterator[Problem]:
    if not (pods := report.waits_for_removal):
        return
    keys = " and ".join(dict.fromkeys(key for pod in pods for key in pod.topology_keys))
    noun, verb = ("node", "is") if len(report.nodes) == 1 else ("nodes", "are")
    until = "" if report.blocked else f" until the drained {noun} {verb} deleted or uncordoned"
    yield Problem(
        [
            f"{join_names([pod.pod for pod in pods], 2)} cannot be rescheduled{until}",
            f"topology spread over {keys} still counts the cordoned {noun}, where the fewest replicas run, so any "
            "other node would exceed maxSkew",
            *["do not delete a node that still runs blocked pods"] * report.blocked,
        ]
    )


def _returning_by_setting(report: Drain) -> dict[str, list[str]]:
    unknown_setting = "a toleration or spec.nodeName"  # reports of earlier releases lack the setting
    return group_pairs((report.return_settings.get(pod, unknown_setting), pod) for pod in report.returning)


def _nodes_to_keep(report: Drain) -> Iterator[Problem]:
    """Name the nodes whose pods cannot leave because of their volumes, if the drain has other nodes."""
    workloads = {
        group.workload
        for group in report.pending
        if not group.fixes_for_workload
        and any(reason.cause.code == CauseCode.VOLUME_TOPOLOGY for reason in group.reasons)
    }
    nodes = sorted({pod.node for pod in report.pods if pod.workload in workloads and pod.placed_on is None})
    if 0 < len(nodes) < len(report.nodes):
        names = join_names(sorted(workloads))
        yield Problem(
            [], hint=f"To keep {names} running, leave {join_names(nodes, 5)} out of the drain and simulate again"
        )


def _lasting_advice(report: Drain) -> Iterator[str]:
    """Yield the advice that holds beside a verified fix."""
    is_self_inflicted = any(group.cause and group.cause.code == CauseCode.CORDONED for group in report.pending)
    has_batch = report.deadlocks and report.nodes[1:] and not report.upgrade
    if is_self_inflicted and has_batch and is_complete(report.fixes_for_question):
        yield "If the nodes return, try one at a time instead: --replace --max-surge 0 --max-unavailable 1"
    if report.treated("refuse"):
        yield "Ask the owners of the pods without a controller to move them, or to agree to --force"
    if report.waits_for_removal and not report.deadlocks:
        yield (
            "If the drained nodes are being retired, delete them once they are empty. "
            "If not, the wait ends when you uncordon them"
        )
        is_offered = any(FixKind.SPREAD_RELAX in fix.kinds for fix in report.fixes_for_question)
        if not is_offered and all(pod.avoided_by_honor for pod in report.waits_for_removal):
            yield (
                "To avoid the wait, set nodeTaintsPolicy: Honor in the spread constraint before draining "
                "(a template change, which can restart the pods)"
            )


def _before_draining(pending_group: PendingGroup) -> PendingGroup:
    """Say that a spread constraint has to change first, as pods that are already pending keep the old one."""
    fixes = [
        fix.reworded(f"{fix.steps[0].text} before draining")
        if FixKind.SPREAD_RELAX in fix.kinds or FixKind.SPREAD_DROP in fix.kinds
        else fix
        for fix in pending_group.fixes_for_workload
    ]
    return replace(pending_group, fixes=fixes)
