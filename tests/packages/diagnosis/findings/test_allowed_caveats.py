"""Allowed caveats, and the comparison with the messages of the cluster's own scheduler."""

import pytest

from kschedctl.sources.snapshots.snapshot import API_VERSION, KIND
from tests.support import cli
from tests.support.builders import node, pod
from tests.support.own_formats import VERSION, caveats, scenario

HEALTHY = [node("n1"), pod("dns", "n1")]
OLD = {"apiVersion": API_VERSION, "kind": KIND, "kubernetesVersion": "v1.30.5-eks-113cf36", "items": HEALTHY}
ALL = {"schedulable": "all"}
ENFORCED = "node(s) didn't match scheduler-enforced node affinity"


@pytest.mark.parametrize(("cpu", "verdict"), [("1", "yes"), ("9", "no")])
@pytest.mark.parametrize("command", ["explain", "simulate", "capacity", "gate gate.json"])
def test_allow_caveat_lets_an_unknown_version_pass(ask, command, cpu, verdict):
    line = f"{command} -f web.json -c cluster.json"
    _, report = ask(f"{line} --allow-caveat no-pods", cluster=OLD, web=pod("web", cpu=cpu), gate=scenario(ALL))
    assert report["verdict"] == ("unknown" if verdict == "yes" else "no")
    assert ask(f"{line} --allow-caveat unknown-version")[1]["verdict"] == verdict


def sweep_of(*files, **fields):
    return VERSION | {"kind": "Sweep", "axes": [{"name": "case", "scenarios": files}]} | fields


@pytest.mark.parametrize("command", ["gate a.json b.json", "sweep sweep.json", "simulate --scenario b.json"])
@pytest.mark.usefixtures("certain_answers")
def test_allow_caveats_applies_only_to_its_own_scenario(ask, command):
    strict = scenario(ALL, cluster="old.json", metadata={"name": "b"})
    lenient = strict | {"allowCaveats": ["unknown-version"]}
    files = {"cluster": HEALTHY, "old": OLD, "sweep": sweep_of("a.json", "b.json"), "a": lenient | VERSION}
    line = f"{command} -c cluster.json"
    with pytest.raises(cli.NoAnswerError, match="--allow-caveat unknown-version"):
        ask(line, b=strict, **files)
    assert ask(line, b=lenient)[0] == 0
    with pytest.raises(cli.NoAnswerError):
        ask(f"{command} -c cluster.json", b=strict | {"allowCaveats": ["typo"]})


@pytest.mark.usefixtures("certain_answers")
def test_sweep_allows_a_caveat_for_all_scenarios(ask):
    files = {
        "cluster": OLD,
        "a": scenario(ALL),
        "sweep": sweep_of("a.json", allowCaveats=["unknown-version"]),
    }
    assert ask("sweep sweep.json -c cluster.json", **files)[0] == 0


def test_unknown_allow_caveat_id_suggests_a_similar_one(ask):
    with pytest.raises(cli.NoAnswerError, match="mean no-pods"):
        ask("simulate -c cluster.json --allow-caveat no-pod", cluster=HEALTHY)


def pending(reason, name="stuck", **spec):
    message = f"0/7 nodes are available: 7 {reason}. no new claims to deallocate, preemption: not eligible."
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    return pod(name, **spec) | {"status": {"phase": "Pending", "conditions": [condition]}}


@pytest.mark.parametrize("command", ["explain", "simulate", "capacity"])
@pytest.mark.parametrize(
    ("stuck", "differs"),
    [
        (pending(ENFORCED), True),
        (pending("node(s) didn't match pod topology spread constraints"), True),
        (pending("cannot align container"), True),
        (pending(ENFORCED, schedulerName="other"), False),
        (pending("Insufficient cpu"), False),
        (pending("pod level request for cpu is insufficient to cover the aggregated container"), False),
        (pending("node(s) had untolerated taint {a: b}"), False),
        (pending("node(s) had volume node affinity conflict"), False),
    ],
)
def test_real_event_from_an_unmodeled_plugin_adds_a_caveat(ask, command, stuck, differs):
    report = ask(f"{command} -f web.json -c cluster.json", cluster=[*HEALTHY, stuck], web=pod("web", cpu="1"))[1]
    assert ("scheduler-differs" in caveats(report)) is differs


@pytest.mark.usefixtures("certain_answers")
def test_matching_scheduler_config_removes_the_scheduler_differs_caveat(ask):
    terms = {"nodeSelectorTerms": [{"matchExpressions": [{"key": "pool", "operator": "Exists"}]}]}
    args = {"addedAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    config = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    config["profiles"] = [{"pluginConfig": [{"name": "NodeAffinity", "args": args}]}]
    line = "explain pod/stuck -c cluster.json --scheduler-config config.json"
    assert ask(line, cluster=[*HEALTHY, pending(ENFORCED)], config=config)[0] == 1


def test_disagreements_with_real_scheduler_events_are_reported(ask):
    cluster = [*HEALTHY, pending("Insufficient cpu", cpu="9"), pending("Too many pods", "fits"), pod("new")]
    report = ask("snapshot info cluster.json", cluster=cluster)[1]
    assert report["selfCheck"] == {"compared": 2, "same": 1, "different": ["default/fits"]}
    assert "7 Too many pods" in " ".join(cli.run("explain", "pod/fits", "-c", "cluster.json").stdout.split())
