import re

import pytest

from kschedctl.errors import UsageError
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.patches.merge_patch import merge_patch
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.daemon_set import DaemonSetController
from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.changes import (
    AddNode,
    Cordon,
    Delete,
    DrainNodes,
    FailDomain,
    LabelNodes,
    Patch,
    RemoveNode,
    Scale,
    TaintNodes,
)
from kschedctl.whatif.changes.targets import find_nodes, parse_selector
from tests.support.whatif import (
    controlled,
    node,
    nodes_of,
    objects,
    owned_replica_set,
    placements,
    pod,
    replica,
    run,
    workload,
)

HOSTNAME = "kubernetes.io/hostname"
MIRROR = {"kubernetes.io/config.mirror": "x"}


def _static(name: str, on: str):
    data = pod(name, on)
    data["metadata"]["annotations"] = MIRROR
    return data


NODES = [node("n1", "a"), node("n2", "a"), node("n3", "b")]
PODS = [
    replica("web-1", "n1", cpu="1"),
    pod("bare", "n1", cpu="1"),
    pod("agent-1", "n1", owner=controlled("DaemonSet", "agent")),
    _static("kube-proxy-n1", "n1"),
    replica("web-2", "n3", cpu="1"),
]


@pytest.mark.parametrize(
    ("change", "moved", "lost", "left"),
    [
        pytest.param(DrainNodes("n1"), ["web-1"], ["bare"], ["agent-1", "kube-proxy-n1"], id="drain"),
        pytest.param(RemoveNode("n1"), ["web-1"], ["bare"], [], id="remove"),
        pytest.param(FailDomain("topology.kubernetes.io/zone", "a"), ["web-1"], ["bare"], [], id="domain is gone"),
        pytest.param(Delete("Node/n1"), ["web-1"], ["bare"], [], id="delete"),
        pytest.param(Delete("pod/web-1"), ["web-1"], [], ["agent-1", "bare", "kube-proxy-n1"], id="one pod"),
        pytest.param(Cordon("n1"), [], [], ["agent-1", "bare", "kube-proxy-n1", "web-1"], id="cordon"),
        pytest.param(
            TaintNodes("n1", Taint(key="k", effect="NoExecute")),
            ["web-1"],
            ["bare"],
            ["kube-proxy-n1"],
            id="NoExecute taint",
        ),
    ],
)
def test_each_node_change_moves_loses_or_keeps_the_expected_pods(change, moved, lost, left):
    api_state = ApiState(objects(NODES, PODS))
    change.apply(api_state)
    DaemonSetController().reconcile(api_state)

    assert [task.pod.name for task in api_state.tracked_pods] == moved
    assert sorted(p.name for p in api_state.lost_pods) == lost
    assert [p.name for p in api_state.pods if p.spec.node_name == "n1" and not p.is_terminating] == left


def test_drain_moves_replicas_to_another_node_and_loses_bare_pods():
    result = run([*NODES, *PODS], DrainNodes("n1"))

    assert placements(result) == {"web-1": "n2"}
    assert result.tasks[0].origin is PodOrigin.DISPLACED
    assert result.tasks[0].running_on == "n1"
    assert [p.name for p in result.lost_pods] == ["bare"]


def test_uncordon_makes_a_pending_pod_schedulable():
    cluster = [node("n1", cordoned=True), pod("a")]

    assert placements(run(cluster)) == {"a": None}
    assert placements(run(cluster, Cordon("n1", cordoned=False))) == {"a": "n1"}


def test_pods_on_unreachable_nodes_stay_terminating():
    cluster = [
        *NODES,
        replica("web-1", "n1", cpu="1"),
        pod("db-0", "n1", owner=controlled("StatefulSet", "db")),
        pod("agent", "n1", owner=controlled("DaemonSet", "agent"), tolerations=[{"operator": "Exists"}]),
    ]
    change = FailDomain("topology.kubernetes.io/zone", "a", FailMode.UNREACHABLE)
    result = run(cluster, change)

    assert placements(result) == {"db-0": None, "web-1": "n3"}
    states = {p.name: p.is_terminating for p in result.api_state.pods_on(["n1"])}
    assert states == {"web-1": True, "db-0": True, "agent": False}
    assert [task.waits_for for task in result.not_created] == ["the old pod db-0 to finish terminating"]


def test_node_copy_keeps_labels_but_not_the_not_ready_taint():
    cluster = [
        node("n1", "a", cpu="2", labels={"pool": "x"}, taints=["node.kubernetes.io/not-ready:NoSchedule"]),
        replica("full", "n1", cpu="2"),
        pod("p1", cpu="2"),
        pod("p2", cpu="2"),
    ]
    result = run(cluster, AddNode(count=2, like="n1"))

    assert placements(result) == {"p1": "n1-new-1", "p2": "n1-new-2"}
    copy = result.api_state.find(Node, "n1-new-1")
    assert copy is not None
    assert copy.metadata.labels["kubernetes.io/hostname"] == "n1-new-1"
    assert copy.metadata.labels["pool"] == "x"
    assert copy.spec.taints == ()


def test_daemon_set_and_static_pods_use_capacity_on_a_new_node():
    cluster = [
        node("n1", cpu="2"),
        workload("DaemonSet", "agent", cpu="500m"),
        pod("agent-1", "n1", cpu="500m", owner=controlled("DaemonSet", "agent")),
        pod("helper-1", "n1", cpu="500m", owner=controlled("DaemonSet", "helper")),
        _static("proxy-n1", "n1"),
        pod("p1", cpu="1500m"),
    ]
    result = run(cluster, AddNode(like="n1"))

    assert nodes_of(result, "DaemonSet/agent") == ["n1-new-1"]
    assert nodes_of(result, "DaemonSet/helper") == ["n1-new-1"]
    assert placements(result)["p1"] is None
    assert result.api_state.find(Pod, "proxy-n1-new-1", "default") is not None


def test_node_added_from_a_template_keeps_its_name():
    (shape,) = objects(node("big", cpu="32"))
    assert isinstance(shape, Node)
    result = run([node("n1"), pod("a", cpu="16")], AddNode(template=shape))

    assert placements(result) == {"a": "big"}


def _shape(name: str, labels: dict[str, str]) -> Node:
    (shape,) = objects({**node(name), "metadata": {"name": name, "labels": labels}})
    assert isinstance(shape, Node)
    return shape


@pytest.mark.parametrize(
    ("change", "names"),
    [
        pytest.param(AddNode(3, like="n1"), ["n1-new-1", "n1-new-2", "n1-new-3"], id="copies"),
        pytest.param(AddNode(2, like="bare"), [None, None], id="copies of one without the label"),
        pytest.param(AddNode(1, template=_shape("big", {})), ["big"], id="a template without"),
        pytest.param(AddNode(2, template=_shape("big", {})), ["big-new-1", "big-new-2"], id="several"),
        pytest.param(AddNode(1, template=_shape("n1", {HOSTNAME: "n1"})), ["n1-new-1"], id="its name is taken"),
        pytest.param(AddNode(2, template=_shape("big", {HOSTNAME: "big"})), ["big-new-1", "big-new-2"], id="its own"),
        pytest.param(AddNode(1, template=_shape("big", {HOSTNAME: "h7"})), ["h7"], id="one that says otherwise"),
        pytest.param(
            AddNode(2, template=_shape("big", {HOSTNAME: "h7"})),
            ["big-new-1", "big-new-2"],
            id="not so for two",
        ),
    ],
)
def test_added_nodes_get_distinct_hostname_labels(change, names):
    bare = node("bare")
    bare["metadata"]["labels"] = {}
    cluster = [node("n1"), bare]
    result = run(cluster, change)

    added = [n for n in result.api_state.nodes if n.name not in ("n1", "bare")]
    assert [n.metadata.labels.get(HOSTNAME) for n in added] == names


def test_pods_spread_over_added_nodes():
    spread = {
        "maxSkew": 1,
        "topologyKey": HOSTNAME,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}},
    }
    pods = [pod(f"p{i}", labels={"app": "web"}, topologySpreadConstraints=[spread]) for i in range(3)]
    result = run(pods, AddNode(3, template=_shape("big", {})))

    assert sorted(placements(result).values()) == ["big-new-1", "big-new-2", "big-new-3"]


WEB = workload("Deployment", "web", 2)


@pytest.mark.parametrize(
    ("replicas", "created", "left"),
    [
        pytest.param(4, 2, ["web-abc-1", "web-abc-2"], id="up"),
        pytest.param(2, 0, ["web-abc-1", "web-abc-2"], id="same"),
        pytest.param(1, 0, ["web-abc-1"], id="down: the one on no node goes"),
        pytest.param(0, 0, [], id="to none"),
    ],
)
def test_scaling_keeps_existing_pods_and_removes_pending_ones_first(replicas, created, left):
    cluster = [
        *NODES,
        WEB,
        owned_replica_set("web-abc", WEB),
        replica("web-abc-1", "n1"),
        replica("web-abc-2"),
    ]
    result = run(cluster, Scale("deployment/web", replicas))

    assert sum(task.origin is PodOrigin.NEW for task in result.tasks) == created
    new = {task.pod.name for task in result.tasks if task.origin is PodOrigin.NEW}
    assert [p.name for p in result.api_state.pods if p.name not in new] == left


def test_stateful_set_scales_at_the_highest_ordinals():
    db = workload("StatefulSet", "db", 3)
    pods = [pod(f"db-{i}", "n1", owner=controlled("StatefulSet", "db")) for i in range(3)]
    result = run([*NODES, db, *pods], Scale("sts/db", 1))
    assert [p.name for p in result.api_state.pods] == ["db-0"]

    more = run([*NODES, db, *pods], Scale("sts/db", 5))
    assert list(placements(more)) == ["db-3", "db-4"]


def test_scale_applies_to_a_workload_from_the_manifests():
    result = run(NODES, Scale("deploy/web", 3), manifests=[workload("Deployment", "web", 1)])

    assert len(result.tasks) == 3


def test_deleting_a_workload_frees_its_capacity():
    cluster = [
        node("n1", cpu="2"),
        WEB,
        owned_replica_set("web-abc", WEB),
        replica("web-abc-1", "n1", cpu="2"),
        pod("a", cpu="2"),
    ]
    result = run(cluster, Delete("deployment/web"))

    assert placements(result) == {"a": "n1"}
    assert not result.lost_pods


def test_label_and_taint_changes_affect_scheduling():
    cluster = [node("n1"), pod("a", nodeSelector={"tier": "hot"})]
    assert placements(run(cluster, LabelNodes("n1", "tier", "hot"))) == {"a": "n1"}
    undone = run(cluster, LabelNodes("*", "tier", "hot"), LabelNodes("n1", "tier", None))
    assert placements(undone) == {"a": None}

    tainted = [node("n1", taints=["dedicated=gpu:NoSchedule"]), pod("a")]
    assert placements(run(tainted)) == {"a": None}
    assert placements(run(tainted, TaintNodes("n1", Taint(key="dedicated"), remove=True))) == {"a": "n1"}


def test_patch_changes_node_allocatable_and_workload_replicas():
    patch = Patch({"kind": "Node", "metadata": {"name": "n1"}, "status": {"allocatable": {"cpu": "8"}}})
    assert placements(run([node("n1"), pod("a", cpu="6")], patch)) == {"a": "n1"}

    cluster = [node("n1", cpu="2"), WEB, owned_replica_set("web-abc", WEB), replica("web-abc-1", "n1")]
    smaller = {"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 1}}
    assert run(cluster, Patch(smaller)).tasks == []
    assert len(run(cluster, Patch(smaller, RolloutMode.RECREATE)).tasks) == 1


@pytest.mark.parametrize(
    ("patch", "message"),
    [
        pytest.param(
            {"spec": {"replicsa": 1}}, 'spec.replicsa: unknown field; did you mean "replicas"', id="misspelt"
        ),
        pytest.param({"replicas": 1}, "replicas: unknown field; it belongs at spec.replicas", id="misplaced"),
        pytest.param(
            {"spec": {"template": {"spec": {"nodeSelektor": None}}}},
            'spec.template.spec.nodeSelektor: unknown field; did you mean "nodeSelector"',
            id="removed",
        ),
    ],
)
def test_patch_with_an_unknown_field_is_rejected_with_a_hint(patch, message):
    change = Patch({"kind": "Deployment", "metadata": {"name": "web"}, **patch})
    with pytest.raises(UsageError, match=re.escape(message)):
        run([node("n1"), WEB], change)


def test_merge_patch_deletes_nulls_and_replaces_lists():
    target = {"a": {"b": 1, "c": 2}, "d": [1, 2]}

    assert merge_patch(target, {"a": {"b": None, "e": 3}, "d": [3]}) == {"a": {"c": 2, "e": 3}, "d": [3]}
    assert target == {"a": {"b": 1, "c": 2}, "d": [1, 2]}


@pytest.mark.parametrize(
    ("selector", "names"),
    [
        ("n2", ["n2"]),
        ("*", ["n1", "n2", "n3"]),
        ("topology.kubernetes.io/zone=a", ["n1", "n2"]),
        ("topology.kubernetes.io/zone==a,kubernetes.io/hostname!=n1", ["n2"]),
        ("topology.kubernetes.io/zone in (a, b)", ["n1", "n2", "n3"]),
        ("topology.kubernetes.io/zone notin (a),kubernetes.io/hostname", ["n3"]),
        ("!nothing", ["n1", "n2", "n3"]),
    ],
)
def test_nodes_are_found_by_name_wildcard_or_label_selector(selector, names):
    assert [n.name for n in find_nodes(ApiState(objects(NODES)), selector)] == names


@pytest.mark.parametrize(
    ("change", "message", "hint"),
    [
        (DrainNodes("n11"), "node 'n11' not found", "Did you mean n1"),
        (DrainNodes("topology.kubernetes.io/zone=c"), "no node matches", "are a, b"),
        (DrainNodes("rack=7"), "no node matches", "No node has the label rack"),
        (Scale("deployment/wob", 1), "Deployment wob not found in namespace default", "Did you mean web"),
        (Scale("shop/deployment/web", 1), "Deployment web not found in namespace shop", None),
        (Scale("gadget/web", 1), "'gadget' is not a supported resource type", None),
        (Scale("web", 1), "invalid reference", "KIND/NAME"),
        (Scale("node/n1", 1), "not a workload", None),
        (Delete("pdb/x"), "PodDisruptionBudget x not found", None),
        (AddNode(like="n9"), "node 'n9' not found", None),
    ],
)
def test_missing_or_invalid_change_target_gives_an_error_and_hint(change, message, hint):
    api_state = ApiState(objects(NODES, WEB))
    with pytest.raises(UsageError, match=message) as error:
        change.apply(api_state)
    if hint:
        assert hint in (error.value.hint or "")


def test_invalid_label_selector_is_a_usage_error():
    with pytest.raises(UsageError, match="invalid label selector"):
        parse_selector("a=b,=c")


@pytest.mark.parametrize("numbers", [(5, 3), (1, 4), (0, 2, 3), (4, 4)], ids=str)
def test_last_of_several_scale_changes_wins(numbers):
    release = workload("ReplicaSet", "web", 2)
    running = [replica(name, "n1", owner="web", cpu="1") for name in ("web-a", "web-b")]
    result = run(
        [node("n1", cpu="9"), release, *running],
        *(Scale("ReplicaSet/web", number) for number in numbers),
    )
    cluster = result.session.cluster
    there = [r.name for r in cluster.pods.records if cluster.pods.node[r.id] >= 0]
    assert len(there) == numbers[-1]
