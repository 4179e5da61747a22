"""Each check reports exactly the cases in its table.

The tables decide the weights. The golden files hold the rest of each finding as data, without its sentences.
"""

import re
import shlex
from pathlib import Path

import pytest

from kschedctl.diagnosis.findings.finding import Weight
from kschedctl.diagnosis.findings.registry import all_checks
from kschedctl.diagnosis.findings.wording import MAX_CLAUSE
from tests.support.check_cases import CASES
from tests.support.check_cases.common import BLOCKER, NOTHING

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def facts(finding):
    step = finding["nextStep"]
    values = {
        "objects": [object_name(obj) for obj in finding["objects"]],
        "blocks": finding["workloads"],
        "file": [finding["source"]["file"]] if finding["source"] else [],
        "settings": [object_name(setting["object"] or {}) + setting["path"] for setting in finding["settings"]],
        "numbers": re.findall(r"(?<![\w.:-])\d+(?:\.\d+)?\w*(?![\w.]*\d)", f"{finding['message']} {step}"),
        "step": ["specific"] if step and step != all_checks()[finding["code"]].next_step else [],
    }
    return "; ".join([finding["weight"], *(f"{key} {' '.join(items)}" for key, items in values.items() if items)])


def assert_fits_a_diagnostic(finding):
    assert not re.search(r"\w/[A-Z]\w+/\w|\. |\.$", finding["reason"])
    assert all(sentence.endswith((".", "?")) for sentence in finding["evidence"])
    for command in finding["commands"]:
        program, *arguments = shlex.split(command)
        assert program in ("helm", "kubectl", "kschedctl", "printf")
        assert not any(re.fullmatch("[A-Z]{2,}|", argument) for argument in arguments)
    if finding["weight"] != "note":
        assert len(finding["reason"]) <= MAX_CLAUSE
        assert finding["nextStep"]


def object_name(reference):
    return "/".join(filter(None, map(reference.get, ("namespace", "kind", "name"))))


@pytest.mark.parametrize("check_id", CASES)
def test_check_reports_exactly_its_cases(check_id, golden):
    weights = {}
    lines = []
    for name, (_, case) in CASES[check_id].items():
        report = case.report()
        first = (report.get("items") or [report])[0]
        findings = [finding for finding in first["findings"] if finding["code"] == check_id]
        for finding in findings:
            assert_fits_a_diagnostic(finding)
        weights[name] = [finding["weight"] for finding in findings]
        assert report["verdict"] == "no" or "blocker" not in weights[name]
        lines += [f"{name}: verdict {report['verdict']}\n", *(f"  {facts(finding)}\n" for finding in findings)]
    assert weights == {name: expected for name, (expected, _) in CASES[check_id].items()}
    golden(Path(__file__).parent / "golden" / f"{check_id}.txt", "".join(lines))


def test_every_blocker_has_a_failing_and_a_passing_case():
    blockers = [check.id for check in all_checks().values() if check.weight is Weight.BLOCKER]
    outcomes = {blocker: [weights for weights, _ in CASES.get(blocker, {}).values()] for blocker in blockers}
    assert [
        blocker for blocker in blockers if BLOCKER not in outcomes[blocker] or NOTHING not in outcomes[blocker]
    ] == []
