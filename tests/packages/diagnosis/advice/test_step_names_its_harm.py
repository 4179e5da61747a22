"""A step says what it may cost: data, running work, another workload, or a request below the usage."""

import json
from pathlib import Path

import pytest

from kschedctl import Cluster, explain_existing
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.losses import losses_of
from kschedctl.diagnosis.advice.sampled_cuts import cuts_between
from kschedctl.diagnosis.advice.sources import table
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.operations.gate.source_edits.smaller_release import ReleaseTests, smaller_releases
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Delete, EvictPod, Scale
from kschedctl.whatif.changes.object_changes import JsonPatch
from tests.support import chains as c
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support import usage as u
from tests.support.builders import node, pod
from tests.support.cases import Case, annotated, job, labeled, parsed, patched, web, with_fix
from tests.support.check_clusters import app, nodes, running
from tests.support.input_files import write_list
from tests.support.printed_steps import first_step

pytestmark = pytest.mark.usefixtures("in_tmp_path")

TERMINATING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}
MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}}]}
RECREATE = {"type": "Recreate"}


def database(*node_names, reclaim="Delete", claim=None, cpu=500, **policy):
    """Return a StatefulSet with its pods and volumes. `claim` has further metadata for its PVCs."""
    fields = {"persistentVolumeClaimRetentionPolicy": policy} if policy else {}
    workload = m.stateful_set("db", len(node_names), m.pod_spec(cpu), zonal=True, **fields)
    patches = {
        "PersistentVolume": {"spec": {"persistentVolumeReclaimPolicy": reclaim}},
        "PersistentVolumeClaim": {"metadata": claim or {}},
    }
    return [patched(obj, **patches.get(obj["kind"], {})) for obj in running(workload, *node_names)]


def volume(**metadata):
    return [obj for obj in database("a1", claim=metadata) if obj["kind"].startswith("PersistentVolume")]


def owned_by(*names):
    return volume(ownerReferences=[{"apiVersion": "apps/v1", "kind": "Deployment", "name": name} for name in names])


def edit(workload):
    return JsonPatch(f"shop/{workload}", [add_op({"pool": "general"}, "spec", "template", "spec", "nodeSelector")])


SCALE_DOWN = Scale("shop/StatefulSet/db", 1)
DELETE_WEB = Delete("shop/Deployment/web")
EVICT_WEB = EvictPod("shop/Pod/web-5d4f-0")
STEPS = {
    "rolling update": (app("web", "a1", "a2"), edit("Deployment/web"), set()),
    "one replica that surges": (app("web", "a1"), edit("Deployment/web"), set()),
    "Recreate": (app("web", "a1", "a2", strategy=RECREATE), edit("Deployment/web"), {"outage web"}),
    "Recreate without a running pod": (app("web", "", strategy=RECREATE), edit("Deployment/web"), set()),
    "all may be unavailable": (
        app("web", "a1", "a2", strategy={"rollingUpdate": {"maxUnavailable": "100%"}}),
        edit("Deployment/web"),
        {"outage web"},
    ),
    "new strategy": (
        app("web", "a1"),
        JsonPatch("shop/Deployment/web", [add_op(RECREATE, "spec", "strategy")]),
        {"outage web"},
    ),
    "one stateful replica": (database("a1"), edit("StatefulSet/db"), {"outage db"}),
    "two stateful replicas": (database("a1", "a2"), edit("StatefulSet/db"), set()),
    "scale-down": (database("a1", "a2"), SCALE_DOWN, set()),
    "whenScaled": (database("a1", "a2", whenScaled="Delete"), SCALE_DOWN, {"data data-db-1"}),
    "retained PV": (database("a1", "a2", whenScaled="Delete", reclaim="Retain"), SCALE_DOWN, {"claim data-db-1"}),
    "unknown PV": (database("a1", "a2", whenScaled="Delete", reclaim=None), SCALE_DOWN, {"possible-data data-db-1"}),
    "whenScaled in a rollout": (database("a1", "a2", whenScaled="Delete"), edit("StatefulSet/db"), set()),
    "whenDeleted in a scale-down": (database("a1", "a2", whenDeleted="Delete"), SCALE_DOWN, set()),
    "whenDeleted": (database("a1", whenDeleted="Delete"), Delete("shop/sts/db"), {"data data-db-0", "outage db"}),
    "whenDeleted of an absent replica": (
        [obj for obj in database("a1", "a2", whenDeleted="Delete") if obj["metadata"]["name"] != "db-1"],
        Delete("shop/sts/db"),
        {"data data-db-0", "data data-db-1", "outage db"},
    ),
    "whenScaled of an input without pods": (
        [obj for obj in database("a1", "a2", whenScaled="Delete") if obj["kind"] != "Pod"],
        SCALE_DOWN,
        {"data data-db-1"},
    ),
    "whenScaled in a deletion": (database("a1", whenScaled="Delete"), Delete("shop/sts/db"), {"outage db"}),
    "last holder": (
        [*volume(**TERMINATING), *app("web", "a1", "", pod=MOUNT)],
        EVICT_WEB,
        {"data data-db-0", "outage web"},
    ),
    "one of two holders": ([*volume(**TERMINATING), *app("web", "a1", "a1", pod=MOUNT)], EVICT_WEB, set()),
    "holder in a rollout": (
        [*volume(**TERMINATING), *app("web", "a1", pod=MOUNT)],
        edit("Deployment/web"),
        {"data data-db-0"},
    ),
    "owner": ([*owned_by("web"), *app("web", "")], DELETE_WEB, {"data data-db-0"}),
    "one of two owners": ([*owned_by("web", "api"), *app("web", "")], DELETE_WEB, set()),
    "input without pods": (app("web", "a1")[:1], DELETE_WEB, {"outage web"}),
    "Job without pods": ([job()], Delete("shop/Job/task"), {"job-progress task"}),
    "field from the user's change": (
        app("web", "a1", strategy=RECREATE),
        JsonPatch("shop/Deployment/web", [add_op("a", "spec", "template", "spec", "tolerations", 0, "value")]),
        {"outage web"},
    ),
    "the PVC itself": (volume(), Delete("shop/pvc/data-db-0"), {"data data-db-0"}),
    "bare pod": ([m.pod("solo", m.pod_spec(1, nodeName="a1"))], EvictPod("shop/Pod/solo"), {"pod solo"}),
    "Job": (running(job(), "a1"), EvictPod("shop/Pod/task-0"), {"job-progress task"}),
}


@pytest.mark.parametrize(("objects", "change", "expected"), STEPS.values(), ids=STEPS)
def test_losses_follow_from_the_change(objects, change, expected):
    definitions = Definitions(ManifestSet(), Store(parsed(*nodes(), *objects)))
    losses = losses_of([change], definitions)
    assert {f"{loss.kind} {loss.name.removeprefix('shop/')}" for loss in losses} == expected


def hook(event):
    claim = m.manifest("v1", "PersistentVolumeClaim", "data-db-0", m.NAMESPACE, spec=m.CLAIM_SPEC)
    return [annotated(claim, {"helm.sh/hook": event}), app("web", "a1")[0]]


def own_change(name, is_lost):
    policy = "Delete" if is_lost else "Retain"
    held = [*volume(**(TERMINATING if is_lost else {})), *app("web", "a1", pod=MOUNT)]
    command, objects, release = {
        "scale": ("simulate --scale shop/sts/db=0", database("a1", whenScaled=policy), []),
        "delete": ("simulate --delete shop/sts/db", database("a1", whenDeleted=policy), []),
        "release": ("gate", database("a1", whenScaled=policy), database(whenScaled=policy)),
        "hook": ("gate", [*volume(), *app("web", "a1")], hook("pre-upgrade" if is_lost else "pre-install")),
        "drain": ("drain a1", held, []),
    }[name]
    csi_node = m.manifest("storage.k8s.io/v1", "CSINode", "b1", spec={"drivers": []})
    return Case(
        command, [*nodes(), csi_node, m.storage_class(), m.pdb("nothing", maxUnavailable=1), *objects], release
    )


def deleted_claims(report):
    return [obj["name"] for note in report["findings"] if note["code"] == "volume-deleted" for obj in note["objects"]]


@pytest.mark.parametrize("name", ["scale", "delete", "release", "hook", "drain"])
@pytest.mark.usefixtures("certain_answers")
def test_report_names_the_volume_that_the_users_change_deletes(name):
    healthy = own_change(name, False).run()
    assert healthy.passed
    assert deleted_claims(healthy.report) == []
    case = own_change(name, True)
    assert deleted_claims(case.report()) == ["data-db-0"]
    for output in ("table", "markdown", "html"):
        assert "pvc-db-0" in cli.run(*case.arguments, "--no-fixes", "-o", output).text.partition("<details")[0]
    for output in ("github", "sarif", "junit") if "gate" in case.arguments else ():
        assert "data-db-0" in cli.run(*case.arguments, "--no-fixes", "-o", output).text


@pytest.mark.parametrize(("release", "expected"), [("0.9.0", ["data-db-0"]), ("0.10.0", [])])
def test_old_snapshot_cannot_rule_out_a_loss(release, expected):
    Case("simulate", [*nodes(), *database("a1")]).report()
    cli.run("snapshot", "convert", "cluster.json", "-o", "snapshot.json")
    snapshot = Path("snapshot.json")
    snapshot.write_text(
        snapshot.read_text().replace(json.loads(snapshot.read_text())["takenBy"], f"kschedctl {release}")
    )
    report = cli.run("simulate", "--scale", "shop/sts/db=0", "-c", "snapshot.json", "-o", "json").report
    assert deleted_claims(report) == expected


@pytest.mark.parametrize(
    ("command", "metadata", "is_printed"),
    [("drain a1", {}, True), ("drain a1", TERMINATING, False), ("explain node/a1", {}, False)],
)
def test_harmful_drain_command_is_printed_only_on_request(command, metadata, is_printed):
    cluster = [m.node("a1"), *volume(**metadata), *app("web", "a1", pod=MOUNT), m.pdb("web", minAvailable=1)]
    assert bool(first_step(cli.ask(command, cluster).stdout).script) == is_printed
    assert ("kubectl drain a1" in cli.ask(command, cluster, (), "-o", "markdown").stdout) == is_printed
    assert ("kubectl drain a1" in cli.ask(command, cluster, (), "-o", "wide").stdout) == (command == "drain a1")


@pytest.mark.parametrize(("fields", "harms"), [({}, []), ({"strategy": RECREATE}, ["interruption"])])
def test_fix_of_any_search_has_its_harms(fields, harms):
    report = Case("check", [*nodes(), *app("web", "a1", "a1", **fields)]).run().report
    assert report["fixes"][0]["harms"] == harms


@pytest.mark.parametrize(
    ("policy", "options", "is_reported"),
    [("Retain", [], True), ("Delete", [], False), ("Delete", ["--suggest"], True)],
)
def test_searched_fix_that_erases_data_leads_only_on_request(policy, options, is_reported, monkeypatch):
    step = ChangeStep(FixKind.SETTING, "Remove a replica", changes=(SCALE_DOWN,))
    source = table.StepSource(lambda *_: iter([]), step.kind, for_pod=lambda *_: iter([step]))
    monkeypatch.setattr(table, "SOURCES", [source])
    cluster = [m.node("a1"), *database("a1", "a1", cpu=1500, whenScaled=policy)]

    report = Case("explain", cluster, [web(cpu=2000)]).run(*options).report

    assert len(report["fixes"]) == is_reported


NODES = [u.node("a1", 1500), u.node("b1", 904), u.node("c1", 904)]
LIVE = u.app("api", ["a1"])
SCALED_UP = u.deployment("api", 2)


def cluster(usage):
    """Return nodes on which a second replica fits only with a request of 813Mi instead of 1Gi."""
    return [*NODES, *LIVE, *(u.samples(LIVE, main=(90, usage)) if usage else ())]


def session(usage):
    return Cluster.load(write_list("cluster.json", cluster(usage))).session


def cuts(command, usage):
    report = cli.ask_json(command, cluster(usage), [SCALED_UP]).report
    return [step for fix in report["fixes"] for step in fix["steps"] if step["kind"] == "request"]


@pytest.mark.parametrize("command", ["explain", "gate"])
def test_low_sample_is_shown_and_changes_nothing_else(command):
    (plain,), (low,) = cuts(command, None), cuts(command, 100)

    assert low | {"usage": []} == plain
    assert f"100Mi memory ({u.SAMPLED})" in low["usage"][0]


def test_cut_below_the_sample_is_disruptive_and_so_offered_only_on_request():
    (step,) = cuts("explain --suggest", 1010)

    assert step["risk"] == "disruptive"
    assert "1010Mi" in step["usage"][0]
    assert cuts("explain", 1010) == cuts("gate", 1010) == []


def test_alternative_shows_its_sample_on_the_screen():
    assert f"100Mi memory ({u.SAMPLED})" in cli.ask("explain", cluster(100), [SCALED_UP]).text


@pytest.mark.parametrize(
    ("old", "new", "usage", "expected"),
    [
        ({}, {"memory": 900}, 901, [True]),
        ({}, {"memory": 900}, 900, [False]),
        ({"memory": 4096}, {"memory": 1024}, 3000, [False]),
        ({"memory": 4096}, {"memory": 1000}, 3000, [True]),
        ({"memory": 100}, {"memory": 200}, 3000, []),
        ({}, {"cpu": 50}, 3000, [False]),
        ({"limit": 4096}, {"limit": 2048}, 3000, [True]),
        ({"limit": 4096}, {"limit": 3000}, 3000, []),
    ],
)
def test_only_memory_below_both_the_sample_and_the_running_request_is_disruptive(old, new, usage, expected):
    before, after = (parsed(u.deployment("api", 1, u.container(**requests)))[0] for requests in (old, new))

    assert [cut.is_disruptive for cut in cuts_between(session(usage), before, after)] == expected


@pytest.mark.parametrize(("usage", "risk"), [(100, "trade-off"), (1010, "disruptive")])
def test_smaller_values_of_a_chart_are_rated_alike(usage, risk):
    key = WorkloadKey("Deployment", "shop", "api")

    def lowers_memory(changes):
        return any(operation["path"].endswith("memory") for change in changes for operation in change.operations)

    tests = ReleaseTests(rules_out=lambda _: False, passes_as_edits=lambda _: False, passes=lowers_memory)
    fix = next(smaller_releases({key: SCALED_UP}, [key], "chart", tests, session(usage)))

    assert fix.risk == risk
    assert f"{usage}Mi" in fix.steps[0].usage[0]


BY_NAME = "explain deployment/web -n shop"
VICTIM = "shop/demo-abc-1"


def preempted(priority=1000, own_priority=0, *, has_event=True, cpu=2000, **fields):
    """Return a cluster in which demo has taken the place of web on the only node."""
    deployment, replica_set = s.deployment("web", 1, m.pod_spec(cpu, priorityClassName="own", **fields))
    pending = s.unschedulable("web-abc-0", replica_set, age=1)
    pending["spec"] = pending["spec"] | {"priority": own_priority}
    event = s.event(s.pod("web-abc-gone", replica_set), "Preempted", component="default-scheduler", type_="Normal")
    event["related"] = {"kind": "Pod", "namespace": m.NAMESPACE, "name": "demo-abc-1"}
    demo = c.running("demo", m.pod_spec(3000, priorityClassName="urgent"))
    demo[-1]["spec"]["priority"] = priority
    classes = [m.priority_class("urgent", priority), m.priority_class("own", own_priority)]
    return [s.node("a1"), *classes, *demo, deployment, replica_set, pending, *[event] * has_event]


def priority_fixes(report):
    return [fix for fix in report["fixes"] if "priority" in fix["kinds"]]


@pytest.mark.parametrize("command", [BY_NAME, f"{BY_NAME} --suggest", "explain pod/web-abc-0 -n shop"])
@pytest.mark.parametrize(
    ("classes", "name"),
    [
        ([], "shop-web-priority"),
        ([m.priority_class("patient", 2000, preemptionPolicy="Never")], "shop-web-priority"),
        ([m.priority_class("top", 3000), m.priority_class("high", 2000)], "high"),
    ],
)
@pytest.mark.rotates("command")
def test_higher_priority_is_an_alternative(command, classes, name):
    cluster = [*preempted(), *classes]
    report = Case(command, cluster).run().report

    (fix,) = priority_fixes(report)
    assert report["fixes"][0]["kinds"] == ["new-node"]
    assert (fix["risk"], fix["placement"]["preempts"]) == ("disruptive", [VICTIM])
    assert [operation["value"] for operation in fix["changes"][-1]["patch"]] == [name]
    assert with_fix(Case(BY_NAME, cluster), fix)["verdict"] != "no"


def test_default_screen_names_the_victim_beside_another_setting():
    text = cli.ask(BY_NAME, preempted(cpu=1100)).text

    assert text.index("lower the cpu request") < text.index("PriorityClass") < text.index(f"preempts {VICTIM}")


@pytest.mark.parametrize(
    "cluster",
    [
        pytest.param(preempted(has_event=False), id="no preemption"),
        pytest.param(preempted(own_priority=-10), id="meant to be preempted"),
        pytest.param(preempted(1_000_000_000), id="no higher value"),
        pytest.param([*preempted(), m.pdb("demo", minAvailable=1)], id="PDB"),
        pytest.param([*preempted(), m.priority_class("shop-web-priority", 5)], id="name is taken"),
        pytest.param(preempted(nodeSelector={m.HOSTNAME: "a1"}), id="it would lead"),
    ],
)
def test_no_higher_priority_is_offered(cluster):
    assert priority_fixes(Case(BY_NAME, cluster).run().report) == []


@pytest.mark.parametrize(
    ("pdbs", "victims"), [([], [[VICTIM, "shop/cache-abc-1"]]), ([m.pdb("cache", minAvailable=1)], [])]
)
def test_pods_that_the_victim_preempts_in_turn_count_too(pdbs, victims):
    other_zone = [labeled(s.node("b1"), {m.ZONE: "b"}), *c.running("cache", m.pod_spec(3000), on="b1")]
    cluster = [*preempted(nodeSelector={m.ZONE: s.node("a1")["metadata"]["labels"][m.ZONE]}), *other_zone, *pdbs]

    assert [fix["placement"]["preempts"] for fix in priority_fixes(Case(BY_NAME, cluster).run().report)] == victims


@pytest.mark.parametrize("only_node", [node("n1", cpu="1900m"), node("n1", taints=["team=a:NoSchedule"])])
def test_job_template_fix_warns_of_lost_progress_and_has_no_command(tmp_path, only_node):
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "report"}
    pending = pod("report-x", cpu="2", owner=owner, restartPolicy="Never")
    job = {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "report", "namespace": "default", "uid": "u"},
        "spec": {"template": {"spec": pending["spec"]}},
    }
    path = tmp_path / "cluster.json"
    write_list(path, [only_node, job, pending])
    fixes = explain_existing(Cluster.load(str(path)), "report-x").fixes_for_workload
    (fix,) = (fix for fix in fixes if "Job" in fix.steps[0].consequence)
    (step,) = fix.steps
    assert step.commands == []
    assert {change.object.kind for change in fix.changes} <= {"Job"}
    assert "progress is lost" in step.consequence
