"""An Argo Rollout needs the capacity that its canary or blue-green strategy surges into."""

import pytest

from kschedctl.simulation.controllers.staged_rollout import _approximate_weighted_counts
from tests.support.builders import node, pod
from tests.support.own_formats import caveats
from tests.support.releases import SIMULATE, argo_hook, deployment, template, wave

OWNER = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "name": "web", "controller": True}
BLUE_GREEN = {"blueGreen": {"activeService": "web"}}
ROUTING = {"trafficRouting": {"nginx": {}}}


def revision(version, **labels):
    pod_template = template("web", "1")
    pod_template["metadata"]["labels"] |= labels
    pod_template["spec"]["containers"][0]["env"] = [{"name": "VERSION", "value": version}]
    return pod_template


def cluster(*cpus):
    """Four stable pods of one cpu on the first node."""
    stable = revision("1", **{"rollouts-pod-template-hash": "a"})
    metadata = {"name": "web-a", "ownerReferences": [OWNER]}
    labels = stable["metadata"]["labels"]
    spec = {"replicas": 4, "selector": {"matchLabels": labels}, "template": stable}
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-a"}
    return [
        *(node(f"n{index}", cpu=str(cpu)) for index, cpu in enumerate(cpus)),
        pod("dns", "n0", cpu="0", namespace="kube-system"),
        {"apiVersion": "apps/v1", "kind": "ReplicaSet", "metadata": metadata, "spec": spec},
        *(pod(f"web-a-{index}", "n0", cpu="1", owner=owner, labels=labels) for index in range(4)),
    ]


def rollout(strategy, version="2", replicas=4):
    spec = {"replicas": replicas, "template": revision(version), "strategy": strategy}
    return {"apiVersion": OWNER["apiVersion"], "kind": "Rollout", "metadata": {"name": "web"}, "spec": spec}


def weights(*values):
    return {"steps": [step for value in values for step in ({"setWeight": value}, {"pause": {}})]}


@pytest.mark.parametrize(
    ("strategy", "replicas", "peak"),
    [
        (BLUE_GREEN, 4, 8),
        (BLUE_GREEN, 5, 10),
        (BLUE_GREEN, None, 8),
        ({"blueGreen": {"previewReplicaCount": 1}}, 4, 8),
        ({"canary": {"maxSurge": 1, "maxUnavailable": 0}}, 4, 5),
        ({"canary": {"maxSurge": "50%", "maxUnavailable": 0} | weights(10, 50, 20)}, 4, 5),
        ({"canary": {"maxSurge": 0}}, 5, 5),
        ({"canary": ROUTING | weights(25)}, 4, 8),
        ({"canary": ROUTING | {"steps": [{"setCanaryScale": {"replicas": 6}}]}}, 4, 10),
        ({"canary": ROUTING | {"dynamicStableScale": True} | weights(25, 50, 75)}, 4, 5),
        ({"canary": ROUTING | {"dynamicStableScale": True} | weights(25)}, 4, 7),
    ],
)
def test_rollout_completes_exactly_if_its_peak_fits(ask, strategy, replicas, peak):
    assert ask(SIMULATE, cluster=cluster(peak - 1), chart=rollout(strategy, replicas=replicas))[0] == 1
    code, report = ask(SIMULATE, cluster=cluster(peak))
    assert (code, caveats(report), report["load"][0]["after"]["requested"]) == (0, [], 1000 * (replicas or 4))


def test_basic_canary_uses_max_unavailable_on_a_full_cluster(ask):
    assert ask(SIMULATE, cluster=cluster(4), chart=rollout({"canary": weights(25, 50)}))[0] == 0


@pytest.mark.parametrize("replicas", [3, 4, 5])
def test_unchanged_rollout_is_only_scaled(ask, replicas):
    code, report = ask(SIMULATE, cluster=cluster(5), chart=rollout(BLUE_GREEN, "1", replicas))
    assert (code, caveats(report), report["load"][0]["after"]["requested"]) == (0, [], 1000 * replicas)


@pytest.mark.parametrize(("cpu", "expected"), [(4, ["rollout-may-be-stuck"]), (8, [])])
def test_template_that_cannot_be_compared_is_unknown_only_if_a_rollout_would_be_stuck(ask, cpu, expected):
    objects = cluster(cpu)
    objects[2]["spec"]["template"]["kschedctlDigest"] = "unknown"
    assert caveats(ask(SIMULATE, cluster=objects, chart=rollout(BLUE_GREEN))[1]) == expected


@pytest.mark.parametrize(("cpus", "expected"), [((8,), 1), ((4, 4), 0)])
def test_anti_affinity_keeps_new_pods_off_the_stable_nodes(ask, cpus, expected):
    strategy = {"blueGreen": {"antiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {}}}}
    assert ask(SIMULATE, cluster=cluster(*cpus), chart=rollout(strategy))[0] == expected


def test_experiment_is_unknown(ask):
    strategy = {"canary": {"steps": [{"experiment": {"templates": []}}]}}
    assert caveats(ask(SIMULATE, cluster=cluster(9), chart=rollout(strategy))[1]) == ["custom-rollout"]


@pytest.mark.parametrize(
    ("replicas", "weight", "surge", "expected"),
    [(10, 41, 0, (4, 6)), (10, 1, 0, (1, 9)), (10, 99, 1, (10, 1)), (1, 50, 1, (1, 1)), (1, 49, 0, (0, 1))],
)
def test_weight_is_approximated_without_emptying_a_replica_set(replicas, weight, surge, expected):
    assert _approximate_weighted_counts(replicas, weight, 100, surge) == expected


@pytest.mark.parametrize(("version", "cpu", "expected"), [("2", 8, 0), ("2", 7, 1), ("1", 7, 0)])
def test_later_steps_wait_until_the_stable_pods_are_gone(ask, version, cpu, expected):
    chart = [argo_hook("PreSync", "1"), rollout(BLUE_GREEN, version), wave(deployment("api", 3), 1)]
    code, report = ask(SIMULATE, cluster=cluster(cpu), chart=chart)
    assert (code, report["load"][0]["after"]["requested"]) == (expected, 7000)


def test_pruned_rollout_frees_its_pods(ask):
    files = {"cluster": cluster(4), "chart": deployment("api", 4), "base": rollout(BLUE_GREEN, "1")}
    assert ask("gate -c cluster.json -f chart.json", **files)[0] == 1
    assert ask("gate -c cluster.json -f chart.json --base base.json")[0] == 0


@pytest.mark.parametrize(("version", "peak"), [("1", 6), ("2", 12)])
def test_autoscaler_sizes_both_revisions(ask, version, peak):
    spec = {"scaleTargetRef": {key: OWNER[key] for key in ("apiVersion", "kind", "name")}, "maxReplicas": 6}
    hpa = {
        "apiVersion": "autoscaling/v2",
        "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web"},
        "spec": spec,
    }
    chart = [rollout(BLUE_GREEN, version, None), hpa]
    assert [ask(f"{SIMULATE} --replicas max", cluster=cluster(cpu), chart=chart)[0] for cpu in (peak - 1, peak)] == [
        1,
        0,
    ]
