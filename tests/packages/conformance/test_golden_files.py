"""Finding and reading golden files, and handling cases that fail."""

import gzip
import io
import json

import pytest

from kschedctl.conformance import case_result as answer_module
from kschedctl.conformance.case_result import ReplayFailure, replay_cases
from kschedctl.conformance.golden_files import BUNDLED_GOLDEN_DIR, golden_files
from kschedctl.errors import InputError, UnsupportedError, UsageError
from tests.support.conformance import case, write

SCHEDULED = {"pod": "default/p0", "outcome": "Scheduled"}


def test_category_is_the_relative_path_of_the_golden_file(tmp_path):
    for name in ("b.jsonl", "a.jsonl.gz", "1.34/a.jsonl.gz", "notes.txt"):
        write(tmp_path / name, case())
    assert [file.category for file in golden_files([str(tmp_path)])] == ["1.34/a", "a", "b"]


def test_bundled_cases_are_used_by_default():
    files = golden_files([])
    assert all(file.path is not None and file.path.is_relative_to(BUNDLED_GOLDEN_DIR) for file in files)
    assert {"node", "1.34/node", "native", "preemption"} <= {file.category for file in files}


@pytest.mark.parametrize("name", ["x.jsonl", "x.jsonl.gz"])
def test_plain_and_gzipped_files_are_read(tmp_path, name):
    path = write(tmp_path / name, case("one"), case("two"))
    [file] = golden_files([str(path)])
    assert file.category == "x"
    assert [a.case.name for a in replay_cases(file)] == ["one", "two"]


@pytest.mark.parametrize("pack", [bytes, gzip.compress], ids=["plain", "zipped"])
def test_cases_are_read_from_stdin(pack):
    [file] = golden_files(["-"])
    line = (json.dumps(case("one")) + "\n").encode()
    assert [a.case.name for a in replay_cases(file, io.BytesIO(pack(line)))] == ["one"]


def test_dash_without_stdin_is_a_usage_error():
    with pytest.raises(UsageError):
        list(replay_cases(golden_files(["-"])[0]))


def test_missing_file_is_an_input_error():
    with pytest.raises(InputError, match=r"gone\.jsonl: no such file or directory"):
        golden_files(["gone.jsonl"])


def test_directory_without_cases_is_an_input_error(tmp_path):
    with pytest.raises(InputError, match="contains no golden cases"):
        golden_files([str(tmp_path)])


@pytest.mark.parametrize(
    "text",
    [
        pytest.param(b"{", id="no JSON"),
        pytest.param(b"{}", id="no scenario"),
        pytest.param(b'{"scenario": {"name": "x", "pods": [{"spec": 1}]}}', id="no pod"),
    ],
)
def test_malformed_case_error_gives_the_line_number(tmp_path, text):
    path = tmp_path / "x.jsonl"
    path.write_bytes(json.dumps(case()).encode() + b"\n\n" + text)
    with pytest.raises(InputError, match=r"x\.jsonl, line 3: not a golden case"):
        list(replay_cases(golden_files([str(path)])[0]))


def test_each_pod_in_a_case_gets_one_result(tmp_path):
    path = write(tmp_path / "x.jsonl", case(pods=("p0", "p1")))
    [answer] = replay_cases(golden_files([str(path)])[0])
    assert [(r["pod"], r["selected"]) for r in answer.results] == [("default/p0", "n1"), ("default/p1", "n1")]


def test_case_with_invalid_scheduler_config_is_rejected(tmp_path):
    path = write(tmp_path / "x.jsonl", case(config={"kind": "Nonsense"}), case("next"))
    bad, good = replay_cases(golden_files([str(path)])[0])
    assert (bad.failure, bad.results) == (ReplayFailure.REFUSED, ())
    assert good.failure is None


@pytest.mark.parametrize(
    ("error", "failure", "reason"),
    [
        (UnsupportedError("needs X"), ReplayFailure.UNSUPPORTED, "needs X"),
        (KeyError("x"), ReplayFailure.CRASHED, "KeyError: 'x'"),
    ],
)
def test_one_bad_case_does_not_end_the_run(tmp_path, monkeypatch, error, failure, reason):
    def fail(scenario):
        raise error

    monkeypatch.setattr(answer_module, "replay", fail)
    path = write(tmp_path / "x.jsonl", case(), case("next"))
    result = list(replay_cases(golden_files([str(path)])[0]))
    assert [(a.failure, a.reason) for a in result] == [(failure, reason)] * 2


@pytest.mark.parametrize(
    "expected",
    [
        pytest.param("x", id="a text"),
        pytest.param(7, id="a number"),
        pytest.param({"results": ["x"]}, id="a result that is a text"),
        pytest.param({"results": [{}]}, id="a result without a pod"),
        pytest.param({"results": [{"pod": 1}]}, id="a pod that is a number"),
        pytest.param({"results": [SCHEDULED | {"failed": ["n1"]}]}, id="a list of nodes"),
        pytest.param({"results": [SCHEDULED | {"preFilter": {"plugin": "x"}}]}, id="a status without a code"),
        pytest.param({"results": [SCHEDULED | {"preemption": {"candidates": {"n1": 1}}}]}, id="no candidates"),
        pytest.param({"results": [{"pod": "default/p0"}]}, id="no outcome"),
    ],
)
def test_malformed_expected_results_are_an_input_error(tmp_path, expected):
    path = write(tmp_path / "x.jsonl", case() | {"expected": expected})
    [file] = golden_files([str(path)])
    with pytest.raises(InputError, match="not a golden case"):
        list(replay_cases(file))
