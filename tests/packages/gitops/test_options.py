"""Every option of `render` changes its outcome."""

import contextlib
import os
from pathlib import Path

import pytest

from commands.program import root_command
from tests.support import cli
from tests.support.gitops import CHART, NEEDS_HELM, URL, application, config_map, deployment, write_checkout

FACTS = '{{ .Release.Name }} {{ .Capabilities.KubeVersion }} has-{{ .Capabilities.APIVersions.Has "a.io/v1" }}'
FILES = CHART | {
    "chart/templates/facts.yaml": [config_map("facts", "shop", facts=FACTS)],
    "prod.yaml": "cpu: 123m",
    "apps/web.yaml": [deployment() | {"metadata": {"name": "web"}}],
    "own.yaml": [application()],
    "other.yaml": [application({"repoURL": "absent://git.example.com/other", "path": "other"})],
}
# The other arguments, the option, and the text that only the option brings about.
EFFECTS = [
    ("apps", "--output ../elsewhere", "to ../elsewhere"),
    ("apps", "--base ../base", "wrote 0 of 1"),
    ("apps", "--namespace retail", "namespace: retail"),
    ("own.yaml --offline", f"--repo {URL}", "kind: Deployment"),
    ("other.yaml", "--destination edge", "no Application deploys to edge"),
    ("other.yaml", "--offline", "needs a download"),
]
CHART_EFFECTS = [
    ("chart", "--release retail", "retail v"),
    ("chart", "--values prod.yaml", "123m"),
    ("chart", "--set cpu=123m", "123m"),
    ("chart", "--set-string a=1", '"a":"1"'),
    ("chart", "--kube-version 1.36.2", "v1.36.2"),
    ("chart", "--api-versions a.io/v1", "has-true"),
]


def output_of(line):
    result = cli.run("render", "--output", "../out", *line.split(), exit_codes=(0, 2))
    return result.stderr + "".join(path.read_text() for path in Path("../out").glob("head/*"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "option", "text"),
    [*EFFECTS, *(pytest.param(*row, marks=[NEEDS_HELM, pytest.mark.slow]) for row in CHART_EFFECTS)],
)
def test_option_changes_the_outcome(in_tmp_path, arguments, option, text):
    write_checkout("base", FILES)
    with contextlib.chdir(write_checkout("head", FILES)):
        assert text not in output_of(arguments)
        assert text in output_of(f"{arguments} {option}")


def test_timeout_stops_a_program_that_hangs(in_tmp_path, monkeypatch):
    """The real git will not do: on a busy machine, it can finish before any deadline is checked."""
    checkout = write_checkout("head", FILES)
    git = in_tmp_path / "git"
    git.write_text("#!/bin/sh\nexec sleep 600\n")
    git.chmod(0o755)
    monkeypatch.setenv("PATH", str(in_tmp_path), prepend=os.pathsep)
    with contextlib.chdir(checkout):
        assert "did not finish listing the remotes within 0.01s" in output_of("apps --timeout 10ms")


def test_every_option_has_a_case():
    names = {parameter.opts[0] for parameter in root_command().get_command(None, "render").params}

    assert names == {"paths", "--timeout", *(option.split()[0] for _, option, _ in (*EFFECTS, *CHART_EFFECTS))}
