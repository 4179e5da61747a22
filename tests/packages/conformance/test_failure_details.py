"""Collecting failure details never changes a decision, and the details explain the decision."""

import numpy as np
import pytest
from msgspec.structs import replace

from kschedctl.conformance.golden_files import golden_files
from kschedctl.conformance.replay import GOLDEN_OPTIONS
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.simulation.session import Session

FILES = golden_files([])
WITH_DEVICES = [file for file in FILES if "dra" in file.category]


def decisions(scenario, *, every_failure):
    """Decide each pod independently. Omit decisions with errors, because an error ends the evaluation early."""
    gates = feature_gates(scenario.version, scenario.gates)
    configuration = load_configuration(scenario.config, scenario.version, gates, IN_TREE)
    session = Session(scenario.objects, configuration, replace(GOLDEN_OPTIONS, every_failure=every_failure))
    entered = [session.add_candidate(pod) for pod in scenario.pods]
    made = [session.scheduler.decide(e, session.cluster) for e in entered if not isinstance(e, AdmissionRejection)]
    return [decision for decision in made if decision.outcome is not Outcome.ERROR]


def decided(file):
    """Return the cases in which kube-scheduler makes a decision, rather than failing to start or panicking."""
    return [case for case in file.cases() if case.expected is not None]


def events(scenario, *, every_failure):
    return [(d.outcome, d.event) for d in decisions(scenario, every_failure=every_failure)]


@pytest.mark.parametrize("file", WITH_DEVICES, ids=lambda file: file.category)
def test_collecting_all_failures_does_not_change_outcome_or_event(file, sample):
    for case in sample(decided(file)):
        alone = events(case.scenario, every_failure=False)
        assert events(case.scenario, every_failure=True) == alone, case.scenario.name


STOPS_AT_ITS_FIRST_REASON = {"InterPodAffinity", "PodTopologySpread"}
"""These plugins give one reason, and their details list the other problems with a node."""


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.category)
def test_failure_details_match_the_reported_filter_reasons(file, sample):
    for case in sample(decided(file)):
        for decision in decisions(case.scenario, every_failure=True):
            if decision.examined is None:
                continue
            for row in np.flatnonzero(decision.examined):
                given = {(f.plugin, reason) for f in decision.row_failures(row) for reason in f.reasons}
                detailed = {(detail.plugin, detail.reason) for detail in decision.row_details(row)}
                assert given <= detailed, case.scenario.name
                more = {plugin for plugin, _ in detailed - given}
                assert more <= STOPS_AT_ITS_FIRST_REASON & {plugin for plugin, _ in given}, case.scenario.name
