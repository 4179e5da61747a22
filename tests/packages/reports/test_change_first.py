"""`gate` and `simulate` lead with the user's change, then with what is broken now, then with what could break."""

import pytest

from kschedctl.reports.gate.sentences import plain_title
from tests.support import cli, own_formats
from tests.support import manifests as m

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CLUSTER = [m.node("n1"), m.pod("db", m.pod_spec(2000, nodeName="n1")), m.priority_class("high", 1000)]


def abandoned(name):
    return m.pod(name, m.pod_spec(100, nodeSelector={"pool": "legacy"}))


def running(name, node, cpu=100):
    """Return a StatefulSet that can use only one node, and its pod."""
    spec = m.pod_spec(cpu, nodeSelector={m.HOSTNAME: node})
    pod = m.pod(name, spec | {"nodeName": node})
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": name, "uid": name, "controller": True}
    pod["metadata"] |= {"name": f"{name}-0", "ownerReferences": [owner]}
    return [m.stateful_set(name, 1, spec), pod]


def headline(command, cluster, release, **files):
    return cli.ask_json(f"{command} --no-fixes", cluster, release, **files).report["summary"]["headline"]


@pytest.mark.parametrize("name", ["aaa", "zzz"])
@pytest.mark.parametrize("command", ["simulate", "gate all.json"])
def test_failing_release_precedes_a_pod_that_was_already_pending(command, name):
    release = [m.deployment("web", 2, m.pod_spec(3000))]

    text = headline(command, [*CLUSTER, abandoned(name)], release, all=own_formats.scenario({"maxPending": 0}))

    assert "shop/web" in text
    assert name not in text


@pytest.mark.usefixtures("certain_answers")
def test_pod_that_was_already_pending_does_not_hide_the_victims_of_a_release():
    release = [m.deployment("web", 1, m.pod_spec(3000, priorityClassName="high"))]

    result = cli.ask("simulate --no-fixes", [*CLUSTER, abandoned("old"), m.pdb("x")], release)

    assert result.exit_code == 1
    assert result.text.startswith("✗ 1 pod of the manifests would be scheduled after preempting 1 pod")
    assert "shop/db" in result.text
    assert "shop/old" in result.text


@pytest.mark.parametrize("own", ["aaa", "zzz"])
def test_loss_of_the_released_workload_precedes_that_of_another(own):
    workloads = {"aaa": running("aaa", "n1"), "zzz": running("zzz", "n2")}
    cluster = [m.node("n1"), m.node("n2"), *workloads["aaa"], *workloads["zzz"]]

    text = headline("gate --survive nodes=1", cluster, workloads[own][:1])

    assert f"shop/{own}" in text
    assert "without this change" not in text


def test_gate_that_fails_only_for_others_says_so_and_leads_with_the_present():
    cluster = [m.node("n1"), m.node("n2"), *running("aaa", "n1", cpu=3900), *running("zzz", "n2", cpu=3900)]
    release = [m.deployment("web", 1, m.pod_spec(0))]

    text = headline("gate --survive nodes=1 --max-utilization cpu=80%", cluster, release)

    assert text.startswith("Even without this change")
    assert "80%" in text


@pytest.mark.parametrize("fail_mode", ["gone", "unreachable"])
def test_failing_gate_marks_each_expectation_in_plain_words(fail_mode):
    release = [m.deployment("web", 1, m.pod_spec(3000))]
    command = f"gate --no-fixes --max-utilization cpu=100% --survive nodes=1 --fail-mode {fail_mode}"
    expectations = cli.ask_json(command, CLUSTER, release).report["scenarios"][0]["expectations"]

    text = cli.ask(command, CLUSTER, release).text

    assert {item["passed"] for item in expectations} == {True, False}
    for item in expectations:
        title = plain_title(item["title"])
        assert (f"✓ {title}" if item["passed"] else f'✗ failed the check "{title}"') in text
        assert (title != item["title"]) == (item["rule"] in ("survives", "no-unread"))


def test_gate_leaves_its_only_failed_default_check_to_the_headline():
    text = cli.ask("gate --no-fixes", CLUSTER, [m.deployment("web", 1, m.pod_spec(3000))]).text

    assert (text.count("✗"), text.count("✓")) == (1, 0)


def test_replacement_that_is_preempted_too_has_its_own_name():
    spec = m.pod_spec(3000)
    old = m.pod("low", spec | {"nodeName": "n1"})
    old["metadata"]["ownerReferences"] = [
        {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "low", "uid": "low", "controller": True}
    ]
    cluster = [m.node("n1"), m.node("n2"), m.workload("ReplicaSet", "low", spec, replicas=1), old, CLUSTER[-1]]
    first = m.pod("first", m.pod_spec(3000, priorityClassName="high", nodeSelector={m.HOSTNAME: "n1"}))
    beside_first = {"labelSelector": m.selector("first"), "topologyKey": m.ZONE}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [beside_first]}}
    second = m.pod("second", m.pod_spec(3000, priorityClassName="high", affinity=affinity))

    evictions = cli.ask_json("simulate --no-fixes", cluster, [first, second]).report["evictions"]

    assert [victim["node"] for victim in evictions] == ["n1", "n2"]
    assert len({victim["pod"] for victim in evictions}) == 2
