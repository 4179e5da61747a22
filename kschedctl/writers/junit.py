"""Render a gate as JUnit XML, with a suite per scenario and a case per expectation."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import partial
from xml.etree import ElementTree as Xml

from kschedctl.reports.gate.model import Expectation, Gate, ScenarioResult
from kschedctl.reports.gate.sentences import place_text
from kschedctl.reports.layout.document import CAVEAT_LABEL
from kschedctl.reports.model import Caveat, SourcePlace, VerdictName
from kschedctl.safe_text import with_safe_text
from kschedctl.writers.ci_annotations import advice_text, finding_text
from kschedctl.writers.formats import DisplayOptions

_INVALID_XML_CHARS = re.compile("[^\t\n\r -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")


def junit_pieces(reports: Iterable[Gate], display: DisplayOptions) -> Iterator[str]:
    """Render the reports as one document.

    A failed expectation or a blocker is a failure, and a scenario that could not run is an error. Caveats are the
    output of the suite. GitLab does not show that, so each unknown is also a case: an error if it makes the verdict
    unknown, and otherwise a skipped one.
    """
    root = Xml.Element("testsuites", name="kschedctl gate")
    for report in map(with_safe_text, reports):
        for scenario in report.scenarios:
            root.append(_build_test_suite(scenario, advice_text(scenario, report), report.verdict))
    for counter in ("tests", "failures", "errors"):
        root.set(counter, str(sum(int(suite.get(counter, "0")) for suite in root)))
    Xml.indent(root)
    yield ('<?xml version="1.0" encoding="UTF-8"?>\n' + Xml.tostring(root, encoding="unicode") + "\n")


def _build_test_suite(scenario: ScenarioResult, advice: str, verdict: VerdictName) -> Xml.Element:
    suite = Xml.Element("testsuite", name=_xml_safe(scenario.name))
    if scenario.source.file:
        suite.set("file", scenario.source.file)
    for expectation in scenario.expectations:
        suite.append(_build_test_case(scenario, expectation, advice))
    add_case = partial(Xml.SubElement, suite, "testcase")
    class_name = _xml_safe(scenario.name)
    if scenario.error is not None:
        text = _xml_safe(scenario.error)
        Xml.SubElement(add_case(name="runs", classname=class_name), "error", message=text, type="error").text = text
    for caveat in scenario.caveats:
        if caveat.blocks:
            test_case = add_case(name=_xml_safe(caveat.summary), classname=class_name)
            text = _xml_safe(_located(scenario, caveat.source or scenario.source, caveat.message))
            Xml.SubElement(test_case, "failure", message=_xml_safe(caveat.message), type=caveat.code).text = text
        elif caveat.may_change_answer:
            text = _xml_safe(f"{CAVEAT_LABEL}: {caveat.message}")
            test_case = add_case(name=text, classname=class_name)
            tag = "error" if caveat.is_open and verdict == "unknown" else "skipped"
            Xml.SubElement(test_case, tag, message=text).text = text
    suite.set("tests", str(len(suite)))
    output = [advice, *(_caveat_line(caveat) for caveat in scenario.caveats if not caveat.blocks)]
    if any(output):
        Xml.SubElement(suite, "system-out").text = _xml_safe("\n".join(filter(None, output)))
    suite.set("failures", str(len(suite.findall("testcase/failure"))))
    suite.set("errors", str(len(suite.findall("testcase/error"))))
    suite.set("skipped", str(len(suite.findall("testcase/skipped"))))
    return suite


def _build_test_case(scenario: ScenarioResult, expectation: Expectation, advice: str) -> Xml.Element:
    test_case = Xml.Element("testcase", name=_xml_safe(expectation.title), classname=_xml_safe(scenario.name))
    if expectation.source.file:
        test_case.set("file", expectation.source.file)
    if expectation.source.line:
        test_case.set("line", str(expectation.source.line))
    if not expectation.passed:
        first_finding = expectation.findings[0]
        other_finding_count = len(expectation.findings) - 1
        message = finding_text(first_finding, scenario) + (
            f" (and {other_finding_count} more)" if other_finding_count else ""
        )
        failure = Xml.SubElement(test_case, "failure", message=_xml_safe(message), type=expectation.rule)
        failure.text = "\n".join(
            _xml_safe(_located(scenario, finding.source, finding.message)) for finding in expectation.findings
        )
        if advice:
            failure.text += _xml_safe(f"\n{advice}")
    return test_case


def _caveat_line(caveat: Caveat) -> str:
    suffix = " (accepted)" if caveat.accepted and caveat.may_change_answer else ""
    return f"{CAVEAT_LABEL}: {caveat.message}{suffix}"


def _located(scenario: ScenarioResult, place: SourcePlace, message: str) -> str:
    return ": ".join(filter(None, (place_text(scenario, place), message)))


def _xml_safe(text: str) -> str:
    """Replace the characters that XML forbids."""
    return _INVALID_XML_CHARS.sub("�", text)
