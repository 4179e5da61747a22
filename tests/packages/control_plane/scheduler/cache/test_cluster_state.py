"""ClusterState: which pods count, list order on nodes, nominations."""

import pytest

from tests.support.builders import enter, made, node, pod, session

PHASES = ["Pending", "Running", "Unknown", ""]


def listed(asked, name):
    records = asked.cluster.pods.records
    return [records[i].name for i in asked.cluster.usage.pods[asked.cluster.nodes.row_of[name]]]


def with_phase(name, phase, on="n1"):
    made = pod(name, on)
    made["status"]["phase"] = phase
    return made


def test_succeeded_and_failed_pods_are_ignored():
    pods = [with_phase(f"p-{phase.lower() or 'none'}", phase) for phase in [*PHASES, "Succeeded", "Failed"]]
    assert listed(session(node("n1"), pods), "n1") == ["p-none", "p-pending", "p-running", "p-unknown"]


def test_pods_are_listed_in_the_byte_order_of_their_keys():
    pods = [pod("x", "n1", namespace=namespace) for namespace in ("a", "a-b", "a.b", "ab")]
    loaded = session(node("n1"), pods)
    records = loaded.cluster.pods.records
    order = [records[i].full_name for i in loaded.cluster.usage.pods[0]]
    assert order == ["a-b/x", "a.b/x", "a/x", "ab/x"]


def test_terminating_pod_still_counts_on_its_node():
    assert listed(session(node("n1"), pod("old", "n1", terminating=True)), "n1") == ["old"]


def test_pod_on_an_unknown_node_uses_no_resources():
    loaded = session(node("n1"), pod("ghost", "gone", cpu="1"))
    assert listed(loaded, "n1") == []
    assert loaded.cluster.usage.requested.sum() == 0


def test_each_container_request_is_rounded_up_to_a_millicore():
    halves = {"resources": {"requests": {"cpu": "100500u"}}, "image": "app"}
    two = pod("two", "n1", containers=[{"name": "a"} | halves, {"name": "b"} | halves])
    loaded = session(node("n1"), two)
    # Admission rounds every entry up to a milli, as an API server stores it: 101m + 101m.
    assert loaded.cluster.usage.requested[0, 0] == 202


def test_removing_a_pod_moves_the_last_pod_into_its_list_position():
    loaded = session(node("n1"), [pod(name, "n1") for name in "abcd"])
    cluster = loaded.cluster
    start = cluster.mark()
    cluster.remove(loaded.find("default", "b").id)
    assert listed(loaded, "n1") == ["a", "d", "c"]
    cluster.assume(loaded.find("default", "b").id, 0)
    assert listed(loaded, "n1") == ["a", "d", "c", "b"]
    cluster.undo_to(start)
    assert listed(loaded, "n1") == ["a", "b", "c", "d"]


def test_assume_clears_a_nomination_and_undo_restores_it():
    loaded = session(node("n1"), node("n2"), [pod(name, nominated="n1") for name in "ab"])
    cluster = loaded.cluster
    first, second = (loaded.find("default", name).id for name in "ab")
    assert cluster.nominations == {"n1": [first, second]}
    start = cluster.mark()
    cluster.assume(first, 1)
    assert cluster.nominated_node(first) == ""
    cluster.nominate(second, "n2")
    assert cluster.nominated_node(second) == "n2"
    cluster.undo_to(start)
    assert cluster.nominations["n1"] == [first, second]
    assert cluster.nominated_node(second) == "n1"


def test_hypothetical_pod_does_not_register_its_nominated_node():
    loaded = session(node("n1"))
    enter(loaded, pod("p", nominated="n1"))
    assert not any(loaded.cluster.nominations.values())


@pytest.mark.parametrize(
    ("more", "seen"),
    [
        pytest.param({}, True, id="in the queue"),
        pytest.param({"schedulingGates": [{"name": "g"}]}, False, id="gated"),
        pytest.param({"schedulerName": "other"}, False, id="of another scheduler"),
        pytest.param({"nodeName": "n1"}, False, id="names its node"),
    ],
)
def test_nomination_is_registered_only_for_pods_in_the_queue(more, seen):
    loaded = session(node("n1"), node("n2"))
    loaded.add_pending_candidate(made(pod("p", nominated="n2", **more)))
    assert any(loaded.cluster.nominations.values()) is seen


@pytest.mark.parametrize("name", ["foo", "storage"])
def test_unrecognized_resource_names_are_not_tracked(name):
    loaded = session(node("n1", more={name: "5"}))
    assert loaded.cluster.resources.find(name) is None


def test_equivalent_pods_share_an_equivalence_class():
    loaded = session(node("n1"))
    first, second, other = (enter(loaded, pod(n, cpu=cpu)) for n, cpu in [("a", "1"), ("b", "1"), ("c", "2")])
    assert first.pod_class is second.pod_class
    assert first.pod_class is not other.pod_class


def test_different_labels_or_namespace_give_another_equivalence_class():
    loaded = session(node("n1"))
    plain = enter(loaded, pod("a"))
    assert enter(loaded, pod("b", labels={"x": "1"})).pod_class is not plain.pod_class
    assert enter(loaded, pod("c", namespace="other")).pod_class is not plain.pod_class


def test_pods_differing_only_in_labels_share_a_template():
    loaded = session(node("n1"))
    first, second = (enter(loaded, pod(n, labels={"statefulset.kubernetes.io/pod-name": n})) for n in "ab")
    assert first.pod_class is not second.pod_class
    assert first.pod_class.template == second.pod_class.template
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "w"}
    different_pods = pod("c", namespace="other"), pod("d", cpu="2"), pod("e", owner=owner)
    others = [enter(loaded, different_pod) for different_pod in different_pods]
    assert len({first.pod_class.template, *(other.pod_class.template for other in others)}) == 4
