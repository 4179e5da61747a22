"""A new cause with its fix is one class, one detector and one registration."""

import pytest

from kschedctl.causes import registry
from kschedctl.causes.base import BlockCause, Remark, named
from kschedctl.causes.steps.candidate import patch_candidate
from kschedctl.causes.steps.kinds import FixKind
from tests.support import manifests as m
from tests.support.causes import run

pytestmark = pytest.mark.usefixtures("in_tmp_path")
PATH = "/spec/template/spec/nodeSelector/tier"


class RetiredTier(BlockCause, frozen=True, kw_only=True):
    code: str = "RetiredTier"
    field: str = "spec.template.spec.nodeSelector.tier"
    is_decisive: bool = True
    tier: str

    def text(self):
        return f"tier {self.tier} was retired"

    def details(self):
        yield Remark("Successor", "its successor is gold")

    def candidates(self):
        yield patch_candidate(
            FixKind.SETTING, "Select tier gold", self.owner, {"op": "replace", "path": PATH, "value": "gold"}
        )


def retired_tier(facts):
    tier = (facts.pod.pod.spec.node_selector or {}).get("tier")
    return RetiredTier(owner=named(facts.workload), tier=tier) if tier == "tin" else None


@pytest.fixture(autouse=True)
def _registered(monkeypatch):
    monkeypatch.setattr(registry, "DETECTORS", [retired_tier, *registry.DETECTORS])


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


@pytest.mark.slow(keep=4)
@pytest.mark.parametrize("output", ["table", "markdown", "html"])
@pytest.mark.parametrize("command", ["explain", "preempt", "simulate", "gate"])
def test_every_format_shows_its_facts_and_fix(command, output):
    text = " ".join(run(command, *inputs("tin"), flags=("-o", output)).stdout.lower().split())

    assert text.index("tier tin was retired") < text.index("its successor is gold") < text.index("select tier gold")


def test_detector_leaves_other_failures_alone():
    report = run("simulate", *inputs("lead"), flags=("-o", "json")).report

    assert report["blocked"][0]["cause"]["code"] == "NodeSelector"
