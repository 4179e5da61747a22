"""References, selectors, global options, durations and -k work as kubectl users expect."""

import json
import math
import shlex
from pathlib import Path

import pytest
import yaml

from commands.durations import parse_seconds, parse_timeout
from tests.support.builders import node, pod

CLUSTER = ("-c", "cluster.yaml")
STATIC_POD = "proxy-ip-10-42-14-22.eu-west-1.compute.internal"


def labeled_pod(name, namespace, app, **spec):
    manifest = pod(name, namespace=namespace)
    manifest["metadata"]["labels"] = {"app": app}
    manifest["spec"].update(spec)
    return manifest


@pytest.fixture(autouse=True)
def cluster(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    template = {"metadata": {"labels": {"app": "api"}}, "spec": pod("api")["spec"]}
    deployment = {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "api", "namespace": "shop"},
        "spec": {"selector": {"matchLabels": {"app": "api"}}, "template": template},
        "status": {"observedGeneration": 1},
    }
    pods = [
        labeled_pod("web-1", "shop", "web"),
        labeled_pod("web-2", "shop", "web", nodeName="n1"),
        labeled_pod("report", "jobs", "web"),
        labeled_pod(STATIC_POD, "default", "proxy", nodeName="n1"),
    ]
    Path("cluster.yaml").write_text(yaml.safe_dump_all([node("n1"), deployment, *pods]))


@pytest.mark.parametrize("command", ["explain", "preempt", "capacity"])
@pytest.mark.parametrize(
    ("short", "full"),
    [
        ("web-1 -n shop", "pod/web-1 -n shop"),
        ("shop/web-1", "pod/web-1 -n shop"),
        ("shop/web-1 -n other", "pod/web-1 -n shop"),
        ("shop/Pod/web-1", "pod/web-1 -n shop"),
        ("shop/Deployment/api", "deploy/api -n shop"),
        ("Deployment shop/api", "deploy/api -n shop"),
        ("jobs/report", "pod/report -n jobs"),
        (STATIC_POD, f"pod/{STATIC_POD}"),
    ],
)
@pytest.mark.rotates("command")
def test_short_and_full_pod_references_are_equivalent(run, command, short, full):
    result = run(command, *short.split(), *CLUSTER)
    assert result.code == 0
    assert result == run(command, *full.split(), *CLUSTER)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("web-1", "Did you mean shop/pod/web-1?"),
        ("api -n shop", "Did you mean shop/deployment/api?"),
        ("shop/web-11", "Did you mean web-1"),
        ("deploy/web.yaml", "no such file or directory"),
        ("-l app=db", "no pods match 'app=db'"),
        ("-l app=proxy -n shop", "Use -A"),
        ("-l app=web web-1", "cannot be combined"),
    ],
)
def test_invalid_pod_reference_or_selector_exits_2(run, arguments, message):
    result = run("explain", *arguments.split(), *CLUSTER)
    assert (result.code, result.out) == (2, "")
    assert message in result.err


@pytest.mark.parametrize("command", ["explain", "preempt", "explain --kubernetes-version 1.36,1.37"])
@pytest.mark.parametrize(
    ("arguments", "names"),
    [
        ("-l app=web", {"web-1", "report"}),
        ("pods -l app=web -n shop", {"web-1"}),
        ("-l app=web -n shop -A", {"web-1", "report"}),
        ("-l app!=web", {STATIC_POD}),
    ],
)
def test_selector_prefers_pending_pods(run, command, arguments, names):
    report = json.loads(run(*command.split(), *arguments.split(), *CLUSTER, "-o", "json").out)
    assert {item["pod"]["name"] for item in report.get("items", [report])} == names


@pytest.mark.parametrize("options", ["-n shop", "-nshop", "-n=shop", "--namespace=shop --timeout 5m"])
def test_global_options_may_precede_the_command(run, options):
    result = run(*options.split(), *CLUSTER, "explain", "web-1")
    assert result.code == 0
    assert result == run("explain", "web-1", "-n", "shop", *CLUSTER)


def test_global_options_reach_nested_commands(run):
    assert "missing.conf" in run("--kubeconfig", "missing.conf", "snapshot", "take", "-o", "s.json").err


@pytest.mark.parametrize("arguments", ["-n", "-n explain"])
def test_global_options_need_a_command(run, arguments):
    result = run(*arguments.split())
    assert result.code == 2
    assert "missing command" in result.err


def test_go_durations_and_plain_seconds_are_parsed():
    assert [parse_seconds(text) for text in ("90", "1.5", "1h30m", "500ms", "0")] == [90, 1.5, 5400, 0.5, 0]
    assert parse_timeout("0s") == math.inf


@pytest.mark.parametrize("flag", ["--timeout", "--until"])
@pytest.mark.parametrize("value", ["5m", "300", "5d", "-1s", "nan", ""])
def test_time_flags_accept_only_valid_durations(run, flag, value):
    result = run("simulate", "--queue", "replay", f"{flag}={value}", *CLUSTER)
    valid = value in ("5m", "300")
    assert (result.code, "expected a duration" in result.err) == ((0, False) if valid else (2, True))


@pytest.fixture
def install(tmp_path, monkeypatch):
    """Put a shell script on an otherwise empty PATH."""
    monkeypatch.setenv("PATH", str(tmp_path))
    Path("prod").mkdir()

    def write(name, body):
        Path(name).write_text(f"#!/bin/sh\n{body}\n")
        Path(name).chmod(0o755)

    return write


UNSCHEDULABLE = json.dumps(labeled_pod("rendered", "shop", "new", nodeSelector={"disk": "ssd"}))
SCENARIO = {
    "apiVersion": "kschedctl.dev/v1alpha1",
    "kind": "Scenario",
    "metadata": {"name": "release"},
    "expectations": {"maxPending": 0},
}


@pytest.mark.parametrize(
    "command",
    [
        "explain",
        "preempt",
        "simulate",
        "capacity",
        "gate -",
        "plan --shrink",
        "compare --label 'n1 disk=ssd'",
    ],
)
def test_kustomize_output_is_read_like_a_file(run, install, command):
    install("kustomize", f"echo \"$@\" >> calls; echo '{UNSCHEDULABLE}'")
    install("kubectl", "exit 1")
    Path("pod.json").write_text(UNSCHEDULABLE)
    rendered, from_file = (
        run(*shlex.split(command), *source, *CLUSTER, "-o", "json", stdin=json.dumps(SCENARIO).encode())
        for source in (("-k", "prod"), ("-f", "pod.json"))
    )
    assert rendered.code == from_file.code != 2
    assert "rendered" in rendered.out
    assert "-f kustomize:" not in rendered.out
    assert Path("calls").read_text() == f"build {Path('prod').absolute()}\n"


def test_kubectl_renders_if_kustomize_is_missing(run, install):
    install("kubectl", f"echo \"$1: bases is deprecated\" >&2; echo '{UNSCHEDULABLE}'")
    result = run("explain", "-k", "prod", "-c", "-", stdin=Path("cluster.yaml").read_bytes())
    assert (result.code, result.err) == (1, "kubectl: kustomize: bases is deprecated\n")


@pytest.mark.parametrize(
    ("body", "directory", "message"),
    [
        (None, "prod", "requires kustomize or kubectl"),
        ("exit 0", "staging", "not a directory"),
        ("exit 0", "prod", "kustomize:prod"),
        ("echo 'a: ['", "prod", "kustomize:prod, line"),
        (
            f"echo '{UNSCHEDULABLE}'; echo no base >&2; exit 1",
            "prod",
            "kustomize: no base",
        ),
    ],
)
def test_failed_or_empty_kustomize_build_is_an_error(run, install, body, directory, message):
    if body:
        install("kustomize", body)
    result = run("simulate", "-k", directory, *CLUSTER)
    assert (result.code, result.out) == (2, "")
    assert message in result.err
