"""Reports run no simulation. An import contract cannot see calls, or which names a module imports."""

import ast
import inspect
from functools import cache
from importlib import import_module
from pathlib import Path

import kschedctl.reports

REPORTS = Path(kschedctl.reports.__file__).parent
SOURCES = sorted(path for path in REPORTS.rglob("*.py") if not path.is_relative_to(REPORTS / "caveats"))
SIMULATING_METHODS = {"fork", "settle", "decide"}


def nodes_of(tree, node_type):
    return [node for node in ast.walk(tree) if isinstance(node, node_type)]


def uses_the_simulator(tree):
    return any(node.attr in SIMULATING_METHODS for node in nodes_of(tree, ast.Attribute))


@cache
def syntax_tree(path):
    return ast.parse(Path(path).read_text("utf-8"))


@cache
def simulating_names(module):
    """Return the functions and classes of a module that simulate, directly or through each other."""
    body = syntax_tree(inspect.getfile(import_module(module))).body
    definitions = {node.name: node for node in body if isinstance(node, ast.FunctionDef | ast.ClassDef)}
    names = {name for name, node in definitions.items() if uses_the_simulator(node)}
    while callers := {name for name, node in definitions.items() if called_names(node) & names} - names:
        names |= callers
    return names


def called_names(tree):
    return {call.func.id for call in nodes_of(tree, ast.Call) if isinstance(call.func, ast.Name)}


def test_reports_do_not_fork_settle_or_decide():
    assert [path for path in SOURCES if uses_the_simulator(syntax_tree(path))] == []


def test_reports_call_no_imported_function_that_simulates():
    calls = [
        (path, alias.name)
        for path in SOURCES
        for node in nodes_of(syntax_tree(path), ast.ImportFrom)
        if node.module.startswith("kschedctl.")
        if not node.module.startswith("kschedctl.reports")
        for alias in node.names
        if alias.name in simulating_names(node.module)
        if (alias.asname or alias.name) in called_names(syntax_tree(path))
    ]
    assert calls == []


def test_simulating_functions_are_detected():
    assert "old_pods_in_the_way" in simulating_names("kschedctl.diagnosis.causes.changes.rollouts")
    assert "OldPods" not in simulating_names("kschedctl.diagnosis.causes.changes.rollouts")
