"""Fixes for one pod in a small cluster."""

from __future__ import annotations

import pytest

from kschedctl.control_plane.scheduler.cycle.options import TieBreak
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.diagnosis.advice.patch_target import PatchTarget
from kschedctl.diagnosis.advice.search_limits import FULL_LIMITS
from kschedctl.diagnosis.causes.steps.costs import parse_costs
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.errors import UnsupportedError, UsageError
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from tests.support.applied_fixes import find_pod_fixes, fix_commands, fix_works
from tests.support.builders import ZONE, made, node, pod, session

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
    with evaluate_pod(loaded, made(candidate)) as decision:
        result = find_pod_fixes(loaded, made(candidate), decision, **{"limits": FULL_LIMITS} | more)
    assert all(fix_works(objects, candidate, fix, loaded) for fix in result)
    return result


def _texts(objects, candidate):
    return [fix.text for fix in _suggested(objects, candidate, limits=FULL_LIMITS)]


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
        pytest.param([node("n1")], pod("new", nodeSelector={"disk": "ssd"}), "Label n1 with disk=ssd", id="label"),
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
            "Add 1 node like n1 (2 cpu, 8Gi)",
            id="new node",
        ),
    ],
)
def test_each_single_scheduling_obstacle_gets_the_matching_fix(objects, candidate, expected):
    assert expected in _texts(objects, candidate)


_UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized:NoSchedule"
_NO_AGENT = "node.cilium.io/agent-not-ready:NoSchedule"


def _daemon_set(name):
    template = {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "main", "image": name}]}}
    spec = {"selector": {"matchLabels": {"app": name}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": name}, "spec": spec}


@pytest.mark.parametrize(
    ("name", "kind", "taints", "expected"),
    [
        ("cloud-controller-manager", "ReplicaSet", [_UNINITIALIZED], ["toleration"]),
        ("cloud-controller-manager", "ReplicaSet", [_UNINITIALIZED, _NO_AGENT], ["toleration", "node-repair"]),
        ("cloud-controller-manager", "ReplicaSet", [_NO_AGENT], ["node-repair"]),
        ("web", "ReplicaSet", [_UNINITIALIZED], ["node-repair"]),
        ("cilium", "DaemonSet", [_NO_AGENT], ["toleration"]),
        ("cilium-envoy", "DaemonSet", [_NO_AGENT], ["node-repair"]),
    ],
)
def test_only_the_pod_that_removes_a_startup_taint_tolerates_it(name, kind, taints, expected):
    objects = [node("n1", taints=taints), _daemon_set("cilium"), _daemon_set("cilium-envoy")]
    candidate = pod(f"{name}-x", owner={"apiVersion": "apps/v1", "kind": kind, "name": name})

    assert _suggested(objects, candidate)[0].kinds == expected


def test_pod_with_node_name_suggests_uncordon_before_removing_node_name():
    objects = [node("n1", cordoned=True), node("n2")]
    assert _texts(objects, pod("new", "n1"))[:2] == ["Uncordon n1", "Remove nodeName: n1"]


def test_fix_reports_the_node_that_a_fresh_scheduling_run_would_pick():
    """The pod's own search evaluated one node, so the next search would start at the second node."""
    fields = [{"key": "metadata.name", "operator": "In", "values": ["n3"]}]
    terms = [{"matchFields": fields, "matchExpressions": [{"key": "disk", "operator": "Exists"}]}]
    required = {"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": terms}}}
    disk = {"disk": "ssd"}
    objects = [node("n1", labels=disk), node("n2", labels=disk), node("n3", labels=disk, cordoned=True)]
    candidate = made(pod("new", affinity=required))
    loaded = session(objects, every_failure=True, tie_break=TieBreak.UPSTREAM)
    with evaluate_pod(loaded, candidate) as decision:
        result = find_pod_fixes(loaded, candidate, decision, limits=FULL_LIMITS)
    assert {fix.text: fix.verification.node for fix in result}["Remove node affinity metadata.name In [n3]"] == "n1"


def test_fix_that_cannot_be_simulated_is_not_suggested(monkeypatch):
    def panics(*_, **__):
        raise UnsupportedError("kube-scheduler of this version ends in a panic here")

    loaded = session([node("n1", cordoned=True)], every_failure=True)
    candidate = made(pod("new"))
    with evaluate_pod(loaded, candidate) as decision:
        monkeypatch.setattr(Scheduler, "decide", panics)
        assert find_pod_fixes(loaded, candidate, decision) == []


def test_fixes_keep_runtime_class():
    runtime = {
        "apiVersion": "node.k8s.io/v1",
        "kind": "RuntimeClass",
        "metadata": {"name": "boxed"},
        "handler": "x",
        "scheduling": {"nodeSelector": {"box": "yes"}},
    }
    result = _texts([node("n1"), runtime], pod("new", runtimeClassName="boxed", nodeSelector={"disk": "ssd"}))
    assert result == ["Label n1 with disk=ssd and box=yes"]


def _term(key, operator, *values):
    return {"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}


@pytest.mark.parametrize(
    ("terms", "expected"),
    [
        pytest.param([_term("gen", "Gt", "5")], "Change node affinity to gen Gt 2", id="greater than"),
        pytest.param([_term("gen", "Gt", "1.5")], "Change node affinity to gen Gt 1", id="greater than a fraction"),
        pytest.param([_term("gen", "Lt", "1")], "Change node affinity to gen Lt 4", id="less than"),
        pytest.param(
            [_term("gen", "In", "5"), _term("disk", "Exists")],
            "Remove the required node affinity (all 2 terms)",
            id="several terms",
        ),
    ],
)
def test_unsatisfiable_node_affinity_is_relaxed_or_removed(terms, expected):
    required = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    assert expected in _texts([node("n1", labels={"gen": "3"})], pod("new", affinity=required))


def test_one_fix_covers_both_pod_affinity_and_anti_affinity():
    def term(app):
        selector = {"matchLabels": {"app": app}}
        return {_REQUIRED: [{"topologyKey": ZONE, "labelSelector": selector, "namespaces": ["other"]}]}

    objects = [node("n1", "a"), pod("p", "n1", labels={"app": "db"}, namespace="other")]
    result = _texts(objects, pod("new", affinity={"podAffinity": term("web"), "podAntiAffinity": term("db")}))
    assert any("affinity to app=web" in text and "anti-affinity to app=db" in text for text in result)


def test_not_ready_taint_suggests_repair_instead_of_a_toleration():
    result = _texts([node("n1", taints=["node.kubernetes.io/not-ready:NoSchedule"])], pod("new"))
    assert result == ["Repair NotReady node n1", "Add 1 node like n1 (4 cpu, 8Gi)"]


def test_two_changes_are_combined_if_one_is_not_enough():
    result = _suggested([node("n1", cpu="2", cordoned=True)], pod("new", cpu="3"))
    assert result[0].text == "Lower the cpu request to 1800m and uncordon n1"
    assert result[0].verification.node == "n1"


def test_fixes_contain_no_unnecessary_change():
    objects = [node("n1", cpu="2", cordoned=True), node("n2", cpu="1")]
    assert _texts(objects, pod("new", cpu="3")) == [
        "Lower the cpu request to 900m",
        "Lower the cpu request to 1800m and uncordon n1",
    ]


def test_eviction_fix_reports_where_the_evicted_pod_moves():
    objects = [node("n1", cpu="2"), node("n2", cpu="1500m"), pod("p", "n1", cpu="1500m", owner=_REPLICA_SET)]
    result = next(
        fix for fix in _suggested(objects, pod("new", cpu="2"), limits=FULL_LIMITS) if fix.text.endswith("from n1")
    )
    (move,) = result.verification.evicted_pods
    assert (move.pod, move.target_node) == ("default/p", "n2")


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
def test_request_fix_accounts_for_init_containers_and_sidecars(spec, expected):
    objects = [node("n1", cpu="1"), pod("p", "n1", cpu="500m")]
    result = _suggested(objects, pod("new", cpu="2", **spec))
    request = next(fix.steps[0] for fix in result if fix.steps[0].kind == "request")
    operations = {o["path"]: o["value"] for o in request.edits[0].operations}
    assert operations == {f"/spec/{where}/resources/requests/cpu": to for where, to in expected.items()}


@pytest.mark.parametrize(
    ("home", "begin"),
    [
        pytest.param(
            PatchTarget(Reference("Pod", "x", "p"), "pod.yaml"),
            "kubectl patch --local -f pod.yaml",
            id="file",
        ),
        pytest.param(
            PatchTarget(Reference("Deployment", "x", "web")),
            "kubectl patch deployment web -n x",
            id="workload",
        ),
        pytest.param(
            PatchTarget(Reference("Pod", "x", "p")), "kubectl patch pod p -n x", id="tolerations may be added"
        ),
    ],
)
def test_toleration_fix_patches_the_file_workload_or_live_pod(home, begin):
    (result, *_) = _suggested([node("n1", taints=["a:NoSchedule"])], pod("new"))
    (command,) = fix_commands(result, home)
    assert command.startswith(begin)
    assert not home.needs_new_pod(result.steps)


def test_node_selector_fix_for_an_existing_pod_uses_replace_force():
    result = _suggested([node("n1", "a")], pod("new", nodeSelector={ZONE: "b"}))
    home = PatchTarget(Reference("Pod", "default", "new"))
    assert home.needs_new_pod(result[0].steps)
    assert "kubectl replace --force" in fix_commands(result[0], home)[0]


def test_schedulable_pod_gets_no_fixes():
    assert not _suggested([node("n1")], pod("new"))


def test_costs_change_the_order_but_disruptive_fixes_stay_last():
    objects = [node("n1", cpu="2"), pod("p", "n1", cpu="200m")]
    costs = parse_costs({"request": 0.2, "evict": 0, "device-drop": 1}, "costs.yaml")
    fixes = _suggested(objects, pod("new", cpu="2"), costs=costs)
    assert [fix.steps[0].kind for fix in fixes] == ["request", "new-node", "evict"]


@pytest.mark.parametrize("data", [["taint"], {"tant": 1}, {"taint": "much"}, {"taint": -1}, {"taint": True}])
def test_invalid_costs_file_is_a_usage_error(data):
    with pytest.raises(UsageError):
        parse_costs(data, "costs.yaml")


def test_gpu_request_is_never_lowered_to_zero():
    gpu = "nvidia.com/gpu"
    objects = [
        node("gpu-1", taints=[f"{gpu}=true:NoSchedule"], more={gpu: "4"}),
        pod("train", "gpu-1", more={gpu: "3"}),
        node("cpu-1"),
    ]
    texts = _texts(objects, pod("infer", more={gpu: "2"}))

    assert f"Lower the {gpu} request to 1 and tolerate {gpu}=true:NoSchedule" in texts
    assert not any("to 0" in text for text in texts)


def test_huge_device_count_is_lowered_to_the_available_devices():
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

    assert texts[0] == "Lower the cpu request to 900m and lower request r of ResourceClaim c from 2147483647 to 30"


@pytest.mark.parametrize("written_port", [{}, {"hostPort": 80}])
def test_host_network_pod_frees_its_port_only_without_host_network(written_port):
    holder = {"name": "main", "image": "x", "ports": [{"containerPort": 80, "hostPort": 80}]}
    container = holder | {"ports": [{"containerPort": 80} | written_port]}
    objects = [node("n1"), pod("p", "n1", containers=[holder])]

    texts = _texts(objects, pod("new", hostNetwork=True, containers=[container]))

    removed = "hostNetwork and hostPort 80/TCP" if written_port else "hostNetwork (port 80/TCP)"
    assert [text for text in texts if text.startswith("Remove host")] == [f"Remove {removed}"]


@pytest.mark.parametrize("term_count", [1, 2])
def test_affinity_with_empty_terms_is_removed_by_one_fix(term_count):
    affinity = {"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": [{}] * term_count}}}

    (text,) = _texts([node("n1")], pod("new", affinity=affinity))

    assert ("its empty term" if term_count == 1 else "all 2 terms") in text


@pytest.mark.parametrize(
    ("excluded", "spread_fields", "tested_rack"),
    [
        pytest.param(("rack", "b"), {}, "a", id="the pod excludes the empty rack"),
        pytest.param(("kubernetes.io/hostname", "n2"), {"minDomains": 2}, "b", id="minDomains needs another rack"),
    ],
)
def test_unlabeled_node_is_tested_in_a_domain_that_helps(excluded, spread_fields, tested_rack):
    nodes = [node("n1", labels={"rack": "a"}), node("n2", labels={"rack": "b"}), node("n3")]
    key, value = excluded
    candidate = pod(
        "new",
        cpu="1",
        labels={"app": "web"},
        affinity={"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": [_term(key, "NotIn", value)]}}},
        topologySpreadConstraints=[_SPREAD | {"topologyKey": "rack"} | spread_fields],
    )

    fixes = _suggested([*nodes, pod("p", "n1", cpu="4", labels={"app": "web"})], candidate)

    ((step,),) = [fix.steps for fix in fixes if fix.kinds == ["label-node"] and "n3" in fix.text]
    assert step.consequence.endswith(f"The test used {tested_rack}.")


@pytest.mark.parametrize(
    ("fields", "may_evict"),
    [
        ({"owner": _REPLICA_SET}, True),
        ({"owner": _REPLICA_SET | {"kind": "DaemonSet"}}, False),
        ({"owner": {"apiVersion": "v1", "kind": "Node", "name": "n1"}}, False),
        ({"owner": _REPLICA_SET, "priority": 2_000_000_000}, False),
    ],
    ids=["replica", "DaemonSet", "static", "system-critical"],
)
def test_no_fix_evicts_a_pod_that_belongs_to_its_node_or_to_the_system(fields, may_evict):
    objects = [node("n1", cpu="2"), node("n2", cpu="1500m"), pod("p", "n1", cpu="1500m", **fields)]
    assert any(text.endswith("from n1") for text in _texts(objects, pod("new", cpu="2"))) == may_evict
