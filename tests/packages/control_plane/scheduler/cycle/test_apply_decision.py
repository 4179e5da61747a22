"""Applying a decision to the cluster: place, or evict and retry."""

import pytest

from kschedctl.control_plane.scheduler.cycle.apply_decision import (
    evict_and_retry,
    place_pod,
    update_nomination_after_failure,
)
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.framework.versions.v1_35 import VERSION as V1_35
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from kschedctl.control_plane.scheduler.framework.versions.v1_37 import VERSION as V1_37
from tests.support.builders import decide, enter, node, pod, profile, session


def test_placed_pod_uses_node_capacity_immediately():
    loaded = session(node("n1"))
    first = decide(loaded, pod("a", cpu="3"))
    assert place_pod(first) is None
    assert decide(loaded, pod("b", cpu="3")).outcome is Outcome.UNSCHEDULABLE


@pytest.mark.parametrize("version", [V1_35, V1_36, V1_37], ids=str)
def test_gang_plugins_do_not_block_pods_without_a_group(version):
    gates = {"GenericWorkload": True} | ({} if version is V1_37 else {"GangScheduling": True})
    assert place_pod(decide(session(node("n1"), version=version, gates=gates), pod("a"))) is None


def test_placing_a_pod_clears_its_nomination():
    loaded = session(node("n1"), node("n2"), pod("waits", nominated="n1"))
    waits = loaded.find("default", "waits")
    decision = loaded.scheduler.decide(waits, loaded.cluster)
    assert place_pod(decision) is None
    assert loaded.cluster.nominated_node(waits.id) == ""


def test_preemptor_is_scheduled_after_its_victim_is_evicted():
    loaded = session(node("n1"), pod("low", "n1", cpu="4", priority=1))
    decision = decide(loaded, pod("high", cpu="4", priority=10))
    again = evict_and_retry(loaded.scheduler, decision)
    assert (again.outcome, again.selected_node) == (Outcome.SCHEDULED, "n1")
    assert loaded.cluster.pods.node[loaded.find("default", "low").id] == -1


def test_preemption_clears_lower_priority_nominations_on_the_node():
    waiting = [pod("lower", priority=5, nominated="n1"), pod("higher", priority=20, nominated="n1")]
    loaded = session(node("n1"), pod("low", "n1", cpu="4", priority=1), waiting)
    evict_and_retry(loaded.scheduler, decide(loaded, pod("high", cpu="4", priority=10)))
    left = [loaded.cluster.pods.records[i].name for i in loaded.cluster.nominations["n1"]]
    assert left == ["higher"]


def test_eviction_and_placement_can_be_undone():
    loaded = session(node("n1"), pod("low", "n1", cpu="4", priority=1))
    candidate = enter(loaded, pod("high", cpu="4", priority=10))
    start = loaded.cluster.mark()
    event = loaded.scheduler.decide(candidate, loaded.cluster).event
    again = evict_and_retry(loaded.scheduler, loaded.scheduler.decide(candidate, loaded.cluster))
    assert place_pod(again) is None
    loaded.cluster.undo_to(start)
    assert loaded.scheduler.decide(candidate, loaded.cluster).event == event


def test_evaluating_a_running_pod_removes_it_only_temporarily():
    loaded = session(node("n1"), node("n2", cordoned=True), pod("only", "n1", cpu="4"))
    record = loaded.find("default", "only")
    with loaded.deciding(record) as decision:
        assert decision.selected_node == "n1"
    assert loaded.cluster.pods.node[record.id] == 0


def off(point, *names):
    return profile(plugins={point: {"disabled": [{"name": name} for name in names]}})


ONLY_PREEMPTION_OFF = off("postFilter", "DefaultPreemption")
NO_POST_FILTER = off("postFilter", "*")
FITS_NOWHERE = {"cpu": "6", "priority": 10}
NOT_FOUND = {"priority": 10, "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "missing"}}]}
DYING = pod("dying", "n1", cpu="4", priority=1, terminating=True)
DYING["status"]["conditions"] = [{"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]


@pytest.mark.parametrize(
    ("waits", "others", "config", "kept"),
    [
        pytest.param(FITS_NOWHERE, [], None, False, id="preemption finds no candidate"),
        pytest.param(FITS_NOWHERE | {"preemptionPolicy": "Never"}, [], None, True, id="may not preempt"),
        pytest.param({"cpu": "1", "priority": 10}, [DYING], None, True, id="a victim is still terminating"),
        pytest.param(NOT_FOUND, [], None, True, id="PostFilter ends with not found"),
        pytest.param(FITS_NOWHERE, [], ONLY_PREEMPTION_OFF, True, id="another PostFilter plugin alone"),
        pytest.param(FITS_NOWHERE, [], NO_POST_FILTER, False, id="no PostFilter plugin"),
        pytest.param({"priority": 10}, [], off("preFilter", "NodePorts"), False, id="a filter ends in an error"),
    ],
)
def test_failure_clears_or_keeps_nomination_by_post_filter_result(waits, others, config, kept):
    loaded = session(node("n1"), pod("waits", nominated="n1", **waits), others, config=config)
    waiting = loaded.find("default", "waits")
    decision = loaded.scheduler.decide(waiting, loaded.cluster)
    assert decision.outcome is not Outcome.SCHEDULED
    assert update_nomination_after_failure(decision) is not kept
    assert loaded.cluster.nominated_node(waiting.id) == ("n1" if kept else "")


@pytest.mark.parametrize(("version", "outcome"), [(V1_36, Outcome.SCHEDULED), (V1_37, Outcome.UNSCHEDULABLE)], ids=str)
def test_gated_pod_reserves_its_nominated_node_since_1_37(version, outcome):
    gated = pod("gated", cpu="4", nominated="n1", schedulingGates=[{"name": "g"}])
    loaded = session(node("n1"), gated, version=version)
    record = loaded.find("default", "gated")
    update_nomination_after_failure(loaded.scheduler.decide(record, loaded.cluster))
    assert decide(loaded, pod("a", cpu="1")).outcome is outcome


def test_nomination_is_cleared_if_the_cluster_has_no_nodes():
    loaded = session(pod("waits", nominated="n1"))
    waiting = loaded.find("default", "waits")
    assert update_nomination_after_failure(loaded.scheduler.decide(waiting, loaded.cluster))


def test_cleared_nominated_node_is_no_longer_tried_first():
    loaded = session(node("n1"), node("n2"), pod("waits", nominated="n2", **FITS_NOWHERE))
    waiting = loaded.find("default", "waits")
    start = loaded.cluster.mark()
    assert loaded.cluster.node_to_try_first(waiting) == "n2"
    update_nomination_after_failure(loaded.scheduler.decide(waiting, loaded.cluster))
    assert loaded.cluster.node_to_try_first(waiting) == ""
    loaded.cluster.undo_to(start)
    assert loaded.cluster.node_to_try_first(waiting) == "n2"


def test_kept_nomination_moves_to_the_end_of_the_node_list():
    listed = [pod("a", nominated="n1", preemptionPolicy="Never", **FITS_NOWHERE), pod("b", nominated="n1")]
    loaded = session(node("n1"), listed)
    update_nomination_after_failure(loaded.scheduler.decide(loaded.find("default", "a"), loaded.cluster))
    assert [loaded.cluster.pods.records[i].name for i in loaded.cluster.nominations["n1"]] == ["b", "a"]


@pytest.mark.parametrize("plugin", ["VolumeBinding", "DynamicResources"])
def test_reserve_fails_if_the_plugin_pre_filter_is_disabled(plugin):
    """Extension points do not enable each other, so every pod fails, whatever it requests."""
    points = {key: {"disabled": [{"name": plugin}]} for key in ("preFilter", "filter", "score")}
    loaded = session(node("n1"), config=profile(plugins=points))
    decision = decide(loaded, pod("p"))
    refused = place_pod(decision)
    assert refused is not None
    assert refused.message == f'running Reserve plugin "{plugin}": not found'
    assert loaded.cluster.pods.node[decision.pod.id] < 0
