"""An invalid request gets an error that says why, from Python as from the command line."""

import pytest

import kschedctl
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions, TieBreak
from kschedctl.simulation.modes import EffectsModel, FailMode
from kschedctl.whatif.risks.effects import RiskEffect
from tests.support import manifests as m
from tests.support.pull_requests import app, deploy, key, write

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.mark.parametrize("change", [lambda n: kschedctl.Scale(key("web"), n), lambda n: kschedctl.AddNode(n, "a1")])
def test_count_must_not_be_negative(change):
    deploy([app("web")])
    cluster = kschedctl.Cluster.load("cluster.json")

    assert kschedctl.simulate(cluster, kschedctl.SimulationQuestion(changes=[change(0)])).verdict == "yes"
    with pytest.raises(kschedctl.KschedError):
        kschedctl.simulate(cluster, kschedctl.SimulationQuestion(changes=[change(-1)]))


@pytest.mark.parametrize("arguments", [("running.yaml", "--max-age=1d"), ("absent.yaml",)])
def test_quiet_gate_still_prints_its_error(run, arguments):
    deploy([])
    done = run("gate", "-q", "-c", "cluster.json", "-f", *arguments)

    assert (done.code, done.err.count("error: ")) == (2, 1)


@pytest.mark.parametrize(
    "change", [lambda mode: kschedctl.FailDomain(m.ZONE, "a", mode), lambda mode: kschedctl.RemoveNode("a1", mode)]
)
def test_fail_mode_may_be_a_string(change):
    deploy([m.stateful_set("db", 2, m.pod_spec(1500), zonal=False)])
    cluster = kschedctl.Cluster.load("cluster.json")
    questions = [kschedctl.SimulationQuestion(changes=[change(mode)]) for mode in ("gone", "unreachable")]

    assert [kschedctl.simulate(cluster, question).verdict for question in questions] == ["yes", "no"]


@pytest.mark.parametrize("command", ["simulate", "gate", "drain a1"])
def test_unread_subdirectory_can_be_read_as_advised(run, command):
    deploy([])
    write("release/web.yaml", [app("web")])
    write("release/more/big.yaml", [app("big", 1, 9000)])
    arguments = (*command.split(), "-f", "release", "-c", "cluster.json")

    assert [run(*arguments, *flags).code for flags in ([], ["-R"])] == [2, 1]


@pytest.mark.parametrize(
    ("options", "field", "member"),
    [
        (kschedctl.SimulationQuestion, "rollout", kschedctl.RolloutMode.RECREATE),
        (kschedctl.SimulationQuestion, "effects", EffectsModel.IMMEDIATE),
        (kschedctl.PlanQuestion, "fail_mode", FailMode.UNREACHABLE),
        (kschedctl.ConsolidationQuestion, "fail_mode", FailMode.UNREACHABLE),
        (kschedctl.CheckQuestion, "fail_mode", FailMode.GONE),
        (kschedctl.CheckQuestion, "fail_on", RiskEffect.DEGRADED),
        (SchedulingOptions, "tie_break", TieBreak.UPSTREAM),
    ],
)
def test_choice_may_be_a_string_but_must_exist(options, field, member):
    assert getattr(options(**{field: member.value}), field) is member
    with pytest.raises(kschedctl.KschedError):
        options(**{field: "nope"})


def test_change_with_an_unknown_mode_is_refused():
    deploy([])
    question = kschedctl.SimulationQuestion(changes=[kschedctl.RemoveNode("a1", "nope")])

    with pytest.raises(kschedctl.KschedError):
        kschedctl.simulate(kschedctl.Cluster.load("cluster.json"), question)
