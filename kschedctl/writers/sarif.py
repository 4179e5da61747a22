"""Render a gate as SARIF 2.1.0 for code scanning, with one result per finding."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final
from urllib.parse import quote

from kschedctl.findings.registry import all_checks
from kschedctl.reports.document import CAVEAT_LABEL
from kschedctl.reports.gate.model import Gate, GateFinding, ScenarioResult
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
    root = Path.cwd()
    log = {"$schema": SCHEMA, "version": VERSION, "runs": [_run(report, root) for report in reports]}
    yield safe_json(json.dumps(log, indent=2, ensure_ascii=False)) + "\n"


def _run(report: Gate, root: Path) -> dict[str, Any]:
    blockers = {c.code: c.summary for scenario in report.scenarios for c in scenario.blockers}
    checks = {
        code: all_checks()[code].description if code in all_checks() else text
        for code, text in blockers.items()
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
    indexes = {rule: index for index, rule in enumerate({**RULES, **checks})}
    driver = {"name": "kschedctl", "semanticVersion": report.version, "rules": rules}
    return {
        "tool": {"driver": driver},
        "invocations": [_invocation(report, root)],
        "columnKind": "unicodeCodePoints",
        "results": [result for scenario in report.scenarios for result in _results(scenario, indexes, root)],
    }


def _invocation(report: Gate, root: Path) -> dict[str, Any]:
    """Report errors, caveats and fixes as tool notifications, since they are not findings."""
    notifications = [
        _notification("error", scenario, f"scenario {scenario.name} could not be run: {scenario.error}", root)
        for scenario in report.errors
    ]
    notifications += [
        _notification(
            "warning" if caveat.may_change_answer else "note",
            scenario,
            f"{scenario.name}: {CAVEAT_LABEL}: {caveat.message}",
            root,
        )
        for scenario in report.scenarios
        for caveat in scenario.caveats
        if not caveat.blocks
    ]
    notifications += [
        _notification("note", scenario, f"{scenario.name}: {advice}", root)
        for scenario in report.scenarios
        if (advice := advice_text(scenario))
    ]
    invocation: dict[str, Any] = {"executionSuccessful": not report.errors}
    return invocation | ({"toolExecutionNotifications": notifications} if notifications else {})


def _notification(level: str, scenario: ScenarioResult, text: str, root: Path) -> dict[str, Any]:
    return {"level": level, "message": {"text": text}, "locations": [_location(scenario.source, root)]}


def _results(scenario: ScenarioResult, indexes: Mapping[str, int], root: Path) -> Iterator[dict[str, Any]]:
    located: list[tuple[str, str, tuple[SourcePlace, str]]] = [
        *((c.code, c.summary, finding_annotation(c, scenario)) for c in scenario.blockers),
        *(
            (e.rule, _subject(e.rule, f), finding_annotation(f, e))
            for e in scenario.expectations
            for f in e.findings
        ),
    ]
    for rule, subject, (source, message) in located:
        fingerprint = hashlib.sha256(f"{scenario.name}\n{rule}\n{subject}".encode()).hexdigest()[:32]
        yield {
            "ruleId": rule,
            "ruleIndex": indexes[rule],
            "level": "error",
            "message": {"text": f"{scenario.name}: {message}"},
            "locations": [_location(source, root)],
            "partialFingerprints": {"kschedctl/v1": fingerprint},
        }


def _location(source: SourcePlace, root: Path) -> dict[str, Any]:
    path = source.file or ""
    relative = relative_path(path, root)
    if relative is None:
        artifact = {"uri": Path(path).resolve().as_uri()}
    else:
        artifact = {"uri": quote(relative), "uriBaseId": _ROOT}
    return {"physicalLocation": {"artifactLocation": artifact, "region": {"startLine": source.line or 1}}}


def _subject(rule: str, finding: GateFinding) -> str:
    """Identify a finding across runs, even if its line moves."""
    stable = expectation_types()[rule].stable_messages
    return finding.message if stable else finding.workload or finding.message
