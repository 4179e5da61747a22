"""Render a gate as SARIF 2.1.0 for code scanning, with one result per finding."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping
from itertools import filterfalse
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final
from urllib.parse import quote

from kschedctl.diagnosis.findings.registry import all_checks
from kschedctl.reports.gate.model import Gate, GateFinding, ScenarioResult
from kschedctl.reports.layout.document import CAVEAT_LABEL
from kschedctl.reports.model import SourcePlace
from kschedctl.safe_text import safe_json
from kschedctl.whatif.scenarios.registry import expectation_types
from kschedctl.writers.ci_annotations import advice_text, finding_annotation
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.paths import relative_path

SCHEMA: Final = "https://json.schemastore.org/sarif-2.1.0.json"
VERSION: Final = "2.1.0"
_ROOT: Final = "%SRCROOT%"

RULES: Final[Mapping[str, str]] = MappingProxyType(
    {rule: record.description for rule, record in expectation_types().items()}
)
"""Rule descriptions by ID."""


def sarif_pieces(reports: Iterable[Gate], display: DisplayOptions) -> Iterator[str]:
    """Render the reports as one log, with one run each."""
    sarif_log = {"$schema": SCHEMA, "version": VERSION, "runs": [_sarif_run(report) for report in reports]}
    yield safe_json(json.dumps(sarif_log, indent=2, ensure_ascii=False)) + "\n"


def _sarif_run(report: Gate) -> dict[str, Any]:
    summaries = {blocker.code: blocker.summary for scenario in report.scenarios for blocker in scenario.blockers}
    checks = {
        code: all_checks()[code].description if code in all_checks() else text for code, text in summaries.items()
    }
    rules = [
        {
            "id": rule,
            "shortDescription": {"text": text},
            "fullDescription": {"text": text},
            "help": {"text": text if rule in checks else f"An expectation of a kschedctl scenario: {text}"},
            "defaultConfiguration": {"level": "error"},
        }
        for rule, text in {**RULES, **checks}.items()
    ]
    index_by_rule = {rule: index for index, rule in enumerate({**RULES, **checks})}
    driver = {"name": "kschedctl", "semanticVersion": report.version, "rules": rules}
    return {
        "tool": {"driver": driver},
        "invocations": [_invocation(report)],
        "columnKind": "unicodeCodePoints",
        "results": [result for scenario in report.scenarios for result in _sarif_results(scenario, index_by_rule)],
    }


def _invocation(report: Gate) -> dict[str, Any]:
    """Report errors, caveats and fixes as tool notifications, since they are not findings."""
    notifications = [
        _notification("error", scenario, f"scenario {scenario.name} could not be run: {scenario.error}")
        for scenario in report.errors
    ]
    notifications += [
        _notification(
            "warning" if caveat.may_change_answer else "note",
            scenario,
            f"{scenario.name}: {CAVEAT_LABEL}: {caveat.message}",
        )
        for scenario in report.scenarios
        for caveat in scenario.caveats
        if not caveat.blocks
    ]
    notifications += [
        _notification("note", scenario, f"{scenario.name}: {advice}")
        for scenario in report.scenarios
        if (advice := advice_text(scenario, report))
    ]
    invocation: dict[str, Any] = {"executionSuccessful": not report.errors}
    return invocation | ({"toolExecutionNotifications": notifications} if notifications else {})


def _notification(level: str, scenario: ScenarioResult, text: str) -> dict[str, Any]:
    locations = [_location(scenario.source)] if scenario.source.file else []
    return {"level": level, "message": {"text": text}, "locations": locations}


def _sarif_results(scenario: ScenarioResult, index_by_rule: Mapping[str, int]) -> Iterator[dict[str, Any]]:
    located_findings = [
        (blocker.code, blocker.summary, finding_annotation(blocker, scenario)) for blocker in scenario.blockers
    ]
    for expectation in scenario.expectations:
        for finding in filterfalse(scenario.repeats_blocker, expectation.findings):
            subject = _fingerprint_subject(expectation.rule, finding)
            located_findings.append((expectation.rule, subject, finding_annotation(finding, expectation, scenario)))
    for rule, subject, (source_location, message) in located_findings:
        fingerprint = hashlib.sha256(f"{scenario.name}\n{rule}\n{subject}".encode()).hexdigest()[:32]
        yield {
            "ruleId": rule,
            "ruleIndex": index_by_rule[rule],
            "level": "error",
            "message": {"text": f"{scenario.name}: {message}"},
            "locations": [_location(source_location)],
            # GitHub matches alerts only by the first key.
            "partialFingerprints": {"primaryLocationLineHash": f"{fingerprint}:1", "kschedctl/v1": fingerprint},
        }


def _location(source_location: SourcePlace) -> dict[str, Any]:
    path = source_location.file or ""
    path_below_root = relative_path(path, Path.cwd())
    if path_below_root is None:
        artifact_location = {"uri": Path(path).resolve().as_uri()}
    else:
        artifact_location = {"uri": quote(path_below_root), "uriBaseId": _ROOT}
    return {
        "physicalLocation": {"artifactLocation": artifact_location, "region": {"startLine": source_location.line or 1}}
    }


def _fingerprint_subject(rule: str, finding: GateFinding) -> str:
    """Identify a finding across runs, even if its line moves."""
    has_stable_messages = expectation_types()[rule].stable_messages
    return finding.message if has_stable_messages else finding.workload or finding.message
