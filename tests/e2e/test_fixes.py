"""The printed commands of a fix schedule the whole workload and lose nothing."""

import json

import pytest

from kschedctl.diagnosis.advice.kubectl import patch_file
from tests.e2e.cluster import Pods
from tests.support import cli, karpenter
from tests.support import manifests as m
from tests.support.node_agents import UNREADY_IMAGE
from tests.support.report_fixes import commands_of, question_fixes, workload_fixes

KINDS = ("Pod", "Deployment", "StatefulSet", "DaemonSet", "Job")
MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}


def web(kind, spec):
    if kind == "Pod":
        return m.pod("web", spec)
    if kind == "Job":
        template = {"metadata": {"labels": {"app": "web"}}, "spec": spec | {"restartPolicy": "Never"}}
        return m.manifest("batch/v1", "Job", "web", m.NAMESPACE, spec={"template": template})
    return m.stateful_set("web", 1, spec) if kind == "StatefulSet" else m.workload(kind, "web", spec)


def run_fix(cluster, *kinds, flags=()):
    """Run the commands of the fix of these kinds for a pending pod of `web`."""

    def pending():
        return [pod["metadata"]["name"] for pod in cluster.pods("web") if "nodeName" not in pod["spec"]]

    cluster.settle(pending)
    report = (
        cluster.snapshot()
        .predict("explain", f"pod/{pending()[0]}", "-n", cluster.namespace, "--suggest", *flags)
        .report
    )
    fixes = {tuple(fix["kinds"]): fix for fix in reversed(workload_fixes(report))}
    assert kinds in fixes
    assert fixes[kinds]["removesCause"]
    for command in commands_of(fixes[kinds]):
        cluster.shell(command)
    return fixes[kinds]


def backups(cluster):
    return "".join(path.read_text() for path in cluster.directory.glob("*.backup.*"))


@pytest.mark.parametrize("kind", KINDS[:4])
def test_lower_request_fix_schedules_the_pod(cluster, kind):
    cluster.add_nodes("a1", cpu=2800)
    cluster.apply(web(kind, m.pod_spec(3000, env={"KEEP": "me"})))
    run_fix(cluster, "request")
    cluster.expect(web=Pods(running=1))
    assert cluster.pods()[0]["spec"]["containers"][0]["env"] == [{"name": "KEEP", "value": "me"}]
    assert ("KEEP" in backups(cluster)) is (kind == "Pod")


@pytest.mark.parametrize(
    ("fix", "kind", "selector"),
    [
        ("uncordon", "Job", {m.ZONE: "b"}),
        ("taint", "Job", {"pool": "batch"}),
        ("label-node", "Job", {"disk": "ssd"}),
        ("toleration", "Pod", {"pool": "batch"}),
        ("toleration", "Deployment", {"pool": "batch"}),
        ("typo", "StatefulSet", {"pool": "genral"}),
        ("selector-drop", "ReplicaSet", {"disk": "ssd"}),
    ],
)
def test_taint_label_and_selector_fixes_schedule_the_pod(cluster, fix, kind, selector):
    cluster.add_nodes("a1", "b1")
    cluster.kubectl("cordon", "b1")
    cluster.add_nodes("c1", tainted=True)
    cluster.apply(web(kind, m.pod_spec(1000, nodeSelector=selector)))
    node = run_fix(cluster, fix)["placement"]["node"]
    cluster.expect(web=Pods(running=1))
    assert cluster.nodes_of("web") == [node]


def test_widen_node_affinity_fix_schedules_all_replicas(cluster):
    cluster.add_nodes("a1")
    terms = [{"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": ["b"]}]}]
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    cluster.apply(m.stateful_set("web", 2, m.pod_spec(500, affinity=affinity), podManagementPolicy="Parallel"))
    run_fix(cluster, "selector-relax")
    cluster.expect(web=Pods(running=2))


@pytest.mark.parametrize(
    ("kinds", "spec"),
    [
        (["request", "rollout"], m.pod_spec(2100)),
        (["spread-relax"], m.pod_spec(500, **m.zone_spread("web", minDomains=2))),
        (["spread-drop"], m.pod_spec(500, **m.zone_spread("web", minDomains=2))),
        (
            ["host-port"],
            {"containers": [{"name": "c", "image": "app", "ports": [{"containerPort": 80, "hostPort": 80}]}]},
        ),
    ],
)
def test_pod_template_fix_completes_its_rollout(cluster, kinds, spec):
    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", 2, spec))
    run_fix(cluster, *kinds)
    cluster.kubectl("rollout", "status", "deployment/web")
    cluster.expect(web=Pods(running=2))


@pytest.mark.parametrize("fix", ["affinity-drop", "affinity-relax"])
def test_relax_anti_affinity_fix_schedules_all_replicas(cluster, fix):
    cluster.add_nodes("a1", "a2")
    cluster.apply(m.pod("db", m.pod_spec(100)))
    apart = json.loads(json.dumps(m.one_per_node("db")).replace(m.HOSTNAME, m.ZONE))
    cluster.apply(m.deployment("web", 2, m.pod_spec(500, **apart)))
    run_fix(cluster, fix)
    cluster.expect(web=Pods(running=2), db=Pods(running=1))


@pytest.mark.parametrize(
    ("fix", "kind", "spec"),
    [
        ("revert", "Deployment", m.pod_spec(500_000)),
        ("revert", "StatefulSet", m.pod_spec(500, nodeSelector={"pool": "retired"})),
        ("undo", "Deployment", m.pod_spec(9000)),
    ],
)
def test_undoing_a_change_completes_the_rollout(cluster, fix, kind, spec):
    cluster.add_nodes("a1")
    before = m.pod_spec(500, nodeSelector={"pool": "general"})
    workload = m.deployment if kind == "Deployment" else m.stateful_set
    cluster.apply(workload("web", 2, before))
    cluster.expect(web=Pods(running=2))
    cluster.apply(workload("web", 2, before | spec))
    run_fix(cluster, fix)
    cluster.kubectl("rollout", "status", f"{kind}/web")
    cluster.expect(web=Pods(running=2))


def test_removing_the_selected_node_of_a_pvc_schedules_the_pod(cluster):
    cluster.add_nodes("a1")
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
    claim["metadata"]["annotations"] = {"volume.kubernetes.io/selected-node": "gone"}
    cluster.apply(m.storage_class(), claim, web("Job", m.pod_spec(500, **MOUNT)))
    run_fix(cluster, "setting")
    cluster.settle()
    cluster.expect(web=Pods(running=1))


def test_rollout_fix_unblocks_stuck_deployment(cluster):
    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", 2, m.pod_spec(2000)))
    cluster.apply(m.deployment("web", 2, m.pod_spec(2000, image="app:2")))
    run_fix(cluster, "rollout")
    cluster.kubectl("rollout", "status", "deployment/web")
    cluster.expect(web=Pods(running=2))


@pytest.mark.parametrize(
    ("fix", "kind", "others"), [("move", "Job", 2), ("scale-down", "Pod", 1), ("priority", "Deployment", 2)]
)
def test_move_scale_down_and_priority_fixes_schedule_the_pod(cluster, fix, kind, others):
    cluster.add_nodes("a1", "b1", cpu=3000)
    cluster.apply(m.priority_class("high", 9), m.deployment("api", 2, m.pod_spec(2000)), m.pdb("api", minAvailable=1))
    cluster.add_nodes("c1", cpu=2000)
    cluster.apply(web(kind, m.pod_spec(3000)))
    run_fix(cluster, fix)
    cluster.expect(web=Pods(running=1), api=Pods(running=others))


def test_evict_fix_backs_up_the_bare_pod(cluster):
    cluster.add_nodes("a1")
    cluster.apply(m.pod("debug", m.pod_spec(4000)))
    cluster.apply(web("DaemonSet", m.pod_spec(500)))
    run_fix(cluster, "evict")
    cluster.expect(web=Pods(running=1))
    assert "name: debug" in backups(cluster)


@pytest.mark.parametrize(("fix", "storage_class"), [("claim", None), ("typo", "zonl"), ("storage-class", "fast")])
def test_pvc_and_storage_class_fixes_schedule_the_pod(cluster, fix, storage_class):
    cluster.add_nodes("a1")
    claim = m.manifest(
        "v1",
        "PersistentVolumeClaim",
        "data",
        m.NAMESPACE,
        spec=m.CLAIM_SPEC | {"storageClassName": storage_class},
    )
    cluster.apply(m.storage_class(), *([claim] if storage_class else []), web("Job", m.pod_spec(500, **MOUNT)))
    run_fix(cluster, fix)
    cluster.expect(web=Pods(running=1))
    assert ("PersistentVolumeClaim" in backups(cluster)) is bool(storage_class)


@pytest.mark.parametrize("fix", ["data-loss", "new-claim"])
def test_fix_for_volume_in_lost_zone_works_and_is_marked_disruptive(cluster, fix):
    cluster.add_nodes("a1")
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
    if fix == "data-loss":
        cluster.apply(m.storage_class(), m.stateful_set("web", 1, m.pod_spec(500), zonal=True))
    else:
        cluster.apply(m.storage_class(), claim, web("Deployment", m.pod_spec(500, **MOUNT)))
    cluster.expect(web=Pods(running=1))
    cluster.add_nodes("b1")
    cluster.delete_nodes("a1")
    assert run_fix(cluster, fix)["risk"] == "disruptive"
    cluster.expect(web=Pods(running=1))


def test_quota_fix_admits_all_replicas(cluster):
    cluster.add_nodes("a1")
    cluster.apply(m.quota({"pods": "1", "requests.cpu": "500m"}))
    release = m.deployment("web", 3, m.pod_spec(500))
    (change,) = question_fixes(cluster.snapshot().predict("simulate", cluster.write(release)).report)[0]["steps"]
    assert change["kind"] == "quota"
    cluster.shell("\n".join(change["commands"]))
    cluster.apply(release)
    cluster.expect(web=Pods(running=3))


@pytest.mark.parametrize("fix", ["new-service-account", "security-context"])
def test_fix_for_refused_pods_admits_them_and_keeps_other_settings(cluster, fix):
    cluster.add_nodes("a1")
    spec = m.pod_spec(500, securityContext={"fsGroup": 7})
    spec["containers"][0]["securityContext"] = {"readOnlyRootFilesystem": True}
    if fix == "security-context":
        cluster.kubectl("label", "namespace", cluster.namespace, "pod-security.kubernetes.io/enforce=restricted")
    else:
        spec["serviceAccountName"] = "checkout"
    cluster.apply(m.deployment("web", 1, spec))
    cluster.kubectl("wait", "deployment/web", "--for=condition=ReplicaFailure")
    report = cluster.snapshot().predict("check", "-n", cluster.namespace).report
    (change,) = question_fixes(report["groups"][0])[0]["steps"]
    assert change["kind"] == fix
    cluster.shell("\n".join(change["commands"]))
    cluster.expect(web=Pods(running=1))
    admitted = cluster.pods("web")[0]["spec"]
    assert admitted["securityContext"]["fsGroup"] == 7
    assert admitted["containers"][0]["securityContext"]["readOnlyRootFilesystem"]


def run_drain_fix(cluster, kind):
    """Run the commands of the only fix for a blocked drain of a1, then drain it."""
    cluster.add_nodes("b1")
    (fix,) = workload_fixes(cluster.snapshot().predict("drain", "a1").report)
    assert fix["kinds"][0] == kind
    cluster.shell("\n".join(commands_of(fix)))
    cluster.expect(web=Pods(running=2))
    assert cluster.drain("a1") == "drained"
    cluster.expect(web=Pods(running=2))
    return fix["steps"][0]["text"]


@pytest.mark.parametrize(("fix", "replicas", "minimum"), [("scale-up", 1, 1), ("pdb", 2, "100%")])
def test_scale_up_or_pdb_fix_unblocks_drain(cluster, fix, replicas, minimum):
    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", replicas, m.pod_spec(500)), m.pdb("web", minAvailable=minimum))
    run_drain_fix(cluster, fix)


def test_raising_hpa_min_replicas_unblocks_drain(cluster):
    cluster.add_nodes("a1")
    spec = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        "maxReplicas": 5,
    }
    hpa = m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)
    cluster.apply(m.deployment("web", 1, m.pod_spec(500)), m.pdb("web", minAvailable=1), hpa)
    assert "minReplicas" in run_drain_fix(cluster, "scale-up")


def test_always_allow_policy_fix_unblocks_drain_of_unready_pods(cluster):
    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", 2, m.pod_spec(500, image=UNREADY_IMAGE)), m.pdb("web", minAvailable=1))
    cluster.exceed_progress_deadline("web")
    assert "AlwaysAllow" in run_drain_fix(cluster, "pdb")


def test_min_available_fix_unblocks_drain_of_job_pods(cluster):
    cluster.add_nodes("a1")
    job = web("Job", m.pod_spec(500))
    job["spec"]["parallelism"] = 2
    cluster.apply(job, m.pdb("web", maxUnavailable=1))
    assert "minAvailable" in run_drain_fix(cluster, "pdb")


@pytest.mark.parametrize("kind", ["Deployment", "Job"])
def test_deleting_the_live_object_lets_an_immutable_field_change(cluster, kind):
    cluster.add_nodes("a1")
    workload = web(kind, m.pod_spec(500))
    cluster.apply(workload)
    cluster.expect(web=Pods(running=1))
    workload["metadata"]["namespace"] = cluster.namespace
    labels = workload["spec"]["template"]["metadata"]["labels"] = {"app": "web", "tier": "front"}
    if kind == "Deployment":
        workload["spec"]["selector"] = {"matchLabels": labels}
    release = cluster.directory / "release.json"
    release.write_text(json.dumps(workload))

    fix = cluster.snapshot().predict("gate", "-f", str(release)).report["fixes"][-1]

    assert fix["kinds"] == ["workaround"]
    cluster.shell(fix["steps"][0]["commands"][0])
    cluster.shell(f"kubectl apply -f {release}")
    cluster.expect(web=Pods(running=1))


def test_new_namespace_lets_the_release_through(cluster):
    namespace = f"reporting-for-{cluster.namespace}"
    release = cluster.directory / "release.json"
    release.write_text(json.dumps(m.workload("Deployment", "web", m.pod_spec(500), namespace, replicas=0)))
    cluster.add_nodes("a1")

    (fix,) = cluster.snapshot().predict("gate", "-f", str(release)).report["fixes"]

    assert fix["kinds"] == ["edit"]
    cluster.shell(fix["steps"][0]["commands"][0])
    cluster.shell(f"kubectl apply --dry-run=server -f {release}")
    cluster.shell(f"kubectl delete namespace {namespace} --wait=false")


def test_scheduler_name_fix_schedules_the_pod(cluster):
    cluster.add_nodes("a1")
    cluster.apply(web("DaemonSet", m.pod_spec(500, schedulerName="batch")))
    run_fix(cluster, "profile", flags=("--scheduler-config", str(cluster.plane.scheduler_config)))
    cluster.expect(web=Pods(running=1))


def test_cordon_fix_steers_pod_to_requested_node(cluster):
    cluster.add_nodes("a1", cpu=16000)
    cluster.add_nodes("b1")
    pod = web("Pod", m.pod_spec(2000))
    (details,) = cluster.snapshot().predict("explain", cluster.write(pod), "--node", "b1").report["stories"]
    (fix,) = [fix for fix in workload_fixes(details) if fix["kinds"][0] == "cordon"]
    cluster.shell("\n".join(commands_of(fix)))
    cluster.settle()
    cluster.apply(pod)
    assert cluster.nodes_of("web") == ["b1"]


@pytest.mark.parametrize("kind", ["Pod", "Job", "StatefulSet"])
def test_local_manifest_patch_schedules_the_pod(cluster, kind):
    cluster.add_nodes("a1")
    manifest = web(kind, m.pod_spec(500, nodeSelector={"pool": "genral"}))
    path = cluster.directory / "my web.json"
    manifest["metadata"]["namespace"] = cluster.namespace
    path.write_text(json.dumps(manifest))
    (fix,) = workload_fixes(cluster.snapshot().predict("explain", str(path)).report)
    (command,) = commands_of(fix)
    cluster.shell(f"{command} | kubectl apply -f -")
    cluster.expect(web=Pods(running=1))


@pytest.mark.parametrize(
    ("kind", "source"), [("Job", "ResourceClaim"), *((kind, "ResourceClaimTemplate") for kind in KINDS[:3])]
)
def test_fewer_devices_fix_schedules_dra_pod(cluster, kind, source):
    cluster.add_nodes("a1")
    api = "resource.k8s.io/v1"
    pool = {"name": "a1", "generation": 1, "resourceSliceCount": 1}
    devices = {"driver": "gpu.example.com", "nodeName": "a1", "pool": pool, "devices": [{"name": "gpu-0"}]}
    claim = {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu", "count": 2}}]}}
    cluster.apply(
        m.manifest(api, "DeviceClass", "gpu", spec={}),
        m.manifest(api, "ResourceSlice", "a1", spec=devices),
        m.manifest(api, source, "gpu", m.NAMESPACE, spec=claim if source == "ResourceClaim" else {"spec": claim}),
        web(kind, m.pod_spec(500, resourceClaims=[{"name": "gpu", f"r{source[1:]}Name": "gpu"}])),
    )
    # If the controller replaces a deleted pod, correcting the template to the slice's count comes first.
    run_fix(cluster, "setting" if kind in ("Deployment", "StatefulSet") else "devices")
    cluster.expect(web=Pods(running=1))
    assert "count: 2" in backups(cluster)


def wait_for_phase(cluster, name, phase):
    cluster.kubectl("wait", name, f"--for=jsonpath={{.status.phase}}={phase}")


@pytest.mark.parametrize("problem", ["Released", "Available"])
def test_fix_binds_pvc_to_existing_persistent_volume(cluster, problem):
    """The volume still refers to a deleted PVC, or lacks the label that the PVC selects."""
    cluster.add_nodes("a1")
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", cluster.namespace, spec=dict(m.CLAIM_SPEC))
    volume = m.zonal_volume(claim | {"metadata": claim["metadata"] | {"uid": "old"}}, "a")
    if problem == "Available":
        del volume["spec"]["claimRef"]
        claim["spec"]["selector"] = m.selector("web")
    cluster.apply(m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner"}, volume)
    wait_for_phase(cluster, "pv/pvc-old", problem)
    cluster.apply(claim, web("Deployment", m.pod_spec(500, **MOUNT)))
    run_fix(cluster, "claim")
    cluster.settle()  # Its node update requeues the pod, which can otherwise wait for minutes.
    cluster.expect(web=Pods(running=1))
    wait_for_phase(cluster, "pv/pvc-old", "Bound")


def test_missing_storage_class_is_created_for_the_driver_of_its_volumes(cluster):
    cluster.add_nodes("a1")
    earlier, claim = (
        m.manifest("v1", "PersistentVolumeClaim", name, m.NAMESPACE, spec=m.CLAIM_SPEC) for name in ("old", "data")
    )
    mount = {"volumes": [{"name": "old", "persistentVolumeClaim": {"claimName": "old"}}]}
    cluster.apply(m.storage_class(), earlier, m.pod("other", m.pod_spec(100, **mount)))
    cluster.settle()
    cluster.kubectl("delete", "storageclass", m.CLAIM_SPEC["storageClassName"])
    cluster.apply(claim, web("Deployment", m.pod_spec(500, **MOUNT)))
    run_fix(cluster, "new-class")
    cluster.settle()
    cluster.expect(web=Pods(running=1), other=Pods(running=1))


def test_local_volume_is_created(cluster):
    cluster.add_nodes("a1")
    local_class = m.storage_class() | {"provisioner": "kubernetes.io/no-provisioner"}
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
    cluster.apply(local_class, claim, web("Deployment", m.pod_spec(500, **MOUNT)))
    run_fix(cluster, "new-volume")
    cluster.settle()
    cluster.expect(web=Pods(running=1))


def test_fix_for_lost_pvc_backs_it_up_and_schedules_the_pod(cluster):
    cluster.add_nodes("a1")
    claim = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC | {"volumeName": "gone"})
    claim["metadata"]["annotations"] = {"pv.kubernetes.io/bind-completed": "yes"}
    cluster.apply(m.storage_class(), claim)
    wait_for_phase(cluster, "pvc/data", "Lost")
    cluster.apply(web("Deployment", m.pod_spec(500, **MOUNT)))
    assert run_fix(cluster, "claim")["risk"] == "disruptive"
    cluster.expect(web=Pods(running=1))
    assert "volumeName: gone" in backups(cluster)


@pytest.mark.parametrize(("fix", "scheduled"), [("min-count", 3), ("topology-key", 4)])
def test_min_count_and_topology_fixes_schedule_pod_group(cluster, fix, scheduled):
    """This control plane predates PodGroups, so kubectl patches the manifest and kschedctl schedules it."""
    cluster.add_nodes("a1", "a2")
    snapshot = cluster.snapshot()
    path = cluster.directory / "group.yaml"
    spec = {
        "schedulingPolicy": {"gang": {"minCount": 4}},
        "schedulingConstraints": {"topology": [{"key": m.HOSTNAME}]},
    }
    path.write_text(
        json.dumps(m.manifest("scheduling.k8s.io/v1beta1", "PodGroup", "web", cluster.namespace, spec=spec))
    )
    pods = cluster.write(
        *(m.pod(f"web-{i}", m.pod_spec(1200, schedulingGroup={"podGroupName": "web"})) for i in range(4))
    )
    gates = "--feature-gates=GenericWorkload=true,TopologyAwareWorkloadScheduling=true"
    arguments = ("-f", str(path), "-f", pods, "--kubernetes-version=1.37", gates)
    fixes = workload_fixes(snapshot.predict("explain", *arguments).report["items"][0])
    offered = next(f for f in fixes if f["kinds"][0] == fix)
    if fix == "topology-key":  # a manual fix has only its patch
        command = patch_file(str(path), offered["changes"][0]["patch"])
    else:
        (command,) = commands_of(offered)
    path.write_text(cluster.shell(command))
    assert sum(bool(pod["node"]) for pod in snapshot.predict("simulate", *arguments).report["pods"]) == scheduled


def test_raising_karpenter_node_pool_limit_schedules_the_pods(cluster):
    """No Karpenter runs here, so a minimal CRD stores the NodePool and kschedctl scales the patched one."""
    cluster.add_nodes("a1")
    name = "nodepools.karpenter.sh"
    path = cluster.directory / "eks.json"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": "karpenter.sh",
        "scope": "Cluster",
        "names": {"kind": "NodePool", "plural": "nodepools"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }

    def simulate():
        pool = json.loads(cluster.kubectl("get", name, "general", "-o", "json"))
        path.write_text(json.dumps(m.as_list(karpenter.cluster(pool))))
        return cli.run("simulate", cluster.write(karpenter.web()), "-c", str(path), "--autoscale", "-o", "json")

    cluster.apply(m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", name, spec=spec))
    try:
        cluster.kubectl("wait", f"crd/{name}", "--for=condition=Established")
        cluster.apply(karpenter.pool(limits={"cpu": "8"}))
        fix = workload_fixes(simulate().report["pending"][0])[0]
        assert fix["kinds"][0] == "pool-limit"
        cluster.shell("\n".join(commands_of(fix)))
        assert simulate().passed
    finally:
        cluster.kubectl("delete", "crd", name)


def test_spread_fix_of_check_separates_the_replicas(cluster):
    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", 2, m.pod_spec(500)))
    cluster.expect(web=Pods(running=2))
    cluster.add_nodes("a2", "a3")
    report = cluster.snapshot().predict("check", "-n", cluster.namespace).report
    (change,) = question_fixes(report["groups"][0])[0]["steps"]
    assert change["kind"] == "spread-add"
    for command in change["commands"]:
        cluster.shell(command)
    cluster.settle(lambda: len(set(cluster.nodes_of("web"))) == len(cluster.pods("web")) == 2)
    cluster.expect(web=Pods(running=2))


def test_spread_fix_edits_the_existing_constraint(cluster):
    cluster.add_nodes("a1")
    spread = m.zone_spread("web", topologyKey=m.HOSTNAME, whenUnsatisfiable="ScheduleAnyway")
    cluster.apply(m.deployment("web", 2, m.pod_spec(500, **spread)))
    cluster.expect(web=Pods(running=2))
    cluster.add_nodes("a2")
    (change,) = cluster.snapshot().predict("check", "-n", cluster.namespace).report["fixes"][0]["changes"]
    for command in change["commands"]:
        cluster.shell(command)
    cluster.kubectl("rollout", "status", "deployment/web")
    cluster.settle(lambda: len(set(cluster.nodes_of("web"))) == len(cluster.pods("web")) == 2)
    assert len(cluster.pods("web")[0]["spec"]["topologySpreadConstraints"]) == 1


def run_first_fix(cluster, kind):
    fix = cluster.snapshot().predict("explain", "-n", cluster.namespace).report["fixes"][0]
    assert fix["kinds"] == [kind]
    for command in fix["steps"][0]["commands"]:
        cluster.shell(command)


def test_toleration_starts_the_device_plugin(cluster):
    cluster.add_nodes("a1", tainted=True)
    containers = [{"name": "main", "image": "app", "resources": {"limits": {"nvidia.com/gpu": "1"}}}]
    plugin = m.workload("DaemonSet", "nvidia-device-plugin", m.pod_spec(100))
    cluster.apply(plugin, web("Deployment", {"containers": containers, "tolerations": [m.POOL_TAINT]}))
    run_first_fix(cluster, "node-agent")
    cluster.settle(lambda: cluster.nodes_of("nvidia-device-plugin") == ["a1"])


def test_out_of_service_taint_releases_the_pod_of_a_dead_node(cluster):
    cluster.add_nodes("a1")
    cluster.apply(web("StatefulSet", m.pod_spec(500)))
    cluster.expect(web=Pods(running=1))
    cluster.add_nodes("a2")
    cluster.make_unreachable("a1")
    cluster.kubectl("delete", "pod", "web-0", "--wait=false", "--grace-period=1")
    run_first_fix(cluster, "out-of-service")
    cluster.settle(lambda: cluster.nodes_of("web") == ["a2"])
