"""The faults are valid one-line edits, and only a failure that a fault causes counts as a catch."""

import ast

import pytest

from tests.mutation import __main__ as campaign
from tests.mutation.faults import faults_in
from tests.mutation.line_map import LineMap, moved_lines

SOURCE = """\
LIMIT = 3
def over(names, is_strict=True):
    if is_strict and not names:
        return None
    print("é", names, end="")
    return max(names) + LIMIT < LIMIT
"""
FAULTS = list(faults_in("a.py", SOURCE))


def test_each_fault_is_a_different_valid_program():
    programs = {ast.dump(ast.parse(source)) for source in (SOURCE, *(fault.apply(SOURCE) for fault in FAULTS))}
    assert len(programs) == len(FAULTS) + 1
    assert len({fault.kind for fault in FAULTS}) == 11


def test_line_outside_a_function_gets_all_tests_of_its_module():
    tests = {
        "x::long": {"seconds": 2, "lines": {"a.py": [3, 5, 6]}},
        "y::short": {"seconds": 1, "lines": {"a.py": [3]}},
    }
    line_map = LineMap({"a.py": SOURCE}, tests)
    by_line = {fault.line: line_map.tests_for(fault) for fault in FAULTS}
    assert [by_line[line] for line in (1, 4, 5)] == [["y::short", "x::long"], [], ["x::long"]]
    assert line_map.unexecuted("a.py") == [4]


def test_coverage_follows_moved_and_edited_lines():
    assert moved_lines("a\nb", "new\na\nc\nd") == {1: range(2, 3), 2: range(3, 5)}


@pytest.mark.parametrize(("tests", "expected"), [(["broken", "blind"], None), (["broken", "alert"], "alert")])
def test_failure_without_the_fault_is_no_catch(tmp_path, monkeypatch, tests, expected):
    file = tmp_path / "a.py"
    file.write_text(SOURCE, "utf-8")

    def run_tests(*_, only):
        failing = {"broken"} if file.read_text("utf-8") == SOURCE else {"broken", "alert"}
        return {test: {"failed": test in failing} for test in only}

    monkeypatch.setattr(campaign, "run_tests", run_tests)
    assert campaign.catching_test(tmp_path, FAULTS[0], tests) == expected
    assert file.read_text("utf-8") == SOURCE
