"""Lists the statements that the default run never executes."""

import ast
from collections.abc import Iterator
from pathlib import Path

from tests.mutation import PACKAGES
from tests.mutation.scratch import run_tests


def unexecuted_statements(copy: Path) -> Iterator[tuple[str, list[int]]]:
    """Yield each file with the first lines of the statements that no test runs in its own process."""
    from coverage import CoverageData

    data = CoverageData(copy.parent / "coverage")
    data.erase()
    run_tests(copy, coverage_file=data.data_filename())
    data.read()
    for path in sorted(path for package in PACKAGES for path in (copy / package).rglob("*.py")):
        if lines := unexecuted_lines(path.read_text("utf-8"), set(data.lines(str(path)) or ())):
            yield path.relative_to(copy).as_posix(), lines


def unexecuted_lines(source: str, executed: set[int]) -> list[int]:
    return sorted(min(lines) for lines in _function_statements(source) if executed.isdisjoint(lines))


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
