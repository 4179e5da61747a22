"""The example CI workflows work once kschedctl is installed."""

import glob
import shlex
from pathlib import Path
from xml.etree import ElementTree

import pytest
import yaml

ROOT = Path(__file__).parents[2]


def commands_in(name: str) -> list[str]:
    """Return the shell commands of a workflow."""
    workflow = yaml.safe_load((ROOT / "fixtures/ci" / name).read_text())
    if "jobs" in workflow:
        return [step["run"] for step in workflow["jobs"]["gate"]["steps"] if "run" in step]
    return list(workflow["scheduling"]["script"])


@pytest.mark.parametrize(
    ("name", "files"),
    [
        pytest.param("github.yml", ["gate.sarif", "gate.md"], id="GitHub"),
        pytest.param("gitlab.yml", ["gate.xml"], id="GitLab"),
    ],
)
def test_example_workflow_runs_gate_and_writes_report_files(run, tmp_path, monkeypatch, name, files):
    (tmp_path / "scenarios").mkdir()
    scenario = (ROOT / "fixtures/gate-release/room.yaml").read_text()
    scenario = scenario.replace("cluster: [../release-shop/cluster.yaml, csi-nodes.yaml]\n", "")
    (tmp_path / "scenarios/room.yaml").write_text(scenario.replace("manifests:\n  - ../release-shop/manifests\n", ""))
    release = "\n---\n".join(path.read_text() for path in sorted(ROOT.glob("fixtures/release-shop/manifests/*")))
    (tmp_path / "rendered.yaml").write_text(release)
    monkeypatch.chdir(tmp_path)
    cluster = [str(ROOT / "fixtures" / path) for path in ("release-shop/cluster.yaml", "gate-release/csi-nodes.yaml")]
    assert run("snapshot", "convert", *cluster, "-o", "prod.json.gz").code == 0

    (command,) = (text for text in commands_in(name) if text.startswith("kschedctl "))
    arguments = [path for part in shlex.split(command)[1:] for path in glob.glob(part) or [part]]

    assert run(*arguments).code == 0
    assert all((tmp_path / file).stat().st_size for file in files)

    Path("rendered.yaml").write_text(
        release + "\n---\n{apiVersion: example.com/v1, kind: Database, metadata: {name: db}}"
    )
    assert run(*arguments).code != 0, "a release with workloads that were not read must not pass"
    assert all("Database" in Path(file).read_text() for file in files)
    if "gate.xml" in files:
        (error,) = ElementTree.parse("gate.xml").findall("testsuite/testcase/error")
        assert "Database" in error.text


@pytest.mark.parametrize("name", ["github.yml", "gitlab.yml"])
def test_example_workflow_installs_kschedctl_from_git(name):
    assert commands_in(name)[0] == 'pip install "$KSCHEDCTL"'
    assert "KSCHEDCTL: git+https://" in (ROOT / "fixtures/ci" / name).read_text()
