"""A report repeats the options of its question, and names those that have no effect."""

import json

import pytest

from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app, nodes

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CLUSTER = [*nodes(), m.pdb("nothing", maxUnavailable=1), *app("web", "a1", "a2", "b1", "b2", cpu=2500)]
SMALL = [m.deployment("web", 4, m.pod_spec(100))]


def report_of(command, **files):
    return Case(command, CLUSTER, small=SMALL, **files).run().report


@pytest.mark.parametrize(
    ("command", "idle_options"),
    [
        ("simulate --rollout recreate", ["--rollout"]),
        ("simulate --rollout recreate -f small.json", []),
        ("explain shop/deploy/web --rollout add", ["--rollout"]),
        ("capacity small.json --rollout recreate", ["--rollout"]),
        ("drain a1 --fail-mode unreachable", ["--fail-mode"]),
        ("simulate --remove-node a1 --fail-mode unreachable", []),
        ("plan --survive nodes=1 --fail-mode gone", []),
        ("simulate -A", ["--all-namespaces"]),
        ("explain small.json -A", []),
    ],
)
def test_option_without_effect_gets_a_note(command, idle_options):
    notes = [finding for finding in report_of(command)["findings"] if finding["code"] == "option-without-effect"]

    assert [note["message"].split()[0] for note in notes] == idle_options


def test_options_are_recorded_in_order_and_without_defaults():
    report = report_of("explain small.json --cordon a1 -n shop --uncordon a1 --rollout rolling --cordon b1")

    assert report["cluster"]["arguments"][:5] == [
        ["-f", "small.json"],
        ["--cordon", "a1"],
        ["-n", "shop"],
        ["--uncordon", "a1"],
        ["--cordon", "b1"],
    ]


@pytest.mark.parametrize(("field", "is_repeated"), [("labels", True), ("annotations", False)])
def test_inline_patch_is_repeated_only_if_it_can_hold_no_secret(field, is_repeated):
    patch = json.dumps({"metadata": {field: {"key": "hunter2"}}}, separators=(",", ":"))
    report = report_of(f"simulate --strategic-patch 'shop/deploy/web={patch}'")

    assert ("hunter2" in json.dumps(report)) == is_repeated


@pytest.mark.parametrize("option", ["", "--no-fixes"])
@pytest.mark.parametrize("command", ["compare --remove-node a1", "sweep grid.json --jobs 1"])
def test_comparison_and_sweep_search_for_fixes_unless_told_not_to(command, option):
    grid = m.manifest("kschedctl.dev/v1alpha1", "Sweep", "grid", axes=[{"loseNodes": "a1"}])

    assert bool(report_of(f"{command} {option}", grid=grid)["fixes"]) == (not option)


def test_comparison_of_an_invalid_pod_has_no_answer():
    pod = m.pod("bad", m.pod_spec(100, tolerations=[{"operator": "Maybe"}]))
    comparison, simulation = (
        Case(f"{command} pod.json --cordon a1", CLUSTER, pod=[pod]).run() for command in ("compare", "simulate")
    )

    assert comparison.exit_code == simulation.exit_code != 0
    assert [entry["workload"] for entry in comparison.report["invalid"]] == ["shop/Pod/bad"]
