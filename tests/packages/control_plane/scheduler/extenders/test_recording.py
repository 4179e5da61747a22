"""Extender recordings store each exchange once and replay the same responses without a server."""

import json

import pytest

from kschedctl.control_plane.scheduler.extenders.recording import RecordingTransport, ReplayTransport
from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCallError, HttpReply
from kschedctl.errors import InputError
from tests.support.builders import decide, node, pod, session
from tests.support.extenders import Answers, extender, names, with_extenders

NODES = [node("n1"), node("n2")]


def decisions(transport, *candidates, nodes=NODES):
    loaded = session(nodes, config=with_extenders(extender()), transport=transport)
    return [decide(loaded, candidate) for candidate in candidates]


@pytest.mark.parametrize(
    "answer",
    [
        pytest.param(names("n2", FailedNodes={"n1": "büsy"}), id="narrows"),
        pytest.param(HttpReply(500, b"\xff\x00"), id="code and bytes"),
        pytest.param(ExtenderCallError("refused"), id="no reply"),
    ],
)
def test_replaying_a_recording_gives_the_same_decision(tmp_path, answer):
    path = tmp_path / "calls.jsonl"
    [live] = decisions(RecordingTransport(Answers({"filter": answer}), path), pod("a"))
    [again] = decisions(ReplayTransport(path), pod("a"))
    assert (again.outcome, again.selected_node, again.message) == (
        live.outcome,
        live.selected_node,
        live.message,
    )


def test_recorder_sends_an_identical_request_only_once(tmp_path):
    answers = Answers({})
    decisions(RecordingTransport(answers, tmp_path / "calls.jsonl"), pod("a"), pod("a"))
    assert [call.verb for call in answers.calls] == ["filter", "prioritize"]


def test_recording_is_json_lines_with_a_header(tmp_path):
    path = tmp_path / "calls.jsonl"
    path.write_text("what was there before")
    decisions(RecordingTransport(Answers({"filter": names("n2")}), path), pod("a"))
    [header, line, _] = [json.loads(text) for text in path.read_text().splitlines()]
    assert header == {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ExtenderRecording"}
    assert (line["url"], line["verb"], line["pod"]) == (
        "http://x.example/sched/filter",
        "filter",
        "default/a",
    )


def test_replaying_an_unrecorded_request_is_an_input_error(tmp_path):
    path = tmp_path / "calls.jsonl"
    decisions(RecordingTransport(Answers({}), path), pod("a"))
    with pytest.raises(InputError, match=r"no recorded response from http://x.example/sched/filter for pod default/b"):
        decisions(ReplayTransport(path), pod("b"))
    with pytest.raises(InputError, match="on these nodes"):
        decisions(ReplayTransport(path), pod("a"), nodes=[node("n1", cpu="9")] * 1 + [node("n3")])


@pytest.mark.parametrize("text", ["no JSON", '{"kind": "List"}', "[]", "[" * 100_000], ids=lambda t: t[:9])
def test_file_without_the_recording_header_is_rejected(tmp_path, text):
    path = tmp_path / "calls.jsonl"
    path.write_text(text)
    with pytest.raises(InputError, match="not an extender recording") as caught:
        ReplayTransport(path)
    assert caught.value.place.line == 1


def test_unwritable_recording_path_is_an_input_error(tmp_path):
    with pytest.raises(InputError, match="cannot write"):
        decisions(RecordingTransport(Answers({}), tmp_path / "no" / "calls.jsonl"), pod("a"))


@pytest.mark.parametrize("code", ["1e999", "9" * 5_000, "[]"], ids=lambda code: code[:9])
def test_invalid_recorded_response_error_gives_the_line_number(tmp_path, code):
    path = tmp_path / "calls.jsonl"
    head = '{"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ExtenderRecording"}'
    path.write_text(f'{head}\n{{"request": "a", "body": "", "code": {code}}}\n')
    with pytest.raises(InputError, match="not an extender recording") as caught:
        ReplayTransport(path)
    assert caught.value.place.line == 2
