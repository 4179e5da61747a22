"""The figures of `summary` cover the whole input, in the same way for every command."""

import json
from pathlib import Path

import pytest

import kschedctl
from tests.support import cli
from tests.support import manifests as m

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CLUSTER = [m.node("n1", cpu=8000), m.pod("db", m.pod_spec(4000, nodeName="n1")), m.priority_class("high", 1000)]
POD_COMMANDS = ["explain", "preempt"]
COMMANDS = [*POD_COMMANDS, "simulate", "gate"]


def release(*replicas, cpu, **fields):
    return [m.deployment(f"app{index}", count, m.pod_spec(cpu, **fields)) for index, count in enumerate(replicas)]


def ask(command, manifests, *flags, cluster=CLUSTER):
    return cli.ask_json(f"{command} --no-fixes", cluster, manifests, *flags, exit_codes=cli.ANY_VERDICT)


def counts(result):
    summary = result.report["summary"]
    return summary["wanted"], summary["scheduled"], summary["pending"]


@pytest.mark.parametrize("replicas", [(2,), (1, 1)])
@pytest.mark.parametrize("command", COMMANDS)
def test_victim_of_the_second_pod_is_listed(command, replicas):
    result = ask(command, release(*replicas, cpu=3000, priorityClassName="high"), "-q")

    assert counts(result) == (2, 2, 0)
    assert result.report["summary"]["victims"] == ["shop/db"]
    assert result.report["summary"]["nodes"] == ["n1"]


@pytest.mark.parametrize("replicas", [(2,), (1, 1)])
@pytest.mark.parametrize("command", COMMANDS)
def test_pods_that_would_each_take_the_same_victim_have_two(command, replicas):
    cluster = [*CLUSTER, m.pod("cache", m.pod_spec(4000, nodeName="n1"))]

    result = ask(command, release(*replicas, cpu=3000, priorityClassName="high"), cluster=cluster)

    assert result.report["summary"]["victims"] == ["shop/cache", "shop/db"]


@pytest.mark.parametrize("flags", [(), ("-q",), ("-o", "wide"), ("-o", "markdown")])
@pytest.mark.parametrize("command", POD_COMMANDS)
def test_every_view_names_the_victim_of_two_workloads(command, flags):
    assert "shop/db" in cli.ask(command, CLUSTER, release(1, 1, cpu=3000, priorityClassName="high"), *flags).text


@pytest.mark.parametrize("command", POD_COMMANDS)
@pytest.mark.parametrize(
    "build",
    [lambda cpu: release(1, 1, 1, cpu=cpu), lambda cpu: [m.pod(name, m.pod_spec(cpu)) for name in "abc"]],
    ids=["deployments", "pods"],
)
def test_workloads_that_fit_only_alone_fail(command, build):
    tight = ask(command, build(3000))

    assert (tight.exit_code, tight.report["verdict"], counts(tight)) == (1, "no", (3, 1, 2))
    assert "2 pods" in tight.report["summary"]["headline"]
    assert ask(command, build(3000), "--allow-caveat=replicas-do-not-fit").exit_code == 0

    healthy = ask(command, build(1000))
    assert (healthy.exit_code, healthy.report["verdict"], counts(healthy)) == (0, "yes", (3, 3, 0))


@pytest.mark.parametrize("command", POD_COMMANDS)
def test_workloads_that_exceed_a_quota_only_together_fail(command):
    result = ask(command, release(1, 1, cpu=100), cluster=[*CLUSTER, m.quota({"pods": "2"})])

    assert (result.report["verdict"], counts(result)) == ("no", (2, 1, 1))


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("obstacles", [[], [m.quota({"pods": "1"})]], ids=["cpu", "quota"])
def test_headline_counts_the_pods_of_all_workloads(command, obstacles):
    result = ask(command, release(1, 8, 8, cpu=5000), cluster=[*CLUSTER, *obstacles])

    assert counts(result) == (17, 0, 17)
    assert "17 pods of 3 workloads" in result.report["summary"]["headline"]


@pytest.mark.parametrize("command", POD_COMMANDS)
def test_python_api_gives_the_same_summary(command):
    printed = ask(command, release(1, 1, cpu=3000, priorityClassName="high")).report["summary"]

    summary = kschedctl.summarize(*getattr(kschedctl, command)(kschedctl.Cluster.load("cluster.json"), "release.json"))

    assert (summary.headline, summary.victims) == (printed["headline"], printed["victims"])


def test_plan_lists_the_nodes_to_add():
    result = ask("plan", release(2, cpu=5000))

    assert counts(result) == (2, 2, 0)
    assert [new["count"] for new in result.report["summary"]["nodesToAdd"]] == [result.report["nodes"][0]["count"]]


def test_shrink_lists_the_nodes_of_the_safe_plan():
    report = ask("plan --shrink", release(2, cpu=500), cluster=[m.node(f"n{index}") for index in range(4)]).report

    assert report["summary"]["nodesToRemove"] == [node["name"] for node in report["nodes"]]
    assert 0 < len(report["nodes"]) < report["total"] - report["safety"]["minimum"]["nodes"]


@pytest.mark.parametrize("replicas", [(1,), (1, 1)])
def test_page_does_not_publish_a_saved_headline(replicas):
    report = ask("explain", release(*replicas, cpu=100)).report
    report["summary"]["headline"] = "x7Kq2 ..."
    Path("report.json").write_text(json.dumps(report))

    assert "x7Kq2" in cli.run("view", "report.json", "-o", "json").stdout
    assert "x7Kq2" not in cli.run("view", "report.json", "-o", "html").stdout
