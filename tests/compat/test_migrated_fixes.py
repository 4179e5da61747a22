"""What earlier releases stored under former keys is in today's keys once a report is opened."""

import gzip
import json
from pathlib import Path

import msgspec
import pytest

from kschedctl.errors import InputError
from kschedctl.writers.saved_reports import read_saved_reports

RELEASES = Path(__file__).parent / "releases"
EXPLANATION = RELEASES / "e71f75c/reports/explain-nowhere.json.gz"
FORMER_KEYS = ("remedies", "suggestions", "mayChangeAnswer")
REPORTS = [path for path in sorted(RELEASES.glob("*/reports/*.json*")) if not path.name.endswith("-objects.json")]


def read(path):
    content = path.read_bytes()
    return json.loads(gzip.decompress(content) if path.suffix == ".gz" else content)


def opened(path):
    return json.loads(msgspec.json.encode(read_saved_reports(str(path)).reports))


def parts(stored, current):
    """Yield each object of a stored report with the one at its place in the opened report."""
    if isinstance(stored, dict) and isinstance(current, dict):
        yield stored, current
        for key in stored.keys() & current.keys():
            yield from parts(stored[key], current[key])
    elif isinstance(stored, list) and isinstance(current, list):
        for stored_item, item in zip(stored, current, strict=False):
            yield from parts(stored_item, item)


def assert_has_suggestion(fixes, suggestion):
    (fix,) = (fix for fix in fixes if fix["scope"] == "workload" and fix["steps"][0]["text"] == suggestion["text"])
    assert fix["steps"][0]["commands"] == suggestion["commands"]
    assert fix["kinds"] == [change["kind"] for change in suggestion["changes"]]
    placement = {key: suggestion[key] for key in ("node", "nodes", "preempts", "cost")}
    assert fix["placement"] == placement | {"evicts": [move["pod"] for move in suggestion["moves"]]}
    edits = [edit for change in suggestion["changes"] for edit in change["edits"]]
    for edit, change in zip(edits, fix["changes"], strict=True):
        assert (change["object"], change["file"]) == (edit["target"], edit["file"])
        assert all(operation in change["patch"] for operation in edit["patch"])
        assert ({"op": "add", "path": "", "value": edit["added"]} in change["patch"]) == bool(edit["added"])
        assert ({"op": "remove", "path": ""} in change["patch"]) == edit["deleted"]


def assert_has_remedy(fixes, remedy):
    texts = [change["text"] for change in remedy["changes"]]
    (fix,) = (fix for fix in fixes if fix["scope"] == "question" and [step["text"] for step in fix["steps"]] == texts)
    assert all(old.items() <= step.items() for old, step in zip(remedy["changes"], fix["steps"], strict=True))
    assert (fix["removesCause"], fix["remaining"]) == (remedy["complete"], remedy["remaining"])


def test_nothing_under_a_former_key_is_lost():
    checked_keys = set()
    for path in REPORTS:
        document = read(path)
        for stored, current in parts(document["items"] if document["kind"] == "List" else [document], opened(path)):
            assert current.keys().isdisjoint(FORMER_KEYS)
            checked_keys.update(key for key in FORMER_KEYS if stored.get(key))
            fixes = [fix for key in ("fixes", "podFixes", "pdbFixes") for fix in current.get(key, [])]
            for suggestion in stored.get("suggestions", []):
                assert_has_suggestion(fixes, suggestion)
            for remedy in stored.get("remedies", []):
                assert_has_remedy(fixes, remedy)
            if "mayChangeAnswer" in stored:
                assert (current["weight"] != "note") == stored["mayChangeAnswer"]
    assert checked_keys == set(FORMER_KEYS)


@pytest.fixture
def explanation():
    document = read(EXPLANATION)
    return document["items"][0] if document["kind"] == "List" else document


@pytest.fixture
def reopened(tmp_path):
    def reopen(document):
        (tmp_path / "report.json").write_text(json.dumps(document))
        return opened(tmp_path / "report.json")[0]

    return reopen


def test_fixes_for_a_node_are_kept(explanation, reopened):
    details = {"node": "a", "verdict": "", "reasons": [], "rank": None, "total": None, "beside": None, "points": []}
    suggestion = explanation["suggestions"][0]

    (current,) = reopened(explanation | {"stories": [details | {"helps": [suggestion]}]})["stories"]

    assert_has_suggestion(current["fixes"], suggestion)


def test_migrated_report_opens_unchanged(explanation, reopened):
    current = reopened(explanation)

    assert reopened(current) == current


def test_user_data_with_the_name_of_a_former_key_is_kept(explanation, reopened):
    explanation["scheduler"]["options"] = options = {"suggestions": "x", "fixes": "y", "remedies": 1}

    assert reopened(explanation)["scheduler"]["options"] == options


@pytest.mark.parametrize("content", ["text", [{}], [1]])
def test_invalid_former_key_is_an_input_error(explanation, reopened, content):
    with pytest.raises(InputError, match="suggestions"):
        reopened(explanation | {"suggestions": content})
