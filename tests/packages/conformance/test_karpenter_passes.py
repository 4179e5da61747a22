"""Replay of recorded Karpenter passes."""

import gzip
import json

import pytest

from kschedctl.conformance.golden_files import BUNDLED_KARPENTER_CASES
from tests.support import cli


@pytest.fixture
def record():
    with gzip.open(BUNDLED_KARPENTER_CASES) as lines:
        return next(json.loads(line) for line in lines if b"rules-limit-charges-largest" in line)


@pytest.fixture
def conformance(tmp_path):
    def run(data, *flags):
        (tmp_path / "case.jsonl").write_text(json.dumps(data))
        return cli.run("conformance", str(tmp_path / "case.jsonl"), *flags)

    return run


def test_bundled_cases_match_karpenter_decisions():
    result = cli.run("conformance", str(BUNDLED_KARPENTER_CASES))
    assert result.passed, result.stdout
    assert "in 145 cases decided as Karpenter does" in result.stdout


@pytest.mark.parametrize(("field", "value"), [("requests", {"cpu": 1}), ("instanceTypes", ["x"])])
def test_difference_fails_unless_the_field_is_marked_nondeterministic(conformance, record, field, value):
    claim = record["expected"]["nodeClaims"][0]
    claim[field] = value
    result = conformance(record, "-o", "json")
    assert (result.passed, result.report["fields"]) == (False, {field: len(claim["pods"])})
    assert conformance(record | {"varies": {field: claim["pods"]}}).passed


def test_unexpected_pod_error_fails_conformance(conformance, record):
    record["expected"]["errors"] = {}
    assert not conformance(record).passed


def test_emit_prints_the_recorded_format(conformance, record):
    for error in record["expected"]["errors"].values():
        del error["message"]
    assert conformance(record["scenario"], "--emit").report == record["expected"]
