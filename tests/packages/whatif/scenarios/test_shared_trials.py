"""A trial that is taken from another cluster has the outcome that this cluster's own trial would have."""

import random

import pytest
from msgspec.structs import replace

import kschedctl
from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.operations.simulate.api import SimulationQuestion, scheduling_options, simulation_spec
from kschedctl.parallel.side_results import collecting
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.state.timing import NeedsTiming, Timing
from kschedctl.whatif.manifests import load_manifests
from kschedctl.whatif.orders import Question, attempts, numbered_order
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.scenarios.change_reach import ChangeReach
from kschedctl.whatif.scenarios.impact import Impact
from kschedctl.whatif.scenarios.loss_trials import LossTrials
from kschedctl.whatif.scenarios.shared_trials import SharedTrials
from kschedctl.whatif.simulate import simulate
from tests.support import manifests as m
from tests.support.pull_requests import app, deploy, job, resource, write

NODES = [m.node("a1", "a"), m.node("a2", "a"), m.node("b1", "b"), m.node("batch1", "b", tainted=True)]
ON_BATCH = {"nodeSelector": {"pool": "batch"}, "tolerations": [m.POOL_TAINT]}
ACCOUNT = m.manifest("v1", "ServiceAccount", "web", m.NAMESPACE)


def autoscaler(maximum):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    return resource("autoscaling/v2", "HorizontalPodAutoscaler", "web", scaleTargetRef=target, maxReplicas=maximum)


def nightly(cpu, *, suspend):
    template = {"spec": job("nightly", m.pod_spec(cpu))["spec"]}
    return resource("batch/v1", "CronJob", "nightly", schedule="@daily", jobTemplate=template, suspend=suspend)


def apart_from(name):
    term = {"labelSelector": m.selector(name), "topologyKey": m.ZONE}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def revisions(rng):
    """Return a base revision by name, and some edits of it. Most of those move no pod."""
    sizes = {name: (rng.randint(2, 3), rng.choice((600, 900, 1200))) for name in ("web", "api", "jobs")}
    used = sum(count * cpu for count, cpu in sizes.values()) + 1000
    base = {
        "class": m.priority_class("high", 100),
        "account": ACCOUNT,
        "web": app("web", *sizes["web"], serviceAccountName="web"),
        "api": app("api", *sizes["api"], priorityClassName="high"),
        "jobs": app("jobs", *sizes["jobs"]),
        "shy": app("shy", 1, 500, **apart_from("batch")),
        "batch": app("batch", 1, 500, **ON_BATCH),
        "quota": m.quota({"requests.cpu": f"{used + 3000}m", "count/pods": "30"}),
        "hpa": autoscaler(5),
        "nightly": nightly(100, suspend=True),
    }
    limits = [{"type": "Container", "max": {"cpu": "800m"}}]
    edits = {
        "higher quota": {"quota": m.quota({"requests.cpu": "99", "count/pods": "99"})},
        "full quota": {"quota": m.quota({"requests.cpu": f"{used}m", "count/pods": "30"})},
        "exceeded quota": {"quota": m.quota({"requests.cpu": f"{used - 1000}m", "count/pods": "30"})},
        "few pods": {"quota": m.quota({"requests.cpu": "99", "count/pods": str(rng.randint(8, 12))})},
        "autoscaler": {"hpa": autoscaler(9)},
        "idle CronJob": {"nightly": nightly(900, suspend=True)},
        "running CronJob": {"nightly": nightly(900, suspend=False)},
        "other pool": {"batch": app("batch", 0, 500, **ON_BATCH)},
        "LimitRange": {"limits": resource("v1", "LimitRange", "bounds", limits=limits)},
        "ServiceAccount": {"account": m.manifest("v1", "ServiceAccount", "other", m.NAMESPACE)},
        "PDB": {"pdb": m.pdb("jobs", maxUnavailable=0)},
        "priority": {"class": m.priority_class("high", 100, preemptionPolicy="Never")},
        "restart": {"jobs": app("jobs", *sizes["jobs"], image="example.com/app:2")},
        "growth": {"jobs": app("jobs", sizes["jobs"][0] + 1, sizes["jobs"][1])},
    }
    return base, edits


class Everywhere(ChangeReach):
    spared_nodes = frozenset()


@pytest.mark.campaign
@pytest.mark.parametrize("seed", range(2, 38))
def test_shared_trials_equal_own_trials_in_more_clusters(in_tmp_path, seed):
    test_shared_trials_equal_own_trials(in_tmp_path, seed)


@pytest.mark.parametrize("seed", range(2))
def test_shared_trials_equal_own_trials(in_tmp_path, seed):
    rng = random.Random(seed)
    base, edits = revisions(rng)
    deploy(list(base.values()), NODES)
    cluster = kschedctl.Cluster.load("cluster.json")
    options = scheduling_options(cluster, SimulationQuestion())
    order = numbered_order(options, rng.randint(1, 9))
    tolerance = FailureTolerance(nodes=1, mode=(FailMode.GONE, FailMode.UNREACHABLE)[seed % 2])

    def settled(edit):
        manifests = load_manifests([write("release.yaml", list((base | edit).values()))])
        spec = simulation_spec(SimulationQuestion(), manifests)
        (attempt,) = attempts(Question(), cluster.session, options, spec, [order])
        return attempt.result

    results = {name: settled(edit) for name, edit in {"base": {}, **edits}.items()}
    reach = Everywhere(Impact(results["base"], results["base"]))
    shared = SharedTrials()
    takers = set()
    outcomes = []
    for name, result in results.items():
        known = shared.of(result, tolerance)
        general = LossTrials(result.simulator, tolerance, reach)
        sharing = LossTrials(result.simulator, tolerance, reach, known)
        takers.update(name for loss in general.losses if known.find((loss, 0)))
        outcomes.append({loss: general.outcome(loss) for loss in general.losses})

        assert {loss: sharing.outcome(loss, seeks_proof=False) for loss in general.losses} == outcomes[-1], name
    unread = {"higher quota", "autoscaler", "idle CronJob"}
    assert unread <= takers <= unread | {"full quota", "exceeded quota", "few pods"}
    assert outcomes[list(results).index("exceeded quota")] != outcomes[0]


def test_shared_trial_reports_the_same_waits_and_only_on_the_same_clock(in_tmp_path):
    slow = app("slow", 3, 3000, terminationGracePeriodSeconds=3600)
    manifests = [m.priority_class("high", 100), app("api", 1, 1500, priorityClassName="high"), slow]
    deploy(manifests, [m.node("a1", "a", 4500), m.node("a2", "a"), m.node("b1", "b")])
    session = kschedctl.Cluster.load("cluster.json").session
    release = load_manifests([write("release.yaml", manifests)])
    tolerance = FailureTolerance(nodes=1)
    shared = SharedTrials()

    def reported(timing, *, is_baseline=False):
        """Return whether the trial was known, and what it has reported."""
        loaded = LoadedCluster(session.objects, timing=timing)
        own_session = session.with_autoscaling(replace(session.autoscaling, loaded=loaded))
        spec = simulation_spec(SimulationQuestion(), replace(release, is_baseline=is_baseline))
        result = simulate(own_session, session.scheduler.options, spec)
        known = shared.of(result, tolerance)
        is_known = known.find((("a1",), 0)) is not None
        with collecting() as side_results:
            LossTrials(result.simulator, tolerance, Everywhere(Impact(result, result)), known).outcome(("a1",))
        return is_known, side_results

    timing = Timing(has_trials=True)

    assert reported(None) == (False, [NeedsTiming(is_trial=True)])
    assert reported(None) == (True, [NeedsTiming(is_trial=True)])
    assert reported(None, is_baseline=True) == (True, [])
    assert reported(timing, is_baseline=True) == (False, [])
    is_known, waits = reported(timing)
    assert (is_known, [wait.workload.name for wait in waits]) == (False, ["api"])
    assert reported(timing) == (True, waits)
