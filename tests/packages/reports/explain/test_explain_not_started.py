"""A Pending pod that is already bound is a kubelet problem, not a scheduling problem."""

import json
from pathlib import Path

import pytest

from tests.support.builders import node, pod
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def waiting(name, reason):
    return [{"name": name, "state": {"waiting": {"reason": reason, "message": "private detail"}}}]


def stuck(name="web", phase="Pending", **status):
    status = {"phase": phase, "containerStatuses": waiting("main", "ImagePullBackOff"), **status}
    return pod(name, "n1", labels={"app": "web"}) | {"status": status}


def cluster(*pods):
    items = [node("n1", cordoned=True), *pods]
    write_list("cluster.json", items)
    return "cluster.json"


@pytest.mark.parametrize("target", [[], ["pod/web"], ["-l", "app=web"]])
@pytest.mark.parametrize("output", ["table", "markdown", "html"])
def test_container_waiting_reason_is_reported(run, target, output):
    result = run("explain", *target, "-c", cluster(stuck()), "-o", output)

    assert result.code == 1
    assert "default/web does not run: the kubelet cannot pull image" in result.out
    assert "on n1 shows ImagePullBackOff" in result.out
    assert output == "table" or "ImagePullBackOff (container main)" in result.out
    assert "No pending pods" not in result.out


@pytest.mark.parametrize("options", [[], ["--redact", "names"]])
def test_snapshot_keeps_waiting_reason_and_only_redaction_drops_its_message(run, options):
    assert run("snapshot", "convert", cluster(stuck()), "-o", "snapshot.json", *options).code == 0

    assert "ImagePullBackOff" in run("explain", "-c", "snapshot.json").out
    assert ("private detail" in Path("snapshot.json").read_text()) == (not options)


def test_failing_init_container_is_named(run):
    data = stuck(
        containerStatuses=waiting("main", "PodInitializing"),
        initContainerStatuses=waiting("migrate", "CrashLoopBackOff"),
    )

    report = json.loads(run("explain", "pod/web", "-c", cluster(data), "-o", "json").out)

    assert report["notStarted"]["containers"] == [{"name": "migrate", "reason": "CrashLoopBackOff", "init": True}]


def test_bound_pending_pods_are_listed_after_unschedulable_pods(run):
    result = run("explain", "-c", cluster(stuck("a"), stuck("b"), stuck("c", "Running"), pod("d")), "-o", "wide")

    assert result.code == 1
    assert result.out.rindex("✗ default/d is pending") < result.out.rindex("NOT STARTED")


@pytest.mark.parametrize("target", [[], ["pod/web"]])
def test_cordon_of_the_node_is_on_the_screen(run, target):
    assert "Node n1 is cordoned" in " ".join(run("explain", *target, "-c", cluster(stuck())).out.split())
