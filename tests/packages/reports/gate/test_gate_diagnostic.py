"""Every unmet expectation has its cause in the headline, and a next step."""

import json

import pytest
from msgspec.structs import replace

from kschedctl.operations.cluster import Cluster
from kschedctl.operations.gate.api import gate
from kschedctl.reports.gate.document import document
from kschedctl.reports.layout.document import Checklist, FilterTable
from kschedctl.writers.ci_annotations import finding_text
from tests.support import manifests as m
from tests.support.cases import patched, web
from tests.support.check_clusters import app
from tests.support.input_files import write_list

ZONE = "topology.kubernetes.io/zone"
CLUSTER = [m.manifest("v1", "Namespace", "shop"), m.node("a1", "a"), m.node("b1", "b"), *app("web", "a1", "b1")]
URGENT = m.manifest("scheduling.k8s.io/v1", "PriorityClass", "urgent") | {"value": 1000}
PDB = m.manifest("policy/v1", "PodDisruptionBudget", "web", "shop") | {"spec": {"minAvailable": 2, "selector": {}}}
OLD_INGRESS = m.manifest("extensions/v1beta1", "Ingress", "web", "shop")


def api(replicas, cpu, **spec):
    return m.deployment("api", replicas, m.pod_spec(cpu, **spec))


def on_api(**fields):
    return [{"workload": "shop/deploy/api", **fields}]


@pytest.fixture
def report_of(tmp_path):
    def run(expectations, release, **fields):
        scenario = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Scenario", "metadata": {"name": "test"}, **fields}
        scenario |= {"cluster": ["cluster.json"], "manifests": ["release.json"], "expectations": expectations}
        (tmp_path / "scenario.json").write_text(json.dumps(scenario))
        for name, items in (("cluster", CLUSTER), ("release", release)):
            write_list(tmp_path / f"{name}.json", items)
        return gate([str(tmp_path / "scenario.json")], lambda paths: Cluster.load(*paths))

    return run


# The expectations, the release, and what the headline must say.
FAILURES = {
    "onNodes": ({"onNodes": on_api(nodes=f"{ZONE}=a")}, [api(2, 2000)], ["shop/api", "no nodeSelector"]),
    "rollout": ({"schedulable": "all"}, [web(2, 9000)], ["rollout of shop/web would get stuck", "9 cpu"]),
    "maxPending": ({"maxPending": 0}, [api(3, 3000)], ["1 pod of shop/api", "3 cpu"]),
    "preemption": ({"noPreemption": True}, [URGENT, api(1, 3800, priorityClassName="urgent")], ["preempt", "3800m"]),
    "zone": ({"survives": {"zones": 1}}, [api(2, 2000)], ["If zone a fails", "shop/api", "cpu"]),
    "drain": ({"drainable": "a1"}, [api(2, 2000)], ["Draining a1", "shop/api", "cpu"]),
    "PDB": ({"drainable": "a1"}, [PDB], ["a1", "shop/web"]),
    "upgrade": (
        {"upgradable": {"nodes": "*", "maxSurge": 0, "maxUnavailable": 1}},
        [api(2, 2000)],
        ["Upgrading", "cpu"],
    ),
    "growth": ({"growth": "50%"}, [api(2, 2000)], ["50% growth", "cpu"]),
    "headroom": ({"headroom": {"cpu": "50%"}}, [api(2, 2000)], ["5 of 8 cpu", "50%"]),
    "spread": ({"spread": on_api(over=ZONE, minDomains=2)}, [api(1, 100)], ["only 1 zone", "1 scheduled pod"]),
    "label": ({"spread": on_api(over="rack", maxSkew=1)}, [api(2, 100)], ["rack", "no node has that label"]),
    "nodesNeeded": ({"nodesNeeded": {"shape": "like=a1", "atMost": 1}}, [api(4, 3000)], ["2 more nodes", "allows 1"]),
    "field": ({"noUnread": True}, [api(1, 100, nodeSelecter={})], ["unknown field", "nodeSelecter"]),
    "served": ({"maxPending": 0}, [api(1, 100), OLD_INGRESS], ["extensions/v1beta1", "removed"]),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", FAILURES)
def test_headline_has_the_cause_and_a_step_follows(report_of, name):
    expectations, release, facts = FAILURES[name]
    shown = document(report_of(expectations, release))
    assert [fact for fact in facts if fact not in shown.verdict.text] == []
    assert shown.diagnostic.steps
    assert not shown.diagnostic.other_causes
    assert all(isinstance(block, FilterTable | Checklist) for block in shown.screen_blocks)


def test_headline_names_the_change_that_takes_a_node_away(report_of):
    report = report_of({"schedulable": "all"}, [api(2, 2000)], changes=[{"cordon": "a1"}])
    assert document(report).verdict.text.startswith("With a1 cordoned, 1 pod of shop/api")


def test_tested_surge_is_the_first_step_of_a_failed_upgrade(report_of):
    (step,) = document(report_of(*FAILURES["upgrade"][:2])).diagnostic.steps
    assert step.proof == "tested"
    assert "maxSurge" in step.actions[0].instruction


def test_report_of_an_earlier_release_shows_its_findings(report_of):
    report = report_of({"schedulable": "all"}, [api(3, 3000)])
    (scenario,) = report.scenarios
    shown = document(replace(report, scenarios=[replace(scenario, causes=[])]))
    assert shown.verdict.text == scenario.findings[0].facts[0]
    assert shown.diagnostic.steps


def test_survival_keeps_the_title_that_names_its_junit_case(report_of):
    report = report_of({"survives": {"zones": 1}}, [api(1, 100)])
    (survival,) = (each for each in report.scenarios[0].expectations if each.rule == "survives")
    assert survival.title.endswith("(Node objects deleted)")


@pytest.mark.parametrize("name", ["PDB", "drain"])
def test_blocked_drain_lists_the_advice_of_its_cause(report_of, name):
    (scenario,) = report_of(*FAILURES[name][:2]).scenarios
    (drainable,) = (each for each in scenario.expectations if each.rule == "drainable")
    assert drainable.next_steps == [f"To drain a1: {scenario.causes[0].cause.next_step}"]


def test_annotation_about_several_workloads_has_a_cause_and_names_all(report_of):
    release = [api(2, 1700), m.deployment("cart", 2, m.pod_spec(1700))]
    (scenario,) = report_of({"survives": {"zones": 1}}, release).scenarios
    finding = scenario.findings[0]
    text = finding_text(finding, scenario)
    assert len(finding.parts) > 1
    assert scenario.causes[0].cause.reason in text
    assert "shop/api" in text
    assert "shop/cart" in text


@pytest.mark.parametrize(("cpu", "field", "file"), [(500, "cpu", "scenario.json"), (9000, "memory", "release.json")])
def test_edit_is_in_the_file_that_sets_the_value(report_of, cpu, field, file):
    operation = {"op": "add", "path": f"/spec/template/spec/containers/0/resources/requests/{field}", "value": "20"}
    change = {"json-patch": {"object": "shop/deploy/web", "patch": [operation]}}
    report = report_of({"schedulable": "all"}, [web(2, cpu)], changes=[change])
    assert report.fixes[0].steps[0].edits[0].file.endswith(file)


def test_immutable_field_is_stated_once_and_undone_once(report_of):
    labels = {"tier": "front"}
    changed = patched(web(2), spec={"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}}})
    shown = document(report_of({"schedulable": "all"}, [changed]))
    assert " ".join([shown.verdict.text, *shown.diagnostic.evidence]).count("field is immutable") == 1
    undo, alternative = shown.diagnostic.steps
    assert undo.proof == "tested"
    assert alternative.proof == "tested"
    assert "kubectl delete deployment" in alternative.actions[0].commands[0]
