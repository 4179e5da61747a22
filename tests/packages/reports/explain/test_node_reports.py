"""A report shared by nodes with the same rejection equals the report computed for each node alone."""

import pytest
from msgspec.structs import replace

from kschedctl.conformance.golden_files import golden_files
from kschedctl.conformance.replay import GOLDEN_OPTIONS
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.reports.explain.node_reports import node_reports
from kschedctl.simulation.session import Session
from tests.support.builders import decide, node, pod, session

FILES = golden_files([])


def computed_directly(decision, row):
    """Compute the status and failures of one node independently."""
    status = decision.row_status(row)
    details = decision.row_details(row)
    failures = [
        (
            f.plugin,
            f.reasons,
            [(d.subject, d.text, d.needs, d.free, d.total) for d in details if d.plugin == f.plugin],
        )
        for f in decision.row_failures(row)
    ]
    return status and (status.plugin, status.code.upstream, status.reasons), failures


def from_report(report):
    status = report.status
    failures = [
        (f.plugin, tuple(f.reasons), [(d.subject, d.text, d.needs, d.free, d.total) for d in f.details])
        for f in report.all_failures
    ]
    return status and (status.plugin, status.code, tuple(status.reasons)), failures


@pytest.mark.campaign
@pytest.mark.parametrize("file", FILES, ids=lambda file: f"{file.category}")
def test_shared_node_reports_equal_individually_computed_ones(file, sample):
    for case in sample(file.cases()):
        if case.expected is None:
            continue  # kube-scheduler fails to start or panics, so there is no decision
        scenario = case.scenario
        gates = feature_gates(scenario.version, scenario.gates)
        configuration = load_configuration(scenario.config, scenario.version, gates, IN_TREE)
        asked = Session(scenario.objects, configuration, replace(GOLDEN_OPTIONS, every_failure=True))
        for entered in [asked.add_candidate(candidate) for candidate in scenario.pods]:
            if isinstance(entered, AdmissionRejection):
                continue
            decision = asked.scheduler.decide(entered, asked.cluster)
            for row, report in enumerate(node_reports(decision)):
                if not report.feasible and report.examined:
                    assert from_report(report) == computed_directly(decision, row), scenario.name


def test_nodes_rejected_for_same_reasons_share_one_failure_list():
    full = [node(f"n{i}", cpu="1", taints=["a=b:NoSchedule"] * (i % 2)) for i in range(6)]
    reports = node_reports(decide(session(*full, every_failure=True), pod("a", cpu="2")))
    assert len({id(report.all_failures) for report in reports}) == 2
    assert [len(report.all_failures) for report in reports[:2]] == [1, 2]


def test_rejection_names_the_pod_nominated_to_each_node():
    rivals = [pod("b", cpu="2", priority=5, nominated="n1"), pod("c", cpu="2", priority=5, nominated="n2")]
    asked = session(node("n1", cpu="3"), node("n2", cpu="3"), node("n3", cpu="1"), *rivals, every_failure=True)
    texts = [
        [detail.text for failure in report.all_failures for detail in failure.details]
        for report in node_reports(decide(asked, pod("a", cpu="2")))
    ]
    assert texts == [
        ["Insufficient cpu: requests 2, 1 of 3 free (counting nominated pod default/b)"],
        ["Insufficient cpu: requests 2, 1 of 3 free (counting nominated pod default/c)"],
        ["Insufficient cpu: requests 2, 1 of 1 free"],
    ]
