"""The cause and the steps in a report on one workload that waits for another."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.reports.cause.chains import has_own_cause, only_root, root_cause, root_problem
from kschedctl.reports.document import NEXT_STEP_LABEL, FactList
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.suggest.fixes import not_verified
from kschedctl.reports.suggest.sentences import after_own_step, question_rows
from kschedctl.reports.summary import Problem, cause_facts


def cause_block(report: Explanation, facts: Sequence[str]) -> FactList:
    """Return the root's cause, or else the report's own `facts`."""
    root = only_root(report.blocked_workloads)
    facts = [*facts[:1], *(fact for fact in facts[1:] if root is None or fact not in root.facts)]
    own = [Problem(facts)] if facts and (root is None or has_own_cause(root)) else []
    return FactList(cause_facts([root_problem(root), *own] if root else own))


def with_root_step(report: Explanation, rows: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
    """Put the root's step first. The report's own `rows` remain as alternatives if they are verified."""
    if (root := only_root(report.blocked_workloads)) is None or not root.next_step:
        return list(rows)
    if report.fixes_for_question and root.workload in report.fixes[0].helps:
        return list(question_rows(report.fixes_for_question))
    cause = root_cause(root)
    if rows and any(fix.risk != "disruptive" for fix in report.fixes):
        return after_own_step(cause, rows[:1])
    return [(NEXT_STEP_LABEL, not_verified(cause.next_step))]
