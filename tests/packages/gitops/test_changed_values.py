"""Steps and annotations point at the changed Helm value that sets the failing field."""

import pytest
import yaml

from tests.support import cli
from tests.support.builders import node, pod
from tests.support.gitops import NEEDS_HELM, application, deployment, render, write_checkout

pytestmark = [NEEDS_HELM, pytest.mark.slow, pytest.mark.usefixtures("in_tmp_path")]

DEFAULTS = "api:\n  size: 100m\n  count: 1\n  pool: {}\n"
OVERSIZED = "cpu: 99000m\napi:\n  size: 99000m\nunused: 99000m\n"
"""Only line 3 has an effect, although the key on line 1 is that of the rendered field."""
API = yaml.safe_dump(deployment("api", "{{ .Values.api.size }}", "COUNT")).replace("COUNT", "{{ .Values.api.count }}")
REFUSES_MARKER = API + '{{ if ne .Values.api.size "99000m" }}{{ fail "unsupported size" }}{{ end }}'
FILES = {
    "chart/Chart.yaml": "{apiVersion: v2, name: api, version: 1.0.0}",
    "chart/values.yaml": DEFAULTS,
    "chart/templates/api.yaml": API + "      nodeSelector: {{ toJson .Values.api.pool }}\n",
    "prod.yaml": "",
    "root/app.yaml": [application({"path": "chart", "helm": {"valueFiles": ["/prod.yaml"]}})],
}
CLUSTER = [node("n1"), pod("dns", "n1"), deployment("api")]
CHART = "chart -n shop -f prod.yaml"


def traced(changes, arguments=CHART):
    """Return the annotated lines of values files, and the values behind the edits of the fixes."""
    write_checkout("base", FILES)
    write_checkout("head", FILES | changes)
    render(f"{arguments} --base ../base")
    report = cli.ask_json("gate -f out/head --base out/base", CLUSTER, exit_codes=(1,)).report
    sources = [entry["source"] for entry in report["scenarios"][0]["repositorySources"]]
    edits = [edit for fix in report["fixes"] for step in fix["steps"] for edit in step["edits"]]
    lines = {(source["file"], source["line"]) for source in sources if source["file"] in changes}
    return lines, [edit["value"] for edit in edits if edit["value"]]


@pytest.mark.parametrize(
    ("arguments", "file", "text", "line", "key", "removed"),
    [
        (CHART, "prod.yaml", OVERSIZED, 3, "api.size", ["size: 99000m"]),
        ("root", "prod.yaml", OVERSIZED, 3, "api.size", ["size: 99000m"]),
        (CHART, "chart/values.yaml", DEFAULTS.replace("100m", "99000m"), 2, "api.size", ["size: 99000m"]),
        (CHART, "prod.yaml", "api:\n  size: 200m\n  pool:\n    disk: ssd\n", 4, "api.pool.disk", []),
    ],
)
def test_failing_value_is_located(arguments, file, text, line, key, removed):
    lines, values = traced({file: text}, arguments)
    assert lines == {(file, line)}
    assert [values[0][name] for name in ("file", "line", "key", "removed")] == [file, line, key, removed]
    assert f"{file}:{line}" in cli.ask("gate -f out/head --base out/base", CLUSTER).text


def test_overridden_value_is_not_blamed():
    lines, _ = traced({"prod.yaml": OVERSIZED, "chart/values.yaml": DEFAULTS.replace("100m", "99000m")})
    assert lines == {("prod.yaml", 3)}


@pytest.mark.parametrize(
    "template",
    [
        [deployment("api", "99000m")],
        REFUSES_MARKER,
    ],
    ids=["equal by chance", "marker refused"],
)
def test_unproven_value_is_not_blamed(template):
    assert traced({"prod.yaml": OVERSIZED, "chart/templates/api.yaml": template}) == (set(), [])


@pytest.mark.parametrize("template", [API, REFUSES_MARKER], ids=["marker accepted", "marker refused"])
def test_failed_render_with_markers_is_a_warning(template):
    write_checkout("base", FILES)
    write_checkout("head", FILES | {"prod.yaml": OVERSIZED, "chart/templates/api.yaml": template})
    messages = render(f"{CHART} --base ../base")
    assert ("warning:" in messages) == ("unsupported size" in messages) == (template == REFUSES_MARKER)
