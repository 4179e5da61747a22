"""Any third-party JSON that can be read can also be written back."""

import msgspec
import pytest

from kschedctl.sources.parsing.untrusted_json import parse_json


@pytest.mark.parametrize(
    ("text", "value"),
    [
        pytest.param('{"a": ["\\ud83d\\ude00", 1]}', {"a": ["\U0001f600", 1]}, id="a pair"),
        pytest.param('{"\\uD800": {"b": ["x\\udfff"]}}', {"\ufffd": {"b": ["x\ufffd"]}}, id="halves"),
        pytest.param('"\\\\ud800"', "\\ud800", id="no escape"),
        pytest.param(b'["\xed\xa0\x80"]', ["\ufffd"], id="a half in bytes"),
        pytest.param('["\ud800"]', ["\ufffd"], id="a half as it is"),
        pytest.param(b'["\xed\x9f\xbf"]', ["\ud7ff"], id="the last character before them"),
    ],
)
def test_lone_surrogates_become_replacement_characters(text, value):
    result = parse_json(text)
    assert result == value
    msgspec.json.encode(result)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        pytest.param("[" * 100_000, "nested too deeply", id="without end"),
        pytest.param("{", "Expecting property name", id="cut off"),
        pytest.param(b"\xff", "can't decode", id="no text"),
    ],
)
def test_invalid_json_always_raises_value_error(text, problem):
    with pytest.raises(ValueError, match=problem):
        parse_json(text)
