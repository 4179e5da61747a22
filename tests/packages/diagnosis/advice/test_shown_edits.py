"""A step shows the tested patch of a manifest in the syntax of its file, and nothing else from that file."""

import io
import json
from pathlib import Path

import pytest
import yaml

from kschedctl.objects.patches.json_patch import add_op, apply_patch, remove_op
from kschedctl.reports.diagnostic.next_step import step_of_fix
from kschedctl.reports.fixes.edits import ReleaseEditor
from kschedctl.reports.fixes.model import FixReport, FixStep
from kschedctl.reports.layout.paragraphs import edit_lines
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.manifests import load_manifests
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, web
from tests.support.printed_steps import first_step, make_edits

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SECRET = "hunter2"
SPEC = m.pod_spec(500, env={"TOKEN": SECRET}, nodeSelector={"disk": "sdd", "os": "linux"}, tolerations=[m.POOL_TAINT])
SPEC["containers"].insert(0, {"name": "proxy", "image": "proxy", "args": [SECRET]})
POD = m.pod("web", SPEC)
SET_DISK = add_op("ssd", "spec", "nodeSelector", "disk")
HEAD = (
    "apiVersion: v1\nkind: Pod\nmetadata: {name: web, namespace: shop}\nspec:\n  containers: [{name: a, image: a}]\n"
)
PATCHES = {
    "value": [SET_DISK],
    "neighbors": [add_op("on", "spec", "nodeSelector", "disk"), add_op("1", "spec", "nodeSelector", "os")],
    "key": [remove_op("spec", "nodeSelector", "disk"), add_op("sdd", "spec", "nodeSelector", "example.com/disk")],
    "removal": [remove_op("spec", "nodeSelector")],
    "container": [remove_op("spec", "containers", 0), add_op("b", "spec", "containers", 0, "image")],
    "env": [remove_op("spec", "containers", 1, "env")],
    "field-of-entry": [add_op({"runAsNonRoot": True}, "spec", "containers", 1, "securityContext")],
    "entry": [add_op({"key": "a: b", "operator": "Exists"}, "spec", "tolerations", 0)],
    "long": [add_op(m.one_per_node("web")["affinity"], "spec", "affinity")],
}
WRITERS = {
    "block": yaml.safe_dump,
    "json": lambda data: json.dumps(data, indent="\t", sort_keys=True),
    "flow": lambda data: "---\n" + yaml.safe_dump(data, default_flow_style=True, width=1000),
    "one-line": json.dumps,
}


def action(text, *operations, file="web.yaml"):
    Path("web.yaml").write_text(text)
    release = load_manifests([file], stdin=io.BytesIO(text.encode()))
    edits = ReleaseEditor(release).edits([JsonPatch("shop/Pod/web", operations)])
    step = FixStep(kind="typo", text="Edit", subject="", risk="safe", consequence="", commands=["x"], edits=edits)
    return step_of_fix(FixReport(text="", proof="passes", risk="safe", helps=[], changes=[], steps=[step])).actions[0]


def shown(text, *operations, file="web.yaml"):
    return [line for edit in action(text, *operations, file=file).edits for line in (edit.location, *edit_lines(edit))]


@pytest.mark.parametrize("patch", PATCHES)
@pytest.mark.parametrize("syntax", ["block", "json"])
def test_printed_edit_has_the_effect_of_the_patch(syntax, patch):
    lines = shown(WRITERS[syntax](m.as_list([POD])), *PATCHES[patch])
    make_edits(first_step("\n".join(["Next step", *lines])).edits)

    parse = json.loads if syntax == "json" else yaml.safe_load
    assert parse(Path("web.yaml").read_text())["items"] == [apply_patch(POD, PATCHES[patch])]


@pytest.mark.parametrize("syntax", WRITERS)
def test_no_edit_shows_a_secret(syntax):
    for patch in [*PATCHES.values(), [add_op("new", "spec", "containers", 1, "env", 0, "value")]]:
        lines = shown(WRITERS[syntax](POD), *patch)
        assert len(lines) > 1
        assert SECRET not in "".join(lines)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (f"{HEAD}  nodeSelector:\n    disk: 'sdd' # {SECRET}\n", ["web.yaml:7", "- disk: 'sdd'", "+ disk: 'ssd'"]),
        (
            f"---\n{HEAD}  nodeSelector: {{a: b, disk: sdd}}\n".replace("\n", "\r\n"),
            ["web.yaml:7", "- disk: sdd", "+ disk: ssd"],
        ),
        (f"{HEAD}  nodeSelector: {{a: b}}\n", ["web.yaml:6, under spec.nodeSelector", "+ disk: ssd,"]),
        (json.dumps(POD), ["web.yaml:1, Pod web, under spec.nodeSelector", '- "disk": "sdd"', '+ "disk": "ssd"']),
    ],
)
def test_edit_keeps_the_style_of_the_file(text, expected):
    assert shown(text, SET_DISK) == expected


@pytest.mark.parametrize(
    ("comment", "file", "location"),
    [
        ("", "-", "stdin:8, Pod web, under spec.nodeSelector"),
        ("# Source: shop/templates/web.yaml", "-", "rendered from shop/templates/web.yaml, under spec.nodeSelector"),
        ("# Source: shop/templates/web.yaml", "web.yaml", "web.yaml:8, from shop/templates/web.yaml"),
    ],
)
def test_rendered_manifest_is_traced_to_its_source(comment, file, location):
    assert shown(f"---\n{comment}\n{HEAD}  nodeSelector: {{disk: sdd}}\n", SET_DISK, file=file)[0] == location


@pytest.mark.parametrize(
    ("selector", "is_shared"), [("*both", True), ("{<<: *both}", True), ("{<<: *both, disk: x}", False)]
)
def test_value_of_an_anchor_gets_a_warning(selector, is_shared):
    text = HEAD.replace("shop}", "shop, labels: &both {disk: sdd}}") + f"  nodeSelector: {selector}\n"
    assert any("anchor" in sentence for sentence in action(text, SET_DISK).price) is is_shared


def test_view_shows_the_edit_without_the_manifest():
    Path("report.json").write_text(Case("gate", [m.node("a1")], [web(nodeSelector={"pool": "genral"})]).run().stdout)
    Path("release.json").unlink()

    step = first_step(cli.run("view", "report.json", "-o", "table").stdout)
    assert [(edit.removed, edit.added) for edit in step.edits] == [(['"pool": "genral"'], ['"pool": "general"'])]
    assert not step.script
