"""Version differences are defined only in `scheduler/framework/versions`. No other code checks the version."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[6]
HOME = ROOT / "kschedctl" / "control_plane" / "scheduler" / "framework" / "versions"
SOURCES = [
    path
    for folder in ("kschedctl", "commands")
    for path in sorted((ROOT / folder).rglob("*.py"))
    if not path.is_relative_to(HOME)
]
MODULE = re.compile(r"\bv1_\d+$")
VALUE = re.compile(r"V1_\d+$|DEFAULT$|NEWEST$|OLDEST$|minor$|patch$")
TEXT = re.compile(r"v?1\.\d\d(\.\d+)?$")


def version_checks(tree: ast.AST) -> Iterator[str]:
    """Yield the places where code imports a version's module or compares versions."""
    for part in ast.walk(tree):
        match part:
            case ast.ImportFrom(module=str(module)) if MODULE.search(module):
                yield f"line {part.lineno}: imports {module}"
            case ast.Import(names=names) if any(MODULE.search(name.name) for name in names):
                yield f"line {part.lineno}: imports the file of a version"
            case ast.Compare(left=left, comparators=others):
                if any(_is_version(side) for whole in (left, *others) for side in _sides(whole)):
                    yield f"line {part.lineno}: compares versions"
            case ast.MatchValue(value=value) if _is_version(value):
                yield f"line {value.lineno}: compares versions"


def _sides(whole: ast.expr) -> list[ast.expr]:
    return whole.elts if isinstance(whole, ast.Tuple | ast.List | ast.Set) else [whole]


def _is_version(side: ast.expr) -> bool:
    match side:
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return VALUE.match(name) is not None
        case ast.Constant(value=str(text)):
            return TEXT.match(text) is not None
    return False


@pytest.mark.slow
def test_no_code_outside_the_versions_package_compares_versions() -> None:
    checks = [(path, check) for path in SOURCES for check in version_checks(ast.parse(path.read_text()))]
    assert checks == []


@pytest.mark.parametrize(
    "code",
    [
        pytest.param(
            "from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION",
            id="the file of a version",
        ),
        pytest.param("import kschedctl.control_plane.scheduler.framework.versions.v1_36", id="the same as a module"),
        pytest.param("if version is V1_36: pass", id="identity"),
        pytest.param("newest = context.version == versions.NEWEST", id="the newest"),
        pytest.param("if version.minor >= '1.36': pass", id="an order"),
        pytest.param("old = str(version) == '1.34.2'", id="a text"),
        pytest.param("old = text in ('1.34', '1.35')", id="one of several texts"),
        pytest.param("match text:\n    case '1.34': pass", id="a match"),
    ],
)
def test_lint_detects_version_comparisons_and_imports(code: str) -> None:
    assert len(list(version_checks(ast.parse(code)))) == 1


@pytest.mark.parametrize(
    "code",
    [
        pytest.param(
            "from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, SUPPORTED",
            id="the versions there are",
        ),
        pytest.param("if context.facts.ties_are_random: pass", id="a fact"),
        pytest.param("if api_version != 'v1': pass", id="the version of an API"),
    ],
)
def test_lint_allows_behavior_flags_and_api_version_checks(code: str) -> None:
    assert list(version_checks(ast.parse(code))) == []
