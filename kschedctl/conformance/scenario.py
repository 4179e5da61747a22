"""Golden cases in JSON Lines format: each is a scenario and kube-scheduler's decisions for it."""

from __future__ import annotations

import io
import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import IO, Any, Final

import msgspec
from msgspec import Struct

from kschedctl.conformance.compare import ExpectationKey, check_shape, other_expectations
from kschedctl.conformance.golden_format import GoldenResult
from kschedctl.conformance.karpenter import KarpenterScenario, RecordedSettings
from kschedctl.conformance.karpenter_facts import group_by_decision, stable_facts
from kschedctl.conformance.kueue import KueueScenario
from kschedctl.conformance.timeline import TimelineScenario, parse_timeline_scenario
from kschedctl.control_plane.autoscaling.instance_types.model import InstanceType
from kschedctl.control_plane.scheduler.framework.versions import Version, parse_version
from kschedctl.errors import InputError, Place, UnsupportedError
from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.objects.kueue import KUEUE_GROUP
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.sources.files.content import Input
from kschedctl.sources.parsing.untrusted_json import parse_json

_RECORDED_PATCHES: Final = {"1.34": "1.34.4", "1.35": "1.35.4", "1.36": "1.36.2", "1.37": "1.37.2"}
"""The releases that recorded the cases that name only a minor version."""


class GoldenScenario(Struct, frozen=True):
    """The input to a golden case.

    Attributes:
        name: The unique case name.
        objects: The cluster.
        pods: The candidates, in order.
        config: A KubeSchedulerConfiguration, or None for the default.
        gates: Feature gates that differ from the defaults.
        version: The recorded kube-scheduler version.
        is_sequential: Assume each scheduled pod before the next, instead of evaluating each against the same
            cluster.
        uses_native_cycle: Use the real cycle's sampling, node order and tie-breaking.
        timeline: The timeline, or None if candidates are decided one by one.
        extender_replies: The rules for extender responses.
    """

    name: str
    objects: tuple[TopLevel, ...]
    pods: tuple[Pod, ...]
    config: Mapping[str, Any] | None
    gates: Mapping[str, bool]
    version: Version
    is_sequential: bool
    uses_native_cycle: bool
    timeline: TimelineScenario | None = None
    extender_replies: tuple[Mapping[str, Any], ...] = ()


class GoldenCase(Struct, frozen=True):
    """A scenario and kube-scheduler's recorded results.

    Attributes:
        name: The unique case name.
        scenario: The input, or None if it contains something that is not modeled.
        expected: One result per candidate, or None if there is nothing to compare.
        other_expectations: Other expectations. Each counts as one pod in the totals.
        unsupported_reason: Why `scenario` is None.
        karpenter: The input, in place of `scenario`, if the case records a pass of Karpenter.
        kueue: Likewise, if it records Kueue's admission.
    """

    name: str
    scenario: GoldenScenario | None
    expected: tuple[GoldenResult, ...] | None
    other_expectations: Mapping[ExpectationKey, Any]
    unsupported_reason: str = ""
    karpenter: KarpenterScenario | None = None
    kueue: KueueScenario | None = None


def read_cases(path: Path) -> Iterator[GoldenCase]:
    """Yield the cases in a plain or gzipped file. Raise InputError if it is unreadable or malformed."""
    yield from parse_cases(io.BytesIO(Input(str(path)).read()), str(path))


def parse_cases(lines: IO[bytes] | Iterator[bytes], source_name: str) -> Iterator[GoldenCase]:
    """Yield the cases in a stream of JSON lines. Raise InputError for a malformed line."""
    for line_number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        place = Place(file=source_name, line=line_number)
        try:
            yield _parse_case(parse_json(line))
        except (ValueError, KeyError, TypeError, AttributeError, msgspec.ValidationError) as error:
            hint = 'each line must have the form {"scenario": ..., "expected": ...}'
            raise InputError(f"not a golden case: {_describe_parse_error(error)}", place=place, hint=hint) from error


def _describe_parse_error(error: Exception) -> str:
    match error:
        case UnicodeDecodeError():
            return "not UTF-8 text"
        case json.JSONDecodeError():
            return f"not JSON: {error.msg} at column {error.colno}"
        case KeyError():
            return f"{error} is missing"
        case _:
            return str(error)


def _parse_case(raw_case: Mapping[str, Any]) -> GoldenCase:
    if isinstance(raw_case, dict) and "instanceTypes" in raw_case.get("scenario", raw_case):
        return _parse_karpenter_case(raw_case)
    if isinstance(raw_case, dict) and _has_only_queues(raw_case.get("scenario", raw_case)):
        return _parse_kueue_case(raw_case)
    scenario = raw_case["scenario"]
    expected_output = raw_case.get("expected") or {}
    expected_results = None if expected_output.get("error") else tuple(expected_output.get("results") or ())
    for expected_result in expected_results or ():
        if not isinstance(expected_result, dict) or not isinstance(expected_result.get("pod"), str):
            raise ValueError("each result must be an object with a pod name")
        check_shape(expected_result)
    extra_expectations = {} if expected_results is None else other_expectations(expected_output)
    try:
        return GoldenCase(scenario["name"], _parse_scenario(scenario), expected_results, extra_expectations)
    except UnsupportedError as error:
        return GoldenCase(scenario["name"], None, expected_results, extra_expectations, str(error))


def _has_only_queues(scenario: Mapping[str, Any]) -> bool:
    raw_objects = () if "pods" in scenario else scenario.get("objects") or ()
    return any(raw_object["apiVersion"].startswith(KUEUE_GROUP) for raw_object in raw_objects)


def _parse_kueue_case(raw_case: Mapping[str, Any]) -> GoldenCase:
    """Read a recorded run, or a bare scenario."""
    scenario = raw_case.get("scenario", raw_case)
    workloads = raw_case.get("expected", {}).get("workloads", {})
    kueue = KueueScenario(tuple(map(_parse_object, scenario["objects"])), workloads, raw_case.get("varies") or {})
    return GoldenCase(scenario["name"], None, () if workloads else None, kueue.decisions(workloads), kueue=kueue)


def _parse_karpenter_case(raw_case: Mapping[str, Any]) -> GoldenCase:
    """Read a recorded pass, or a bare scenario."""
    scenario = raw_case.get("scenario", raw_case)
    objects = tuple(map(_parse_object, scenario["objects"]))
    facts = stable_facts(objects, raw_case) if "expected" in raw_case else {}
    karpenter = KarpenterScenario(
        objects,
        msgspec.convert(scenario["instanceTypes"], tuple[InstanceType, ...]),
        msgspec.convert(scenario.get("settings") or {}, RecordedSettings),
        tuple(facts),
    )
    decisions = group_by_decision(facts, facts)
    return GoldenCase(scenario["name"], None, () if facts else None, decisions, karpenter=karpenter)


def _parse_scenario(raw_scenario: Mapping[str, Any]) -> GoldenScenario:
    version = raw_scenario.get("kubernetesVersion") or "1.36"
    return GoldenScenario(
        name=raw_scenario["name"],
        objects=tuple(_parse_object(raw_object) for raw_object in raw_scenario.get("objects") or ()),
        pods=tuple(with_manifest(msgspec.convert(raw_object, Pod), raw_object) for raw_object in raw_scenario["pods"]),
        config=raw_scenario.get("config"),
        gates=raw_scenario.get("featureGates") or {},
        version=parse_version(_RECORDED_PATCHES.get(version, version)),
        is_sequential=bool(raw_scenario.get("simulate")),
        uses_native_cycle=bool(raw_scenario.get("native")),
        timeline=parse_timeline_scenario(raw_scenario) if "timeline" in raw_scenario else None,
        extender_replies=tuple(raw_scenario.get("extenderReplies") or ()),
    )


def _parse_object(raw_object: Mapping[str, Any]) -> TopLevel:
    kind = KIND_BY_GVK.get((raw_object["apiVersion"], raw_object["kind"]))
    if kind is None:
        raise UnsupportedError(f"unsupported kind {raw_object['apiVersion']} {raw_object['kind']}")
    return msgspec.convert(raw_object, kind.type)
