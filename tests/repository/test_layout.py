"""The tests mirror the packages, and never import each other."""

import ast
import re
from configparser import ConfigParser
from pathlib import Path

import pytest
from grimp import build_graph

ROOT = Path(__file__).parents[2]
TESTS = ROOT / "tests"
SUITES = {"accuracy", "benchmarks", "compat", "e2e", "fuzz", "gallery", "laws", "mutation", "repository"}
"""Folders whose tests belong to no single package."""

FILES = sorted(
    path.relative_to(TESTS) for path in TESTS.rglob("*.py") if {"releases", "node_modules"}.isdisjoint(path.parts)
)
TEST_FILES = [path for path in FILES if path.name.startswith("test_")]
PACKAGES = {path.parent.name: path.parent for path in ROOT.glob("kschedctl/*/__init__.py")}
PACKAGES["commands"] = ROOT / "commands"


@pytest.fixture(scope="module")
def imports():
    """Pairs of an importing and an imported module."""
    graph = build_graph("tests", cache_dir=None)
    pairs = [(name, other) for name in graph.modules for other in graph.find_modules_directly_imported_by(name)]
    assert ("tests.conftest", "tests.support.cli") in pairs
    return sorted(pairs)


def mirrors_source(path):
    if path.parts[0] != "packages":
        return False
    if len(path.parts) == 2:
        return (ROOT / "kschedctl" / path.name.removeprefix("test_")).exists()
    package, *subpackages = path.parent.parts[1:]
    return package in PACKAGES and PACKAGES[package].joinpath(*subpackages, "__init__.py").exists()


def has_relative_import(source):
    # The search for text avoids parsing every file.
    nodes = ast.walk(ast.parse(source)) if b"from ." in source else ()
    return any(isinstance(node, ast.ImportFrom) and node.level for node in nodes)


def test_every_package_has_tests():
    assert set(PACKAGES) - {path.parts[1] for path in TEST_FILES if mirrors_source(path)} == set()


def test_every_test_module_belongs_to_a_package_or_a_suite():
    assert [path for path in TEST_FILES if path.parts[0] not in SUITES and not mirrors_source(path)] == []


def test_shared_code_is_in_support():
    shared = [path for path in FILES if not path.name.startswith(("test_", "conftest.", "__init__."))]
    assert [path for path in shared if path.parts[0] not in {*SUITES, "support"}] == []


def test_every_folder_is_a_package():
    # Otherwise pytest loads its modules under a second name, and the import graph omits them.
    assert {folder / "__init__.py" for path in FILES for folder in path.parents} - set(FILES) == set()


def test_no_module_imports_a_test_module_or_conftest(imports):
    assert [(name, other) for name, other in imports if re.search(r"\.(test_\w+|conftest)$", other)] == []


def test_support_imports_no_suite(imports):
    imported = {other for name, other in imports if name.startswith("tests.support")}
    assert {name for name in imported if not name.startswith("tests.support")} == set()


def test_imports_use_full_names():
    assert [path for path in FILES if has_relative_import((TESTS / path).read_bytes())] == []


def test_layer_contracts_name_every_folder_of_their_package():
    # The `exhaustive` option of a contract would require every single module too.
    contracts = ConfigParser()
    contracts.read(ROOT / ".importlinter")
    unlisted = [
        path.parent.relative_to(ROOT)
        for contract in contracts.values()
        if "containers" in contract
        for path in (ROOT / contract["containers"].replace(".", "/")).glob("*/__init__.py")
        if path.parent.name not in contract["layers"].split()
    ]
    assert unlisted == []
