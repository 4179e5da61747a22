"""A default fix addresses the cause, and holds for all replicas of the workload, its rollout and its PDB."""

import io
import json
import shlex

import pytest

from kschedctl import Cluster, explain
from kschedctl.diagnosis.advice import kubectl
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.objects.text.similar_names import closest_name
from tests.support import cli
from tests.support import manifests as m
from tests.support.builders import node, pod
from tests.support.input_files import write_list
from tests.support.report_fixes import commands_of, is_complete, question_fixes, workload_fixes

GPU = "nvidia.com/gpu"
TWO_REPLICAS = "Scale Deployment shop/web to 2 replicas"


@pytest.fixture
def fixes(in_tmp_path):
    """Run a command on a cluster and optional manifests, and return all fixes in its report."""

    def run(command, cluster, *manifests):
        report = cli.ask_json(f"{command} new.json" if manifests else command, cluster, new=list(manifests)).report
        return [fix for part in (report, *report.get("pending", ())) for fix in workload_fixes(part)]

    return run


def texts(fixes):
    return [step["text"] for fix in fixes for step in fix["steps"]]


def deployed(name, cpu, *nodes, kind="Deployment", **metadata):
    """Return a workload with one pod per node. An empty node name makes the pod pending."""
    workload = m.workload(kind, name, m.pod_spec(cpu), replicas=len(nodes))
    workload["metadata"] |= metadata
    owner = {"kind": "ReplicaSet", "name": f"{name}-1"} if kind == "Deployment" else {"kind": kind, "name": name}
    pods = [m.pod(f"{name}-{index}", m.pod_spec(cpu, nodeName=on)) for index, on in enumerate(nodes)]
    for item, on in zip(pods, nodes, strict=True):
        item["metadata"] |= {
            "labels": {"app": name} | ({"pod-template-hash": "1"} if kind == "Deployment" else {}),
            "ownerReferences": [{"apiVersion": "apps/v1", "uid": name, "controller": True, **owner}],
        }
        item["status"] = {"phase": "Running" if on else "Pending"}
    return [workload, *pods]


@pytest.mark.parametrize(
    "taint",
    [
        "node-role.kubernetes.io/control-plane",
        "node-role.kubernetes.io/controlplane",
        "CriticalAddonsOnly",
        GPU,
        "dedicated=db",
    ],
)
def test_disruptive_fixes_need_the_suggest_flag_and_come_last(fixes, taint):
    cluster = [
        node("n1", cpu="4"),
        node("n2", taints=[f"{taint}:NoSchedule"]),
        pod("busy", "n1", cpu="3500m"),
        m.priority_class("system-cluster-critical", 2_000_000_000),
    ]
    assert texts(fixes("explain", cluster, pod("new", cpu="2"))) == ["Add 1 node like n1 (4 cpu, 8Gi)"]
    first, *others = fixes("explain --suggest", cluster, pod("new", cpu="2"))
    assert first["risk"] == "safe"
    assert {fix["kinds"][0] for fix in others} == {"toleration", "taint", "request", "evict"}
    assert all(fix["risk"] == "disruptive" and fix["steps"][0]["consequence"] for fix in others)


@pytest.mark.parametrize(
    ("cluster", "candidate", "expected"),
    [
        (
            [m.node("a")],
            pod("p", nodeSelector={"pool": "genral"}),
            "Change nodeSelector pool from genral to general",
        ),
        ([m.node("a")], pod("p", nodeSelector={"poool": "general"}), "Change nodeSelector key poool to pool"),
        (
            [m.node("a"), m.node("b", tainted=True)],
            pod("p", nodeSelector={"pool": "batch"}),
            "Tolerate dedicated=batch:NoSchedule",
        ),
        ([m.node("a")], pod("p", more={GPU: "1"}), f"Install or repair the device plugin for {GPU}"),
        (
            [m.node("a")],
            pod("p", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]),
            "Create StorageClass standard and create PVC data",
        ),
        (
            [m.node("a"), m.storage_class() | {"volumeBindingMode": "Immediate"}],
            pod("p", volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]),
            "Create PVC data with StorageClass zonal",
        ),
    ],
)
def test_default_fix_addresses_the_cause_of_unschedulability(fixes, cluster, candidate, expected):
    assert texts(fixes("explain", cluster, candidate)) == [expected]


def test_request_just_above_every_node_is_lowered_or_gets_a_larger_node(fixes):
    found = fixes("explain", [node("a", memory="7291996Ki")], pod("p", memory="7Gi"))
    assert texts(found) == ["Lower the memory request to 6408Mi", "Add 1 node like a, but with at least 14Gi memory"]


@pytest.mark.parametrize(
    ("name", "other"),
    [
        ("arm64", "amd64"),
        ("m5.2xlarge", "m5.4xlarge"),
        ("m5.large", "m5.xlarge"),
        ("nvidia-h100", "nvidia-a100"),
        ("team-a", "team-b"),
        ("nonproduction", "production"),
        ("eu-west-1a", "eu-west-1b"),
    ],
)
def test_similar_but_distinct_label_value_is_not_treated_as_a_typo(name, other):
    assert closest_name(name, [other]) is None


@pytest.mark.parametrize(
    "key",
    [
        "karpenter.sh/capacity-type",
        "eks.amazonaws.com/capacityType",
        "cloud.google.com/gke-spot",
        "agentpool",
        m.ZONE,
    ],
)
def test_provider_managed_node_label_is_never_edited(fixes, key):
    assert texts(fixes("explain --suggest", [m.node("a")], pod("p", nodeSelector={key: "x"}))) == [
        f"Remove nodeSelector {key}=x"
    ]


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize("build", [m.deployment, m.stateful_set])
def test_add_nodes_fix_covers_all_replicas(fixes, command, build):
    (fix,) = fixes(command, [m.node("a"), *deployed("busy", 4000, "a")], build("web", 9, m.pod_spec(2000)))
    assert (texts([fix]), fix["removesCause"]) == (["Add 5 nodes to pool general (4 cpu, 15.3Gi)"], True)


def test_quota_that_blocks_other_replicas_is_reported(fixes):
    cluster = [node("a", cordoned=True), m.quota({"pods": "1"})]
    fix = fixes("simulate", cluster, m.deployment("web", 3, m.pod_spec(100)))[0]
    assert "leaves 2 replicas waiting for ResourceQuota shop/team" in fix["steps"][0]["consequence"]


def test_template_change_includes_the_strategy_that_its_rollout_needs(fixes):
    cluster = [m.node("a", cpu=3200), *deployed("web", 1100, "a", "a", "")]
    fix = fixes("explain pod/web-2 -n shop", cluster)[-1]
    assert fix["steps"][0]["text"] == "Lower the cpu request to 1 and set maxSurge: 0 and maxUnavailable: 1"
    assert "restarts 2 pods" in fix["steps"][0]["consequence"]


def test_request_that_fits_only_one_replica_is_not_suggested(fixes):
    cluster = [m.node("a", cpu=1900), *deployed("web", 2000, "", "")]
    offered = fixes("explain pod/web-0 -n shop --suggest", cluster)
    assert not any("request" in text for text in texts(offered))


@pytest.mark.parametrize("command", ["explain", "simulate"])
def test_stuck_rollout_suggests_zero_max_surge_or_a_new_node(fixes, command):
    cluster = [m.node("a"), *deployed("web", 2000, "a", "a")]
    release = m.deployment("web", 2, m.pod_spec(2000, image="app:2"))
    assert texts(fixes(command, cluster, release)) == [
        "Set maxSurge: 0 and maxUnavailable: 1",
        "Add 1 node to pool general (4 cpu, 15.3Gi)",
    ]


@pytest.mark.parametrize(("minimum", "offered"), [(1, True), (2, False)])
def test_no_fix_violates_a_pdb(fixes, minimum, offered):
    cluster = [
        m.node("a"),
        m.node("b"),
        m.node("c", cpu=2500),
        *deployed("api", 2500, "a", "b"),
        m.pdb("api", minAvailable=minimum),
        m.priority_class("high", 9),
    ]
    kinds = {fix["kinds"][0] for fix in fixes("explain --suggest", cluster, pod("p", cpu="4"))}
    assert kinds - {"new-node", "request"} == ({"move", "scale-down", "priority"} if offered else set())


@pytest.mark.parametrize(
    ("metadata", "place", "commands"),
    [
        (
            {"labels": {"app.kubernetes.io/managed-by": "Helm", "app.kubernetes.io/instance": "pg"}},
            "the values of Helm release pg",
            2,
        ),
        (
            {"annotations": {"argocd.argoproj.io/tracking-id": "pg:apps/StatefulSet:shop/db"}},
            "the source of Argo CD Application pg",
            2,
        ),
        (
            {
                "ownerReferences": [
                    {
                        "apiVersion": "a.example/v1",
                        "kind": "Database",
                        "name": "pg",
                        "uid": "u",
                        "controller": True,
                    }
                ]
            },
            "Database pg",
            0,
        ),
    ],
)
def test_fix_names_the_helm_release_argo_app_or_operator_to_change(fixes, metadata, place, commands):
    fix, _larger_node = fixes(
        "explain pod/db-0 -n shop", [m.node("a"), *deployed("db", 4200, "", kind="StatefulSet", **metadata)]
    )
    step = fix["steps"][0]
    assert (place in step["consequence"], step["alsoChangeIn"]) == ((False, [place]) if commands else (True, []))
    assert len(commands_of(fix)) == commands


@pytest.mark.parametrize(
    ("nodes", "rule", "expected"),
    [
        ("a", {"minAvailable": 1}, ["Scale Deployment shop/web to 2 replicas"]),
        ("ab", {"maxUnavailable": 0}, ["Change PDB shop/web to maxUnavailable: 1"]),
        ("a", {"minAvailable": "100%"}, [f"{TWO_REPLICAS}, and change PDB shop/web to minAvailable: 50%"]),
        ("ab", {"minAvailable": 1, "selector": {"matchLabels": {"role": "primary"}}}, []),
    ],
)
def test_pdb_blocked_drain_suggests_scaling_up_or_relaxing_the_pdb(fixes, nodes, rule, expected):
    web = deployed("web", 500, *nodes)
    web[1]["metadata"]["labels"]["role"] = "primary"
    assert texts(fixes("drain a", [m.node("a"), m.node("b"), *web, m.pdb("web", **rule)])) == expected


def test_autoscaled_deployment_is_scaled_through_its_hpa(fixes):
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "maxReplicas": 5}
    hpa = m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", "shop", spec=spec)
    cluster = [m.node("a"), m.node("b"), *deployed("web", 500, "a"), m.pdb("web", minAvailable=1), hpa]
    assert texts(fixes("drain a", cluster)) == ["Raise minReplicas of HorizontalPodAutoscaler shop/web to 2"]


@pytest.mark.parametrize(
    ("nodes", "rule", "maximum", "expected"),
    [
        ("a", {"minAvailable": "80%"}, 5, {"minReplicas": 2, "minAvailable": "50%"}),
        ("a", {"maxUnavailable": 0}, 5, {"minReplicas": 2, "maxUnavailable": None, "minAvailable": "50%"}),
        ("a", {"minAvailable": 1}, 1, {"minReplicas": 2, "maxReplicas": 2}),
        ("abb", {"maxUnavailable": 0}, 5, {"minReplicas": 2, "maxUnavailable": 1}),
        ("a", {"minAvailable": "80%"}, None, {"replicas": 2, "minAvailable": "50%"}),
    ],
)
def test_pdb_is_loosened_only_with_a_second_replica(fixes, nodes, rule, maximum, expected):
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "maxReplicas": maximum}
    hpas = [m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", "shop", spec=spec)] if maximum else []
    cluster = [m.node("a"), m.node("b"), *deployed("web", 500, *nodes), m.pdb("web", **rule), *hpas]
    (fix,) = fixes("drain a", cluster)
    written = {}
    for word in shlex.split(commands_of(fix)[0]):
        if word.startswith("{"):
            written |= json.loads(word)["spec"]
        elif word.startswith("--replicas="):
            written["replicas"] = int(word.partition("=")[2])
    assert written == expected
    (fix, *_) = question_fixes(cli.run("drain", "a", "-c", "cluster.json", "-o", "json").report)
    assert is_complete(fix)


@pytest.mark.parametrize(("minimum", "nodes", "is_unknown"), [(1, "a", True), (2, "a", False), (1, "ab", False)])
def test_drain_that_needs_replicas_above_the_hpa_minimum_is_unknown(fixes, minimum, nodes, is_unknown):
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "minReplicas": minimum, "maxReplicas": 5}
    hpa = m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", "shop", spec=spec)
    fixes("drain a", [m.node("a"), m.node("b"), *deployed("web", 500, *nodes), m.pdb("web", minAvailable=1), hpa])
    report = cli.run("drain", "a", "--scale", "shop/deploy/web=3", "-c", "cluster.json", "-o", "json").report
    assert ("replicas-may-fall" in json.dumps(report["cluster"]["caveats"])) == is_unknown


@pytest.mark.parametrize(
    ("others", "minimum", "expected"),
    [
        ([m.node("b", cpu=700)], 1, {"new-node", "scale-up"}),
        ([m.node("b", cpu=700)], "80%", {"new-node", "pdb"}),
        ([m.node("b"), m.quota({"pods": "1"})], 1, {"quota", "scale-up"}),
    ],
)
def test_second_replica_comes_with_what_it_needs(fixes, others, minimum, expected):
    cluster = [m.node("a"), *others, *deployed("web", 500, "a"), m.pdb("web", minAvailable=minimum)]
    assert fixes("drain a", cluster) == []
    (fix, *_) = question_fixes(cli.run("drain", "a", "-c", "cluster.json", "-o", "json").report)
    assert (is_complete(fix), {change["kind"] for change in fix["steps"]}) == (True, expected)


def test_second_replica_that_can_never_run_is_not_suggested(fixes):
    web = deployed("web", 500, "a")
    web[0]["spec"]["template"]["spec"]["nodeSelector"] = web[1]["spec"]["nodeSelector"] = {m.HOSTNAME: "a"}
    assert fixes("drain a", [m.node("a"), m.node("b"), *web, m.pdb("web", minAvailable=1)]) == []
    assert question_fixes(cli.run("drain", "a", "-c", "cluster.json", "-o", "json").report) == []


@pytest.mark.parametrize(("zone", "is_offered"), [("0", False), ("westeurope-2", True)])
def test_no_node_is_added_in_an_azure_fault_domain(fixes, zone, is_offered):
    nodes = [m.node("a", "westeurope-1"), m.node("system", zone, tainted=True)]
    for aks_node in nodes:
        aks_node["metadata"]["labels"]["kubernetes.azure.com/cluster"] = "c"
    fixes("simulate", nodes, m.deployment("web", 2, m.pod_spec(100, **m.zone_spread("web"))))
    offered = question_fixes(cli.run("simulate", "new.json", "-c", "cluster.json", "-o", "json").report)
    assert any(change["kind"] == "new-node" for fix in offered for change in fix["steps"]) == is_offered


def test_simulated_manifest_is_patched_in_its_file(fixes):
    fix, _larger_node = fixes("simulate", [m.node("a")], m.deployment("web", 1, m.pod_spec(4200)))
    assert [command.split()[:5] for command in commands_of(fix)] == [["kubectl", "patch", "--local", "-f", "new.json"]]


def test_piped_manifest_gets_an_edit_instead_of_a_command(tmp_path):
    (tmp_path / "c.json").write_text(json.dumps(m.node("a")))
    stdin = io.BytesIO(json.dumps(pod("p", cpu="4200m")).encode())
    fix, _larger_node = explain(Cluster.load(str(tmp_path / "c.json")), "-", stdin=stdin)[0].fixes_for_workload
    assert fix.steps[0].commands == []
    (edit,) = fix.changes[0].patch
    assert (edit["path"], edit["value"]) == ("/spec/containers/0/resources/requests/cpu", "3600m")


def test_object_names_are_shell_quoted_in_kubectl_commands():
    name = "a b'; $(c)"
    assert shlex.split(kubectl.patch(Reference("Pod", name, name), []))[3:6] == [name, "-n", name]


def test_misspelled_priority_class_suggests_the_correct_name(tmp_path):
    write_list(tmp_path / "c.json", [m.node("a"), m.priority_class("urgent", 9)])
    stdin = io.BytesIO(json.dumps(pod("p", priorityClassName="urgnt")).encode())
    (fix,) = explain(Cluster.load(str(tmp_path / "c.json")), "-", stdin=stdin)[0].fixes_for_workload
    assert fix.steps[0].text == "Change priorityClassName from urgnt to urgent"


def test_template_change_under_the_recreate_strategy_is_disruptive(fixes):
    web = deployed("web", 1100, "a", "a", "")
    web[0]["spec"]["strategy"] = {"type": "Recreate"}
    cluster = [m.node("a", cpu=3200), *web]
    assert texts(fixes("explain pod/web-2 -n shop", cluster)) == ["Add 1 node to pool general (3200m cpu, 15.3Gi)"]
    assert (
        "Every ready pod of shop/web would stop"
        in fixes("explain pod/web-2 -n shop --suggest", cluster)[-1]["steps"][0]["consequence"]
    )


@pytest.fixture
def shown(fixes):
    """Return the default output on one line."""

    def run(command, cluster, *manifests):
        fixes(command, cluster, *manifests)
        return " ".join(
            cli.run(*command.split(), *["new.json"] * bool(manifests), "-c", "cluster.json").stdout.split()
        )

    return run


@pytest.fixture
def whole_fixes(fixes):
    """Return whether each fix is complete, and its steps."""

    def run(command, cluster, *manifests):
        fixes(command, cluster, *manifests)
        report = cli.run(*command.split(), *["new.json"] * bool(manifests), "-c", "cluster.json", "-o", "json").report
        return [(is_complete(fix), texts([fix])) for fix in question_fixes(report)]

    return run


def with_gpu(item):
    item["status"]["allocatable"][GPU] = "1"
    return item


ZONE_APART = json.loads(json.dumps(m.one_per_node("db")).replace(m.HOSTNAME, m.ZONE))


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize(
    ("cluster", "spec", "step"),
    [
        ([m.node("a")], m.pod_spec(100, nodeSelector={"pool": "search"}), "check nodeSelector pool=search."),
        (
            [m.node("a"), *deployed("db", 100, "a")],
            m.pod_spec(100, **ZONE_APART),
            "zone for each pending pod",
        ),
        ([m.node("a")], m.pod_spec(90_000), "add nodes with at least 90 cpu free"),
        ([with_gpu(m.node("a")), *deployed("db", 4000, "a")], m.pod_spec(2000), " 2 cpu "),
    ],
)
@pytest.mark.rotates("command")
def test_next_step_advice_is_shown_if_no_safe_fix_exists(shown, command, cluster, spec, step):
    output = shown(command, cluster, m.pod("p", spec))
    assert "tested" not in output
    assert step in output.partition("Next step:")[2]


def test_node_that_is_out_of_service_is_replaced(shown, whole_fixes):
    cluster = [node("a", taints=["karpenter.sh/disrupted:NoSchedule"])]
    new = m.pod("p", m.pod_spec(100))
    output = shown("explain", cluster, new)
    assert "add 1 node like a" in output.partition("Next step (tested):")[2]
    assert whole_fixes("simulate", cluster, new) == [(True, ["Add 1 node like a (4 cpu, 8Gi)"])]


def test_freeing_a_gpu_follows_the_verified_gpu_node(shown):
    cluster = [with_gpu(m.node("a")), pod("busy", "a", more={GPU: "1"})]
    output = shown("explain", cluster, pod("p", more={GPU: "1"}))
    assert "Next step (tested): add 1 node to pool general" in output
    assert f"Or free 1 {GPU} on a: ask the owner of default/busy" in output


def test_drain_of_a_pool_has_a_fix_for_pods_without_a_node_selector(whole_fixes):
    nodes = [node(name, labels={"pool": name[:3]}) for name in ("old1", "old2", "new1")]
    cluster = [*nodes, *deployed("web", 3000, "old1", "old2", "new1")]
    assert whole_fixes("drain old1 old2", cluster)[0] == (True, ["Add 2 nodes to pool new (4 cpu, 8Gi)"])


def test_no_node_is_added_in_an_evacuated_zone(fixes):
    cluster = [m.node("a1"), m.node("a2"), m.node("b1", "b"), *deployed("web", 4000, "a1", "a2", "b1")]
    assert texts(fixes("drain a1 a2", cluster)) == ["Add 2 nodes to pool general (4 cpu, 15.3Gi) in zone b"]


def owned_by_operator(obj):
    owner = {"apiVersion": "example.com/v1", "kind": "Database", "name": "db", "uid": "db", "controller": True}
    return obj | {"metadata": obj["metadata"] | {"ownerReferences": [owner]}}


@pytest.mark.parametrize(
    ("pdbs", "step"),
    [
        ([m.pdb("db", minAvailable=1)], "switch over"),
        ([owned_by_operator(m.pdb("db", name, maxUnavailable=1)) for name in "xy"], "only one selects each pod"),
        ([m.pdb("db")], "set minAvailable or maxUnavailable"),
    ],
)
def test_pdb_without_a_fix_has_a_next_step(shown, pdbs, step):
    output = shown("drain a", [m.node("a"), m.node("b"), *deployed("db", 100, "a", kind="StatefulSet"), *pdbs])
    assert "tested" not in output
    assert step in output.partition("Next step:")[2]


def test_fix_verified_for_only_one_pod_says_so(shown):
    web = m.deployment("web", 3000, m.pod_spec(4000))
    assert "tested for one pod" in shown("explain", [m.node("a"), pod("busy", "a", cpu="4")], web)


@pytest.mark.parametrize(
    ("manifests", "count"),
    [([m.deployment("web", 300, m.pod_spec(4000))], 300), ([pod(name, cpu="4") for name in "xyz"], 3)],
)
@pytest.mark.slow("manifests1")
def test_simulate_adds_nodes_for_all_pods(whole_fixes, manifests, count):
    cluster = [m.node("a"), pod("busy", "a", cpu="4")]
    assert whole_fixes("simulate", cluster, *manifests) == [
        (True, [f"Add {count} nodes to pool general (4 cpu, 15.3Gi)"])
    ]


def test_free_cpu_range_covers_only_eligible_nodes(shown):
    cluster = [m.node("a"), m.node("b", tainted=True), pod("x", "a", cpu="3"), pod("y", "b", cpu="1")]
    assert "requests 4, 1 free b Untolerated" in shown("explain", cluster, pod("p", cpu="4"))
    assert "requests 4, 3 of 4 free" in shown("explain -o wide", cluster, pod("p", cpu="4"))


def test_drain_groups_workloads_with_the_same_reason_unless_wide(shown):
    cluster = [m.node("a"), m.node("b", cpu=50)]
    for index in range(8):
        cluster += [*deployed(f"web{index}", 100 + index, "a", "a"), m.pdb(f"web{index}", minAvailable=1)]
    output = shown("drain a", cluster)
    assert "shop/web1, shop/web2 and 5 more (8 pods in total)" in output
    assert "4 more rows, see -o wide" in output
    assert [output.count(text) for text in ("allows no eviction", "each pod requests", "add 1 node")] == [0, 1, 1]
    assert shown("drain a -o wide", cluster).count(" keeps shop/") == 8


def test_no_eviction_if_the_replacement_returns_to_the_node(fixes):
    cluster = [m.node("a", cpu=2000), m.node("b", cpu=1000), *deployed("api", 1000, "a")]
    kinds = [fix["kinds"][0] for fix in fixes("explain --suggest", cluster, pod("p", cpu="2"))]
    assert kinds == ["new-node", "request"]
