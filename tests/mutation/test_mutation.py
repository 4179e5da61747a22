"""The faults are valid one-line edits, and only a failure that a fault causes counts as a catch."""

import ast

import pytest

from tests.mutation import search
from tests.mutation.faults import Fault, faults_in
from tests.mutation.scratch import CRASH
from tests.mutation.unexecuted import unexecuted_lines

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


def test_unexecuted_statements_are_those_of_functions():
    assert unexecuted_lines(SOURCE, {3, 5, 6}) == [4]


@pytest.fixture
def search_with(tmp_path, monkeypatch):
    """Return a function that searches for the faults `a` to `e`, with tests that are functions of the seeded ones."""
    file = tmp_path / "a.py"
    file.write_text("\n" * 5)
    faults = [Fault("a.py", line, "letter", "", letter) for line, letter in enumerate("abcde", 1)]

    def run(tests):
        def run_tests(*_, only=None, skip=()):
            has_failed = {}
            for test, fails in tests.items():
                if test not in skip and only in (None, test) and not any(has_failed.values()):
                    has_failed[test] = fails(set(file.read_text().split()))
            return has_failed

        monkeypatch.setattr(search, "run_tests", run_tests)
        fault_search = search.FaultSearch(faults, lambda *_: None)
        fault_search.run(tmp_path, ["m.py"])
        assert file.read_text() == "\n" * 5
        return {fault.after: test for fault, test in fault_search.caught_by.items()}, fault_search.unexplained

    return run


def test_one_test_catches_each_of_its_faults(search_with):
    tests = {"m.py::x": lambda faults: bool(faults & {"b", "e"}), "m.py::y": lambda faults: "c" in faults}
    assert search_with(tests) == ({"b": "m.py::x", "e": "m.py::x", "c": "m.py::y"}, [])


@pytest.mark.parametrize("fails", [lambda _: True, lambda faults: faults >= {"a", "e"}], ids=["broken", "two faults"])
def test_failure_that_no_single_fault_causes_is_no_catch(search_with, fails):
    tests = {"m.py::x": fails, "m.py::y": lambda faults: "c" in faults}
    assert search_with(tests) == ({"c": "m.py::y"}, ["m.py::x"])


def test_crash_of_pytest_is_a_catch_only_if_a_fault_causes_it(search_with):
    assert search_with({CRASH: lambda faults: "d" in faults}) == ({"d": CRASH}, [])
    with pytest.raises(RuntimeError, match="no single fault"):
        search_with({CRASH: lambda _: True})
