"""Causes that depend on a count, or on whether other pods finish, at and just past their limits."""

import pytest

from kschedctl.diagnosis.causes.pods.other_pods import TooFewDomains
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, job, patched
from tests.support.check_clusters import app, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def cause_of(pod, cluster):
    return Case(f"explain shop/{pod}", cluster).report()["cause"] or {}


def partly_started(name, **spec):
    return running(
        job(name, 1000, **{"completionMode": "Indexed", "parallelism": 2, "completions": 2} | spec), "a1", ""
    )


def bystander(cpu, policy, **metadata):
    return s.pod("bystander", spec=m.pod_spec(cpu, restartPolicy=policy), **metadata)


@pytest.mark.parametrize(
    ("other_pod", "is_deadlock"),
    [
        (bystander(1000, "Always"), True),
        (bystander(1000, "Never"), False),
        (bystander(1000, "OnFailure"), False),
        (bystander(999, "OnFailure"), True),
        (bystander(1000, "Always", deletionTimestamp=s.ago(-1)), False),
    ],
)
def test_jobs_are_deadlocked_unless_a_pod_that_ends_frees_enough(other_pod, is_deadlock):
    full_node = m.node("a1", cpu=2000 + m.cpu_request(other_pod["spec"]))
    cause = cause_of("first-1", [full_node, *partly_started("first"), *partly_started("second"), other_pod])
    assert (cause.get("code") == "Deadlock") == is_deadlock


@pytest.mark.parametrize("spec", [{"completionMode": "NonIndexed"}, {"completions": 3}])
def test_job_that_need_not_run_all_pods_at_once_is_no_deadlock(spec):
    cluster = [m.node("a1", cpu=2000), *partly_started("first"), *partly_started("second", **spec)]
    assert cause_of("first-1", cluster).get("code") != "Deadlock"


@pytest.mark.parametrize(("policy", "verdict"), [("Always", "no"), ("Never", "yes"), ("OnFailure", "yes")])
def test_pod_that_ends_frees_its_node_for_the_next_sync_wave(policy, verdict):
    wave = {"annotations": {"argocd.argoproj.io/sync-wave": "-1"}}
    first = patched(m.pod("first", m.pod_spec(3000, restartPolicy=policy)), metadata=wave)
    case = Case("simulate", [m.node("a1"), *app("api", "a1")], [first, m.pod("second", m.pod_spec(3000))])
    assert case.report()["verdict"] == verdict


@pytest.fixture
def detected(monkeypatch):
    """The `TooFewDomains` causes, whose counts a report has only in a sentence."""
    causes = []

    def record(**fields):
        causes.append(TooFewDomains(**fields))
        return causes[-1]

    monkeypatch.setattr("kschedctl.diagnosis.causes.pods.other_pods.TooFewDomains", record)
    return causes


TERM = {"labelSelector": m.selector("web"), "topologyKey": m.ZONE}
ONE_PER_ZONE = {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}}
NODES = [m.node("a1", "a"), m.node("b1", "b"), m.node("a2", "a"), m.node("b2", "b")]


@pytest.mark.parametrize("node_count", [2, 3, 4])
def test_too_few_zones_are_counted_whatever_the_number_of_nodes(detected, node_count):
    cause_of("web-5d4f-2", [*NODES[:node_count], *app("web", "a1", "b1", "", pod=ONE_PER_ZONE)])
    cause = detected[-1]
    assert (cause.needed, cause.values) == (3, ["a", "b"])
    assert m.HOSTNAME not in cause.hint()


@pytest.mark.parametrize(("replicas", "needed"), [(2, set()), (3, {3})])
def test_as_many_zones_as_replicas_are_not_too_few(detected, replicas, needed):
    deployment, *others = app("web", "a1", "b1", "", pod=ONE_PER_ZONE)
    cause_of("web-5d4f-2", [*NODES, patched(deployment, spec={"replicas": replicas}), *others])
    assert {cause.needed for cause in detected} == needed


@pytest.mark.parametrize(("min_domains", "needed"), [(2, set()), (3, {3})])
def test_as_many_zones_as_min_domains_are_not_too_few(detected, min_domains, needed):
    cause_of("web-5d4f-2", [*NODES, *app("web", "a1", "b1", "", pod=m.zone_spread("web", minDomains=min_domains))])
    assert {cause.needed for cause in detected} == needed
