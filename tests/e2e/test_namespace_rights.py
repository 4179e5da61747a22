"""A user with the built-in role `view` in one namespace gets the recorded causes, and never a firm yes."""

from tests.e2e.cluster import expect_event
from tests.support import cli
from tests.support import manifests as m

AS_READER = ("--as", "reader")
CAUSES = {
    "big": "InsufficientResource",
    "gpu": "InsufficientResource",
    "ssd": "NodeSelector",
    "batch": "NodeSelector",
    "apart": "PodAntiAffinity",
    "beside": "PodAffinity",
    "racks": "SpreadLabel",
    "port": "HostPort",
    "no-claim": "PVCUnusable",
    "no-class": "PVCUnusable",
}


def with_claim(name):
    return m.pod_spec(10, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": name}}])


def with_container(**fields):
    spec = m.pod_spec(10)
    spec["containers"][0] |= fields
    return spec


def start_healthy_workloads(cluster):
    cluster.add_nodes("a1", "b1")
    cluster.add_nodes("c1", tainted=True)
    cluster.kubectl("create", "rolebinding", "reader", "--clusterrole=view", "--user=reader")
    cluster.apply(m.storage_class(), m.priority_class("normal", 0), m.quota({"requests.memory": "20Gi"}))
    cluster.apply(
        m.deployment("web", 2, m.pod_spec(100, priorityClassName="normal")),
        m.pdb("web", maxUnavailable=1),
        m.stateful_set("db", 1, m.pod_spec(100), zonal=True),
        m.workload("DaemonSet", "agent", m.pod_spec(10)),
        m.deployment("apart", 2, m.pod_spec(10, **m.one_per_node("apart"))),
    )


def add_stuck_workloads(cluster):
    affinity = {"podAffinity": m.one_per_node("absent")["affinity"]["podAntiAffinity"]}
    claim_spec = m.CLAIM_SPEC | {"storageClassName": "fast"}
    specs = {
        "big": m.pod_spec(3900),
        "gpu": with_container(resources={"limits": {"nvidia.com/gpu": 1, "memory": "1Mi"}}),
        "ssd": m.pod_spec(10, nodeSelector={"disk": "ssd"}),
        "batch": m.pod_spec(10, nodeSelector={"pool": "batch"}),
        "beside": m.pod_spec(10, affinity=affinity),
        "racks": m.pod_spec(10, **m.zone_spread("racks", topologyKey="rack")),
        "no-claim": with_claim("absent"),
        "no-class": with_claim("fast"),
        "gated": m.pod_spec(10, schedulingGates=[{"name": "example.com/wait"}]),
        "over-quota": with_container(resources={"requests": {"memory": "30Gi"}}),
        "no-account": m.pod_spec(10, serviceAccountName="absent"),
        "no-priority": m.pod_spec(10, priorityClassName="absent"),
    }
    objects = [
        m.manifest("v1", "PersistentVolumeClaim", "fast", m.NAMESPACE, spec=claim_spec),
        m.deployment("apart", 2, m.pod_spec(20, **m.one_per_node("apart"))),
        m.deployment("port", 3, with_container(ports=[{"containerPort": 80, "hostPort": 80}])),
        *(m.deployment(name, 1, spec) for name, spec in specs.items()),
    ]
    cluster.kubectl("apply", "-f", cluster.write(*objects))
    for text in ("exceeded quota", "service account", "no PriorityClass", '"fast" not found'):
        expect_event(cluster, text)

    def rejected_apps():
        pods = (pod for pod in cluster.pods() if "0/3 nodes" in str(pod["status"]))
        return {pod["metadata"]["labels"]["app"] for pod in pods}

    cluster.wait("the scheduler's messages", lambda: rejected_apps() == set(CAUSES))


def test_rights_in_one_namespace(cluster):
    def ask(*arguments):
        return cli.run(*arguments, "-n", cluster.namespace, "-o", "json", exit_codes=(0, 1, 2))

    start_healthy_workloads(cluster)
    assert ask("explain", *AS_READER).report["verdict"] == "yes"
    healthy = cluster.write(m.deployment("new", 1, m.pod_spec(10)))
    over_quota = cluster.write(m.deployment("new", 1, with_container(resources={"requests": {"memory": "30Gi"}})))
    no_claim = cluster.write(m.deployment("new", 1, with_claim("absent")))
    no_account = cluster.write(m.deployment("new", 1, m.pod_spec(10, serviceAccountName="absent")))
    for command in ("explain", "simulate", "gate"):
        assert ask(command, "-f", healthy, *AS_READER).report["verdict"] == "unknown"
        for broken in (over_quota, no_claim, no_account):
            assert ask(command, "-f", broken, *AS_READER).exit_code == 1
    for question in (["drain", "a1"], ["explain", "node/a1"], ["check"], ["capacity"], ["plan", "--shrink"]):
        result = ask(*question, *AS_READER)
        assert result.exit_code == 2
        assert "list nodes" in result.stderr

    add_stuck_workloads(cluster)
    snapshot = str(cluster.directory / "namespace.json")
    cli.run("snapshot", "take", "-n", cluster.namespace, "-o", snapshot, *AS_READER)
    for source in (AS_READER, ("-c", snapshot)):
        result = ask("explain", *source)
        causes = {entry["workload"]["name"]: entry["cause"]["type"] for entry in result.report["blocked"]}
        assert result.exit_code == 1
        assert causes.items() >= CAUSES.items()
        assert causes.keys() - CAUSES.keys() == {"gated", "over-quota", "no-account", "no-priority"}
