"""Workloads that the API server rejects because their selector or replica count is invalid."""

import msgspec
import pytest

from kschedctl.control_plane.admission.validation.workloads import workload_problems
from kschedctl.objects.kinds import KINDS

TYPES = {kind.kind: kind.type for kind in KINDS}
SELECTED = {"selector": {"matchLabels": {"app": "web"}}, "template": {"metadata": {"labels": {"app": "web"}}}}
OTHERS = {**SELECTED, "template": {"metadata": {"labels": {"app": "wbe"}}}}
BY_SELECTOR = ["Deployment", "ReplicaSet", "StatefulSet", "DaemonSet"]
UNMATCHED = 'Invalid value: {"app":"wbe"}: `selector` does not match template `labels`'


def validation_errors(kind, spec):
    """Return a workload's problems, each with its field path."""
    workload_object = msgspec.convert({"kind": kind, "metadata": {"name": "web"}, "spec": spec}, TYPES[kind])
    return [f"{problem.path}: {problem.message}" for problem in workload_problems(workload_object)]


@pytest.mark.parametrize("kind", BY_SELECTOR)
@pytest.mark.parametrize(
    ("spec", "problems"),
    [
        pytest.param(SELECTED, [], id="right"),
        pytest.param(OTHERS, [f"spec.template.metadata.labels: {UNMATCHED}"], id="other labels"),
        pytest.param({"template": SELECTED["template"]}, ["spec.selector: Required value"], id="no selector"),
        pytest.param(
            {"selector": SELECTED["selector"]},
            ["spec.template.metadata.labels: Invalid value: {}: `selector` does not match template `labels`"],
            id="no template",
        ),
    ],
)
def test_selector_is_required_and_must_match_template_labels(kind, spec, problems):
    assert validation_errors(kind, spec) == problems


@pytest.mark.parametrize(
    ("surge", "unavailable", "shown"),
    [pytest.param(0, 0, "0", id="numbers"), pytest.param(0, "0%", '"0%"', id="percentage")],
)
def test_zero_max_surge_with_zero_max_unavailable_is_rejected(surge, unavailable, shown):
    rolling = {"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}
    assert validation_errors("Deployment", {**SELECTED, "strategy": rolling}) == [
        f"spec.strategy.rollingUpdate.maxUnavailable: Invalid value: {shown}: may not be 0 when `maxSurge` is 0"
    ]
    assert validation_errors("Deployment", {**SELECTED, "strategy": {"type": "Recreate", **rolling}}) == []


@pytest.mark.parametrize("rolling", [{"maxSurge": 0}, {"maxUnavailable": 0}, {"maxSurge": 0, "maxUnavailable": 1}, {}])
def test_rolling_update_that_can_make_progress_is_accepted(rolling):
    assert validation_errors("Deployment", {**SELECTED, "strategy": {"rollingUpdate": rolling}}) == []


def test_stateful_set_with_empty_selector_is_rejected():
    assert validation_errors("StatefulSet", {**SELECTED, "selector": {}}) == [
        "spec.selector: Invalid value: {}: empty selector is invalid for statefulset"
    ]


def test_selector_with_unknown_operator_is_rejected():
    unknown = {"matchExpressions": [{"key": "app", "operator": "Is", "values": ["web"]}]}
    assert validation_errors("Deployment", {**SELECTED, "selector": unknown}) == [
        'spec.selector: Invalid value: "": "Is" is not a valid label selector operator'
    ]


@pytest.mark.parametrize(
    ("spec", "problems"),
    [
        pytest.param({"template": SELECTED["template"]}, [], id="default"),
        pytest.param({"selector": {"app": "web"}, "template": SELECTED["template"]}, [], id="right"),
        pytest.param({}, ["spec.selector: Required value"], id="nothing"),
        pytest.param(
            {"selector": {"app": "web"}, "template": OTHERS["template"]},
            [f"spec.template.metadata.labels: {UNMATCHED}"],
            id="other labels",
        ),
    ],
)
def test_replication_controller_selector_defaults_to_or_matches_labels(spec, problems):
    assert validation_errors("ReplicationController", spec) == problems


@pytest.mark.parametrize(
    ("kind", "spec", "path"),
    [
        *(pytest.param(kind, {**SELECTED, "replicas": -2}, "spec.replicas", id=kind) for kind in BY_SELECTOR[:3]),
        pytest.param(
            "ReplicationController",
            {"replicas": -2, "template": SELECTED["template"]},
            "spec.replicas",
            id="ReplicationController",
        ),
        pytest.param("Job", {"parallelism": -2}, "spec.parallelism", id="parallelism"),
        pytest.param("Job", {"completions": -2}, "spec.completions", id="completions"),
        pytest.param(
            "CronJob",
            {"jobTemplate": {"spec": {"parallelism": -2}}},
            "spec.jobTemplate.spec.parallelism",
            id="CronJob",
        ),
    ],
)
def test_negative_replicas_parallelism_or_completions_are_rejected(kind, spec, path):
    assert validation_errors(kind, spec) == [f"{path}: Invalid value: -2: must be greater than or equal to 0"]
