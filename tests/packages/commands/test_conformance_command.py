"""`kschedctl conformance`: counts, exit codes, and results in the golden format."""

import gzip
import json
from pathlib import Path

import pytest

from kschedctl.conformance.golden_files import BUNDLED_GOLDEN_DIR

EDGE = BUNDLED_GOLDEN_DIR / "1.34" / "misc.jsonl.gz"


def golden():
    return [json.loads(line) for line in gzip.decompress(EDGE.read_bytes()).splitlines()]


@pytest.fixture
def half_wrong(tmp_path):
    """Write two cases, one of which has a deliberately wrong golden result."""
    right = next(c for c in golden() if len(c["expected"]["results"]) == 1)
    wrong = json.loads(json.dumps(right))
    wrong["expected"]["results"][0]["outcome"] = "Gated"
    path = tmp_path / "half.jsonl"
    path.write_text(f"{json.dumps(right)}\n{json.dumps(wrong)}\n")
    return str(path)


def test_exits_0_when_all_results_match_kube_scheduler(run):
    result = run("conformance", str(EDGE))
    assert result.code == 0
    assert result.out.startswith("✓ All 45 pods in 20 cases")
    assert max(map(len, result.out.splitlines())) <= 80


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda text: b"\xef\xbb\xbf" + text, id="UTF-8 with a mark"),
        pytest.param(lambda text: text.decode().encode("utf-16"), id="UTF-16"),
        pytest.param(lambda text: text.replace(b"\n", b"\r\n"), id="CRLF"),
    ],
)
def test_case_files_with_bom_utf16_or_crlf_are_read(run, tmp_path, change):
    path = tmp_path / "cases.jsonl"
    path.write_bytes(change(gzip.decompress(EDGE.read_bytes())))
    assert run("conformance", str(path), "-q").out.startswith("✓ All 45 pods")


def test_truncated_gzip_file_exits_2(run, tmp_path):
    path = tmp_path / "cases.jsonl.gz"
    path.write_bytes(EDGE.read_bytes()[:3000])
    result = run("conformance", str(path))
    assert (result.code, result.out) == (2, "")
    assert result.err.endswith("cases.jsonl.gz: the gzip data is truncated\n")


def test_exits_1_when_a_result_differs_from_kube_scheduler(run, half_wrong):
    result = run("conformance", half_wrong)
    assert result.code == 1
    assert "first difference in\n       1  outcome" in result.out


@pytest.mark.parametrize(("least", "code"), [("50", 0), ("50.1", 1)])
def test_min_flag_sets_required_match_percentage(run, half_wrong, least, code):
    assert run("conformance", half_wrong, "--min", least).code == code


@pytest.mark.parametrize(("show", "blocks"), [("0", 0), ("1", 1)])
def test_show_flag_limits_printed_differences(run, half_wrong, show, blocks):
    assert run("conformance", half_wrong, "--show", show).out.count("  want  ") == blocks


def test_json_report_has_match_counts_and_differences(run, half_wrong):
    report = json.loads(run("conformance", half_wrong, "-o", "json").out)
    assert report["kind"] == "ConformanceReport"
    assert (report["pods"], report["agreeing"], report["percent"]) == (2, 1, 50.0)
    assert report["fields"] == {"outcome": 1}
    assert report["differences"][0]["want"] == "Gated"


def test_emit_prints_the_same_outcomes_as_golden_cases(run):
    lines = run("conformance", "--emit", str(EDGE)).out.splitlines()
    emitted = {line["name"]: line["results"] for line in map(json.loads, lines)}
    for case in golden():
        expected = case["expected"]
        outcomes = [(r["pod"], r["outcome"]) for r in emitted[expected["name"]]]
        assert outcomes == [(r["pod"], r["outcome"]) for r in expected["results"]]


def test_cases_are_read_from_stdin(run):
    result = run("conformance", "-", "-q", stdin=EDGE.read_bytes())
    assert (result.code, result.out) == (0, "✓ All 45 pods in 20 cases decided as kube-scheduler does\n")


@pytest.mark.parametrize(
    ("arguments", "stdin", "message"),
    [
        pytest.param(["gone.jsonl"], b"", "gone.jsonl: no such file or directory", id="missing"),
        pytest.param([str(Path(__file__))], b"", "line 1: not a golden case", id="no golden file"),
        pytest.param(["-"], b"", "the files contain no case with golden results", id="nothing"),
        pytest.param(["-"], EDGE.read_bytes()[:3000], "the gzip data is truncated", id="cut off"),
        pytest.param(["-"], b"{}", "line 1: not a golden case: 'scenario' is missing", id="another object"),
        pytest.param(["-"], b"{", "line 1: not a golden case: not JSON", id="no JSON"),
        pytest.param(["-"], b'{"a": "\xe9"}', "line 1: not a golden case: not UTF-8 text", id="no UTF-8"),
        pytest.param(["-o", "name"], b"", "is not one of table, json, yaml", id="format"),
        pytest.param(["--min", "101"], b"", "0<=x<=100", id="more than all"),
        pytest.param(["--min", "-1"], b"", "0<=x<=100", id="less than nothing"),
        pytest.param(["--show", "-1"], b"", "x>=0", id="fewer than none"),
    ],
)
def test_invalid_input_exits_2_without_traceback(run, arguments, stdin, message):
    result = run("conformance", *arguments, stdin=stdin)
    assert result.code == 2
    assert message in result.err
    assert "Traceback" not in result.err
