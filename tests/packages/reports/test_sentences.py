"""Sentences that need no cluster."""

import pytest

from kschedctl.objects.text.phrases import plural
from kschedctl.reports.explain.preemption_model import PreemptionCandidate, PreemptionFailure, PreemptionReport, Victim
from kschedctl.reports.explain.sentences import preemption_text
from kschedctl.reports.wording.sentences import join_names


@pytest.mark.parametrize(
    ("names", "text"),
    [
        (["a"], "a"),
        (["a", "b"], "a and b"),
        (["a", "b", "c", "d"], "a, b, c and d"),
        (["a", "b", "c", "d", "e"], "a, b, c and 2 more"),
    ],
)
def test_name_lists_use_commas_and_truncate_after_four(names, text):
    assert join_names(names) == text


def test_nouns_are_pluralized_unless_count_is_one():
    assert [plural(count, "node") for count in (0, 1, 2)] == ["0 nodes", "1 node", "2 nodes"]


def candidate(node, victims=1, violations=0):
    pods = [
        Victim(namespace="default", name=f"v{i}", priority=0, breaks_budget=i < violations) for i in range(victims)
    ]
    return PreemptionCandidate(node=node, victims=pods, pdb_violations=violations, lost_by=None)


def failed(node, plugin=""):
    return PreemptionFailure(node=node, plugin=plugin, code="Unschedulable", reasons=["no"])


def report(candidates=(), chosen=(), failures=(), *, eligible=True, message=""):
    return PreemptionReport(
        eligible=eligible,
        nominated=chosen[0] if chosen else None,
        chosen=list(chosen),
        candidates=list(candidates),
        failed=list(failures),
        message=message,
    )


@pytest.mark.parametrize(
    ("found", "text"),
    [
        (
            report(eligible=False, message="not eligible due to preemptionPolicy=Never."),
            "Disabled: the pod or its PriorityClass sets preemptionPolicy: Never",
        ),
        (report([candidate("n2")], ["n2"]), "Possible on n2, evicting default/v0 (priority 0)"),
        (
            report([candidate("n2"), candidate("n5", 3)], ["n2"]),
            "Possible on n2 and n5; picks n2, evicting default/v0 (priority 0)",
        ),
        (
            report([candidate("n2"), candidate("n5")], ["n2", "n5"]),
            "Possible on n2 and n5; picks one of 2 at random, such as n2, evicting default/v0 (priority 0)",
        ),
        (
            report([candidate("n2", 2, 1)], ["n2"]),
            ("Possible on n2, evicting default/v0 (priority 0) and default/v1 (priority 0), with 1 PDB violation"),
        ),
        (
            report([candidate("n2", 5)], ["n2"]),
            "Possible on n2, evicting default/v0 (priority 0), default/v1 (priority 0) and 3 more",
        ),
        (report(), "Does not help: evicting pods cannot resolve these reasons"),
        (
            report(failures=[failed("n1"), failed("n2")]),
            "Does not help: no lower-priority pods on n1 and n2",
        ),
        (
            report(failures=[failed(f"n{i}") for i in range(9)]),
            "Does not help: no lower-priority pods on 9 nodes",
        ),
        (
            report(failures=[failed("n1"), failed("n2", "NodePorts")]),
            "Does not help: no lower-priority pods on n1; n2 fails even without them (no)",
        ),
        (
            report(failures=[failed("n2", "NodePorts")]),
            "Does not help: n2 fails even without lower-priority pods (no)",
        ),
    ],
)
def test_preemption_summary_names_nodes_victims_or_failure_reason(found, text):
    assert preemption_text(found) == text
