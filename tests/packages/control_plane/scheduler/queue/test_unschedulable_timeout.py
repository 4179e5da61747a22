"""A simulation skips the retry after five minutes only if it would fail again."""

from tests.support.builders import ZONE, node, pod
from tests.support.timed_runs import ScriptedRun

WEB = {"app": "web"}


def test_pod_that_still_fits_nowhere_is_not_retried():
    script = ScriptedRun(node("a", cpu="1"), skips_futile_retries=True).create(0, pod("x", cpu="2")).play(until=700)
    assert sum("FailedScheduling" in line for line in script.of("x")) == 1


def test_pod_that_became_schedulable_without_an_event_is_retried():
    spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule"}
    new = pod("x", labels=WEB, topologySpreadConstraints=[spread | {"labelSelector": {"matchLabels": WEB}}])
    nodes = [node("a", "a"), node("b", "b", cordoned=True)]
    script = ScriptedRun(nodes, pod("old", "a", labels=WEB), skips_futile_retries=True).create(0, new)
    script.delete(1, "Pod", "old", grace=1000).play(until=400)  # a terminating pod no longer counts
    assert "330 Queued Active UnschedulableTimeout" in script.of("x")
    assert script.nodes["x"] == "a"


def test_pod_that_may_preempt_is_retried():
    script = ScriptedRun(node("a", cpu="1"), pod("low", "a"), skips_futile_retries=True)
    script.create(0, pod("x", cpu="2", priority=5)).play(until=400)
    assert "330 Queued Active UnschedulableTimeout" in script.of("x")
