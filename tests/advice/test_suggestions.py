"""Fixes for one pod in a small cluster."""

from __future__ import annotations

import pytest
from advice_scratch import holds
from builders import ZONE, made, node, pod, session

from kschedctl.advice.commands import PodHome, commands_of
from kschedctl.advice.costs import costs_of
from kschedctl.advice.limits import FULL
from kschedctl.advice.measure import Reference
from kschedctl.advice.search import suggestions
from kschedctl.errors import UnsupportedError, UsageError
from kschedctl.scheduling.cycle import Scheduler
from kschedctl.scheduling.options import TieBreak
from kschedctl.whatif.evaluation.explain import judging

_REPLICA_SET = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web"}
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_SPREAD = {
    "maxSkew": 1,
    "topologyKey": ZONE,
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"app": "web"}},
}


def _suggested(objects, candidate, **more):
    loaded = session(objects, every_failure=True)
    with judging(loaded, made(candidate)) as decision:
        found = suggestions(loaded, made(candidate), decision, **{"limits": FULL} | more)
    assert all(holds(objects, candidate, one, loaded) for one in found)
    return found


def _texts(objects, candidate):
    return [one.text for one in _suggested(objects, candidate, limits=FULL)]


@pytest.mark.parametrize(
    ("objects", "candidate", "expected"),
    [
        pytest.param(
            [node("n1", cpu="2"), pod("p", "n1", cpu="500m")],
            pod("new", cpu="2"),
            "Lower the cpu request to 1500m",
            id="request",
        ),
        pytest.param([node("n1", cordoned=True)], pod("new"), "Uncordon n1", id="cordon"),
        pytest.param(
            [node("n1", taints=["a=b:NoSchedule"])],
            pod("new"),
            "Tolerate a=b:NoSchedule",
            id="toleration",
        ),
        pytest.param(
            [node("n1", taints=["a=b:NoSchedule"])],
            pod("new"),
            "Remove taint a=b:NoSchedule from n1",
            id="taint",
        ),
        pytest.param(
            [node("n1", taints=["node.cloudprovider.kubernetes.io/uninitialized:NoSchedule"])],
            pod("new"),
            "Check that the cloud controller manager is running, "
            "and read its logs to see why it has not initialized n1",
            id="a taint that stands for a fault",
        ),
        pytest.param(
            [node("n1")], pod("new", nodeSelector={"disk": "ssd"}), "Label n1 with disk=ssd", id="label"
        ),
        pytest.param(
            [node("n1")],
            pod("new", nodeSelector={"disk": "ssd"}),
            "Remove nodeSelector disk=ssd",
            id="selector",
        ),
        pytest.param(
            [node("n1", "a"), node("n2", "b", cordoned=True), pod("p", "n1", labels={"app": "web"})],
            pod("new", labels={"app": "web"}, topologySpreadConstraints=[_SPREAD]),
            f"Raise maxSkew to 2 for the spread over {ZONE}",
            id="maxSkew",
        ),
        pytest.param(
            [node("n1", cpu="2"), pod("going", "n1", cpu="2", terminating=True)],
            pod("new", cpu="2"),
            "Wait for default/going to terminate on n1",
            id="waiting is enough",
        ),
        pytest.param(
            [node("n1", cpu="2"), node("n2", cpu="1500m"), pod("p", "n1", cpu="1500m", owner=_REPLICA_SET)],
            pod("new", cpu="2"),
            "Evict default/p from n1",
            id="a pod moved",
        ),
        pytest.param(
            [
                node("n1", cpu="2"),
                {
                    "apiVersion": "scheduling.k8s.io/v1",
                    "kind": "PriorityClass",
                    "metadata": {"name": "high"},
                    "value": 10,
                },
                pod("p", "n1", cpu="2"),
            ],
            pod("new", cpu="2"),
            "Use PriorityClass high (10)",
            id="priority",
        ),
        pytest.param(
            [node("n1", cpu="2"), pod("p", "n1", cpu="2")],
            pod("new", cpu="2"),
            "Add 1 node like n1",
            id="new node",
        ),
    ],
)
def test_single_changes(objects, candidate, expected):
    assert expected in _texts(objects, candidate)


def test_a_pod_that_names_its_node_is_not_taken_to_another_one():
    objects = [node("n1", cordoned=True), node("n2")]
    assert _texts(objects, pod("new", "n1"))[:2] == ["Uncordon n1", "Remove nodeName: n1"]


def test_of_equal_nodes_that_one_is_told_that_is_taken_when_it_is_asked_anew():
    """The pod's own search evaluated one node, so the next search would start at the second node."""
    fields = [{"key": "metadata.name", "operator": "In", "values": ["n3"]}]
    terms = [{"matchFields": fields, "matchExpressions": [{"key": "disk", "operator": "Exists"}]}]
    required = {"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": terms}}}
    disk = {"disk": "ssd"}
    objects = [node("n1", labels=disk), node("n2", labels=disk), node("n3", labels=disk, cordoned=True)]
    candidate = made(pod("new", affinity=required))
    loaded = session(objects, every_failure=True, tie_break=TieBreak.UPSTREAM)
    with judging(loaded, candidate) as decision:
        found = suggestions(loaded, candidate, decision, limits=FULL)
    assert {one.text: one.proof.node for one in found}["Remove node affinity metadata.name In [n3]"] == "n1"


def test_a_change_of_which_the_outcome_is_not_evaluated_is_no_proof(monkeypatch):
    def panics(*_, **__):
        raise UnsupportedError("kube-scheduler of this version ends in a panic here")

    loaded = session([node("n1", cordoned=True)], every_failure=True)
    candidate = made(pod("new"))
    with judging(loaded, candidate) as decision:
        monkeypatch.setattr(Scheduler, "decide", panics)
        assert suggestions(loaded, candidate, decision) == []


def test_runtime_class_is_kept_and_host_network_is_removed_at_its_source():
    runtime = {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "boxed"},
        "handler": "x",
        "scheduling": {"nodeSelector": {"box": "yes"}},
    }
    found = _texts([node("n1"), runtime], pod("new", runtimeClassName="boxed", nodeSelector={"disk": "ssd"}))
    assert found == ["Label n1 with disk=ssd and box=yes"]

    container = {"name": "main", "image": "x", "ports": [{"containerPort": 80}]}
    taken = {"name": "main", "image": "x", "ports": [{"containerPort": 80, "hostPort": 80}]}
    objects = [node("n1"), pod("p", "n1", containers=[taken])]
    found = _texts(objects, pod("new", hostNetwork=True, containers=[container]))
    assert "Remove hostNetwork (port 80/TCP)" in found


def _term(key, operator, *values):
    return {"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}


@pytest.mark.parametrize(
    ("terms", "expected"),
    [
        pytest.param([_term("gen", "Gt", "5")], "Change node affinity to gen Gt 2", id="greater than"),
        pytest.param(
            [_term("gen", "Gt", "1.5")], "Change node affinity to gen Gt 1", id="greater than a fraction"
        ),
        pytest.param([_term("gen", "Lt", "1")], "Change node affinity to gen Lt 4", id="less than"),
        pytest.param(
            [_term("gen", "In", "5"), _term("disk", "Exists")],
            "Remove the required node affinity (all 2 terms)",
            id="several terms",
        ),
    ],
)
def test_node_affinity(terms, expected):
    required = {
        "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    }
    assert expected in _texts([node("n1", labels={"gen": "3"})], pod("new", affinity=required))


def test_terms_of_both_kinds_of_pod_affinity_go_together():
    def term(app):
        selector = {"matchLabels": {"app": app}}
        return {_REQUIRED: [{"topologyKey": ZONE, "labelSelector": selector, "namespaces": ["other"]}]}

    objects = [node("n1", "a"), pod("p", "n1", labels={"app": "db"}, namespace="other")]
    found = _texts(objects, pod("new", affinity={"podAffinity": term("web"), "podAntiAffinity": term("db")}))
    assert any("affinity to app=web" in text and "anti-affinity to app=db" in text for text in found)


def test_a_fault_is_not_to_be_tolerated():
    found = _texts([node("n1", taints=["node.kubernetes.io/not-ready:NoSchedule"])], pod("new"))
    assert found == ["Repair NotReady node n1", "Add 1 node like n1"]


def test_two_changes_where_one_is_not_enough():
    found = _suggested([node("n1", cpu="2", cordoned=True)], pod("new", cpu="3"))
    assert found[0].text == "Lower the cpu request to 1800m and uncordon n1"
    assert found[0].proof.node == "n1"


def test_no_change_that_is_not_needed():
    objects = [node("n1", cpu="2", cordoned=True), node("n2", cpu="1")]
    assert _texts(objects, pod("new", cpu="3")) == [
        "Lower the cpu request to 900m",
        "Lower the cpu request to 1800m and uncordon n1",
    ]


def test_a_pod_that_moves_is_told_with_its_place():
    objects = [node("n1", cpu="2"), node("n2", cpu="1500m"), pod("p", "n1", cpu="1500m", owner=_REPLICA_SET)]
    found = next(
        one for one in _suggested(objects, pod("new", cpu="2"), limits=FULL) if one.text.endswith("from n1")
    )
    (move,) = found.proof.moves
    assert (move.pod, move.source, move.target) == ("default/p", "n1", "n2")


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        pytest.param({}, {"containers/0": "500m"}, id="one container"),
        pytest.param(
            {"initContainers": [{"name": "init", "image": "x", "resources": {"requests": {"cpu": "3"}}}]},
            {"containers/0": "500m", "initContainers/0": "500m"},
            id="an init container asks for more",
        ),
        pytest.param(
            {
                "initContainers": [
                    {
                        "name": "side",
                        "image": "x",
                        "restartPolicy": "Always",
                        "resources": {"requests": {"cpu": "100m"}},
                    }
                ]
            },
            {"containers/0": "400m"},
            id="a sidecar is counted beside",
        ),
        pytest.param(
            {"initContainers": [{"name": "init", "image": "x", "resources": {"requests": {"cpu": "2"}}}]},
            {"containers/0": "500m", "initContainers/0": "500m"},
            id="an init container asks for as much",
        ),
    ],
)
def test_who_gives_up_the_request(spec, expected):
    objects = [node("n1", cpu="1"), pod("p", "n1", cpu="500m")]
    found = _suggested(objects, pod("new", cpu="2", **spec))
    request = next(fix.changes[0] for fix in found if fix.changes[0].kind == "request")
    operations = {o["path"]: o["value"] for o in request.edits[0].operations}
    assert operations == {f"/spec/{where}/resources/requests/cpu": to for where, to in expected.items()}


@pytest.mark.parametrize(
    ("home", "begin"),
    [
        pytest.param(
            PodHome(Reference("Pod", "x", "p"), "pod.yaml"), "kubectl patch --local -f pod.yaml", id="file"
        ),
        pytest.param(
            PodHome(Reference("Deployment", "x", "web")), "kubectl patch deployment web -n x", id="workload"
        ),
        pytest.param(
            PodHome(Reference("Pod", "x", "p")), "kubectl patch pod p -n x", id="tolerations may be added"
        ),
    ],
)
def test_commands(home, begin):
    (found, *_) = _suggested([node("n1", taints=["a:NoSchedule"])], pod("new"))
    (command,) = commands_of(found, home)
    assert command.startswith(begin)
    assert not home.needs_new_pod(found)


def test_other_fields_of_a_pod_that_is_there_need_a_new_pod():
    found = _suggested([node("n1", "a")], pod("new", nodeSelector={ZONE: "b"}))
    home = PodHome(Reference("Pod", "default", "new"))
    assert home.needs_new_pod(found[0])
    assert "kubectl replace --force" in commands_of(found[0], home)[0]


def test_a_pod_that_fits_gets_none():
    assert not _suggested([node("n1")], pod("new"))


def test_costs_change_the_order_but_disruptive_fixes_stay_last():
    objects = [node("n1", cpu="2"), pod("p", "n1", cpu="200m")]
    costs = costs_of({"request": 0.2, "evict": 0, "device-drop": 1}, "costs.yaml")
    fixes = _suggested(objects, pod("new", cpu="2"), costs=costs)
    assert [fix.changes[0].kind for fix in fixes] == ["request", "new-node", "evict"]


@pytest.mark.parametrize("data", [["taint"], {"tant": 1}, {"taint": "much"}, {"taint": -1}, {"taint": True}])
def test_costs_that_are_none(data):
    with pytest.raises(UsageError):
        costs_of(data, "costs.yaml")


def test_device_request_is_never_dropped():
    gpu = "nvidia.com/gpu"
    objects = [
        node("gpu-1", taints=[f"{gpu}=true:NoSchedule"], more={gpu: "4"}),
        pod("train", "gpu-1", more={gpu: "3"}),
        node("cpu-1"),
    ]
    texts = _texts(objects, pod("infer", more={gpu: "2"}))

    assert f"Lower the {gpu} request to 1 and tolerate {gpu}=true:NoSchedule" in texts
    assert not any("to 0" in text for text in texts)


def test_of_a_claim_for_more_devices_than_a_claim_gets_only_what_it_can_get_is_tried():
    asked = {"name": "r", "exactly": {"deviceClassName": "any", "count": 2**31 - 1}}
    offered = {
        "driver": "d.example",
        "pool": {"name": "p", "generation": 1, "resourceSliceCount": 1},
        "nodeName": "n1",
        "devices": [{"name": f"d{i}"} for i in range(30)],
    }
    kind = "resource.k8s.io/v1"
    objects = [
        node("n1", cpu="1"),
        {"apiVersion": kind, "kind": "DeviceClass", "metadata": {"name": "any"}, "spec": {}},
        {"apiVersion": kind, "kind": "ResourceSlice", "metadata": {"name": "s"}, "spec": offered},
        {
            "apiVersion": kind,
            "kind": "ResourceClaim",
            "metadata": {"name": "c", "namespace": "default"},
            "spec": {"devices": {"requests": [asked]}},
        },
    ]
    texts = _texts(objects, pod("train", cpu="2", resourceClaims=[{"name": "c", "resourceClaimName": "c"}]))

    assert (
        texts[0]
        == "Lower the cpu request to 900m and lower request r of ResourceClaim c from 2147483647 to 30"
    )


def test_no_eviction_if_the_replacement_returns_to_the_node():
    objects = [node("n1", cpu="2"), node("n2", cpu="1"), pod("p", "n1", cpu="1", owner=_REPLICA_SET)]
    assert _texts(objects, pod("new", cpu="2")) == ["Add 1 node like n1", "Lower the cpu request to 1"]
