"""No option replaces a file that the user would miss, but each replaces what it wrote itself."""

import json
from pathlib import Path

import pytest
import yaml

from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_list

WEB = m.deployment("web", 1, m.pod_spec(5000))
COMMANDS = {
    "fix": "simulate -c cluster.json -f release.json --save-fix",
    "report": "gate -c cluster.json -f release.json --no-fixes --output-file json=",
    "sarif": "gate -c cluster.json -f release.json --no-fixes --output-file sarif=",
    "markdown": "gate -c cluster.json -f release.json --output-file markdown=",
    "metrics": "simulate -c cluster.json --no-fixes --metrics-file",
    "snapshot": "snapshot convert cluster.json -o",
    "list": "snapshot convert cluster.json --to list -o",
    "redacted": "snapshot convert cluster.json --redact names -o",
    "names": "snapshot convert cluster.json --redact names --names-to",
}
FOREIGN_FILES = {
    "web.yaml": yaml.safe_dump(WEB),
    "web.json": json.dumps(WEB),
    "web": "# generated\n---\n" + yaml.safe_dump(WEB),
    "export.json": json.dumps({"apiVersion": "v1", "kind": "List", "items": [WEB]}, indent=4),
    "template.yaml": "{{- if .Values.enabled }}\n" + yaml.safe_dump(WEB) + "{{- end }}\n",
    "values.yaml": "replicas: 3\n",
    "scenario.yaml": "apiVersion: kschedctl.dev/v1alpha1\nkind: Scenario\n",
    "names.json": json.dumps({"node-001": "another-cluster"}),
}


@pytest.fixture(autouse=True)
def inputs(in_tmp_path):
    write_list("cluster.json", [m.node("a1", cpu=4000)])
    write_list("release.json", [WEB])


def write_to(command, path, exit_codes=cli.ANY_VERDICT):
    line = command + path if command.endswith("=") else f"{command} {path}"
    return cli.run(*line.split(), exit_codes=exit_codes)


@pytest.mark.parametrize("name", FOREIGN_FILES)
@pytest.mark.parametrize("command", COMMANDS.values(), ids=COMMANDS)
def test_foreign_file_stays(command, name):
    Path(name).write_text(FOREIGN_FILES[name])

    result = write_to(command, name, exit_codes=(2,))

    assert name in result.stderr
    assert Path(name).read_text() == FOREIGN_FILES[name]


@pytest.mark.parametrize("command", COMMANDS.values(), ids=COMMANDS)
def test_same_command_replaces_an_empty_file_and_then_its_own(command):
    path = Path("out")
    path.touch()
    write_to(command, "out")
    first = path.stat()

    write_to(command, "out")

    assert first.st_size
    assert path.stat().st_ino != first.st_ino


def test_refused_names_leave_the_earlier_redaction_whole():
    line = "snapshot convert cluster.json --redact names --names-to names.json -o shared.json"
    cli.run(*line.split())
    before = [Path(name).read_bytes() for name in ("names.json", "shared.json")]
    write_list("cluster.json", [m.node("a1"), m.node("b1")])

    cli.run(*line.split(), exit_codes=(2,))

    assert [Path(name).read_bytes() for name in ("names.json", "shared.json")] == before


@pytest.mark.parametrize(("name", "exit_code"), [("nodes.json", 2), ("services.json", 0)])
def test_directory_keeps_a_foreign_list(name, exit_code):
    Path("out").mkdir()
    Path("out", name).write_text(FOREIGN_FILES["export.json"])

    for _ in range(2):
        write_to("snapshot convert cluster.json --to directory -o", "out", exit_codes=(exit_code,))

    assert Path("out", name).read_text() == FOREIGN_FILES["export.json"]
