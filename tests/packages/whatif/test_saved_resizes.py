"""A saved resize goes to the container that it names, and only if that still has the amounts which were saved."""

import json
from pathlib import Path

import pytest
import yaml

from kschedctl.whatif.changes.saved_resizes import outcome_in, with_targets
from tests.support import cli
from tests.support.gitops import deployment, write_pull_request
from tests.support.input_files import write_list
from tests.support.repository_gate import gate, write_cluster

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CONTAINERS = "/spec/template/spec/containers"
BY_POSITION = {"op": "add", "path": f"{CONTAINERS}/0/resources", "value": {"requests": {"memory": 734_003_000}}}


def web(**memory_by_container):
    obj = deployment()
    obj["spec"]["template"]["spec"]["containers"] = [
        {"name": name, "image": "app:1", "resources": {"requests": {"memory": memory}}}
        for name, memory in memory_by_container.items()
    ]
    return obj


PLANNED = web(app="1Gi")
(SAVED,) = with_targets([BY_POSITION], PLANNED)


def save(operation):
    Path("sizes.json").write_text(json.dumps([{"json-patch": {"object": "shop/deploy/web", "patch": [operation]}}]))


def resize_findings(report):
    return [(each["code"], each["weight"]) for each in report["findings"] if each["code"].startswith("resize-")]


@pytest.mark.parametrize(
    ("now", "positions", "left_out"),
    [
        (web(app="1024Mi"), [0], []),
        (web(cache="1Gi", app="1Gi"), [1], []),
        (web(app="2Gi"), [], ["app"]),
        (web(renamed="1Gi"), [], ["app"]),
        (deployment(resources={"requests": {"memory": "1Gi"}, "limits": {"memory": "2Gi"}}), [], ["app"]),
        (web(app=734_003_000), [], []),
        (web(app="700Mi"), [], []),
    ],
)
def test_resize_follows_its_container(now, positions, left_out):
    outcome = outcome_in(now, [SAVED])

    assert outcome.operations == [BY_POSITION | {"path": f"{CONTAINERS}/{index}/resources"} for index in positions]
    assert (list(outcome.differences), outcome.unnamed) == (left_out, [])


def test_earlier_change_of_the_same_command_does_not_outdate_it():
    assert outcome_in(web(app="2Gi"), [SAVED], loaded=PLANNED).operations == [BY_POSITION]


def test_patch_that_moves_containers_keeps_its_positions():
    operations = [{"op": "remove", "path": f"{CONTAINERS}/0"}, BY_POSITION]

    assert with_targets(operations, web(cache="1Gi", app="1Gi")) == operations


@pytest.mark.parametrize(
    ("command", "is_manifest"),
    [("simulate", False), ("simulate", True), ("explain", True), ("gate", True), ("capacity", True)],
)
@pytest.mark.parametrize(
    ("operation", "now", "findings"),
    [
        (SAVED, web(cache="1Gi", app="1Gi"), []),
        (SAVED, web(app="2Gi"), [("resize-outdated", "unknown")]),
        (BY_POSITION, web(cache="1Gi", app="1Gi"), [("resize-unnamed", "note")]),
    ],
    ids=["moved", "raised", "position"],
)
def test_every_command_reports_it(command, is_manifest, operation, now, findings):
    write_cluster(*[now] * (not is_manifest))
    write_list("web.json", [now])
    save(operation)
    arguments = [command, "-c", "cluster.json", "--changes", "sizes.json", *["-f", "web.json"] * is_manifest]

    report = cli.run(*arguments, "--no-fixes", "-o", "json", exit_codes=(0, 1, 2)).report

    assert resize_findings(report) == findings


def test_fix_is_saved_with_its_target():
    write_cluster()
    write_list("web.json", [web(cache="1Gi", app="900Gi")])

    cli.run("simulate", "-c", "cluster.json", "-f", "web.json", "--save-fix", "fix.yaml", exit_codes=(1,))

    (entry,) = yaml.safe_load(Path("fix.yaml").read_text())["changes"]
    assert [(each["container"], each["before"]) for each in entry["json-patch"]["patch"]] == [("app", "900Gi")]


@pytest.mark.needs("git")
@pytest.mark.parametrize(
    ("operation", "rendered", "live", "verdict", "removed"),
    [
        (SAVED, web(cache="2Gi", app="1Gi"), web(cache="2Gi", app="1Gi"), "yes", ["1Gi"]),
        (SAVED, web(app="2Gi"), PLANNED, "no", []),
        (SAVED, PLANNED, web(app="2Gi"), "no", []),
        (SAVED, web(renamed="1Gi"), web(renamed="1Gi"), "no", []),
        (SAVED, web(app="700Mi"), PLANNED, "yes", []),
        (BY_POSITION, PLANNED, PLANNED, "yes", ["1Gi"]),
        (BY_POSITION, web(cache="2Gi", app="1Gi"), PLANNED, "unknown", ["1Gi"]),
        (BY_POSITION | {"value": {"requests": {"memory": "700m"}}}, PLANNED, PLANNED, "unknown", ["1Gi"]),
    ],
    ids=["moved", "raised", "raised by hand", "gone", "merged", "only one", "position", "millibytes"],
)
def test_edit(operation, rendered, live, verdict, removed):
    write_cluster(live)
    write_pull_request({"apps/web.yaml": [rendered]}, {})
    save(operation)

    report = gate("apps --edit ../sizes.json --no-fixes -o json").report

    lines = report["edit"]["patch"]["diff"].splitlines()
    assert (report["verdict"], [line.split()[-1] for line in lines if line.startswith("- ")]) == (verdict, removed)
