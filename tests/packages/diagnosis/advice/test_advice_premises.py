"""Advice in words agrees with the input."""

import pytest

from kschedctl.control_plane.admission.refusal_wording import refusal_wording
from tests.support import recorded_states as s
from tests.support.cli import ask, ask_json

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.mark.parametrize(
    ("error", "subject", "has_service_command"),
    [
        ("tls: failed to verify certificate: x509: certificate signed by unknown authority", "caBundle", False),
        ('service "guard" not found', "configuration", False),
        ('no endpoints available for service "guard"', "pods", True),
    ],
)
def test_webhook_advice_follows_the_error(error, subject, has_service_command):
    call = 'failed calling webhook "guard.example.com": failed to call webhook: Post "https://guard.ops.svc:443/"'
    words = refusal_wording(f"{call}: {error}", "shop")
    assert subject in words.advice
    assert ("describe" in words.commands[0]) == has_service_command


@pytest.mark.parametrize("owner", [None, s.LIVE_RS])
def test_deleting_a_dead_node_is_advised_only_if_its_pod_is_replaced(owner):
    dead = s.node("b1") | {"spec": {"taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]}}
    report = ask_json("explain shop/one", [s.node("a1"), dead, s.LIVE, s.LIVE_RS, s.pod("one", owner, "b1")]).report
    assert ("delete" in report["blocked"][0]["cause"]["nextStep"]) == bool(owner)


@pytest.mark.parametrize("is_tried", [True, False])
def test_only_a_pod_without_an_attempt_points_to_its_scheduler(is_tried):
    pod = s.unschedulable("one", None, age=0) if is_tried else s.pod("one", on="", age=0)
    result = ask("explain shop/one", [s.node("a1"), pod])
    assert (result.passed, "its scheduler runs" in result.text) == (True, not is_tried)
