"""Filter verdicts for many rows at once."""

import numpy as np

from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts, first_failures

U = int(Code.UNSCHEDULABLE)
UU = int(Code.UNRESOLVABLE)


def mask(*rows):
    made = np.zeros(4, bool)
    made[list(rows)] = True
    return made


def test_rejecting_no_nodes_returns_pass():
    assert Verdicts.reject(mask(), Code.UNSCHEDULABLE, "no") is PASS


def test_rejected_nodes_have_a_status_code_and_reason():
    result = Verdicts.reject(mask(1, 3), Code.UNRESOLVABLE, "no")
    assert result.codes.tolist() == [0, UU, 0, UU]
    assert [result.reasons_of(row) for row in range(4)] == [(), ("no",), (), ("no",)]


def test_rejection_reason_can_be_computed_lazily():
    result = Verdicts.reject(mask(2), Code.UNSCHEDULABLE, lambda row: f"row {row}")
    assert result.reasons_of(2) == ("row 2",)


def test_each_node_reports_its_first_failing_check():
    skew = Verdicts.reject(mask(0, 1), Code.UNSCHEDULABLE, "skew")
    label = Verdicts.reject(mask(1, 2), Code.UNRESOLVABLE, "label")
    result = first_failures(skew, PASS, label)
    assert result.codes.tolist() == [U, U, UU, 0]
    assert [result.reasons_of(row) for row in range(4)] == [("skew",), ("skew",), ("label",), ()]


def test_combining_passing_checks_returns_pass():
    assert first_failures(PASS, PASS) is PASS


def test_status_message_joins_reasons_with_commas():
    assert Status(Code.UNSCHEDULABLE, ("a", "b")).message == "a, b"
    assert Code.UNRESOLVABLE.upstream == "UnschedulableAndUnresolvable"
