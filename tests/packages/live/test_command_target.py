"""Every printed command names the cluster that was read. Formats for CI name only its context."""

import json
import os
import re
from pathlib import Path

import pytest

from kschedctl.live.kubeconfig import files_of_variable
from kschedctl.reports.command_target import for_other_readers, with_context
from kschedctl.reports.diagnostic.steps import step_of
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.model import ClusterSummary
from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.fixture
def question(kubeconfig, monkeypatch):
    """The options for two workloads whose namespace must be created."""
    monkeypatch.setenv("COLUMNS", "1000")
    # The recorded nodes are not ready, and a search for their repair would take most of the time.
    spec = m.pod_spec(1, tolerations=[{"operator": "Exists"}])
    workloads = [m.workload("Deployment", name, spec, "orchard") for name in ("web", "api")]
    return "-f", write_list("release.json", workloads), "--kubeconfig", str(kubeconfig)


def options_of_commands(text):
    return set(re.findall(r"kubectl ((?:--\S+ \S+ )*)(?:create|get|patch) ", text))


@pytest.mark.parametrize("command", ["explain", "gate"])
@pytest.mark.parametrize("output", ["wide", "json"])
@pytest.mark.rotates("command")
def test_command_has_context_and_kubeconfig(question, kubeconfig, command, output):
    result = cli.run(command, *question, "-o", output, exit_codes=cli.ANY_VERDICT)
    assert options_of_commands(result.stdout) == {f"--context admin --kubeconfig {kubeconfig} "}


def test_formats_for_ci_have_only_the_context(question, kubeconfig):
    Path("report.json").write_text(cli.run("gate", *question, "-o", "json").stdout)
    for output in ("markdown", "github", "sarif", "junit", "html"):
        text = cli.run("view", "report.json", "-o", output).stdout
        assert options_of_commands(text) == {"--context admin "}
        assert str(kubeconfig) not in text


@pytest.mark.parametrize(("options", "shown"), [((), "(admin)"), (("--redact", "names"), "redacted")])
def test_screen_of_a_snapshot_says_where_its_names_are_from(kubeconfig, options, shown):
    cli.run("snapshot", "take", "--kubeconfig", str(kubeconfig), "-o", "prod.json", *options)
    assert shown in cli.run("simulate", "-c", "prod.json", "--no-fixes", exit_codes=cli.ANY_VERDICT).text


def write_snapshot(name, context):
    header = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "origin": {"context": context}}
    namespace = m.manifest("v1", "Namespace", "default")
    Path(name).write_text(json.dumps(header | {"items": [m.node("a1"), namespace]}))
    return write_list("release.json", [m.workload("Deployment", "web", m.pod_spec(1), "orchard")])


@pytest.mark.parametrize("command", ["explain", "simulate", "gate"])
@pytest.mark.parametrize("output", ["table", "json", "markdown"])
def test_command_from_a_snapshot_has_its_context(command, output):
    release = write_snapshot("prod.json", "prod;x")
    result = cli.run(command, "-f", release, "-c", "prod.json", "-o", output)
    assert options_of_commands(result.stdout) == {"--context 'prod;x' "}


def test_command_from_a_redacted_snapshot_has_no_context():
    release = write_snapshot("prod.json", "prod")
    cli.run("snapshot", "convert", "prod.json", "--redact", "names", "-o", "shared.json")
    assert options_of_commands(cli.run("gate", "-f", release, "-c", "shared.json").stdout) == {""}


def test_stored_commands_stay_as_they_are():
    release = write_snapshot("prod.json", "prod")
    text = cli.run("gate", "-f", release, "-c", "prod.json", "-o", "json").stdout
    Path("old.json").write_text(re.sub(r'--context prod |"commandContext": "prod",', "", text))
    for output in ("table", "json"):
        assert options_of_commands(cli.run("view", "old.json", "-o", output).stdout) == {""}


def test_scenarios_do_not_name_each_others_clusters():
    for context in ("east", "west"):
        release = write_snapshot(f"{context}.json", context)
        spec = {"cluster": f"{context}.json", "manifests": [release], "expectations": {"schedulable": "manifests"}}
        scenario = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Scenario", "metadata": {"name": context}}
        Path(f"in-{context}.json").write_text(json.dumps(scenario | spec))
    report = cli.run("gate", "in-east.json", "in-west.json", "-o", "json").report
    options = [options_of_commands(json.dumps(scenario)) for scenario in report["scenarios"]]
    assert options == [{"--context east "}, {"--context west "}]


def test_quoted_text_is_neither_a_command_nor_an_option():
    counts = {"nodes": 0, "pods": 0, "pending": 0}
    cluster = ClusterSummary(source=[], taken_at=None, caveats=[], live_context="a", kubeconfig="Jo's file", **counts)
    arguments = "annotate node n1 'note=x; kubectl --kubeconfig y z'"
    command = with_context(f"kubectl {arguments}", cluster)
    assert with_context(command, cluster) == command
    assert for_other_readers(step_of(Advice("", (command,)))).actions[0].commands == (
        f"kubectl --context a {arguments}",
    )


@pytest.mark.parametrize("command", ["explain", "gate"])
@pytest.mark.parametrize("has_second_file", [False, True])
@pytest.mark.rotates("command")
def test_only_terminal_and_json_name_the_files_of_the_variable(question, monkeypatch, command, has_second_file):
    Path(question[-1]).rename("staging.yaml")
    if has_second_file:
        Path("users.yaml").touch()
    files = os.pathsep.join(["staging.yaml", "users.yaml"])
    monkeypatch.setenv("KUBECONFIG", files)
    start = "kubectl --context admin"
    start = f"KUBECONFIG={files} {start}" if has_second_file else f"{start} --kubeconfig staging.yaml"

    for output in ("wide", "json", "markdown", "html"):
        text = cli.run(command, *question[:2], "-o", output, exit_codes=cli.ANY_VERDICT).stdout
        if output in ("wide", "json"):
            assert text.count(start) == text.count("kubectl --context") > 0
        else:
            assert "staging.yaml" not in text


def test_default_kubeconfig_is_not_named(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".kube").mkdir()
    (tmp_path / ".kube/config").touch()
    assert files_of_variable({}) == files_of_variable({"KUBECONFIG": ".kube/config"}) == []


def test_each_kubectl_of_a_pipe_gets_all_files():
    counts = {"nodes": 0, "pods": 0, "pending": 0}
    cluster = ClusterSummary(source=[], taken_at=None, caveats=[], kubeconfig_files=["a b", "c"], **counts)
    plain = "kubectl get pod web -o json | kubectl replace -f -"

    command = with_context(plain, cluster)

    assert command == plain.replace("kubectl", f"KUBECONFIG='a b{os.pathsep}c' kubectl")
    assert with_context(command, cluster) == command
    assert for_other_readers(step_of(Advice("", (command,)))).actions[0].commands == (plain,)
