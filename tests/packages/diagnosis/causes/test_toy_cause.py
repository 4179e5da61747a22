"""The example of a new cause in the developer guide works as written: one source file and one registration."""

import re
from pathlib import Path

import pytest

from kschedctl.diagnosis.causes.diagnosis import registry
from tests.gallery import causes as gallery
from tests.gallery.terminal import COLUMNS, screen_of
from tests.support import manifests as m
from tests.support.causes import first_paths, run

pytestmark = pytest.mark.usefixtures("in_tmp_path")
PATH = "/spec/template/spec/nodeSelector/tier"
GUIDE = (Path(__file__).parents[4] / "docs/development/extending.md").read_text(encoding="utf-8")
SECTION = GUIDE.partition("\n## Cause\n")[2].partition("\n## ")[0]
SOURCE_FILE, GALLERY_CASE, SCREEN = re.findall(r"^```\w+\n(.*?)^```$", SECTION, re.MULTILINE | re.DOTALL)


@pytest.fixture(autouse=True)
def _registered(monkeypatch):
    module = {"__name__": __name__}
    exec(SOURCE_FILE, module)
    monkeypatch.setattr(registry, "DETECTORS", [*registry.DETECTORS, module["retired_tier"]])


def inputs(tier):
    node = m.node("n1")
    node["metadata"]["labels"]["tier"] = "gold"
    return [node], m.deployment("web", 2, m.pod_spec(100, nodeSelector={"tier": tier}))


@pytest.mark.parametrize("command", ["explain", "preempt", "simulate", "gate"])
def test_cause_and_verified_fix_are_in_every_report(command):
    report = run(command, *inputs("tin"), flags=("-o", "json")).report

    (blocked,) = report["blocked"]
    fix = report["fixes"][0]
    assert (blocked["cause"]["code"], blocked["cause"]["settings"][0]["path"]) == ("RetiredTier", PATH)
    assert (fix["proof"], [operation["path"] for operation in fix["changes"][0]["patch"]]) == ("passes", [PATH])


@pytest.mark.parametrize("output", ["table", "markdown", "html"])
@pytest.mark.parametrize("command", ["explain", "preempt", "simulate", "gate"])
@pytest.mark.rotates("command")
def test_every_format_shows_its_facts_and_fix(command, output):
    text = " ".join(run(command, *inputs("tin"), flags=("-o", output)).stdout.lower().split())

    assert text.index("tier tin was retired") < text.index("its successor is gold") < text.index("select tier gold")


def test_detector_leaves_other_failures_alone():
    report = run("simulate", *inputs("lead"), flags=("-o", "json")).report

    assert report["blocked"][0]["cause"]["code"] == "NodeSelector"


def test_fix_of_a_bare_pod_has_the_path_in_the_pod():
    nodes, _ = inputs("tin")
    pod = m.pod("solo", m.pod_spec(100, nodeSelector={"tier": "tin"}))

    assert first_paths(run("explain", nodes, pod, flags=("-o", "json")).report) == ["/spec/nodeSelector/tier"]


def test_hint_replaces_a_candidate_that_fails_its_test():
    _, deployment = inputs("tin")

    screen = run("explain", [m.node("n1")], deployment).stdout.lower()

    assert "ask for capacity in tier gold" in screen
    assert "select tier gold" not in screen


def test_gallery_case_gives_the_screen_in_the_guide(monkeypatch):
    monkeypatch.setenv("COLUMNS", str(COLUMNS))
    module = dict(vars(gallery))
    exec(GALLERY_CASE, module)

    assert screen_of(module["_CLASSES"]["RetiredTier"]).text == SCREEN
