"""Pods that wait in Permit with a node reserved."""

import pytest

from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint as P
from kschedctl.control_plane.scheduler.framework.plugin import PERMITTED, PermitResult, Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.queue.event_log import EventType
from tests.support.builders import node, pod
from tests.support.dra import claim as gpu
from tests.support.dra import device_class, devices, exactly, resource_slice
from tests.support.storage import claim, local_class, volume
from tests.support.timed_runs import ScriptedRun


class Pairs(Plugin):
    """Permits pods labeled `pair` two at a time. A pod labeled `alone` rejects all waiting pods."""

    spec = PluginSpec(name="Pairs", points=frozenset({P.PERMIT}))

    def permit(self, pod, state, cluster, row, waiting):
        if "alone" in pod.pod.labels:
            return PermitResult(turns_away=tuple(other.id for other in waiting))
        if "pair" not in pod.pod.labels:
            return PERMITTED
        if not waiting:
            return PermitResult(wait=60, reason="its twin is not there")
        return PermitResult(lets_go=(waiting[0].id,))


class Slow(Pairs):
    """Like Pairs, with a longer timeout."""

    spec = PluginSpec(name="Slow", points=frozenset({P.PERMIT}))

    def permit(self, pod, state, cluster, row, waiting):
        answer = super().permit(pod, state, cluster, row, waiting)
        return PermitResult(wait=6000) if answer.wait else answer


class Refuses(Plugin):
    """Rejects every pod."""

    spec = PluginSpec(name="Refuses", points=frozenset({P.PERMIT}))
    answer = Status(Code.UNSCHEDULABLE, ("not today",))

    def permit(self, pod, state, cluster, row, waiting):
        return PermitResult(status=self.answer)


class Fails(Refuses):
    """Returns an error for every pod."""

    spec = PluginSpec(name="Fails", points=frozenset({P.PERMIT}))
    answer = Status(Code.ERROR, ("cannot tell",))


def twin(name, **more):
    return pod(name, cpu="1", labels={"pair": "yes"}, **more)


def messages(story, name):
    return [e.message for e in story.run.event_log.events if e.pod == f"default/{name}" and e.message]


def test_pod_waits_in_permit_until_another_pod_allows_it():
    script = ScriptedRun(node("n1", cpu="2"), plugins=[Pairs]).create(0, twin("a")).create(5, twin("b")).play()
    assert script.of("a") == [
        "0 Queued Active UnschedulablePodAdd",
        "0 WaitingOnPermit n1 for Pairs",
        "5 Scheduled n1",
    ]
    assert script.of("b")[-1] == "5 Scheduled n1"
    assert messages(script, "a") == ["its twin is not there"]


def test_waiting_pod_reserves_capacity_on_its_node():
    script = ScriptedRun(node("n1", cpu="1"), plugins=[Pairs]).create(0, twin("a")).create(1, pod("c", cpu="1"))
    script.play(until=2)
    assert script.of("c")[-1] == "1 FailedScheduling NodeResourcesFit -> Unschedulable"


def test_permit_timeout_frees_the_reserved_capacity():
    script = (
        ScriptedRun(node("n1", cpu="1"), plugins=[Pairs])
        .create(0, twin("a"))
        .create(1, pod("c", cpu="1"))
        .play(until=70)
    )
    assert script.of("a")[2:] == ["60 FailedScheduling Pairs -> Unschedulable"]
    assert messages(script, "a")[-1] == (
        "0/1 nodes are available: 1 rejected due to timeout after waiting 1m0s at plugin Pairs."
    )
    assert script.of("c")[-2:] == ["60 Queued Active AssignedPodDelete", "60 Scheduled n1"]


def test_shortest_permit_timeout_rejects_the_pod():
    script = ScriptedRun(node("n1"), plugins=[Slow, Pairs]).create(0, twin("a")).play(until=61)
    assert script.of("a")[1:] == [
        "0 WaitingOnPermit n1 for Pairs Slow",
        "60 FailedScheduling Pairs -> Unschedulable",
    ]


def test_permit_plugin_can_activate_other_pending_pods():
    class Calls(Plugin):
        spec = PluginSpec(name="Calls", points=frozenset({P.PERMIT}))

        def permit(self, pod, state, cluster, row, waiting):
            others = [r.id for r in cluster.pods.records if r.id != pod.id and cluster.pods.node[r.id] < 0]
            return PermitResult(activates=tuple(others))

    script = (
        ScriptedRun(node("n1", cpu="2"), plugins=[Calls]).create(0, pod("big", cpu="9")).create(1, pod("a")).play()
    )
    assert script.of("big")[2:4] == [
        "1 Queued Active ForceActivate",
        "1 FailedScheduling NodeResourcesFit -> Unschedulable",
    ]


def test_permit_timeout_is_capped_at_15_minutes():
    script = ScriptedRun(node("n1"), plugins=[Slow]).create(0, twin("a")).play(until=1000)
    assert script.of("a")[2] == "900 FailedScheduling Slow -> Unschedulable"


def test_pod_is_bound_once_all_permit_plugins_allow_it():
    script = ScriptedRun(node("n1"), plugins=[Slow, Pairs]).create(0, twin("a")).create(5, twin("b")).play(until=6)
    assert script.nodes == {"a": "n1", "b": "n1"}


def test_permit_plugin_can_reject_a_waiting_pod():
    alone = pod("z", cpu="1", labels={"alone": "yes"})
    script = ScriptedRun(node("n1", cpu="2"), plugins=[Pairs]).create(0, twin("a")).create(5, alone).play(until=6)
    assert script.of("a")[2:] == ["5 FailedScheduling Pairs -> Unschedulable"]
    assert messages(script, "a")[-1] == '0/1 nodes are available: 1 rejected by plugin "Pairs".'


@pytest.mark.parametrize(
    ("plugin", "told", "message"),
    [
        (Refuses, "0 FailedScheduling Refuses -> Unschedulable", "0/1 nodes are available: 1 not today."),
        (Fails, "0 FailedScheduling -> Backoff", 'running Permit plugin "Fails": cannot tell'),
    ],
)
def test_permit_rejection_is_unschedulable_and_an_error_backs_off(plugin, told, message):
    script = ScriptedRun(node("n1"), plugins=[plugin]).create(0, pod("a")).play()
    assert script.of("a")[1] == told
    assert messages(script, "a") == [message]


def test_deleting_a_waiting_pod_frees_its_node():
    script = ScriptedRun(node("n1", cpu="1"), plugins=[Pairs]).create(0, twin("a")).create(1, pod("c", cpu="1"))
    script.delete(5, "Pod", "a").play()
    assert script.nodes == {"c": "n1"}
    assert script.of("c")[-1] == "5 Scheduled n1"


def test_preempted_waiting_pod_is_rejected_instead_of_deleted():
    script = ScriptedRun(node("n1", cpu="1"), plugins=[Pairs]).create(0, twin("a", priority=0))
    script.create(1, pod("c", cpu="1", priority=9)).play(until=3)
    assert script.of("a")[2] == "1 FailedScheduling -> Backoff"
    assert script.nodes["c"] == "n1"
    assert not [e for e in script.run.event_log.events if e.event_type is EventType.PREEMPTED]


def test_permit_timeout_releases_assumed_volumes():
    def using(name, **more):
        volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": name}}]
        return pod(name, volumes=volumes, **more)

    storage = [local_class(), volume("v", "local"), claim("a", "local"), claim("x", "local")]
    script = ScriptedRun(node("n1"), storage, plugins=[Pairs])
    script.create(0, using("a", labels={"pair": "yes"})).create(1, using("x")).play(until=331)
    assert script.of("a")[1:3] == [
        "0 WaitingOnPermit n1 for Pairs",
        "60 FailedScheduling Pairs -> Unschedulable",
    ]
    assert script.of("x")[1] == "1 FailedScheduling VolumeBinding -> Unschedulable"
    assert script.nodes["x"] == "n1"


def test_permit_timeout_releases_allocated_devices():
    def using(name, **more):
        return pod(name, resourceClaims=[{"name": "d", "resourceClaimName": name}], **more)

    here = {"namespace": "default"}
    claims = [gpu(name, exactly(), meta=here) for name in ("a", "x")]
    book = [device_class(), resource_slice("n1", devices("gpu")), *claims]
    script = ScriptedRun(node("n1"), book, plugins=[Pairs])
    script.create(0, using("a", labels={"pair": "yes"})).create(1, using("x")).play(until=331)
    assert script.of("a")[1:3] == [
        "0 WaitingOnPermit n1 for Pairs",
        "60 FailedScheduling Pairs -> Unschedulable",
    ]
    assert script.of("x")[1] == "1 FailedScheduling DynamicResources -> Unschedulable"
    assert script.nodes["x"] == "n1"


def test_simulation_ends_even_if_a_pod_is_never_permitted():
    script = ScriptedRun(node("n1"), plugins=[Pairs]).create(0, twin("a")).play()
    assert script.nodes == {"a": ""}
