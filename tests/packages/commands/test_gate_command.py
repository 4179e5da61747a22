import json
import re
import sys
from pathlib import Path
from urllib.parse import unquote

import jsonschema
import junitparser
import pytest
import yaml

from kschedctl.operations.gate.api import gate
from kschedctl.reports.gate.model import Gate
from kschedctl.whatif.scenarios.scenario import scenario_schema
from kschedctl.writers.sarif import RULES
from kschedctl.writers.schema import shipped_schema
from tests.support.report_json import read_report

ROOT = Path(__file__).parents[3]
STORED = Path(__file__).parent / "golden"
PASSING = "fixtures/release-shop/room.yaml"
FAILING = "fixtures/release-shop/tight.yaml"
CLUSTER = ("-c", "fixtures/release-shop/cluster.yaml")

pytestmark = pytest.mark.usefixtures("in_the_root")


@pytest.fixture(scope="module")
def reports_by_files():
    return {}


@pytest.fixture
def render(run, reports_by_files, monkeypatch):
    """Like `run`, but simulate each list of scenario files once. Only the output options may differ."""

    def gate_once(files, *arguments, **options):
        if tuple(files) not in reports_by_files:
            reports_by_files[tuple(files)] = gate(files, *arguments, **options)
        return reports_by_files[tuple(files)]

    monkeypatch.setattr(sys.modules["kschedctl.operations.gate.api"], "gate", gate_once)
    return run


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "arguments", "code"),
    [
        ("gate-passing", (PASSING,), 0),
        ("gate-both", (PASSING, FAILING), 1),
        ("gate-markdown", (PASSING, FAILING, "-o", "markdown"), 1),
        ("gate-junit", (PASSING, FAILING, "-o", "junit"), 1),
        ("gate-github", (PASSING, FAILING, "-o", "github"), 1),
        ("gate-github-passing", (PASSING, "-o", "github"), 0),
        ("gate-quiet", (FAILING, "-q"), 1),
    ],
)
def test_output_matches_golden_file(render, golden, name, arguments, code):
    result = render("gate", *arguments)

    assert (result.code, result.err) == (code, "")
    golden(STORED / f"{name}.txt", result.out)


def scenario(tmp_path, **parts) -> str:
    """Write a scenario file. Keyword arguments set its top-level fields."""
    data = {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "Scenario",
        "metadata": {"name": "one"},
        "expectations": {"schedulable": "all"},
    } | parts
    path = tmp_path / "scenario.yaml"
    path.write_text(yaml.safe_dump(data))
    return str(path)


def test_junit_output_has_one_test_case_per_expectation(render):
    text = render("gate", PASSING, FAILING, "-o", "junit").out

    passing, failing = junitparser.JUnitXml.fromstring(text.encode())
    assert [passing.name, failing.name] == ["release with six nodes more", "release as it is"]
    assert (passing.tests, passing.failures, passing.errors) == (7, 0, 0)
    assert (failing.tests, failing.failures, failing.errors) == (7, 5, 0)
    outcomes = {case.name: case.is_passed for case in failing}
    assert outcomes["all pods from the manifests are scheduled"]
    assert not outcomes["no pod is preempted"]
    (result,) = next(case for case in failing if case.name == "no pod is preempted").result
    assert isinstance(result, junitparser.Failure)
    assert "preempts shop/report-nnnnn" in result.message
    assert result.text.startswith("fixtures/release-shop/manifests/web.yaml:15: ")


def test_passing_scenario_does_not_get_the_fix_of_a_failing_one(render):
    """Annotations and SARIF have the same text for each scenario."""
    suites = junitparser.JUnitXml.fromstring(render("gate", PASSING, FAILING, "-o", "junit").out.encode())

    assert [suite.child(junitparser.SystemOut) is not None for suite in suites] == [False, True]


def test_scenario_that_cannot_run_is_a_junit_error(run, tmp_path):
    path = scenario(tmp_path, changes=[{"drain": "w99"}])
    done = run("gate", path, FAILING, *CLUSTER, "--no-fixes", "--orders", "1", "-o", "junit")

    assert done.code == 2
    broken, other = junitparser.JUnitXml.fromstring(done.out.encode())
    assert (broken.tests, broken.failures, broken.errors) == (1, 0, 1)
    assert other.failures == 5
    (result,) = next(iter(broken)).result
    assert isinstance(result, junitparser.Error)
    assert "node 'w99' not found" in result.message


def check_sarif(log):
    """Check the parts of SARIF 2.1.0 that GitHub code scanning requires."""
    assert log["version"] == "2.1.0"
    assert log["$schema"].endswith("sarif-2.1.0.json")
    (run,) = log["runs"]
    driver = run["tool"]["driver"]
    assert driver["name"] == "kschedctl"
    assert re.fullmatch(r"\d+\.\d+\.\d+.*", driver["semanticVersion"])
    assert [rule["id"] for rule in driver["rules"]] == list(RULES)
    for rule in driver["rules"]:
        assert rule["shortDescription"]["text"]
        assert rule["help"]["text"]
    for result in run["results"]:
        assert driver["rules"][result["ruleIndex"]]["id"] == result["ruleId"]
        assert result["level"] == "error"
        assert result["message"]["text"]
        assert re.fullmatch(r"[0-9a-f]{32}", result["partialFingerprints"]["kschedctl/v1"])
        (location,) = result["locations"]
        artifact = location["physicalLocation"]["artifactLocation"]
        assert artifact["uriBaseId"] == "%SRCROOT%"
        assert location["physicalLocation"]["region"]["startLine"] >= 1
        assert (ROOT / unquote(artifact["uri"])).is_file()
    return run


def test_sarif_points_at_files_and_lines(render):
    done = render("gate", PASSING, FAILING, "-o", "sarif")
    results = check_sarif(read_report(done.out))["results"]

    assert done.code == 1
    places = {}
    for result in results:
        where = result["locations"][0]["physicalLocation"]
        places.setdefault(result["ruleId"], []).append(
            (where["artifactLocation"]["uri"], where["region"]["startLine"])
        )
    line = (ROOT / FAILING).read_text().splitlines().index("  maxPending: 0") + 1
    assert places["max-pending"] == [(FAILING, line)]
    assert places["no-preemption"] == [("fixtures/release-shop/manifests/web.yaml", 15)] * 3
    assert places["on-nodes"] == [("fixtures/release-shop/manifests/search.yaml", 16)]
    assert len(places["survives"]) == 3


def test_sarif_without_findings_has_an_empty_list(run):
    result = run("gate", PASSING, "--orders", "1", "-o", "sarif")

    assert result.code == 0
    actual = check_sarif(read_report(result.out))
    assert actual["results"] == []
    assert actual["invocations"] == [{"executionSuccessful": True}]


def test_sarif_reports_scenario_that_could_not_run(run, tmp_path):
    result = run("gate", scenario(tmp_path, changes=[{"scale": "deploy/none=3"}]), *CLUSTER, "-o", "sarif")

    (invocation,) = read_report(result.out)["runs"][0]["invocations"]
    assert invocation["executionSuccessful"] is False
    (notification,) = invocation["toolExecutionNotifications"]
    assert "Deployment none not found" in notification["message"]["text"]


def test_output_file_flag_writes_several_formats_at_once(render, tmp_path):
    outputs = {name: tmp_path / name for name in ("junit", "sarif", "github", "json", "markdown", "table")}
    options = [part for name, path in outputs.items() for part in ("--output-file", f"{name}={path}")]
    result = render("gate", FAILING, *options)

    assert result.out.startswith("✗ 1 pod of shop/report would stay pending")
    assert junitparser.JUnitXml.fromfile(str(outputs["junit"])).failures == 5
    assert json.loads(outputs["sarif"].read_text())["version"] == "2.1.0"
    assert outputs["github"].read_text().count("::error ") == 5
    assert json.loads(outputs["json"].read_text())["kind"] == "Gate"
    assert outputs["markdown"].read_text().startswith("### ❌")


def test_json_output_matches_schema(render):
    report = read_report(render("gate", PASSING, FAILING, "-o", "json").out)

    jsonschema.validate(report, shipped_schema(Gate))
    assert [s["passed"] for s in report["scenarios"]] == [True, False]


def test_scenario_schema_is_valid_json_schema():
    jsonschema.Draft202012Validator.check_schema(scenario_schema())


def test_github_annotations_escape_special_characters(run, tmp_path):
    path = scenario(tmp_path, metadata={"name": "a, b: 100%"}, expectations={"headroom": {"example.com/gpu": "5%"}})
    result = run("gate", path, *CLUSTER, "-o", "github")

    assert (
        "title=a%2C b%3A 100%25%3A not met%3A 5%25 of example.com/gpu stays free::No schedulable node has any"
        in result.out
    )


@pytest.mark.parametrize(
    ("expectations", "code"),
    [
        ({"schedulable": "all"}, 0),
        ({"schedulable": ["shop/Deployment/web"]}, 0),
        ({"maxPending": 0}, 0),
        ({"noPreemption": True}, 1),
        ({"onNodes": [{"workload": "shop/deploy/web", "nodes": "*"}]}, 0),
        ({"onNodes": [{"workload": "shop/deploy/web", "nodes": "w1"}]}, 1),
        (
            {"spread": [{"workload": "shop/Deployment/web", "over": "kubernetes.io/hostname", "maxSkew": 1}]},
            0,
        ),
        ({"spread": [{"workload": "shop/Deployment/web", "over": "rack", "minDomains": 1}]}, 1),
        ({"headroom": {"cpu": "30%"}}, 0),
        ({"headroom": {"cpu": "31%"}}, 1),
        ({"drainable": "w1"}, 0),
        ({"drainable": "w2"}, 1),  # w1 is unavailable to take its pods
        ({"drainable": {"nodes": "*", "together": True}}, 1),
        ({"nodesNeeded": {"shape": "like=w2", "atMost": 0}}, 0),
        ({"cost": {"catalogue": str(ROOT / "fixtures/plan/catalogue.yaml"), "atMost": 0}}, 2),  # like old-1
        ({"noUnread": True}, 0),
        ({"survives": {"nodes": 1}}, 1),  # w1 is drained, and db-0's volume is in w1's zone
    ],
)
def test_exit_code_reflects_each_kind_of_expectation(run, tmp_path, expectations, code):
    path = scenario(tmp_path, changes=[{"drain": "w1"}], expectations={"noPreemption": False} | expectations)

    assert run("gate", path, *CLUSTER, "--orders", "1").code == code


@pytest.mark.parametrize(
    ("parts", "message"),
    [
        (
            {"expectations": {"scheduleable": "all"}},
            'expectations.scheduleable: unknown field; did you mean "sch',
        ),
        (
            {"changes": [{"drain": "a", "cordon": "b"}]},
            "changes[0]: expected one field, got cordon and drain",
        ),
        ({"kind": "Pod"}, "line 1: expected a Scenario, got kind Pod"),
        ({"kind": None}, "line 1: expected a Scenario, but kind is missing"),
        ({"rollout": "big bang"}, "rollout: expected recreate, rolling or add, got the string"),
    ],
)
def test_invalid_scenario_is_rejected_with_line_number(run, tmp_path, parts, message):
    result = run("gate", scenario(tmp_path, **parts), *CLUSTER)

    assert (result.code, result.out) == (2, "")
    assert re.search(r"scenario\.yaml, line \d+: ", result.err)
    assert message in result.err


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--output-file", "junit"), "expects FORMAT=PATH"),
        (("--output-file", "pdf=a"), "expects FORMAT=PATH"),
        (("--output-file", "name=a"), "not available for this report"),
        (("--output-file", "junit=/nowhere/a.xml"), "cannot be written"),
        (("-o", "name"), "'name' is not one of table, wide, json, yaml, markdown, html, junit, sarif, github"),
        (("missing.yaml",), "no such file"),
    ],
)
def test_invalid_arguments_exit_2_with_message(run, arguments, message):
    result = run("gate", FAILING, *arguments, "--no-fixes", "--orders", "1")

    assert result.code == 2
    assert message in result.err


def test_unloadable_cluster_is_an_error_for_that_scenario_only(run, tmp_path):
    result = run("gate", scenario(tmp_path, cluster="nothing.yaml"), FAILING, "--no-fixes", "--orders", "1")

    assert result.code == 2
    assert re.findall(r"  (failed|error)\b", result.out) == ["error", "failed"]
    assert "could not be run" in " ".join(result.out.split())
    # A long path wraps at any character.
    assert "nothing.yaml: no such file".replace(" ", "") in "".join(result.out.split())


def test_survives_expectation_checks_loss_of_two_nodes(run, tmp_path):
    path = scenario(tmp_path, expectations={"survives": {"nodes": 2}})
    report = read_report(run("gate", path, *CLUSTER, "--no-fixes", "-o", "json").out)

    ((expectation,),) = (s["expectations"] for s in report["scenarios"])
    lost = [finding["message"].split(",")[0] for finding in expectation["findings"]]
    assert "if w1 and w2 fail" in lost  # no other node can access db-0's volume


@pytest.mark.parametrize(
    ("effects", "nodes"),
    [
        pytest.param({}, ["a", "b", "c"], id="in flight where nothing is said"),
        pytest.param({"effects": "immediate"}, ["a", "a", "b"], id="immediate"),
    ],
)
def test_scenario_effects_field_changes_preemption_victims(run, tmp_path, effects, nodes):
    folder = ROOT / "fixtures/in-flight"
    files = {"cluster": [str(folder / "cluster.yaml")], "manifests": [str(folder / "release.yaml")]}
    result = run("gate", scenario(tmp_path, **files, **effects), "-o", "json")

    (item,) = read_report(result.out)["scenarios"]
    assert item["simulation"]["effects"] == effects.get("effects", "in-flight")
    assert sorted(victim["node"] for victim in item["simulation"]["evictions"]) == nodes
