"""Where deploy tools read their options, and what they wait for. Each failure has a healthy twin."""

import pytest

from tests.support.builders import pod
from tests.support.own_formats import caveats
from tests.support.releases import (
    ARGO,
    CLAIM,
    CLUSTER,
    COMPLETE,
    FLUX,
    KUSTOMIZATION,
    OLD,
    RUNNING,
    SIMULATE,
    VOLUMES,
    WITH_DISK,
    annotated,
    blockers,
    deployment,
    helm_hook,
    job,
    labeled,
    member,
    wave,
    web,
    with_live,
    with_spec,
)

GATE = "gate -c cluster.json -f chart.json --base base.json"
OPTIONS = f"{ARGO}sync-options"


@pytest.mark.parametrize(("name", "expected"), [("seed", 0), ("data", 0), ("backup", 1)])
@pytest.mark.usefixtures("certain_answers")
def test_hooks_of_equal_weight_run_by_name_and_then_by_kind(ask, name, expected):
    chart = [
        helm_hook("pre-install", name=name, volumes=VOLUMES),
        annotated(CLAIM, {"helm.sh/hook": "pre-install"}),
        web(),
    ]
    assert ask(SIMULATE, cluster=WITH_DISK, chart=chart)[0] == expected


@pytest.mark.parametrize(("policy", "expected"), [("before-hook-creation", 0), ("hook-succeeded", 1)])
@pytest.mark.usefixtures("certain_answers")
def test_helm_deletes_a_succeeded_hook_when_its_phase_ends(ask, policy, expected):
    claim = annotated(CLAIM, {"helm.sh/hook": "pre-install", "helm.sh/hook-delete-policy": policy})
    assert ask(SIMULATE, cluster=WITH_DISK, chart=[claim, deployment("db", 1, volumes=VOLUMES)])[0] == expected


@pytest.mark.parametrize(("events", "expected"), [("pre-install,test", 1), ("pre-install,crd-install", 0)])
@pytest.mark.usefixtures("certain_answers")
def test_helm_skips_a_hook_with_an_invalid_event(ask, events, expected):
    assert ask(SIMULATE, cluster=CLUSTER, chart=[web(), helm_hook(events, "9")])[0] == expected


@pytest.mark.parametrize(("release", "expected"), [("shop", 0), ("other", 1)])
def test_new_workload_in_an_installed_release_runs_no_install_hook(ask, release, expected):
    cluster = with_live(RUNNING, annotated, {"meta.helm.sh/release-name": "shop"})
    install_hook = labeled(helm_hook("pre-install", "9"), {"app.kubernetes.io/instance": release})
    assert ask(SIMULATE, cluster=cluster, chart=[web(), deployment("api", 1), install_hook])[0] == expected


@pytest.mark.parametrize(("policy", "expected"), [("BeforeHookCreation", []), ("HookFailed", ["apply-rejected"])])
def test_changed_hook_is_rejected_unless_its_previous_run_is_deleted(ask, policy, expected):
    changed = annotated(job("2"), {f"{ARGO}hook": "PreSync", f"{ARGO}hook-delete-policy": policy})
    assert caveats(ask(SIMULATE, cluster=[*CLUSTER, job("1") | COMPLETE], chart=[changed])[1]) == expected


@pytest.mark.parametrize("idle", [with_spec(job("1"), suspend=True), with_spec(deployment("a", 1), paused=True)])
@pytest.mark.parametrize(("number", "expected"), [(-1, ["wave-deadlock"]), (0, []), (1, [])])
@pytest.mark.usefixtures("certain_answers")
def test_suspended_object_holds_back_later_waves(ask, idle, number, expected):
    code, report = ask(SIMULATE, cluster=CLUSTER, chart=[web(1), wave(idle, number)])
    assert (code, caveats(report)) == (len(expected), expected)


@pytest.mark.parametrize(("condition", "expected"), [("Complete", 0), ("Failed", 1)])
@pytest.mark.usefixtures("certain_answers")
def test_failed_job_holds_back_later_waves(ask, condition, expected):
    live = job("1") | {"status": {"conditions": [{"type": condition, "status": "True"}]}}
    assert ask(SIMULATE, cluster=[*CLUSTER, live], chart=[job("1"), wave(web(), 1)])[0] == expected


def test_suspended_hook_never_ends(ask):
    chart = [web(), with_spec(helm_hook("post-install", "1"), suspend=True)]
    assert caveats(ask(SIMULATE, cluster=CLUSTER, chart=chart)[1]) == ["wave-deadlock"]


@pytest.mark.parametrize(
    ("live", "applied", "expected"),
    [
        ({OPTIONS: "Force=true"}, {}, 0),
        ({OPTIONS: "Replace=true"}, {OPTIONS: "Force=true,ServerSideApply=true"}, 0),
        ({}, {OPTIONS: "Force=true,ServerSideApply=true"}, 1),
        ({f"{FLUX}force": "Enabled"}, {}, 0),
        ({f"{FLUX}force": "disabled"}, {}, 1),
    ],
)
def test_force_is_read_from_the_live_object_and_needs_a_client_side_apply(ask, live, applied, expected):
    cluster = [*CLUSTER, annotated(job("1"), live) | COMPLETE]
    assert ask(SIMULATE, cluster=cluster, chart=[annotated(job("2"), applied)])[0] == expected


@pytest.mark.parametrize(("force", "expected"), [("true", ["apply-rejected"]), ("false", [])])
def test_force_with_server_side_apply_depends_on_the_version(ask, force, expected):
    chart = [annotated(web(), {OPTIONS: f"Force={force},ServerSideApply=true"})]
    assert caveats(ask(SIMULATE, cluster=CLUSTER, chart=chart)[1]) == expected


@pytest.mark.parametrize("mark", [annotated, labeled])
@pytest.mark.parametrize(
    ("option", "value", "expected"), [("reconcile", "disabled", 1), ("ssa", "Ignore", 1), ("ssa", "IfNotPresent", 0)]
)
def test_flux_skips_an_object_for_its_live_metadata(ask, mark, option, value, expected):
    cluster = with_live(OLD, mark, {FLUX + option: value})
    assert ask(SIMULATE, cluster=cluster, chart=[deployment("old", 1), web()])[0] == expected


@pytest.mark.parametrize(
    ("mark", "entries", "expected"),
    [
        (labeled, {f"{FLUX}prune": "disabled"}, 1),
        (labeled, {"helm.sh/resource-policy": "keep"}, 0),
        (annotated, {OPTIONS: "PruneLast=true", f"{ARGO}tracking-id": "app"}, 1),
        (annotated, {OPTIONS: "Delete=confirm"}, 0),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_prune_options_are_read_from_the_live_object(ask, mark, entries, expected):
    assert ask(GATE, cluster=with_live(OLD, mark, entries), chart=[web()], base=[deployment("old", 3)])[0] == expected


def test_pruning_that_needs_a_confirmation_is_unknown(ask):
    cluster = with_live(OLD, annotated, {OPTIONS: "Prune=confirm"})
    report = ask(GATE, cluster=cluster, chart=[web()], base=[deployment("old", 3)])[1]
    assert report["verdict"] == "unknown"
    assert [finding["code"] for finding in report["findings"]] == ["prune-unconfirmed"]


@pytest.mark.parametrize(("priority", "expected"), [(0, 0), (100, 1)])
@pytest.mark.usefixtures("certain_answers")
def test_new_pod_may_preempt_before_pruned_pods_are_gone(ask, priority, expected):
    priority_class = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "own"}}
    old = pod("old", "n1", cpu="2", priority=100)
    cluster = [*CLUSTER, old, pod("batch", "n1", cpu="2"), priority_class | {"value": priority}]
    chart = [deployment("api", 1, "2", priorityClassName="own")]
    assert ask(GATE, cluster=cluster, chart=chart, base=[pod("old", cpu="2")])[0] == expected


def kustomization(name, *dependencies, **spec):
    header = dict(zip(("apiVersion", "kind"), KUSTOMIZATION, strict=True))
    spec |= {"path": f"./{name}", "dependsOn": [{"name": dependency} for dependency in dependencies]}
    return header | {"metadata": {"name": name, "namespace": "flux-system"}, "spec": spec}


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        ({}, 0),
        ({"wait": True}, 1),
        ({"healthChecks": [{"kind": "Deployment", "name": "api"}]}, 1),
        ({"healthChecks": [{"kind": "Deployment", "name": "other"}]}, 0),
        ({"healthChecks": "text", "wait": "text"}, 0),
    ],
)
@pytest.mark.usefixtures("certain_answers")
def test_dependency_that_flux_waits_for_cannot_use_what_its_dependent_frees(ask, spec, expected):
    bundles = [kustomization("infra", **spec), kustomization("apps", "infra", "absent")]
    chart = [*bundles, member(deployment("api", 2), "infra"), member(web(1), "apps")]
    assert ask(SIMULATE, cluster=RUNNING, chart=chart)[0] == expected


def test_directories_assign_objects_and_a_patch_keeps_their_order(ask, tmp_path):
    for name in ("infra", "apps"):
        (tmp_path / name).mkdir()
    files = {
        "cluster": CLUSTER,
        "chart": [kustomization("infra", wait=True), kustomization("apps", "infra")],
        "infra/api": deployment("api", 1, "9"),
        "apps/web": web(),
    }
    patch = {"object": "deployment/web", "patch": [{"op": "replace", "path": "/spec/replicas", "value": 2}]}
    files["fix"] = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Changes", "changes": [{"json-patch": patch}]}
    assert blockers(ask(f"{SIMULATE} -f infra -f apps --changes fix.json", **files)[1])["web"] == (
        "sync-wave",
        "api",
    )


@pytest.mark.parametrize(("claim_owner", "user_owner", "expected"), [("b", "b", 0), ("a", "b", 1), ("b", "a", 1)])
@pytest.mark.usefixtures("certain_answers")
def test_pvc_and_its_first_pod_need_the_same_kustomization(ask, claim_owner, user_owner, expected):
    chart = [kustomization("a", wait=True), kustomization("b", "a"), member(web(1), "a"), member(job("1"), "b")]
    chart += [member(CLAIM, claim_owner), member(deployment("db", 1, volumes=VOLUMES), user_owner)]
    assert ask(SIMULATE, cluster=WITH_DISK, chart=chart)[0] == expected


def test_cycle_of_dependencies_is_ignored(ask):
    chart = [kustomization("a", "b", wait=True), kustomization("b", "a", wait=True), member(web(), "a")]
    assert ask(SIMULATE, cluster=CLUSTER, chart=chart)[0] == 0


@pytest.mark.parametrize(("force", "expected"), [(True, 0), (False, 1)])
@pytest.mark.usefixtures("certain_answers")
def test_kustomization_forces_its_objects(ask, force, expected):
    chart = [kustomization("apps", force=force), member(job("2"), "apps")]
    assert ask(SIMULATE, cluster=[*CLUSTER, job("1") | COMPLETE], chart=chart)[0] == expected


@pytest.mark.parametrize(("prune", "expected"), [(True, 0), (False, 1)])
@pytest.mark.usefixtures("certain_answers")
def test_kustomization_may_not_prune(ask, prune, expected):
    chart, base = ([kustomization("apps", prune=prune), member(obj, "apps")] for obj in (web(), deployment("old", 3)))
    assert ask(GATE, cluster=OLD, chart=chart, base=base)[0] == expected
