"""Event messages are truncated as kube-scheduler truncates them."""

import pytest

from kschedctl.reports.explain.events import truncate_note


@pytest.mark.parametrize(
    ("text", "note"),
    [
        pytest.param("short", "short", id="short"),
        pytest.param("x" * 1024, "x" * 1024, id="as long as may be"),
        pytest.param("x" * 1025, "x" * 1020 + " ...", id="a byte too long"),
    ],
)
def test_event_message_is_truncated_to_1024_bytes(text, note):
    assert truncate_note(text) == note


def test_truncation_does_not_split_utf8_characters():
    note = truncate_note("ä" * 600)
    assert note == "ä" * 510 + " ..."
