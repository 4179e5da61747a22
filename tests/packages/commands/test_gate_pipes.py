"""A gate reads its manifests for each scenario and each test of a fix, but a pipe has its content only once."""

import json
import os
from contextlib import contextmanager

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, container, web
from tests.support.check_clusters import app
from tests.support.own_formats import scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")
CLUSTER = [m.node("a1"), *app("api", "a1")]


@contextmanager
def piped(manifest):
    """Yield a path like that of a shell's process substitution."""
    reader, writer = os.pipe()
    with open(writer, "w") as stream:
        json.dump(manifest, stream)
    with open(reader):
        yield f"/dev/fd/{reader}"


@pytest.mark.parametrize(("cpu", "passes"), [(500, True), (3900, False)])
def test_every_scenario_gets_the_piped_release_and_base(cpu, passes):
    files = {name: scenario({"schedulable": "all"}) | {"metadata": {"name": name}} for name in ("first", "second")}

    with piped(web(cpu=cpu)) as release, piped(web(cpu=100)) as base:
        report = Case(f"gate first.json second.json -f {release} --base {base}", CLUSTER, **files).report()

    assert [(result["error"], result["passed"]) for result in report["scenarios"]] == [(None, passes)] * 2


def test_fix_for_a_doubt_is_tested_on_the_piped_release():
    with piped(web(**container(resources={"requests": {"memory": "512m"}}))) as release:
        report = Case(f"gate -f {release}", CLUSTER).run().report

    assert [fix["proof"] for fix in report["fixes"]] == ["passes"]
