"""`plan --shrink` keeps the nodes that future pods and existing data need, and lists what it gives up."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, container, cron_job, labeled, patched
from tests.support.check_clusters import app, etcd, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [m.node("a"), m.node("b"), labeled(m.node("c"), {"batch": "yes"})]
ON_C = {"nodeSelector": {"batch": "yes"}}
RECREATE = {"strategy": {"type": "Recreate"}}


def holds(report):
    return {node: group["hold"] for group in report["stays"] for node in group["nodes"]}


def plan(*objects, flags="--keep a --keep b"):
    return Case(f"plan --shrink --survive none {flags}", [*NODES, *objects]).report()


@pytest.mark.parametrize(
    ("objects", "is_needed"),
    [
        ([cron_job(pod=ON_C)], True),
        ([cron_job(pod=ON_C, suspend=True)], True),
        ([cron_job(suspend=True)], False),
        (app("web", "a", "b", cpu=3000, paused=True), True),
        (app("web", "a", "b", cpu=1000, paused=True), False),
        ([cron_job()], False),
        ([cron_job(pod={"nodeSelector": {"batch": "never"}})], False),
        (app("web", "a", "b", pod=m.one_per_node("web")), True),
        (app("web", "a", "b", pod=m.one_per_node("web"), **RECREATE), False),
        (app("web", "a", "b", cpu=3000), True),
        (app("web", "a", "b", cpu=1000), False),
        ([*app("web", "a", "b", cpu=3000), *app("broken", "a", pod={"nodeSelector": {"tier": "gone"}})], True),
    ],
)
def test_node_stays_only_for_a_restart_that_works_today(objects, is_needed):
    assert holds(plan(*app("dns", "a", cpu=10), *objects)).get("c") == ("restart" if is_needed else None)


def test_another_node_goes_instead():
    report = plan(*app("web", "a", "b"), cron_job(pod=ON_C), flags="")

    assert [node["name"] for node in report["nodes"]] == ["a", "b"]


@pytest.mark.parametrize(
    ("source", "mount", "has_data"),
    [
        ({"path": "/srv/db"}, {}, True),
        ({"path": "/srv/db"}, {"readOnly": True}, False),
        ({"path": "/etc/localtime"}, {}, False),
        ({"path": "/opt/agent.sock", "type": "Socket"}, {}, False),
    ],
)
def test_node_stays_for_data_in_a_host_path(source, mount, has_data):
    mounts = container(volumeMounts=[{"name": "data", "mountPath": "/data", **mount}])
    objects = app("db", "c", pod={"volumes": [{"name": "data", "hostPath": source}], **mounts})
    drained = Case("drain c", [*NODES, *objects]).report()
    cli.run("snapshot", "convert", "cluster.json", "--to", "snapshot", "-o", "stored.json")
    stored = cli.run("plan", "--shrink", "--survive=none", "--keep", "a", "-c", "stored.json", "-o", "json").report

    assert ("host-path-data" in [finding["code"] for finding in drained["findings"]]) == has_data
    assert [holds(report).get("c") for report in (plan(*objects), stored)] == ["data" if has_data else None] * 2
    assert "c" not in holds(plan(*objects, flags="--keep a --allow-caveat host-path-data"))


def test_old_risk_of_a_node_loss_hides_no_new_one():
    pinned = [
        obj for name in "ab" for obj in app(f"on-{name}", name, cpu=10, pod={"nodeSelector": {m.HOSTNAME: name}})
    ]
    report = plan(*pinned, *app("web", "a", "b", cpu=3000, **RECREATE))

    assert [(loss["kind"], loss["workloads"]) for loss in report["noLongerSurvives"]] == [
        ("node", ["shop/Deployment/web"])
    ]
    assert [(loss["pods"], loss["podsToday"]) for loss in report["noLongerSurvives"]] == [(2, 1)]


HOST_DATA = {"volumes": [{"name": "data", "hostPath": {"path": "/srv/db"}}]}


def unmounted_volume(phase="Bound", hosts=("c",)):
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": list(hosts)}]}
    spec = {"local": {"path": "/srv/db"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
    return m.manifest("v1", "PersistentVolume", "disk", spec=spec, status={"phase": phase})


def static_pod(node):
    return patched(etcd(node), metadata={"name": f"db-{node}", "labels": {"component": "db"}}, spec=HOST_DATA)


def finished_run(pod):
    schedule = cron_job(pod=pod)
    owner = {"apiVersion": "batch/v1", "kind": "CronJob", "name": schedule["metadata"]["name"], "controller": True}
    job = patched(
        m.workload("Job", "run", m.pod_spec(10, **pod)), apiVersion="batch/v1", metadata={"ownerReferences": [owner]}
    )
    *owners, last_pod = running(job, "c")
    return [schedule, *owners, patched(last_pod, status={"phase": "Succeeded"})]


@pytest.mark.parametrize(
    ("objects", "hold"),
    [
        ([unmounted_volume()], "data"),
        ([unmounted_volume("Available")], None),
        ([unmounted_volume(hosts="ac")], None),
        ([static_pod("c")], "data"),
        ([static_pod("a"), static_pod("c")], None),
        ([etcd("a"), etcd("c")], "control-plane"),
        (finished_run(HOST_DATA), "data"),
        (finished_run({}), None),
    ],
)
def test_node_stays_for_data_of_pods_that_do_not_move(objects, hold):
    assert holds(plan(*app("dns", "a", cpu=10), *objects)).get("c") == hold


@pytest.mark.parametrize(
    ("objects", "arguments", "codes"),
    [
        ([unmounted_volume()], "c", ["tied-to-deleted-node"]),
        ([unmounted_volume()], "b", []),
        ([cron_job(pod={"nodeSelector": {m.HOSTNAME: "c"}})], "c", ["tied-to-deleted-node"]),
        ([cron_job(pod={"nodeSelector": {m.HOSTNAME: "gone"}})], "c", []),
        ([cron_job(pod=ON_C)], "c", []),
        ([etcd("c")], "c --max-surge 0", ["control-plane-lost"]),
        ([etcd("c")], "c --max-surge 1", []),
        (list(map(etcd, "abc")), "b c --max-surge 0 --max-unavailable 2", ["control-plane-lost"]),
        (list(map(etcd, "abc")), "b c --max-surge 0 --max-unavailable 1", []),
    ],
)
def test_replacement_of_nodes_reports_what_no_evicted_pod_shows(objects, arguments, codes):
    report = Case(f"drain {arguments} --replace", [*NODES, *app("dns", "a", cpu=10), *objects]).report()

    assert [finding["code"] for finding in report["findings"] if finding["weight"] != "note"] == codes


@pytest.mark.parametrize("like", ["a", "b"])
def test_catalogue_can_copy_a_removed_node(like):
    shapes = [{"name": "same", "like": like, "pricePerHour": 1}]
    catalogue = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": shapes}
    Path("types.json").write_text(json.dumps(catalogue))
    case = Case("plan --catalogue types.json --remove-node a", [*NODES[:2], *app("web", "a", "b", cpu=3000)])

    assert case.report()["verdict"] == "yes"
