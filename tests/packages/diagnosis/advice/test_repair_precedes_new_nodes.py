"""A repair of the field or node at fault precedes a new node. A real need for room still gets the node."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.builders import node, pod
from tests.support.cases import Case, container, job, labeled, patched, with_fix
from tests.support.causes import GPU, gpu_spec
from tests.support.check_clusters import app, running
from tests.support.releases import CLAIM, LABELS, OWNER, VOLUMES, annotated, deployment, with_spec

pytestmark = pytest.mark.usefixtures("in_tmp_path")
commands = pytest.mark.parametrize("command", ["gate", "explain"])
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"
MASTER = "node-role.kubernetes.io/master"
BUSY = [m.node("a1"), *app("other", "a1", cpu=2800), *app("web", "a1", cpu=250)]
ONE_PER_NODE = m.pod_spec(500, **m.one_per_node("web"))
WITH_LOCAL_DISKS = [
    labeled(
        patched(m.node("cp"), spec={"taints": [{"key": CONTROL_PLANE, "effect": "NoSchedule"}]}), {CONTROL_PLANE: ""}
    ),
    m.node("a1"),
    m.node("a2"),
    patched(m.storage_class(), metadata={"name": "local"}, provisioner="kubernetes.io/no-provisioner"),
]


def fixes_of(command, cluster, *release):
    """Return the fixes, after checking that the question passes with the first."""
    case = Case(command, cluster, release)
    fixes = case.run().report["fixes"]
    assert with_fix(case, fixes[0])["verdict"] != "no"
    return fixes


def kinds(fixes):
    return ["+".join(fix["kinds"]) for fix in fixes]


def values(fix):
    return [operation.get("value") for change in fix["changes"] for operation in change["patch"]]


def labeled_job(name, label, spec):
    template = {"metadata": {"labels": {"app": label}}, "spec": spec | {"restartPolicy": "Never"}}
    return m.manifest("batch/v1", "Job", name, m.NAMESPACE, spec={"template": template})


def gpu_node(name, allocatable, capacity):
    return patched(m.node(name), status={"allocatable": {GPU: str(allocatable)}, "capacity": {GPU: str(capacity)}})


@commands
@pytest.mark.parametrize(("cpu", "value"), [(1678, "950m"), (3500, "250m")], ids=["nearest", "old"])
def test_raised_cpu_request_is_edited(command, cpu, value):
    fixes = fixes_of(command, BUSY, m.deployment("web", 1, m.pod_spec(cpu)))

    assert values(fixes[0]) == [value]
    assert fixes[0]["steps"][0]["edits"]
    assert "new-node" in kinds(fixes)


def test_larger_nodes_are_added_in_one_step():
    fixes = fixes_of("gate --survive nodes=1", [m.node("a1"), m.node("a2")], m.deployment("web", 1, m.pod_spec(9000)))

    assert [step["kind"] for step in fixes[0]["steps"]] == ["new-node"]


def test_workloads_with_one_new_rule_get_one_edit():
    cluster = [m.node("a1"), *app("web", "a1", "a1"), *app("api", "a1", "a1")]
    release = [m.deployment(name, 2, m.pod_spec(500, **m.one_per_node(name))) for name in ("web", "api")]

    assert kinds(fixes_of("gate", cluster, *release))[0] == "affinity-drop"


def test_more_replicas_get_a_node():
    assert kinds(fixes_of("gate", BUSY, m.deployment("web", 9, m.pod_spec(250))))[0] == "new-node"


def test_more_memory_gets_a_node():
    spec = m.pod_spec(500)
    spec["containers"][0]["resources"]["requests"]["memory"] = "9Gi"
    cluster = [m.node("a1"), *app("web", "a1", "a1")]

    assert kinds(fixes_of("gate", cluster, m.deployment("web", 2, spec)))[0].startswith("new-node")


@commands
def test_new_anti_affinity_is_softened(command):
    fixes = fixes_of(command, [m.node("a1"), *app("web", "a1", "a1")], m.deployment("web", 2, ONE_PER_NODE))

    assert kinds(fixes)[0] == "affinity-drop"


@pytest.mark.parametrize(
    ("labels", "expected"),
    [({}, ["new-node", "affinity-drop"]), ({CONTROL_PLANE: ""}, ["affinity-drop", "new-node"])],
    ids=["worker", "control plane"],
)
def test_rule_of_a_new_workload_gives_way_only_to_spare_the_control_plane(labels, expected):
    assert kinds(fixes_of("gate", [labeled(m.node("a1"), labels)], m.deployment("web", 2, ONE_PER_NODE))) == expected


@commands
@pytest.mark.parametrize("spec", [ONE_PER_NODE, m.pod_spec(100)], ids=["rule and labels", "labels"])
def test_job_stops_counting_as_a_replica(command, spec):
    cluster = [m.node("a1"), *running(m.deployment("web", 1, ONE_PER_NODE), "a1")]

    assert values(fixes_of(command, cluster, labeled_job("setup", "web", spec))[0])[0] == "web-job"


def test_rollout_that_preempts_itself_gets_a_class_that_waits():
    strategy = {"rollingUpdate": {"maxUnavailable": 1}}
    names = ["a1", "a2", "a3"]
    old = running(m.deployment("web", 3, ONE_PER_NODE, strategy=strategy), *names)
    new = m.deployment("web", 3, ONE_PER_NODE | {"priorityClassName": "high"}, strategy=strategy)

    fixes = fixes_of("gate", [*map(m.node, names), m.priority_class("high", 1000), *old], new)

    assert values(fixes[0]) == ["high-nonpreempting"]


def test_pending_replica_must_go_to_get_its_higher_priority():
    old = running(m.stateful_set("db", 1, m.pod_spec(2000)), "")
    new = m.stateful_set("db", 1, m.pod_spec(2000, priorityClassName="high"))

    (entry,) = Case("gate", [*BUSY, m.priority_class("high", 1000), *old], [new]).report()["blocked"]

    assert entry["cause"]["type"] == "OldRevision"
    assert "shop/other" in entry["cause"]["nextStep"]


@commands
@pytest.mark.parametrize(("capacity", "kind"), [(8, "node-repair"), (7, "new-node")])
def test_unhealthy_device_is_repaired(command, capacity, kind):
    full = [gpu_node("g2", 8, 8), *running(m.deployment("old", 1, gpu_spec(8)), "g2")]

    fixes = fixes_of(command, [gpu_node("g1", 7, capacity), *full], m.deployment("new", 1, gpu_spec(8)))

    assert kinds(fixes)[0] == kind
    assert "new-node" in kinds(fixes)


def test_additional_replica_puts_no_node_before_the_repair():
    cluster = [gpu_node("g1", 7, 8), gpu_node("g2", 8, 8), *running(m.deployment("web", 2, gpu_spec(8)), "g2", "")]

    assert kinds(Case("explain deploy/web -n shop", cluster).run().report["fixes"])[0] == "node-repair"


def test_job_that_idles_a_gpu_may_be_moved():
    holder = running(labeled_job("crunch", "crunch", m.pod_spec(4000)), "g1")
    spec = gpu_spec(1)
    spec["containers"][0]["resources"].setdefault("requests", {})["cpu"] = "1"
    cluster = [gpu_node("g1", 4, 4), m.node("a1", cpu=8000), *holder, *running(m.deployment("train", 1, spec), "")]

    assert kinds(fixes_of("explain deploy/train -n shop", cluster))[:2] == ["new-node", "move"]


def test_former_name_of_the_control_plane_is_replaced():
    tainted = patched(m.node("cp"), spec={"taints": [{"key": CONTROL_PLANE, "effect": "NoSchedule"}]})
    spec = m.pod_spec(100, nodeSelector={MASTER: ""}, tolerations=[{"key": MASTER, "operator": "Exists"}])

    fixes = fixes_of("gate", [m.node("a1"), labeled(tainted, {CONTROL_PLANE: ""})], m.deployment("web", 1, spec))

    assert values(fixes[0]) == [None, "", CONTROL_PLANE]


def test_alternatives_edit_no_workload_outside_the_release():
    cluster = [m.node("a1"), m.priority_class("high", 1000), *app("other", "a1", "a1", cpu=1800)]

    fixes = fixes_of("simulate", cluster, m.deployment("web", 1, m.pod_spec(600, priorityClassName="high")))

    assert not [change for fix in fixes for change in fix["changes"] if change["object"]["name"] == "other"]


def local_storage(hostname):
    """Return a PV on one node, its PVC, and a Deployment that mounts it."""
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": [hostname]}]}
    shared = {"accessModes": ["ReadWriteOnce"], "storageClassName": "local"}
    disk = {"local": {"path": "/data"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    size = {"storage": "1Gi"}
    return [
        m.manifest("v1", "PersistentVolume", "disk", spec=shared | disk | {"capacity": size}),
        m.manifest(
            "v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=shared | {"resources": {"requests": size}}
        ),
        m.deployment("web", 1, s.with_pvc("data")),
    ]


@commands
@pytest.mark.parametrize(("load", "worker"), [([], "a1"), (app("other", "a1", cpu=4000), "a2")], ids=["idle", "full"])
def test_unapplied_pv_moves_from_the_control_plane_to_a_worker_with_room(command, load, worker):
    fixes = fixes_of(command, [*WITH_LOCAL_DISKS, *load], *local_storage("cp"))

    assert values(fixes[0]) == [[worker]]
    assert fixes[0]["steps"][0]["edits"]


@commands
@pytest.mark.parametrize("is_in_release", [False, True])
def test_existing_pv_keeps_its_node(command, is_in_release):
    volume, *release = local_storage("cp")
    live = s.aged(volume, 600, uid="disk") | {"status": {"phase": "Available"}}

    report = Case(command, [*WITH_LOCAL_DISKS, live], [*[volume] * is_in_release, *release]).run().report

    assert report["verdict"] == "no"
    assert not [change for fix in report["fixes"] for change in fix["changes"] if change["object"]["name"] == "disk"]


@commands
@pytest.mark.parametrize(("host_network", "fields"), [(True, ["containerPort", "hostPort"]), (False, ["hostPort"])])
def test_container_port_is_set_back_only_if_it_must_equal_the_host_port(command, host_network, fields):
    def listener(name, port):
        ports = container(image=f"example.com/app:{port}", ports=[{"containerPort": port, "hostPort": port}])
        return m.deployment(name, 1, m.pod_spec(500, hostNetwork=host_network) | ports, strategy={"type": "Recreate"})

    cluster = [m.node("a1"), *running(listener("other", 9100), "a1"), *running(listener("web", 9200), "a1")]

    (change,) = fixes_of(command, cluster, listener("web", 9100))[0]["changes"]

    assert [operation["path"].rpartition("/")[2] for operation in change["patch"]] == fields


def test_recreate_strategy_survives_a_dead_node():
    dead = patched(
        m.node("a1"),
        spec={"taints": [{"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}]},
        status={"conditions": [{"type": "Ready", "status": "Unknown"}]},
    )
    *owners, pod = app("web", "a1", strategy={"type": "Recreate"})
    cluster = [dead, m.node("a2"), *owners, patched(pod, metadata={"deletionTimestamp": "2020-01-01T00:00:00Z"})]

    fixes = fixes_of("gate", cluster, m.deployment("web", 1, m.pod_spec(400), strategy={"type": "Recreate"}))

    assert kinds(fixes)[0] == "out-of-service"
    assert "rollout" not in kinds(fixes)


REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
IN_B = {"nodeSelectorTerms": [{"matchExpressions": [{"key": m.ZONE, "operator": "In", "values": ["b"]}]}]}
APART = {"podAntiAffinity": {REQUIRED: [{"labelSelector": m.selector("web"), "topologyKey": m.ZONE}]}}
CLUSTER = [
    m.node("a1", "a"),
    m.node("a2", "a"),
    labeled(m.node("b1", "b"), {"disk": "ssd"}),
    *app("api", "a1", "a2", cpu=2000),
    *app("db", "b1", cpu=3900),
    *app("web", "a1", "a2", cpu=250),
]


def extra(**requests):
    return [{"name": "extra", "image": "extra", "resources": {"requests": requests}}]


@commands
@pytest.mark.parametrize(
    ("fields", "kind"),
    [
        ({"nodeSelector": {"disk": "ssd"}}, "undo"),
        ({"affinity": {"nodeAffinity": {REQUIRED: IN_B}}}, "selector-relax"),
        ({"affinity": APART}, "affinity-drop"),
        (m.zone_spread("web"), "spread-relax"),
        ({"initContainers": extra(cpu="3")}, "request"),
    ],
)
@pytest.mark.rotates("command")
def test_changed_field_is_repaired_before_a_node_is_added(command, fields, kind):
    first, *others = fixes_of(command, CLUSTER, m.deployment("web", 2, m.pod_spec(250, **fields)))

    assert (first["kinds"], first["repairsCause"]) == ([kind], True)
    assert first["steps"][0]["edits"][0]["line"]
    assert [fix["repairsCause"] for fix in others if "new-node" in fix["kinds"]] == [False]


def test_memory_of_a_new_container_is_a_need():
    release = m.deployment("web", 3, m.pod_spec(250, initContainers=extra(memory="9Gi")))

    assert fixes_of("gate", CLUSTER, release)[0]["kinds"][0] == "new-node"


def test_further_replica_does_not_hide_the_edit():
    release = m.deployment("web", 3, m.pod_spec(250, nodeSelector={"disk": "ssd"}))

    (change,) = fixes_of("gate", CLUSTER, release)[0]["changes"]

    assert [operation["path"] for operation in change["patch"]] == ["/spec/template/spec/nodeSelector"]


def test_edit_is_no_cause_if_a_plain_restart_fails_too():
    cluster = [labeled(m.node("a1"), {"disk": "ssd"}), *app("web", "a1", cpu=3000)]
    release = m.deployment("web", 1, m.pod_spec(3000, nodeSelector={"disk": "ssd"}))

    fixes = fixes_of("gate", cluster, release)

    assert fixes[0]["kinds"] == ["new-node"]
    assert not [fix for fix in fixes if "undo" in fix["kinds"]]


def test_workloads_with_one_cause_get_one_kind_of_fix():
    cluster = [m.node("a1"), *app("other", "a1", cpu=3000), *app("web", "a1", cpu=100), *app("api", "a1", cpu=200)]
    release = [m.deployment("web", 1, m.pod_spec(3000)), m.deployment("api", 1, m.pod_spec(3500))]

    assert fixes_of("gate", cluster, *release)[0]["kinds"] == ["undo", "undo"]


@pytest.mark.parametrize("command", ["gate", "gate --only-new", "explain", "simulate"])
def test_repair_of_an_immutable_field_is_not_taken_back(command):
    def database(storage_class):
        template = {"metadata": {"name": "data"}, "spec": m.CLAIM_SPEC | {"storageClassName": storage_class}}
        return m.stateful_set("db", 1, m.pod_spec(100), volumeClaimTemplates=[template])

    live = s.observed(database("missing"))
    pod = s.unschedulable("db-0", live, spec=s.with_pvc("data-db-0"))
    cluster = [m.node("a1"), m.storage_class(), live, pod, s.pvc("data-db-0", storageClassName="missing")]

    fix = fixes_of(command, cluster, database("zonal"))[0]

    assert [(change["object"]["name"], list(change["entry"])) for change in fix["changes"]] == [
        ("db", ["delete"]),
        ("data-db-0", ["delete"]),
    ]


@pytest.mark.parametrize(("succeeded", "is_recreated"), [(0, True), (1, False)])
def test_pending_job_is_recreated_only_if_it_has_done_no_work(succeeded, is_recreated):
    live = s.observed(job(cpu=9000, completions=2), succeeded=succeeded)
    cluster = [m.node("a1"), live, s.unschedulable("task-x", live, spec=m.pod_spec(9000))]

    caveats = Case("simulate", cluster, [job(completions=2)]).report()["cluster"]["caveats"]

    (refusal,) = (caveat for caveat in caveats if caveat["code"] == "apply-rejected")
    assert refusal["nextStep"].startswith("Delete Job") == is_recreated


CPU = "/spec/template/spec/containers/0/resources/requests/cpu"
DISK = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "csi": {"driver": "d", "volumeHandle": "v"}}
WITH_DISK = [
    node("n1"),
    node("n2"),
    {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "v"}, "spec": DISK},
    annotated(with_spec(CLAIM, volumeName="v"), {"pv.kubernetes.io/bind-completed": "yes"}),
    deployment("web", 1, volumes=VOLUMES),
    pod("web-1-a", "n1", cpu="1", owner=OWNER, labels=LABELS, volumes=VOLUMES),
]


@pytest.mark.parametrize(
    ("cpu", "image", "expected"),
    [
        ("5", "app", {CPU: "3600m", "/spec/strategy": {"type": "Recreate"}}),
        ("5", "app:2", {CPU: "3600m", "/spec/strategy": {"type": "Recreate"}}),
        ("2", "app:2", {"/spec/strategy": {"type": "Recreate"}}),
    ],
)
def test_request_is_lowered_only_if_it_is_at_fault(cpu, image, expected):
    release = deployment("web", 1, cpu, volumes=VOLUMES)
    release["spec"]["template"]["spec"]["containers"][0]["image"] = image

    first, *_ = cli.ask_json("gate", WITH_DISK, [release]).report["fixes"]

    assert {edit["path"]: edit["value"] for change in first["changes"] for edit in change["patch"]} == expected
