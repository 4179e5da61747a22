"""Losses follow from changes: in a step, in the user's own change, and in a suggested drain."""

import json
from pathlib import Path

import pytest

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.losses import losses_of
from kschedctl.diagnosis.advice.sources import table
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.objects.patches.json_patch import add_op
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Delete, EvictPod, Scale
from kschedctl.whatif.changes.object_changes import JsonPatch
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, annotated, job, parsed, patched, web
from tests.support.check_clusters import app, nodes, running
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
