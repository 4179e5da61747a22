"""A sync wave waits for every object of the earlier waves of its Application, also for unchanged ones."""

import pytest

from kschedctl.products.sync_errors import RENDERED
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import annotated
from tests.support.check_clusters import running
from tests.support.findings import BASE
from tests.support.gitops import application
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
NODE = next(obj for obj in BASE if obj["kind"] == "Node")["metadata"]["name"]
SELECTIVE = "ApplyOutOfSyncOnly=true"
OPTIONS = "argocd.argoproj.io/sync-options"


def in_wave(obj, wave, owner="shop", **annotations):
    marks = {"argocd.argoproj.io/sync-wave": str(wave), "argocd.argoproj.io/tracking-id": f"{owner}:"}
    return annotated(obj, marks | annotations)


def web(image=1, wave=1, owner="shop"):
    return in_wave(m.deployment("web", 1, m.pod_spec(100, image=f"web:{image}")), wave, owner)


def indexer(pool="retired", **annotations):
    spec = m.pod_spec(100, nodeSelector={"pool": pool} if pool else {})
    return in_wave(m.deployment("indexer", 1, spec), 0, **annotations)


def settings(value, wave):
    return in_wave(m.manifest("v1", "ConfigMap", "settings", m.NAMESPACE, data={"a": value}), wave)


def shop(*options):
    return annotated(application(syncPolicy={"syncOptions": list(options)}), {RENDERED: "true"})


def gate(base, head, live=None, options="--base base.json"):
    """Return the verdict, and whether a wave is held."""
    workloads = [obj for obj in base if obj["kind"] == "Deployment"]
    is_stuck = (bool(obj["spec"]["template"]["spec"].get("nodeSelector")) for obj in workloads)
    live = live or [
        each for obj, stuck in zip(workloads, is_stuck, strict=True) for each in running(obj, "" if stuck else NODE)
    ]
    write_list("cluster.json", [*BASE, *live])
    write_list("base.json", base)
    write_list("head.json", head)
    line = f"gate head.json -c cluster.json {options} --no-fixes -o json"
    report = cli.run(*line.split(), exit_codes=cli.ANY_VERDICT).report
    return report["verdict"], any(finding["code"] == "wave-deadlock" for finding in report["findings"])


HELD, MAY_BE_HELD, PASSES = ("no", True), ("unknown", True), ("yes", False)
HOOK = in_wave(
    m.manifest(
        "batch/v1", "Job", "test", m.NAMESPACE, spec={"template": {"spec": m.pod_spec(1, restartPolicy="Never")}}
    ),
    0,
    **{"argocd.argoproj.io/hook": "PostSync"},
)
CASES = {
    "later wave": ([shop(), indexer()], web(), web(2), HELD),
    "healthy wave": ([shop(), indexer(pool="")], web(), web(2), PASSES),
    "same wave": ([shop(), indexer()], web(wave=0), web(2, wave=0), PASSES),
    "earlier wave": ([shop(), indexer()], web(wave=-1), web(2, wave=-1), PASSES),
    "other Application": ([shop(), indexer()], web(owner="other"), web(2, owner="other"), PASSES),
    "no change": ([shop(), indexer(), HOOK], web(), web(), PASSES),
    "later hook": ([shop(), indexer(), HOOK], web(wave=0), web(2, wave=0), HELD),
    "later ConfigMap": ([shop(), indexer(), web()], settings("1", 1), settings("2", 1), HELD),
    "ConfigMap in the same wave": ([shop(), indexer(), web()], settings("1", 0), settings("2", 0), PASSES),
    "only what is out of sync": ([shop(SELECTIVE), indexer()], web(), web(2), PASSES),
    "no health check": ([shop(), indexer(**{OPTIONS: "SkipHealthCheck=true"})], web(), web(2), PASSES),
    "unknown Application": ([indexer()], web(), web(2), MAY_BE_HELD),
}


@pytest.mark.parametrize(("shared", "before", "after", "expected"), CASES.values(), ids=CASES)
def test_pod_that_was_pending_holds_back_later_waves(shared, before, after, expected):
    assert gate([*shared, before], [*shared, after]) == expected


def child(name, wave, revision="v1"):
    resource = shop()
    resource["metadata"]["name"] = name
    resource["spec"]["source"]["targetRevision"] = revision
    return in_wave(resource, wave, owner="root")


SCRIPT = {"resource.customizations.health.argoproj.io_Application": "return obj.status.health"}
OLD_SCRIPT = {"resource.customizations": "argoproj.io/Application:\n  health.lua: return obj.status.health"}


@pytest.mark.parametrize(
    ("data", "wave", "pool", "expected"),
    [
        (SCRIPT, 1, "retired", MAY_BE_HELD),
        (OLD_SCRIPT, 1, "retired", MAY_BE_HELD),
        ({"resource.customizations": "example.com/Widget: {}"}, 1, "retired", PASSES),
        (SCRIPT, 0, "retired", PASSES),
        (SCRIPT, 1, "", PASSES),
    ],
)
def test_health_script_makes_a_wave_wait_for_an_application(data, wave, pool, expected):
    shared = [m.manifest("v1", "ConfigMap", "argocd-cm", m.NAMESPACE, data=data), child("shop", 0), indexer(pool)]
    base, head = ([*shared, child("other", wave, f"v{tag}"), web(tag, 0, "other")] for tag in (1, 2))

    assert gate(base, head) == expected


def test_cluster_stands_in_for_the_base():
    assert gate([indexer(), web()], [shop(), indexer(), web(2)], options="--only-new") == HELD
    assert gate([indexer(), web()], [shop(), indexer(), web()], options="--only-new") == PASSES


def test_selective_sync_waits_for_a_changed_workload():
    edited = indexer(note="edited")

    assert gate([shop(SELECTIVE), indexer(), web()], [shop(SELECTIVE), edited, web(2)]) == HELD


def test_change_that_repairs_the_wave_passes():
    assert gate([shop(), indexer(), web()], [shop(), indexer(pool=""), web(2)]) == PASSES


def test_pod_that_is_not_ready_may_hold_back_later_waves():
    *owners, pod = running(indexer(pool=""), NODE)
    crashing = {"name": "main", "restartCount": 9, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    status = {"conditions": [{"type": "Ready", "status": "False"}], "containerStatuses": [crashing]}
    live = [*owners, pod | {"status": pod["status"] | status}, *running(web(), NODE)]
    shared = [shop(), indexer(pool="")]

    assert gate([*shared, web()], [*shared, web(2)], live) == MAY_BE_HELD


@pytest.mark.parametrize(("options", "expected"), [((), "no"), ((SELECTIVE,), "yes")])
def test_selective_sync_skips_an_unchanged_paused_deployment(options, expected):
    paused = indexer(pool="")
    paused["spec"]["paused"] = True

    assert gate([shop(*options), paused, web()], [shop(*options), paused, web(2)])[0] == expected


def issuer(server, **status):
    resource = in_wave(m.manifest("cert-manager.io/v1", "Issuer", "acme", m.NAMESPACE, spec={"server": server}), 0)
    return resource | ({"status": {"conditions": [{"type": "Ready", **status}]}} if status else {})


@pytest.mark.parametrize(
    ("is_ready", "server", "wave", "expected"),
    [("False", "a", 1, MAY_BE_HELD), ("True", "a", 1, PASSES), ("False", "b", 1, PASSES), ("False", "a", 0, PASSES)],
    ids=["failing", "healthy", "repaired", "same wave"],
)
def test_failing_resource_in_an_export_may_hold_back_later_waves(is_ready, server, wave, expected):
    live = [*running(web(1, wave), NODE), issuer("a", status=is_ready)]

    assert gate([shop(), issuer("a"), web(1, wave)], [shop(), issuer(server), web(2, wave)], live) == expected


@pytest.mark.parametrize(("data", "expected"), [(SCRIPT, MAY_BE_HELD), ({"url": "a"}, PASSES)])
def test_health_script_is_read_from_an_export(data, expected):
    base, head = ([child("shop", 0), indexer(), child("other", 1, f"v{tag}"), web(tag, 0, "other")] for tag in (1, 2))
    live = [*running(indexer(), ""), *running(web(1, 0, "other"), NODE)]

    assert gate(base, head, [*live, m.manifest("v1", "ConfigMap", "argocd-cm", "argocd", data=data)]) == expected
