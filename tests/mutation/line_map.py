"""Which tests run which lines. It only decides what to try first, so an outdated entry costs time, not accuracy."""

import ast
import json
from collections import Counter
from difflib import SequenceMatcher
from pathlib import Path

from tests.mutation import PACKAGES
from tests.mutation.faults import Fault
from tests.mutation.scratch import run_tests


class LineMap:
    def __init__(self, sources: dict[str, str], tests: dict[str, dict]):
        self.sources = sources
        self.tests = tests

    @classmethod
    def record(cls, copy: Path) -> "LineMap":
        """Trace the tests that an earlier run in the same directory has not traced."""
        file = copy.parent / "lines.json"
        earlier = cls(**json.loads(file.read_text())) if file.exists() else cls({}, {})
        paths = sorted(path for package in PACKAGES for path in (copy / package).rglob("*.py"))
        sources = {path.relative_to(copy).as_posix(): path.read_text("utf-8") for path in paths}
        tests = {test: run for test, run in earlier.tests.items() if (copy / test.partition("::")[0]).exists()}
        for path, source in earlier.sources.items():
            if source != sources.get(path):
                moved = moved_lines(source, sources.get(path, ""))
                for lines in (run["lines"] for run in tests.values() if path in run["lines"]):
                    lines[path] = sorted({new for old in lines[path] for new in moved.get(old, ())})
        traced = run_tests(copy, skip=list(tests), trace=True)
        tests |= {test: run for test, run in traced.items() if not run["failed"]}
        file.write_text(json.dumps({"sources": sources, "tests": tests}))
        return cls(sources, tests)

    def tests_for(self, fault: Fault) -> list[str]:
        """Return the tests that run the fault's statement, cheapest first."""
        statements = _function_statements(self.sources[fault.path])
        # Only the first test runs a line outside a function, but it affects every test that uses the module.
        wanted = next((lines for lines in statements if fault.line in lines), set().union(*statements))
        tests = [test for test, run in self.tests.items() if not wanted.isdisjoint(run["lines"].get(fault.path, ()))]
        # The tests of one module tend to miss the same fault, so each costs as much as it and the cheaper ones there.
        module_seconds = Counter()
        costs = {}
        for test in sorted(tests, key=self.seconds):
            module = test.partition("::")[0]
            module_seconds[module] += self.seconds(test)
            costs[test] = module_seconds[module]
        return sorted(tests, key=costs.get)

    def seconds(self, test: str) -> float:
        return self.tests[test]["seconds"]

    def unexecuted(self, path: str) -> list[int]:
        """Return the first line of each statement in a function that no test runs in its own process."""
        executed = {line for run in self.tests.values() for line in run["lines"].get(path, ())}
        return sorted(min(lines) for lines in _function_statements(self.sources[path]) if executed.isdisjoint(lines))


def moved_lines(old: str, new: str) -> dict[int, range]:
    """Map each line number to those of the lines that it became."""
    moved = {}
    for tag, start, end, new_start, new_end in SequenceMatcher(None, old.split("\n"), new.split("\n")).get_opcodes():
        block = range(new_start + 1, new_end + 1)
        for offset in range(end - start):
            moved[start + offset + 1] = block[offset : offset + 1] if tag == "equal" else block
    return moved


def _function_statements(source: str) -> list[set[int]]:
    """Return the lines of each statement in a function, without those of its blocks."""
    functions = (n for n in ast.walk(ast.parse(source)) if isinstance(n, ast.FunctionDef | ast.AsyncFunctionDef))
    nodes = (node for function in functions for part in function.body for node in ast.walk(part))
    statements = {}
    for node in nodes:
        is_docstring = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        is_annotation = isinstance(node, ast.AnnAssign) and node.value is None
        if isinstance(node, ast.stmt) and not (is_docstring or is_annotation or isinstance(node, ast.Nonlocal)):
            inner = [child.lineno for child in ast.walk(node) if isinstance(child, ast.stmt) and child is not node]
            statements[node.lineno] = {node.lineno, *range(node.lineno, min(inner, default=node.end_lineno + 1))}
    return list(statements.values())
