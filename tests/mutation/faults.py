"""Lists every one-line fault of a source file."""

import ast
import copy
import random
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.mutation import PACKAGES


def _both_ways(pairs):
    return pairs | {second: first for first, second in pairs.items()}


_BOUNDARIES = _both_ways({ast.Lt: ast.LtE, ast.Gt: ast.GtE})
_NEGATIONS = _both_ways({ast.Lt: ast.GtE, ast.Gt: ast.LtE, ast.Eq: ast.NotEq, ast.Is: ast.IsNot, ast.In: ast.NotIn})
_OPERATORS = _both_ways({ast.And: ast.Or, ast.Add: ast.Sub})
_FUNCTIONS = _both_ways({"min": "max", "any": "all"})


@dataclass(frozen=True)
class Fault:
    path: str
    line: int
    kind: str
    before: str
    after: str

    def apply(self, source: str) -> str:
        lines = source.split("\n")
        lines[self.line - 1] = self.after
        return "\n".join(lines)

    def __str__(self) -> str:
        return f"{self.path}:{self.line} {self.kind}\n    - {self.before.strip()}\n    + {self.after.strip()}"


def draw(root: Path, seed: int) -> list[Fault]:
    """Return all faults in a random order. Each is equally likely, whether or not a test runs its line."""
    paths = sorted(path for package in PACKAGES for path in (root / package).rglob("*.py"))
    faults = [
        fault for path in paths for fault in faults_in(path.relative_to(root).as_posix(), path.read_text("utf-8"))
    ]
    random.Random(seed).shuffle(faults)
    return faults


def faults_in(path: str, source: str) -> Iterator[Fault]:
    lines = source.split("\n")
    for parent in _executed_nodes(ast.parse(source)):
        for kind, node, text in _edits(parent):
            if node.lineno == node.end_lineno:
                line = lines[node.lineno - 1].encode()  # columns count bytes
                rest = line[node.end_col_offset :].decode()
                after = line[: node.col_offset].decode() + (text + rest if text else rest.lstrip(", "))
                yield Fault(path, node.lineno, kind, line.decode(), after)


def _executed_nodes(node: ast.AST) -> Iterator[ast.AST]:
    """Leave out what only type checkers read, and f-strings, whose columns are unreliable before Python 3.12."""
    is_for_types = isinstance(node, ast.If) and getattr(node.test, "id", "") == "TYPE_CHECKING"
    if not is_for_types and not isinstance(node, ast.JoinedStr | ast.Assert):
        yield node
        for child in ast.iter_child_nodes(node):
            # A class's keywords, such as `frozen`, only forbid what no code does.
            if not (isinstance(node, ast.ClassDef) and isinstance(child, ast.keyword)):
                yield from _executed_nodes(child)


def _edits(node: ast.AST) -> Iterator[tuple[str, ast.AST, str]]:
    """Yield the kind of each fault, the node to replace and its new text."""
    match node:
        case ast.Compare(ops=operators):
            for index, operator in enumerate(operators):
                for kind, table in (("boundary", _BOUNDARIES), ("negation", _NEGATIONS)):
                    if other := table.get(type(operator)):
                        yield kind, node, _text(node, ops=[*operators[:index], other(), *operators[index + 1 :]])
        case ast.BoolOp(op=operator, values=values):
            yield "and/or", node, _text(node, op=_OPERATORS[type(operator)]())
            for value in values:
                if node.lineno == node.end_lineno:
                    yield "dropped condition", node, _text(node, values=[v for v in values if v is not value])
                else:
                    yield "dropped condition", value, str(isinstance(operator, ast.And))
        case ast.UnaryOp(op=ast.Not()):
            yield "dropped not", node, f"bool{_text(node.operand)}"
        case ast.If(test=test) | ast.IfExp(test=test) | ast.comprehension(ifs=[test]):
            if not isinstance(test, ast.NamedExpr):
                yield "dropped condition", test, "True"
        case ast.BinOp(op=ast.Add() | ast.Sub()):
            yield "plus/minus", node, _text(node, op=_OPERATORS[type(node.op)]())
        case ast.Constant(value=bool(value)):
            yield "True/False", node, str(not value)
        case ast.Constant(value=int(value)):
            yield "off by one", node, str(value + 1)
        case ast.Call(func=function, keywords=keywords):
            if other := _FUNCTIONS.get(getattr(function, "id", "")):
                yield "opposite function", function, other
            yield from (("dropped keyword", keyword, "") for keyword in keywords if keyword.arg)
        # Dropping a plain assignment or a function's last return would nearly always crash, which says little.
        case ast.Expr(value=ast.Call() | ast.Yield() | ast.YieldFrom()) | ast.AugAssign() | ast.Raise():
            yield "dropped statement", node, "pass"
        case ast.Assign(targets=[ast.Attribute() | ast.Subscript()]) | ast.Continue() | ast.Break():
            yield "dropped statement", node, "pass"
    if isinstance(node, ast.If) and isinstance(node.body[-1], ast.Return):
        yield "dropped statement", node.body[-1], "pass"


def _text(node: ast.AST, **fields) -> str:
    changed = copy.copy(node)
    vars(changed).update(fields)
    return f"({ast.unparse(changed)})"
