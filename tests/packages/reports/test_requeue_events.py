"""Wording of the events that would requeue a pod."""

import pytest

from kschedctl.control_plane.scheduler.framework.cluster_event import Action, Resource
from kschedctl.control_plane.scheduler.framework.versions import SUPPORTED
from kschedctl.control_plane.scheduler.queue.event_factory import RESOURCE_BY_TYPE, ClusterEventFactory
from kschedctl.reports.wording.requeue_events import requeue_cause_text, requeue_event_texts, retry_clause
from tests.support.builders import session


@pytest.mark.parametrize(
    ("plugin", "text"),
    [
        pytest.param("NodeUnschedulable", "a node is uncordoned or its taints change", id="nodes"),
        pytest.param("NodePorts", "a bound pod terminates", id="pods on nodes"),
        pytest.param("SchedulingGates", "its scheduling gates are removed", id="the pod itself"),
        pytest.param("VolumeBinding", "a PersistentVolumeClaim is added or changes", id="other objects"),
    ],
)
def test_each_plugin_describes_events_that_requeue_a_pod(plugin, text):
    framework = session([]).scheduler.frameworks["default-scheduler"]

    assert text in requeue_event_texts([result for result in framework.plugins if result.name == plugin])


@pytest.mark.parametrize(
    ("wakes", "sentence"),
    [
        pytest.param([], "retried after a backoff of at most 10 s", id="an error"),
        pytest.param(["a"], "retried when a", id="one"),
        pytest.param(["a", "b", "c"], "retried when a, b or c", id="several"),
        pytest.param([*"abcde"], "retried when a, b, c, or on 2 other events", id="many"),
    ],
)
def test_retry_sentence_lists_requeue_events_or_backoff(wakes, sentence):
    assert retry_clause(wakes) == sentence


@pytest.mark.parametrize(
    ("event", "words"),
    [
        pytest.param("NodeAdd", "a node was added", id="a node"),
        pytest.param("AssignedPodDelete", "used or reserved capacity was freed", id="a pod on a node"),
        pytest.param("UnscheduledPodAdd", "a pod joined its group", id="another pod"),
        pytest.param("UnschedulablePodAdd", "a pod joined its group", id="another pod, as 1.34 calls it"),
        pytest.param("UnschedulablePodUpdatePodLabel", "its labels have changed", id="itself, as 1.34 calls it"),
        pytest.param("storage.k8s.io/CSINodeUpdate", "a CSINode has changed", id="another kind"),
        pytest.param("BackoffComplete", "its backoff expired", id="time"),
        pytest.param("EventOfTomorrow", "EventOfTomorrow", id="a name that no version has"),
    ],
)
def test_cluster_event_names_are_translated_to_plain_text(event, words):
    assert requeue_cause_text(event) == words


@pytest.mark.parametrize("version", SUPPORTED, ids=lambda version: version.minor)
def test_every_cluster_event_has_a_description(version):
    names = ClusterEventFactory(version.facts.target_pod_event, version.facts.unscheduled_pod_event)
    nodes = [a for a in Action if a.name.startswith("UPDATE_NODE")]
    pods = [Action.UPDATE, *(a for a in Action if a.name.startswith("UPDATE_POD"))]
    others = [Action.ADD, Action.UPDATE, Action.DELETE]
    events = [
        *((Resource.NODE, action) for action in (Action.ADD, Action.DELETE, *nodes)),
        *((Resource.ASSIGNED_POD, action) for action in (Action.ADD, Action.DELETE, *pods)),
        *((Resource.TARGET_POD, action) for action in pods),
        *((Resource.UNSCHEDULED_POD, action) for action in (Action.ADD, Action.UPDATE)),
        *((kind, action) for kind in RESOURCE_BY_TYPE.values() for action in others),
    ]
    for resource, action in events:
        name = names.name(resource, action)
        assert requeue_cause_text(name) != name, name
