"""What must hold for a predicted node to arrive and to run its pods."""

from pathlib import Path

import pytest

from kschedctl.objects.karpenter import DO_NOT_DISRUPT
from kschedctl.whatif.disruption.upgrade_search import UpgradeTrials
from tests.support import cli
from tests.support.cluster_autoscaler import asg, group, member, status
from tests.support.input_files import write_files
from tests.support.karpenter import EC2_TYPES, cluster, ec2, new_nodes, node_class, pool, reason, web
from tests.support.mutated_workloads import container, counts, manifest, running
from tests.support.own_formats import caveats, scenario
from tests.support.report_fixes import workload_fixes
from tests.support.whatif import workload

SIMULATE = "simulate -c c.json -f r.json --autoscale"
WITH_TYPES = f"{SIMULATE} --instance-types t.json"
UPGRADE = "drain * --replace -c c.json"
EBS = "ebs.csi.aws.com"
GPU = "nvidia.com/gpu"
NOT_READY = {"status": {"conditions": [{"type": "Ready", "status": "False"}]}}
KARPENTER = "public.ecr.aws/karpenter/controller:1.15.0"
STOPPED = workload("Deployment", "karpenter", 0, pod={"containers": [container(image=KARPENTER)]})


def warnings(report):
    return " ".join(c["message"] for c in report["cluster"]["caveats"] if c["weight"] != "note")


def needing(resource):
    return [web(containers=[container(limits={resource: 1})])]


def with_volumes(ask, replicas, **ebs):
    """Start small replicas one by one, each with a volume. The two existing nodes attach one volume each."""
    storage = manifest("storage.k8s.io/v1", "StorageClass", "gp3")
    storage |= {"provisioner": EBS, "volumeBindingMode": "WaitForFirstConsumer"}
    driver = {"name": EBS, "nodeID": "i", "allocatable": {"count": 1}}
    csi_nodes = [manifest("storage.k8s.io/v1", "CSINode", name, drivers=[driver]) for name in "ab"]
    spec = {
        "storageClassName": "gp3",
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    claims = [{"metadata": {"name": "data"}, "spec": spec}]
    return ask(
        WITH_TYPES,
        c=cluster(pool(), node_class(), storage, *csi_nodes),
        r=[workload("StatefulSet", "db", replicas, cpu="10m", volumeClaimTemplates=claims)],
        t={"InstanceTypes": [ec2(EbsInfo=ebs)]},
    )[1]


@pytest.mark.parametrize(("replicas", "has_caveat"), [(3, False), (12, True)])
def test_pods_at_an_attachment_limit_use_a_node_whose_limit_is_unknown(ask, replicas, has_caveat):
    report = with_volumes(ask, replicas)
    assert counts(report) == (replicas, 0)
    assert ("attachment limit of m5.large" in warnings(report)) == has_caveat


@pytest.mark.parametrize(("kind", "nodes"), [("dedicated", 2), ("shared", 3)])
def test_ec2_ebs_attachment_limit_determines_the_node_count(ask, kind, nodes):
    report = with_volumes(ask, 8, MaximumEbsAttachments=4, AttachmentLimitType=kind)
    assert (counts(report), len(new_nodes(report))) == ((8, 0), nodes)


@pytest.mark.parametrize(
    ("resource", "code"),
    [
        ("vpc.amazonaws.com/pod-eni", "unknown"),
        ("vpc.amazonaws.com/PrivateIPv4Address", "unknown"),
        ("example.com/dongle", "incompatible"),
    ],
)
def test_aws_resource_missing_from_ec2_file_is_unknown_not_incompatible(ask, resource, code):
    _, report = ask(WITH_TYPES, c=cluster(pool(), node_class()), r=needing(resource), t=EC2_TYPES)
    assert reason(report).startswith(code)


@pytest.mark.parametrize(
    ("family", "tolerations", "has_caveat"),
    [("AL2023", [], True), ("AL2023", [{"operator": "Exists"}], False), ("Bottlerocket", [], False)],
)
def test_first_gpu_node_without_a_device_plugin_is_a_caveat(ask, family, tolerations, has_caveat):
    plugin = workload("DaemonSet", "nvidia-device-plugin", cpu="0", pod={"tolerations": tolerations})
    tainted = pool(template={"taints": [{"key": GPU, "effect": "NoSchedule"}]})
    objects = cluster(tainted, node_class(amiFamily=family), plugin)
    code, report = ask(f"{WITH_TYPES} --platform eks", c=objects, r=needing(GPU), t=EC2_TYPES)
    assert (code, "device plugin" in warnings(report)) == (0, has_caveat)


def test_eks_is_detected_if_karpenter_owns_every_node(ask):
    objects = cluster(pool(template={"taints": [{"key": GPU, "effect": "NoSchedule"}]}), node_class())
    objects[0]["status"]["nodeInfo"] = {"kubeletVersion": "v1.35.2-eks-3025e55"}
    assert ask(WITH_TYPES, c=objects, r=needing(GPU), t=EC2_TYPES)[0] == 0


@pytest.mark.parametrize(("on", "code"), [("a", 1), ("b", 0), ("ab", 0)])
@pytest.mark.parametrize("image", [KARPENTER, "registry.k8s.io/autoscaling/cluster-autoscaler:v1.36.1"])
@pytest.mark.usefixtures("without_fixes")
def test_autoscaler_cannot_add_a_node_when_its_only_pod_is_evicted(ask, image, on, code):
    full = running("ab", "base", template={"containers": [container(cpu="3500m")]})
    objects = (
        cluster(pool()) if image == KARPENTER else [member("a"), member("b"), status(group(asg("main"), 2)), *full]
    )
    objects += running(on, "scaler", template={"containers": [container(cpu="400m", image=image)]})
    objects += running("" if "b" in on else "b", "filler", template={"containers": [container(cpu="400m")]})
    actual, report = ask("drain a -c c.json --autoscale", c=objects)
    assert (actual, "scaler has no running pod" in str(report)) == (code, bool(code))


@pytest.mark.parametrize("verb", ["explain", "preempt"])
@pytest.mark.parametrize("is_pending", [True, False])
def test_single_pod_gets_no_node_from_a_pending_autoscaler(ask, verb, is_pending):
    scaler = running("a", "scaler", template={"containers": [container(cpu="0", image=KARPENTER)]})
    if is_pending:
        scaler[-1]["spec"]["nodeName"] = ""
        scaler[-1]["status"] = {"phase": "Pending"}
    code, report = ask(f"{verb} -c c.json -f r.json --autoscale", c=[*cluster(pool()), *scaler], r=[web()])
    assert (code, bool(report["cluster"]["scaleUp"]["newNodes"])) == (is_pending, not is_pending)


def test_karpenter_with_no_replicas_adds_no_node(ask):
    assert ask(SIMULATE, c=cluster(pool(), STOPPED), r=[web()])[0] == 1
    ask("snapshot convert c.json --redact names -o s.json")
    assert ask(SIMULATE.replace("c.json", "s.json"))[0] == 1
    assert "ecr.aws" not in Path("s.json").read_text()


def test_reapplying_a_not_ready_node_pool_is_a_caveat(ask):
    _, report = ask(SIMULATE, c=cluster(pool() | NOT_READY), r=[pool(), web()])
    assert "not Ready" in warnings(report)


@pytest.mark.parametrize(("limit", "has_caveat"), [(2, False), (3, True), (5, False)])
@pytest.mark.usefixtures("without_fixes")
def test_possible_overshoot_of_the_node_pool_node_limit_is_a_caveat(ask, limit, has_caveat):
    _, report = ask(SIMULATE, c=cluster(pool(limits={"nodes": limit})), r=[web(9)])
    assert ("limits.nodes" in warnings(report)) == has_caveat


def test_waiting_for_a_node_with_startup_taints_is_not_rated_safe(ask):
    doubtful = pool(template={"startupTaints": [{"key": "example.com/init", "effect": "NoSchedule"}]})
    command = "simulate -c c.json -f r.json --no-autoscale"
    reports = [ask(command, c=cluster(p), r=[web()])[1] for p in (pool(), doubtful)]
    assert [workload_fixes(report["pending"][0])[0]["risk"] for report in reports] == ["safe", "trade-off"]


def test_ec2_types_cannot_be_matched_with_redacted_node_pools(ask):
    ask("snapshot convert c.json --redact names -o s.json.gz", c=cluster(pool()))
    assert Path("s.json.gz").exists()
    with pytest.raises(cli.NoAnswerError, match="redacted"):
        ask(WITH_TYPES.replace("c.json", "s.json.gz"), r=[web()], t=EC2_TYPES)


@pytest.mark.parametrize(
    ("node_pool", "surge"),
    [
        (pool(limits={"cpu": 11}), 0),
        (pool(limits={"nodes": 2}), 0),
        (pool() | NOT_READY, 0),
        (pool(limits={"cpu": 12, GPU: 0}), 1),
        (pool(), 2),
    ],
)
@pytest.mark.usefixtures("without_fixes")
def test_surge_stays_within_what_the_node_pool_can_launch(ask, node_pool, surge):
    code, report = ask(f"{UPGRADE} --max-surge 2", c=cluster(node_pool))
    assert (code, report["upgrade"]["pools"][0]["maxSurge"]) == (int(not surge), surge)
    assert report["upgrade"]["smallestSurge"] == (1 if surge else None)
    assert ("upgrade-restricted" in caveats(report)) == (surge < 2)


def protected(value="true", **spec):
    return running("b", "db", {DO_NOT_DISRUPT: value}, {"containers": [container(cpu="10m")]}, **spec)


def with_budget(**budget):
    return cluster(pool(disruption={"budgets": [budget], "consolidateAfter": "Never"}))


def patched(objects, kind, part, **fields):
    return [obj | {part: obj[part] | fields} if obj["kind"] == kind else obj for obj in objects]


GRACE = {"terminationGracePeriod": "1h"}
WITH_PDB = [
    *protected("false"),
    manifest("policy/v1", "PodDisruptionBudget", "db", maxUnavailable=0, selector={"matchLabels": {"app": "db"}}),
]
DRIFT = {
    "pod": (cluster(pool(), *protected()), 2, False),
    "pod without its NodePool": (cluster(*protected()), 2, True),
    "pod with a duration": (cluster(pool(), *protected("30m")), None, True),
    "pod that finishes": (cluster(pool(), *protected(restartPolicy="Never")), None, True),
    "grace period": (patched(cluster(pool(), *protected()), "NodeClaim", "spec", **GRACE), None, True),
    "grace period for new nodes only": (cluster(pool(template=GRACE), *protected()), 2, False),
    "PDB": (cluster(pool(), *WITH_PDB), 2, False),
    "PDB and grace period": (patched(cluster(pool(), *WITH_PDB), "NodeClaim", "spec", **GRACE), None, True),
    "PDB and grace period for new nodes only": (cluster(pool(template=GRACE), *WITH_PDB), 2, False),
    "node": (patched(cluster(pool()), "Node", "metadata", annotations={DO_NOT_DISRUPT: "true"}), 1, False),
    "budget": (with_budget(nodes="0%"), 1, False),
    "drift budget": (with_budget(nodes="0", reasons=["Drifted"]), 1, False),
    "other budget": (with_budget(nodes="0", reasons=["Empty"]), None, False),
    "scheduled budget": (with_budget(nodes="0", schedule="@daily", duration="8h"), None, True),
    "stopped": (cluster(pool(), STOPPED), 1, False),
}


@pytest.mark.parametrize(("objects", "step", "has_caveat"), DRIFT.values(), ids=DRIFT)
@pytest.mark.usefixtures("without_fixes")
def test_upgrade_fails_if_karpenter_never_replaces_a_node(ask, objects, step, has_caveat):
    code, report = ask(UPGRADE, c=objects)
    assert (code, report["upgrade"]["blockedStep"]) == (int(bool(step)), step)
    assert ("upgrade-restricted" in caveats(report)) == has_caveat
    assert ask("gate g.json -c c.json", g=scenario({"upgradable": "*"}))[0] == code


def test_upgrade_with_disable_eviction_bypasses_do_not_disrupt(ask):
    code, report = ask(f"{UPGRADE} --disable-eviction", c=cluster(pool(), *protected()))
    assert (code, DO_NOT_DISRUPT in warnings(report)) == (0, True)
    for output in ("table", "html"):
        assert "default/db-abc-0" in cli.run(*UPGRADE.split(), "-o", output).stdout


@pytest.mark.parametrize("source", ["c.json", "s.json.gz"])
@pytest.mark.parametrize("verb", ["explain", "simulate -f"])
@pytest.mark.parametrize("group", ["karpenter.sh", "hypershift.openshift.io"])
def test_cluster_node_pool_in_v1beta1_is_a_caveat(ask, source, verb, group):
    ask("snapshot convert c.json -o s.json.gz", c=cluster(pool() | {"apiVersion": f"{group}/v1beta1"}))
    text = warnings(ask(f"{verb} r.json -c {source} --autoscale", r=[web()])[1])
    assert ("v1beta1" in text, "has no NodePool" not in text) == (group == "karpenter.sh",) * 2


def test_node_pool_manifest_in_v1beta1_is_a_caveat(ask):
    _, report = ask(SIMULATE, c=cluster(pool()), r=[pool() | {"apiVersion": "karpenter.sh/v1beta1"}, web()])
    assert {"version-not-read", "kinds-not-evaluated"} & set(caveats(report)) == {"version-not-read"}


def test_scale_up_preview_does_not_repeat_the_surge_search(ask, monkeypatch):
    searches = []
    monkeypatch.setattr(UpgradeTrials, "smallest_surge", lambda *arguments: searches.append(arguments))
    _, report = ask(f"{UPGRADE} --max-surge 0", c=cluster(pool()))
    assert (report["cluster"]["scaleUp"]["verdict"], len(searches)) == ("fits-with-new-nodes", 1)


@pytest.mark.parametrize("flag", ["", "--autoscale"])
@pytest.mark.parametrize("verb", ["explain", "simulate -f"])
def test_version_comparison_shows_new_nodes(in_tmp_path, verb, flag):
    command = f"{verb} r.json -c c.json --kubernetes-version 1.35,1.36 {flag}"
    write_files(c=cluster(pool()), r=[web()])
    text = " ".join(cli.run(*command.split(), "-o", "wide").stdout.split())
    assert f"{'Until' if (verb, flag) == ('explain', '') else 'after'} Karpenter adds 1 node" in text
    assert "m5.xlarge node in NodePool general" in text


def test_capacity_suggests_autoscale_if_the_cluster_has_an_autoscaler(ask):
    command = "capacity r.json -c c.json --no-fixes"
    reports = [ask(command, c=cluster(*pools), r=[web()])[1] for pools in ([], [pool()])]
    assert ["--autoscale" in str(report["cluster"]["caveats"]) for report in reports] == [False, True]


@pytest.mark.parametrize("name", ["GPU_pool", "two words", "x" * 64])
def test_invalid_node_pool_name_is_rejected(ask, name):
    with pytest.raises(cli.NoAnswerError, match=r"line 1.*metadata\.name"):
        ask(SIMULATE, c=cluster(), r=[pool(name=name), web()])


def test_upgrade_blocked_by_a_node_pool_limit_suggests_raising_it(ask):
    code, report = ask(f"{UPGRADE} --autoscale", c=cluster(pool(limits={"cpu": 8})))
    assert code == 1
    assert workload_fixes(report["pending"][0])[0]["kinds"][0] == "pool-limit"


@pytest.mark.parametrize("kind", ["Nodepool", "NODEPOOL"])
def test_kind_in_the_wrong_case_is_rejected(ask, kind):
    with pytest.raises(cli.NoAnswerError, match="did you mean NodePool"):
        ask(SIMULATE, c=cluster(), r=[pool() | {"kind": kind}, web()])


def failing_scaler(waiting_reason, last_exit):
    scaler = running(
        "a", "scaler", template={"containers": [container(cpu="0", image=KARPENTER, limits={"memory": "300Mi"})]}
    )
    container_status = {"name": container()["name"], "state": {"waiting": {"reason": waiting_reason}}}
    if last_exit:
        container_status["lastState"] = {"terminated": {"reason": last_exit, "exitCode": 137}}
    scaler[-1]["status"] = {"phase": "Running", "containerStatuses": [container_status], **NOT_READY["status"]}
    return scaler


@pytest.mark.parametrize(
    ("waiting_reason", "last_exit", "verdict"),
    [
        ("CrashLoopBackOff", "OOMKilled", "no"),
        ("CrashLoopBackOff", "Error", "unknown"),
        ("ImagePullBackOff", "", "unknown"),
        ("ContainerCreating", "", "yes"),
    ],
)
def test_moving_a_failing_autoscaler_does_not_repair_it(ask, waiting_reason, last_exit, verdict):
    budget = manifest("policy/v1", "PodDisruptionBudget", "other", selector={"matchLabels": {"app": "other"}})
    objects = [*cluster(pool(), budget), *failing_scaler(waiting_reason, last_exit)]
    assert ask("drain a -c c.json --autoscale --no-fixes", c=objects)[1]["verdict"] == verdict


def test_new_template_may_repair_a_crashing_autoscaler(ask):
    objects = [*cluster(pool()), *failing_scaler("CrashLoopBackOff", "OOMKilled")]
    repaired = running("a", "scaler", template={"containers": [container(cpu="0", image=f"{KARPENTER}-1")]})[0]
    assert ask(f"{SIMULATE} --no-fixes", c=objects, r=[repaired, web()])[1]["verdict"] == "yes"
