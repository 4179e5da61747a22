"""Timing of scheduling decisions."""

from kschedctl.control_plane.scheduler.framework.timings import Timings
from tests.support.builders import decide, node, pod, session
from tests.support.extenders import URL, Answers, extender, with_extenders

NODES = [
    node("n1", cpu="2"),
    node("n2"),
    pod("v", "n1", cpu="2", priority=-1),
    pod("w", "n2", cpu="4", priority=-1),
]


def test_timing_does_not_change_decisions():
    for candidate in (
        pod("a", cpu="1", priority=5),
        pod("a", cpu="99"),
        pod("a", schedulingGates=[{"name": "g"}]),
    ):
        plain, measured = (decide(session(NODES, timings=t), candidate) for t in (None, Timings()))
        assert (plain.outcome, plain.selected_node, plain.event) == (
            measured.outcome,
            measured.selected_node,
            measured.event,
        )
        assert plain.preemption == measured.preemption


def test_attempts_are_counted_by_profile_and_result():
    timings = Timings()
    loaded = session([node("n1")], timings=timings)
    for candidate in (pod("a"), pod("b"), pod("c", cpu="99"), pod("d", schedulingGates=[{"name": "g"}])):
        decide(loaded, candidate)
    counted = {key: series.count for key, series in timings.attempts.items()}
    assert counted == {("default-scheduler", "scheduled"): 2, ("default-scheduler", "unschedulable"): 1}


def test_preemption_and_its_filter_calls_are_timed_separately():
    timings = Timings()
    decide(session(NODES, timings=timings), pod("a", cpu="1", priority=5))
    assert timings.plugins["PostFilter", "DefaultPreemption"].count == 1
    assert timings.plugins["Filter", "NodeResourcesFit"].count > 1


def test_add_pod_and_remove_pod_extensions_are_timed():
    timings = Timings()
    affinity = {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {"labelSelector": {"matchLabels": {"app": "v"}}, "topologyKey": "kubernetes.io/hostname"}
            ]
        }
    }
    objects = [node("n1"), pod("v", "n1", labels={"app": "v"}, priority=-1)]
    decide(session(objects, timings=timings), pod("a", priority=5, affinity=affinity))
    points = {point for point, plugin in timings.plugins if plugin == "InterPodAffinity"}
    assert {"PreFilterExtensionRemovePod", "PreFilterExtensionAddPod"} <= points


def test_extender_calls_are_timed_by_url():
    timings = Timings()
    loaded = session(
        [node("n1"), node("n2")], config=with_extenders(extender()), transport=Answers({}), timings=timings
    )
    decide(loaded, pod("a"))
    assert {point for point, name in timings.plugins if name == URL} == {
        "ExtenderFilter",
        "ExtenderPrioritize",
    }


def test_derived_session_does_not_wrap_plugins_in_timers_twice():
    timings = Timings()
    loaded = session([node("n1"), node("n2")], timings=timings)
    again = loaded.with_objects([], loaded.scheduler.options)
    again = again.with_objects([], loaded.scheduler.options)
    assert type(again.scheduler) is type(loaded.scheduler)
    assert again.scheduler.configuration.registry is loaded.scheduler.configuration.registry
