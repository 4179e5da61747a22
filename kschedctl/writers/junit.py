"""Render a gate as JUnit XML, with a suite per scenario and a case per expectation."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from xml.etree import ElementTree as Xml

from kschedctl.reports.document import CAVEAT
from kschedctl.reports.gate.model import Expectation, Gate, ScenarioResult
from kschedctl.reports.gate.sentences import where
from kschedctl.reports.verdicts import caveat_facts
from kschedctl.safe_text import with_safe_text
from kschedctl.writers.annotation import advice_text
from kschedctl.writers.formats import Look

_NO_XML = re.compile("[^\t\n\r -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def junit_pieces(reports: Iterable[Gate], look: Look) -> Iterator[str]:
    """Render the reports as one document.

    A failed expectation or a blocker is a failure, and a scenario that could not run is an error. Caveats are the
    output of the suite. GitLab does not show that, so each unknown is also a skipped case, or an error if strict mode
    does not accept it.
    """
    root = Xml.Element("testsuites", name="kschedctl gate")
    for report in map(with_safe_text, reports):
        for scenario in report.scenarios:
            root.append(_suite(scenario, look.allowed_caveats))
    for name in ("tests", "failures", "errors"):
        root.set(name, str(sum(int(suite.get(name, "0")) for suite in root)))
    Xml.indent(root)
    yield '<?xml version="1.0" encoding="UTF-8"?>\n' + Xml.tostring(root, encoding="unicode") + "\n"


def _suite(scenario: ScenarioResult, allowed: Collection[str] | None) -> Xml.Element:
    suite = Xml.Element("testsuite", name=_clean(scenario.name))
    if scenario.source.file:
        suite.set("file", scenario.source.file)
    for expectation in scenario.expectations:
        suite.append(_case(scenario, expectation))
    if scenario.error is not None:
        case = Xml.SubElement(suite, "testcase", name="runs", classname=_clean(scenario.name))
        error = Xml.SubElement(case, "error", message=_clean(scenario.error), type="error")
        error.text = _clean(scenario.error)
    for caveat in scenario.caveats:
        if caveat.blocks:
            case = Xml.SubElement(
                suite, "testcase", name=_clean(caveat.summary), classname=_clean(scenario.name)
            )
            text = _clean(f"{where(caveat.source or scenario.source)}: {caveat.message}")
            Xml.SubElement(case, "failure", message=_clean(caveat.message), type=caveat.code).text = text
        elif caveat.may_change_answer:
            text = _clean(f"{CAVEAT}: {caveat.message}")
            case = Xml.SubElement(suite, "testcase", name=text, classname=_clean(scenario.name))
            accepted = (
                caveat.accepted or allowed is None or caveat.code in (*allowed, *scenario.allowed_caveats)
            )
            Xml.SubElement(case, "skipped" if accepted else "error", message=text).text = text
    suite.set("tests", str(len(suite)))
    lines = [advice_text(scenario), *(f"{CAVEAT}: {text}" for _, text in caveat_facts(scenario.caveats))]
    if any(lines):
        Xml.SubElement(suite, "system-out").text = _clean("\n".join(filter(None, lines)))
    suite.set("failures", str(len(suite.findall("testcase/failure"))))
    suite.set("errors", str(len(suite.findall("testcase/error"))))
    suite.set("skipped", str(len(suite.findall("testcase/skipped"))))
    return suite


def _case(scenario: ScenarioResult, expectation: Expectation) -> Xml.Element:
    case = Xml.Element("testcase", name=_clean(expectation.title), classname=_clean(scenario.name))
    if expectation.source.file:
        case.set("file", expectation.source.file)
    if expectation.source.line:
        case.set("line", str(expectation.source.line))
    if not expectation.passed:
        first = expectation.findings[0]
        more = len(expectation.findings) - 1
        message = first.message + (f" (and {more} more)" if more else "")
        failure = Xml.SubElement(case, "failure", message=_clean(message), type=expectation.rule)
        failure.text = "\n".join(
            _clean(f"{where(finding.source)}: {finding.message}") for finding in expectation.findings
        )
        if advice := advice_text(scenario):
            failure.text += _clean(f"\n{advice}")
    return case


def _clean(text: str) -> str:
    """Replace the characters that XML forbids."""
    return _NO_XML.sub("�", text)
