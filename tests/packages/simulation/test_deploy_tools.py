"""Argo CD's and Flux's annotations order, replace and prune a release as Helm's do."""

import json

import pytest

from tests.support.builders import pod
from tests.support.cases import patched
from tests.support.own_formats import caveats
from tests.support.releases import (
    ARGO,
    CHART,
    CLAIM,
    CLUSTER,
    COMPLETE,
    FLUX,
    INSTANCE,
    KUSTOMIZATION,
    OLD,
    RUNNING,
    SIMULATE,
    VOLUMES,
    annotated,
    argo_hook,
    as_pod,
    blockers,
    deployment,
    job,
    labeled,
    scheduled,
    storage_class,
    wave,
    web,
)


@pytest.mark.parametrize("form", [dict, as_pod])
@pytest.mark.parametrize(
    ("events", "expected"),
    [("PreSync", 1), ("Sync", 0), ("PostSync", 0), ("PostSync, PreSync", 1)],
)
def test_presync_hook_must_fit_alongside_the_old_pods(ask, form, events, expected):
    chart = [web(cpu="100m"), form(argo_hook(events, "3"))]
    assert ask(f"{SIMULATE} --no-fixes", cluster=RUNNING, chart=chart)[0] == expected


@pytest.mark.parametrize("events", ["Skip", "SyncFail", "PostDelete", "PreDelete", "presync"])
@pytest.mark.parametrize("command", ["simulate -f", "explain", "capacity", "gate -f"])
@pytest.mark.usefixtures("certain_answers")
@pytest.mark.rotates("command")
def test_hook_that_a_sync_does_not_run_is_ignored(ask, events, command):
    chart = [web(), argo_hook(events, "9")]
    assert ask(f"{command} chart.json -c cluster.json", cluster=CLUSTER, chart=chart)[0] == 0


@pytest.mark.parametrize(("marker", "expected"), [(f"{ARGO}tracking-id", 1), ("meta.helm.sh/release-name", 0)])
def test_live_objects_show_which_tool_runs_helm_hooks(ask, marker, expected):
    cluster = [annotated(obj, {marker: "web"}) if obj["kind"] == "Deployment" else obj for obj in RUNNING]
    install_hook = annotated(job("9"), {"helm.sh/hook": "pre-install"})
    assert ask(SIMULATE, cluster=cluster, chart=[wave(web(), 0), install_hook])[0] == expected


def test_unhealthy_wave_blocks_later_waves(ask):
    chart = [
        wave(deployment("c", 1), 10),
        wave(deployment("b", 1, "9"), 2),
        deployment("a", 1),
        argo_hook("PostSync", "1"),
    ]
    code, report = ask(SIMULATE, cluster=CLUSTER, chart=chart)
    assert (code, scheduled(report)["a"]) == (1, 1)
    assert blockers(report) == {"b": ("unschedulable", None), "c": ("sync-wave", "b"), "migrate": ("sync-wave", "b")}


@pytest.mark.parametrize(("number", "expected"), [(-1, 1), (0, 0), (1, 0)])
def test_wave_cannot_use_the_capacity_that_a_later_wave_frees(ask, number, expected):
    chart = [web(1), wave(deployment("api", 2), number)]
    assert ask(SIMULATE, cluster=RUNNING, chart=chart)[0] == expected


@pytest.mark.parametrize(("number", "expected"), [(-1, 0), (0, 1)])
def test_job_of_an_earlier_wave_frees_its_resources(ask, number, expected):
    assert ask(SIMULATE, cluster=CLUSTER, chart=[web(), wave(job("3"), number)])[0] == expected


def test_pending_pod_of_an_unchanged_workload_blocks_no_wave(ask):
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "big-1"}
    pending = pod("big-1-a", cpu="9", owner=owner, labels={"app": "big", "pod-template-hash": "1"})
    big = deployment("big", 1, "9")
    gate = "gate -f chart.json -c cluster.json"
    files = {"cluster": [*CLUSTER, big, pending], "chart": [big, wave(web(), 1)]}
    assert ask(f"{gate} --ignore-pending", **files)[0] == 0
    code, report = ask(gate, **files)
    findings = [finding for rule in report["scenarios"][0]["expectations"] for finding in rule["findings"]]
    assert (code, [finding["workload"] for finding in findings]) == (1, ["Deployment/big"])


@pytest.mark.parametrize(
    ("mode", "number", "expected"),
    [("WaitForFirstConsumer", -1, 1), ("WaitForFirstConsumer", 0, 0), ("Immediate", -1, 0), ("Immediate", 1, 1)],
)
def test_pvc_must_bind_in_its_wave(ask, mode, number, expected):
    chart = [wave(CLAIM, number), deployment("db", 1, volumes=VOLUMES), argo_hook("PostSync", "1")]
    code, report = ask(SIMULATE, cluster=[*CLUSTER, storage_class(mode)], chart=chart)
    assert (code, "wave-deadlock" in caveats(report)) == (expected, (mode, number) == ("WaitForFirstConsumer", -1))
    for finding in (finding for finding in report["findings"] if finding["code"] == "wave-deadlock"):
        assert 'sync-wave: "0"' in finding["nextStep"]


def test_deadlock_fails_a_release_without_new_pods(ask):
    cluster = [*RUNNING, storage_class("WaitForFirstConsumer")]
    assert ask(SIMULATE, cluster=cluster, chart=[wave(CLAIM, -1), web()])[0] == 1


def quota(pods):
    return {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": {"hard": {"pods": pods}}}


@pytest.mark.parametrize(("events", "expected"), [("PreSync", 1), ("PostSync", 0)])
def test_quota_is_raised_in_its_own_step(ask, events, expected):
    assert (
        ask(SIMULATE, cluster=[*RUNNING, quota("3")], chart=[web(), quota("9"), argo_hook(events, "1")])[0] == expected
    )


def test_limit_range_applies_to_the_pods_of_its_step(ask):
    limits = {
        "limits": [{"type": "Container", "defaultRequest": {"example.com/x": "1"}, "default": {"example.com/x": "1"}}]
    }
    limit_range = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "small"}, "spec": limits}
    report = ask(SIMULATE, cluster=CLUSTER, chart=[web(), limit_range, argo_hook("PreSync", "1")])[1]
    assert (scheduled(report)["migrate"], set(blockers(report))) == (1, {"web"})


def test_waves_in_a_replay_are_a_caveat(ask):
    chart = [web(1), wave(deployment("api", 1), 1)]
    assert caveats(ask(f"{SIMULATE} --queue replay", cluster=CLUSTER, chart=chart)[1]) == ["hooks-not-phased"]


@pytest.fixture
def prune(ask):
    """Gate a chart, with manifests that only the base revision has."""
    return lambda pruned, chart, cluster=OLD: ask(
        "gate -c cluster.json -f chart.json --base base.json", cluster=cluster, chart=chart, base=pruned
    )


@pytest.mark.parametrize(
    ("annotations", "expected"),
    [
        ({}, 0),
        ({"helm.sh/resource-policy": "keep"}, 1),
        ({f"{FLUX}prune": "Disabled"}, 1),
        ({f"{ARGO}sync-options": "Validate=false, Prune=false"}, 1),
        ({f"{ARGO}sync-options": "Delete=false"}, 0),
        ({f"{ARGO}sync-options": "PruneLast=true"}, 1),
        ({f"{ARGO}sync-wave": "1"}, 1),
        ({f"{ARGO}sync-wave": "-1"}, 0),
        ({"helm.sh/hook": "pre-install"}, 1),
    ],
)
@pytest.mark.usefixtures("without_fixes")
def test_pruned_workload_frees_capacity_unless_it_is_kept_or_pruned_later(prune, annotations, expected):
    assert prune([annotated(deployment("old", 3), annotations)], [web()])[0] == expected


def test_argo_cd_prunes_what_helm_would_keep(prune):
    cluster = [annotated(obj, {f"{ARGO}tracking-id": "app"}) for obj in OLD]
    assert prune([annotated(deployment("old", 3), {"helm.sh/resource-policy": "keep"})], [web()], cluster)[0] == 0


def test_snapshot_keeps_an_annotation_that_only_the_live_object_has(ask):
    cluster = [annotated(obj, {f"{FLUX}prune": "disabled"}) for obj in OLD]
    ask("snapshot convert cluster.json -o snapshot.json", cluster=cluster, chart=[web()], base=[deployment("old", 3)])
    assert ask("gate -c snapshot.json -f chart.json --base base.json")[0] == 1


def test_waves_are_pruned_in_reverse(prune):
    assert prune([wave(deployment("old", 3), 1), wave(deployment("gone", 1), -1)], [web()])[0] == 0


@pytest.mark.parametrize(("events", "expected"), [("pre-install", 1), ("post-install", 0)])
def test_pre_hook_runs_before_pruning(prune, events, expected):
    chart = [web(1), annotated(job("2"), {"helm.sh/hook": events})]
    assert prune([deployment("old", 3)], chart)[0] == expected


@pytest.mark.parametrize(("namespace", "expected"), [("shop", (0, False)), ("legacy", (1, True))])
def test_pruned_namespace_takes_its_pods_unless_the_release_uses_it(prune, namespace, expected):
    namespaces = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": n}} for n in ("legacy", "shop")]
    old = [obj if obj["kind"] == "Node" else patched(obj, metadata={"namespace": "legacy"}) for obj in OLD]
    declared = [patched(deployment("old", 3), metadata={"namespace": "legacy"})] if namespace == "shop" else []
    base = [namespaces[0], *declared]
    code, report = prune(base, [web() | {"metadata": {"name": "web", "namespace": namespace}}], [*old, *namespaces])
    assert (code, '"namespace-pruned"' in json.dumps(report)) == expected


FORCE = {f"{FLUX}force": "enabled"}
REPLACE = {f"{ARGO}sync-options": "Replace=true,Force=true"}


@pytest.mark.parametrize(
    "annotations", [FORCE, REPLACE, {f"{ARGO}sync-options": "Force=true"}, {f"{ARGO}hook": "Sync"}]
)
@pytest.mark.parametrize(("cpu", "expected"), [("2", 0), ("9", 1)])
def test_changed_job_runs_again_if_its_tool_replaces_it(ask, annotations, cpu, expected):
    code, report = ask(SIMULATE, cluster=[*CLUSTER, job("1") | COMPLETE], chart=[annotated(job(cpu), annotations)])
    assert (code, scheduled(report), caveats(report)) == (expected, {"migrate": 1 - expected}, [])


@pytest.mark.parametrize("annotations", [{}, {f"{ARGO}sync-options": "Replace=true"}])
def test_changed_job_is_otherwise_rejected_and_must_fit_if_that_is_allowed(ask, annotations):
    files = {"cluster": [*CLUSTER, job("1") | COMPLETE], "chart": [annotated(job("9"), annotations)]}
    assert "apply-rejected" in caveats(ask(SIMULATE, **files)[1])
    assert ask(f"{SIMULATE} --allow-caveat apply-rejected")[0] == 1


@pytest.mark.parametrize(("annotations", "expected"), [(FORCE, 0), (REPLACE, 1)])
def test_unchanged_job_runs_again_only_if_it_is_always_replaced(ask, annotations, expected):
    cluster = [*CLUSTER, job("9") | COMPLETE]
    assert ask(SIMULATE, cluster=cluster, chart=[annotated(job("9"), annotations)])[0] == expected


@pytest.mark.parametrize(
    ("option", "value", "cluster", "expected"),
    [("reconcile", "disabled", CLUSTER, 0), ("ssa", "IfNotPresent", RUNNING, 0), ("ssa", "IfNotPresent", CLUSTER, 1)],
)
def test_flux_does_not_apply_excluded_objects(ask, option, value, cluster, expected):
    assert ask(SIMULATE, cluster=cluster, chart=[annotated(web(9), {FLUX + option: value})])[0] == expected


def bundle(api_version, kind, **spec):
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": "shop", "namespace": "default"},
        "spec": spec,
    }


HELM_RELEASE = ("helm.toolkit.fluxcd.io/v2", "HelmRelease")
APPLICATION = ("argoproj.io/v1alpha1", "Application")
CONFIG_MAP = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "settings"}}


@pytest.mark.parametrize(
    ("resource", "other", "is_rendered"),
    [
        (bundle(*HELM_RELEASE), web(), False),
        (bundle(*HELM_RELEASE), labeled(web(), CHART), True),
        (bundle(*HELM_RELEASE), labeled(CONFIG_MAP, CHART), True),
        (bundle(*HELM_RELEASE), labeled(web(), INSTANCE), False),
        (bundle(*HELM_RELEASE), labeled(CONFIG_MAP, CHART, namespace="other"), False),
        (bundle(*HELM_RELEASE, releaseName="store"), labeled(web(), CHART), False),
        (bundle(*HELM_RELEASE, suspend=True), web(), True),
        (labeled(bundle(*HELM_RELEASE), CHART), web(), False),
        (bundle(*HELM_RELEASE) | {"spec": "text"}, web(), False),
        (bundle(*KUSTOMIZATION, path="./"), web(), False),
        (bundle(*KUSTOMIZATION), labeled(web(), {f"{FLUX}name": "shop"}), True),
        (bundle(*APPLICATION), annotated(web(), {f"{ARGO}tracking-id": "shop:apps/Deployment:default/web"}), True),
        (bundle(*APPLICATION), annotated(web(), {f"{ARGO}tracking-id": "shop2:apps/Deployment:default/web"}), False),
        (bundle("argoproj.io/v1alpha1", "ApplicationSet"), labeled(web(), CHART), False),
    ],
)
def test_resource_is_unknown_unless_its_rendered_objects_are_in_the_input(ask, resource, other, is_rendered):
    report = ask(SIMULATE, cluster=CLUSTER, chart=[resource, other, deployment("api", 0)])[1]
    assert caveats(report) == ([] if is_rendered else ["not-rendered"])


@pytest.mark.parametrize(("caveat", "is_accepted"), [("not-rendered", True), ("kinds-not-evaluated", False)])
def test_only_its_own_id_accepts_an_unrendered_resource(ask, caveat, is_accepted):
    files = {"cluster": CLUSTER, "chart": [bundle(*HELM_RELEASE), web()]}
    report = ask(f"{SIMULATE} --allow-caveat {caveat}", **files)[1]
    assert [caveat["accepted"] for caveat in report["findings"] if caveat["code"] == "not-rendered"] == [is_accepted]


@pytest.mark.parametrize(("spec", "expected"), [({}, []), ({"patches": [{}]}, ["not-rendered"])])
def test_files_of_its_directory_render_a_kustomization_without_patches(ask, tmp_path, spec, expected):
    (tmp_path / "apps/shop").mkdir(parents=True)
    files = {"cluster": CLUSTER, "chart": [bundle(*KUSTOMIZATION, path="./apps/shop", **spec)], "apps/shop/web": web()}
    assert caveats(ask(f"{SIMULATE} -f apps/shop", **files)[1]) == expected
