"""A branch that is behind the cluster must not pass in capacity that only its old values free."""

import pytest

from tests.support import manifests as m
from tests.support.pull_requests import NAMESPACE, app, job, resource

NODES = [m.node("a1", "a"), m.node("a2", "a")]
CODE = "base-outdated"
IMAGE = {"image": "example.com/app:2"}


def doubts(result):
    caveats = result["simulation"]["cluster"]["caveats"]
    return [[obj["name"] for obj in caveat["objects"]] for caveat in caveats if caveat["code"] == CODE]


def recreated(name, replicas, cpu, **spec):
    return m.deployment(name, replicas, m.pod_spec(cpu, **spec), strategy={"type": "Recreate"})


def agent(cpu):
    return m.workload("DaemonSet", "api", m.pod_spec(cpu))


def nightly(cpu):
    template = {"spec": job("api", m.pod_spec(cpu))["spec"] | {"parallelism": 2}}
    return resource("batch/v1", "CronJob", "api", schedule="@daily", jobTemplate=template, concurrencyPolicy="Forbid")


def with_sidecar(workload, cpu):
    workload["spec"]["template"]["spec"]["containers"].append(m.pod_spec(cpu)["containers"][0] | {"name": "proxy"})
    return workload


def defaults(cpu):
    return resource("v1", "LimitRange", "bounds", limits=[{"type": "Container", "max": {"cpu": cpu}}])


@pytest.fixture
def change(gate):
    return lambda base, head, running, *flags: gate(base, head, "--no-fixes", *flags, running=running, nodes=NODES)


@pytest.mark.parametrize(
    ("written", "live"),
    [
        (app("api", 1, 1000), app("api", 4, 1000)),
        (recreated("api", 2, 100), recreated("api", 2, 2000)),
        (recreated("api", 2, 100), with_sidecar(recreated("api", 2, 100), 1900)),
        (m.stateful_set("api", 1, m.pod_spec(1000)), m.stateful_set("api", 4, m.pod_spec(1000))),
        (agent(100), agent(2000)),
        (nightly(100), nightly(2000)),
        (m.quota({"requests.cpu": "9"}), m.quota({"requests.cpu": "4"})),
        (m.quota({"requests.cpu": "9"}), m.quota({"requests.cpu": "9", "pods": "6"})),
    ],
)
def test_live_values_of_an_unchanged_object_decide(change, written, live):
    idle = [app("idle", 1, 0)], [app("idle", 2, 0)]
    base = [app("web", 1, 1000), written, *idle[0]]
    running = [app("web", 1, 1000), live, *idle[1]]

    done, result = change(base, [app("web", 5, 1000), *base[1:]], running)
    assert (done.code, doubts(result)) == (2, [[written["metadata"]["name"]]])
    assert change(base, [app("web", 2, 1000), *base[1:]], running)[0].code == 0


@pytest.mark.parametrize(
    ("head", "live", "modest"),
    [
        (recreated("web", 5, 1000), recreated("web", 2, 2000), recreated("web", 3, 1000)),
        (recreated("web", 5, 1000, **IMAGE), recreated("web", 2, 2000), recreated("web", 3, 1000, **IMAGE)),
        (
            recreated("web", 5, 1000, **IMAGE),
            with_sidecar(recreated("web", 2, 1000), 1000),
            recreated("web", 3, 1000, **IMAGE),
        ),
        (recreated("web", 2, 2000), recreated("web", 5, 1000), recreated("web", 2, 1100)),
        (recreated("web", 3, 1000), recreated("web", 2, 1000, **m.one_per_node("web")), recreated("web", 1, 1000)),
    ],
)
def test_live_values_of_the_changed_object_decide(change, head, live, modest):
    base = [recreated("web", 2, 1000)]

    done, result = change(base, [head], [live])
    assert (done.code, doubts(result)) == (2, [["web"]])
    assert change(base, [modest], [live])[0].code == 0


def test_live_rule_refuses_the_new_pods(change):
    base = [app("web", 2, 500), defaults("2")]
    done, result = change(base, [app("web", 2, 1500), base[1]], [base[0], defaults("1")])

    assert (done.code, doubts(result)) == (2, [["bounds"]])


def test_live_namespace_label_refuses_the_new_pods(change):
    def enforcing(level):
        return NAMESPACE | {"metadata": {"name": m.NAMESPACE, "labels": {"pod-security.kubernetes.io/enforce": level}}}

    base = [enforcing("privileged")]
    done, result = change(base, [*base, app("web", 1, hostNetwork=True)], [enforcing("baseline")])

    assert (done.code, doubts(result)) == (2, [[m.NAMESPACE]])


def test_class_that_the_cluster_has_deleted_is_not_there_for_the_change(change):
    running = [app("web"), m.priority_class("low", 1)]
    base = [*running, m.priority_class("high", 10)]

    done, result = change(base, [app("web", priorityClassName="high"), *base[1:]], running)
    assert (done.code, doubts(result)) == (2, [["high"]])
    assert change(base, [app("web", priorityClassName="low"), *base[1:]], running)[0].code == 0


def test_live_values_never_soften_a_no(change):
    base = [app("web", 1, 1000), app("api", 4, 1000)]
    done, result = change(base, [app("web", 5, 1000), base[1]], [base[0], app("api", 1, 1000)])

    assert (done.code, doubts(result)) == (1, [])


def test_problem_that_the_live_values_have_without_the_change_is_no_doubt(change):
    base = [app("web", 1, 1000), app("api", 1, 1000)]
    head = [app("web", 1, 1000, **IMAGE), base[1]]
    limits = ("--survive", "nodes=1", "--fail-mode", "gone", "--max-utilization", "cpu=50%")

    assert change(base, head, [base[0], app("api", 5, 1000)], *limits)[0].code == 0


def test_unchanged_custom_resource_keeps_its_live_pods(change):
    def rollout(replicas):
        return app("api", replicas, 1000) | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}

    base = [app("web", 1, 1000), rollout(1)]
    running = [base[0], rollout(4)]

    done, result = change(base, [app("web", 5, 1000), base[1]], running)
    assert (done.code, doubts(result)) == (2, [["api"]])
    assert change(base, [app("web", 2, 1000), base[1]], running)[0].code == 0
