"""One order of events shows a shortage. `check` derives from it who else may suffer."""

import pytest

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.objects.well_known import ACCEPT_RISKS
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.order import EventOrder
from kschedctl.whatif.risks.effects import DisruptionKind, RiskEffect
from kschedctl.whatif.risks.search import RiskSearch, pods_by_workload
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support import manifests as m
from tests.support.builders import session
from tests.support.cases import Case, parsed
from tests.support.check_clusters import annotated, app, crowded, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

HIGH = {"priorityClassName": "high", "priority": 10}
LOW = {"priorityClassName": "low", "priority": -1}


def singles(names, node="lost", cpu=1000, pod=None):
    return [obj for name in names for obj in app(name, node, cpu=cpu, pod=pod)]


def checked(room, *objects, options="", **files):
    nodes = [m.node("lost", cpu=16000), m.node("left", cpu=room)]
    cluster = [*nodes, m.priority_class("high", 10), m.priority_class("low", -1), *objects]
    return Case(f"check --orders 1 {options}", cluster, **files).run("--no-fixes")


def victims(result, effect="down"):
    risks = (risk for risk in result.report["risks"] if (risk["event"], risk["effect"]) == ("node-loss", effect))
    return {risk["workload"]["name"]: risk["likelihood"] for risk in risks}


@pytest.mark.parametrize(
    ("room", "expected", "exit_code"),
    [
        (500, dict.fromkeys("abcd", "certain"), 1),
        (1000, dict.fromkeys("abcd", "likely"), 1),
        (3000, dict.fromkeys("abc", "possible") | {"d": "likely"}, 1),
        (4000, {}, 0),
    ],
)
def test_likelihood_follows_the_share_that_stays_pending(room, expected, exit_code):
    result = checked(room, *singles("abcd"))
    assert (victims(result), result.exit_code) == (expected, exit_code)


@pytest.mark.parametrize(("room", "verdict"), [(1000, "no"), (3000, "unknown")])
@pytest.mark.parametrize("name", "ad")
def test_first_and_last_workload_get_the_same_verdict(name, room, verdict):
    assert checked(room, *singles("abcd"), options=f"-l app={name}").report["verdict"] == verdict


@pytest.mark.parametrize(
    "twin",
    [
        singles("a", pod=HIGH),
        singles("a", cpu=0),
        app("a", "lost", "left", cpu=500),
        [m.node("own", tainted=True), *singles("a", pod={"tolerations": [m.POOL_TAINT]})],
    ],
    ids=["higher priority", "no request", "replica elsewhere", "room elsewhere"],
)
def test_workload_that_cannot_go_down_passes_beside_a_shortage(twin):
    assert checked(2000, *twin, *singles("bcd"), options="-l app=a").exit_code == 0


def test_pod_that_fits_in_no_order_takes_no_room():
    assert victims(checked(2000, *singles("ab"), *singles("z", cpu=3000))) == {"z": "certain"}


def test_workload_loses_no_more_than_is_lacking():
    result = checked(3000, *app("a", *["lost"] * 3, cpu=1000), *singles("z"))
    assert (set(victims(result)), set(victims(result, "degraded"))) == ({"z"}, {"a"})


def test_victim_of_a_higher_priority_is_certain():
    assert victims(checked(2000, *singles("ab", pod=HIGH), *singles("z"))) == {"z": "certain"}


def test_any_pod_of_a_lower_priority_may_be_preempted():
    found = victims(checked(2000, *singles("a"), *singles("yz", "left", pod=LOW)))
    assert (set(found), set(found.values())) == ({"y", "z"}, {"likely", "possible"})


def test_daemon_set_is_not_short_of_the_lost_nodes_pod():
    agent = running(m.workload("DaemonSet", "agent", m.pod_spec(1000)), "lost", "left", "third")
    result = checked(
        2000, m.node("third", cpu=2000), *agent, *app("z", "left", "third", cpu=1000), *singles("a", pod=HIGH)
    )
    assert victims(result, "degraded")["agent"] != "certain"


def test_accepted_victim_does_not_stand_for_the_others():
    workload, *rest = singles("d")
    accepted = annotated(workload, annotations={ACCEPT_RISKS: "all"})
    assert checked(3000, *singles("abc"), accepted, *rest, *singles("e")).exit_code == 1


@pytest.mark.parametrize(("room", "exit_code"), [(3000, 0), (500, 1)])
def test_possible_risk_of_a_baseline_excuses_no_certain_one(room, exit_code):
    baseline = checked(3000, *singles("abcd")).report
    assert checked(room, *singles("abcd"), options="--baseline old.json", old=baseline).exit_code == exit_code


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(60))
def test_no_order_avoids_a_certain_effect(seed):
    simulator = simulate(session(parsed(*crowded(seed))), SchedulingOptions(), SimulationSpec()).simulator
    pods = pods_by_workload(simulator.api_state)
    search = RiskSearch(simulator, pods, lambda *call: dict.fromkeys(call[2], ""), {}, FailMode.GONE, orders=1)
    for impact in list(search.impacts(DisruptionKind.ZONE_LOSS)):
        for order in range(1, 12) if impact.likelihood == "certain" and impact.effect != "interrupted" else ():
            with simulator.fork() as fork:
                fork.api_state.order = EventOrder(order)
                lost = sum(pod.workload == impact.workload for pod in impact.disruption.simulate(fork).unscheduled)
            assert lost >= (len(pods[impact.workload]) if impact.effect is RiskEffect.DOWN else 1), (impact, order)


def bystander(cpu, replicas):
    """Return a full node, on which a displaced pod of 1 cpu must preempt `filler` or `bystander`."""
    filler = app("filler", "left", cpu=4000 - cpu * replicas)
    return [*app("urgent", "lost", cpu=1000, pod=HIGH), *filler, *app("bystander", *["left"] * replicas, cpu=cpu)]


@pytest.mark.parametrize(("cpu", "is_named"), [(0, False), (100, True)])
def test_pod_that_frees_nothing_of_what_is_lacking_is_no_victim(cpu, is_named):
    assert ("bystander" in victims(checked(4000, *bystander(cpu, 1)))) == is_named


@pytest.mark.parametrize(("replicas", "may_be_down"), [(1, True), (3, False)])
def test_workload_is_down_only_if_the_shortage_covers_all_its_pods(replicas, may_be_down):
    fillers = [obj for index in range(4 - replicas) for obj in app(f"filler-{index}", "left", cpu=1000)]
    pods = [*app("urgent", "lost", cpu=1000, pod=HIGH), *app("bystander", *["left"] * replicas, cpu=1000), *fillers]
    result = checked(4000, *pods)

    assert ("bystander" in victims(result)) == may_be_down
    assert "bystander" in victims(result) | victims(result, "degraded")
