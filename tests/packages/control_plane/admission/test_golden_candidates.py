"""Compares admission with the real API server's verdict and messages for the golden pods of `--corpus`."""

import gzip
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from kschedctl.conformance.golden_files import GoldenFile
from kschedctl.control_plane.admission.context import AdmissionContext
from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.framework.versions import feature_gates, get_version, parse_version
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.pod import Pod
from tests.support.admission import admit_in_context
from tests.support.conformance import KNOWN_MESSAGE_AGREEMENT, KNOWN_REJECTION_AGREEMENT, corpus_files, verdict


def without_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: without_nulls(entry) for key, entry in value.items() if entry is not None}
    return [without_nulls(entry) for entry in value] if isinstance(value, list) else value


def admission_of(scenario: dict[str, Any]) -> ExistingPodAdmission:
    """Build the admission used for golden decisions, which does not look up classes."""
    objects = without_nulls(scenario["objects"])
    classes = [msgspec.convert(o, PriorityClass) for o in objects if o["kind"] == "PriorityClass"]
    written = scenario.get("kubernetesVersion")
    version = parse_version(written) if written else get_version("1.36")
    gates = feature_gates(version, scenario.get("featureGates") or {})
    return ExistingPodAdmission(
        AdmissionContext.of(
            AdmissionGates.from_gates(gates.enabled, version.facts.admission),
            priority_classes=classes,
            missing_classes_refuse=False,
        )
    )


def candidates(file: Path) -> Iterator[tuple[str, dict[str, Any], Any]]:
    """Yield the scenario name, the expected result and the admission result for each pod."""
    open_file = gzip.open if file.suffix == ".gz" else open
    with open_file(file, "rt") as lines:
        for line in lines:
            case = json.loads(line)
            scenario = case["scenario"]
            expected = case["expected"]
            # A timeline has no results; an error means that kube-scheduler could not use the scenario.
            if not expected.get("results") or expected.get("error"):
                continue
            admission = admission_of(scenario)
            for pod, result in zip(without_nulls(scenario["pods"]), expected["results"], strict=True):
                candidate = with_manifest(msgspec.convert(pod, Pod), pod)
                yield scenario["name"], result, admit_in_context(admission, candidate)


@pytest.mark.corpus(["file"], corpus_files)
def test_invalid_pods_are_rejected_with_the_api_server_messages(file: GoldenFile) -> None:
    same: list[bool] = []
    same_messages: list[bool] = []
    wrong: list[str] = []
    for name, expected, actual in candidates(file.path):
        same.append((expected["outcome"] == "Invalid") == isinstance(actual, AdmissionRejection))
        wrong += [] if same[-1] else [name]
        if "fieldErrors" in expected:
            # The API server iterates over maps in random order.
            messages = sorted(map(str, actual.errors)) if isinstance(actual, AdmissionRejection) else []
            same_messages.append(messages == sorted(expected["fieldErrors"]))
            wrong += [] if same_messages[-1] else [name]
    for agreeing, table in ((same, KNOWN_REJECTION_AGREEMENT), (same_messages, KNOWN_MESSAGE_AGREEMENT)):
        if agreeing:
            failure = verdict(file.category, sum(agreeing), len(agreeing), table)
            assert not failure, f"{failure}: {wrong[:10]}"
