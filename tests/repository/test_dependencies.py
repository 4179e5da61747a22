"""A plain install requires the CEL library only on platforms that have a wheel for it."""

import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement

PROJECT = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]
REQUIRED = {requirement.name: requirement for requirement in map(Requirement, PROJECT["dependencies"])}


@pytest.mark.parametrize(
    ("platform", "has_wheel"),
    [
        ("CPython 3.11 linux x86_64", True),
        ("CPython 3.14 linux aarch64", True),
        ("CPython 3.13 darwin arm64", True),
        ("CPython 3.12 win32 AMD64", True),
        ("CPython 3.15 linux x86_64", False),
        ("CPython 3.12 win32 ARM64", False),
        ("CPython 3.12 linux s390x", False),
        ("CPython 3.12 freebsd14 amd64", False),
    ],
)
def test_cel_library_is_required_only_on_platforms_with_a_wheel(platform, has_wheel):
    keys = ("platform_python_implementation", "python_version", "sys_platform", "platform_machine")
    assert REQUIRED["cel-expr-python"].marker.evaluate(dict(zip(keys, platform.split(), strict=True))) is has_wheel


def test_plan_needs_no_extra_and_documented_extras_exist():
    assert REQUIRED["highspy"].marker is None
    assert {"sweep", "dask", "ray", "dev"} <= set(PROJECT["optional-dependencies"])


@pytest.mark.skipif(sys.version_info[:2] != (3, 11), reason="the lowest releases go with the lowest Python")
def test_every_dependency_has_a_lowest_release():
    extras = ("mcp", "prometheus", "sweep")
    output = subprocess.check_output(
        [sys.executable, ".ci/lowest.py", *extras], cwd=Path(__file__).parents[2], text=True
    )
    declared = PROJECT["dependencies"] + [entry for name in extras for entry in PROJECT["optional-dependencies"][name]]

    for pin, requirement in zip(map(Requirement, output.splitlines()), map(Requirement, declared), strict=True):
        assert (pin.name, pin.extras, pin.marker) == (requirement.name, requirement.extras, requirement.marker)
        assert str(pin.specifier).replace("==", ">=") in map(str, requirement.specifier)
