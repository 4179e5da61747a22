"""Every fix for an unschedulable pod of the shipped cases holds when it is made in the manifests."""

from __future__ import annotations

import gzip
import json
from importlib.resources import files

import msgspec
import pytest

from kschedctl.conformance.replay import RECORDED_AT
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import feature_gates
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.diagnosis.advice.search_limits import SearchLimits
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.pod import Pod
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from tests.support.applied_fixes import find_pod_fixes, fix_works, typed

_FILES = ("node", "resources", "topology", "affinity", "volumes", "limits", "dra")


def _scenarios(name):
    data = files("kschedctl.conformance").joinpath("golden", f"{name}.jsonl.gz").read_bytes()
    for line in gzip.decompress(data).splitlines():
        scenario = json.loads(line)["scenario"]
        if not scenario.get("simulate"):
            yield scenario


def _session(scenario):
    gates = feature_gates(VERSION, scenario.get("featureGates") or {})
    configuration = load_configuration(scenario.get("config"), VERSION, gates, IN_TREE)
    options = SchedulingOptions(every_failure=True)
    objects = [typed(obj) for obj in scenario["objects"]]
    return Session(objects, configuration, options, reject_missing_classes=False, snapshot_time=RECORDED_AT)


@pytest.fixture(scope="module")
def suggested():
    """Return `(scenario, pod, fixes)` for every unschedulable pod, by file."""
    result = {}
    for name in _FILES:
        result[name] = []
        for scenario in _scenarios(name):
            session = _session(scenario)
            for data in scenario["pods"]:
                pod = with_manifest(msgspec.convert(data, Pod), data)
                with evaluate_pod(session, pod) as decision:
                    if not isinstance(decision, AdmissionRejection) and decision.outcome is Outcome.UNSCHEDULABLE:
                        made = find_pod_fixes(session, pod, decision, limits=SearchLimits(allow_disruptive=True))
                        result[name].append((scenario, data, session, made))
    return result


@pytest.mark.parametrize("name", _FILES)
def test_applying_each_fix_makes_the_golden_pod_schedulable(suggested, name):
    broken = [
        f"{scenario['name']} {pod['metadata']['name']}: {fix.text}"
        for scenario, pod, session, made in suggested[name]
        for fix in made
        if not fix_works(scenario["objects"], pod, fix, session)
    ]
    assert not broken
    assert any(made for *_, made in suggested[name])
