"""The advice for a rollout that a quota stops lets the whole rollout finish."""

import json

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.namespace_snapshots import namespace_snapshot, rollout

pytestmark = pytest.mark.usefixtures("in_tmp_path")

MAIN = {
    "name": "main",
    "image": "i:1",
    "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"memory": "1Gi"}},
}
REFUSAL = "exceeded quota: team, requested: limits.memory=5Gi, used: limits.memory=3Gi, limited: limits.memory=6656Mi"


def stuck_rollout(cpu_quota="10", **bounds):
    """Return a rollout from 1Gi to 5Gi per pod, of which 4Gi is a default, with 3.5Gi of quota free."""
    defaults = {"type": "Container", "default": {"memory": "4Gi"}, "defaultRequest": {"cpu": "50m", "memory": "64Mi"}}
    hard = {"limits.memory": "6656Mi", "requests.cpu": cpu_quota}
    return [
        *rollout({"containers": [MAIN]}, {"containers": [MAIN, {"name": "logs", "image": "l:1"}]}, failure=REFUSAL),
        m.manifest("v1", "LimitRange", "defaults", "shop", spec={"limits": [defaults | bounds]}),
        m.manifest("v1", "ResourceQuota", "team", "shop", spec={"hard": hard}),
    ]


def patch(target, spec):
    return f"--strategic-patch {target}={json.dumps({'spec': spec}, separators=(',', ':'))}"


def quota_patch(amount):
    return patch("resourcequota/team", {"hard": {"limits.memory": amount}})


def limit_patch(amount):
    container = {"name": "logs", "resources": {"limits": {"memory": amount}}}
    return patch("deploy/web", {"template": {"spec": {"containers": [container]}}})


def explain(objects, change=""):
    command = f"explain deploy/web -n shop {change}"
    return cli.ask_json(command, namespace_snapshot(objects), exit_codes=cli.ANY_VERDICT).report


@pytest.mark.parametrize("change", [limit_patch("512Mi"), limit_patch("853Mi"), quota_patch("16Gi")])
def test_pod_that_a_change_creates_keeps_its_defaults_and_is_charged_once(change):
    assert explain(stuck_rollout(), change)["verdict"] == "unknown"


def test_change_that_admits_no_pod_is_still_a_no():
    assert explain(stuck_rollout(), limit_patch("3Gi"))["verdict"] == "no"


def test_own_limit_comes_before_the_quota():
    cause = explain(stuck_rollout())["blocked"][0]["cause"]
    assert cause["nextStep"].index("853Mi") < cause["nextStep"].index("at least 16Gi")
    assert "25%" in " ".join(cause["evidence"])


def test_limit_that_only_a_later_pod_exceeds_is_named():
    advice = explain(stuck_rollout(cpu_quota="500m"))["blocked"][0]["cause"]["nextStep"]
    assert advice.startswith("Ask the owner")
    assert "requests.cpu to at least 550m" in advice


def test_own_limit_is_not_offered_below_the_request():
    objects = stuck_rollout(defaultRequest={"cpu": "50m", "memory": "1Gi"})
    assert explain(objects)["blocked"][0]["cause"]["nextStep"].startswith("Ask the owner")


@pytest.mark.parametrize(
    ("change", "exit_code"),
    [(quota_patch("16Gi"), 0), (quota_patch("16383Mi"), 1), (limit_patch("853Mi"), 0), (limit_patch("854Mi"), 1)],
)
def test_simulated_rollout_agrees_with_the_advised_amounts(change, exit_code):
    cluster = [*(s.node(f"a{index}") for index in range(3)), *stuck_rollout()]
    assert cli.ask_json(f"simulate --no-fixes -n shop {change}", cluster).exit_code == exit_code


@pytest.mark.parametrize(
    ("change", "exit_code"), [(limit_patch("512Mi"), 0), (limit_patch("1Gi"), 1), (quota_patch("8Gi"), 1)]
)
def test_explain_with_nodes_sees_whether_the_changed_rollout_ends(change, exit_code):
    cluster = [*(s.node(f"a{index}") for index in range(3)), *stuck_rollout()]
    assert cli.ask_json(f"explain deploy/web --no-fixes -n shop {change}", cluster).exit_code == exit_code
    assert cli.ask_json(f"explain --no-fixes -n shop {change}", cluster).exit_code == exit_code


def test_screen_names_the_container_that_the_rollout_adds():
    assert "adds the container logs." in cli.ask("explain -n shop", [s.node("a1"), *stuck_rollout()]).text
