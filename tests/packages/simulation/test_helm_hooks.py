"""Helm hooks run in their phase, in every command."""

import pytest

from tests.support.builders import pod
from tests.support.own_formats import catalogue, caveats, scenario
from tests.support.releases import CLUSTER, RUNNING, SIMULATE, as_pod, helm_hook, scheduled, web


@pytest.mark.parametrize("events", ["test", "test-success", "pre-delete, post-delete", "pre-rollback", "pre-upgrade"])
@pytest.mark.parametrize("command", ["simulate -f", "explain", "capacity", "gate gate.json -f"])
@pytest.mark.usefixtures("certain_answers")
@pytest.mark.rotates("command")
def test_hook_that_an_install_does_not_run_is_ignored(ask, events, command):
    files = {
        "cluster": CLUSTER,
        "chart": [web(), helm_hook(events, "9")],
        "gate": scenario({"schedulable": "manifests"}),
    }
    assert ask(f"{command} chart.json -c cluster.json", **files)[0] == 0


@pytest.mark.parametrize("options", ["", "--effects immediate", "--single-pass", "--detail", "--timeline"])
@pytest.mark.parametrize("form", [dict, as_pod])
def test_pre_install_hooks_finish_one_by_one_before_the_release(ask, options, form):
    chart = [web(), form(helm_hook("pre-install", "3")), form(helm_hook("pre-install", "3", "seed"))]
    code, report = ask(f"{SIMULATE} {options}", cluster=CLUSTER, chart=chart)
    assert (code, scheduled(report), caveats(report)) == (0, {"migrate": 1, "seed": 1, "web": 3}, [])
    assert report["load"][0]["after"]["requested"] == 3000


@pytest.mark.parametrize(("cpu", "expected"), [("1", 0), ("2", 1)])
@pytest.mark.parametrize("events", ["post-install", "pre-install,post-install"])
def test_post_install_hook_must_fit_alongside_the_release(ask, events, cpu, expected):
    code, report = ask(SIMULATE, cluster=CLUSTER, chart=[helm_hook(events, cpu), web()])
    assert (code, scheduled(report)["web"]) == (expected, 3)


def test_post_upgrade_hook_waits_for_the_rollout(ask):
    code, report = ask(SIMULATE, cluster=RUNNING, chart=[helm_hook("post-upgrade", "3"), web(cpu="100m")])
    assert (code, scheduled(report)) == (0, {"web": 3, "migrate": 1})


def test_parallel_hook_pods_may_run_one_after_another(ask):
    assert ask(SIMULATE, cluster=CLUSTER, chart=[web(), helm_hook("pre-install", "3", parallelism=3)])[0] == 0


def test_pending_hook_blocks_higher_weight_hooks_and_the_release(ask):
    chart = [
        web(),
        helm_hook("pre-install", "1", "a", weight="10"),
        helm_hook("pre-install", "9", weight="2"),
        helm_hook("pre-install", "1", "z", weight="-1"),
    ]
    code, report = ask(SIMULATE, cluster=CLUSTER, chart=chart)
    assert (code, scheduled(report)) == (1, {"z": 1, "migrate": 0, "a": 0, "web": 0})
    gate = scenario({"schedulable": ["Deployment/web"]})
    assert ask("gate gate.json -f chart.json -c cluster.json", gate=gate)[0] == 1


@pytest.mark.parametrize("rollout", ["rolling", "recreate"])
@pytest.mark.parametrize(("events", "expected"), [("pre-upgrade", 1), ("pre-install", 0)])
@pytest.mark.usefixtures("without_fixes")
def test_pre_upgrade_hook_must_fit_alongside_the_old_pods(ask, rollout, events, expected):
    done = helm_hook(events) | {"status": {"succeeded": 1, "conditions": [{"type": "Complete", "status": "True"}]}}
    chart = [web(cpu="500m"), helm_hook(events)]
    assert ask(f"{SIMULATE} --rollout {rollout}", cluster=[*RUNNING, done], chart=chart)[0] == expected


def test_old_pods_are_recreated_after_the_hook(ask):
    chart = [web(4), helm_hook("pre-upgrade", "1")]
    assert scheduled(ask(f"{SIMULATE} --rollout recreate", cluster=RUNNING, chart=chart)[1])["web"] == 4


def test_pre_hook_cannot_use_a_pvc_of_the_release(ask):
    size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": size}
    job = helm_hook("pre-install", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
    assert 'persistentvolumeclaim "data" not found' in str(
        ask(SIMULATE, cluster=CLUSTER, chart=[web(), claim, job])[1]
    )


@pytest.mark.parametrize(
    ("options", "replicas"), [("--scale deployment/web=4", 4), ("--replicas min", 2), ("--replicas max", 4)]
)
def test_scale_flags_apply_to_a_release_that_waits_for_a_hook(ask, options, replicas):
    spec = {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
        "minReplicas": 2,
        "maxReplicas": 4,
    }
    hpa = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web"},
        "spec": spec,
    }
    code, report = ask(f"{SIMULATE} {options}", cluster=CLUSTER, chart=[web(), hpa, helm_hook("pre-install", "4")])
    assert (code, scheduled(report)["web"]) == (0, replicas)


@pytest.mark.parametrize(
    ("events", "free", "cost"), [("pre-install", 4, 1), ("post-install", 4, 2), ("pre-install", 1, 2)]
)
def test_plan_adds_nodes_for_the_hook_phase_with_peak_demand(ask, events, free, cost):
    cluster = [*CLUSTER, pod("other", "n1", cpu=str(4 - free))]
    files = {"cluster": cluster, "chart": [web(7), helm_hook(events, "2")], "types": catalogue("n1")}
    code, report = ask("plan -c cluster.json -f chart.json --catalogue types.json", **files)
    assert (code, report["cost"]) == (0, cost)


def test_explain_evaluates_a_chart_containing_only_a_hook(ask):
    assert ask("explain chart.json -c cluster.json", cluster=CLUSTER, chart=[helm_hook("test", "9")])[0] == 1


@pytest.mark.parametrize(("events", "has_caveat"), [("pre-install", True), ("post-install", True), ("test", False)])
def test_hooks_in_a_replay_are_a_caveat(ask, events, has_caveat):
    report = ask(f"{SIMULATE} --queue replay", cluster=CLUSTER, chart=[helm_hook(events), web()])[1]
    assert ("hooks-not-phased" in caveats(report)) is has_caveat
    assert "hooks-not-phased" not in caveats(ask(SIMULATE)[1])
