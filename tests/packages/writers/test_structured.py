"""Streaming many reports as JSON or YAML gives the same output as writing one document."""

import json

import msgspec
import pytest
import yaml
from msgspec.structs import replace

from kschedctl.objects.reporting.report_object import ReportObject
from kschedctl.reports.model import API_VERSION
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.structured import json_pieces, yaml_pieces
from kschedctl.writers.summarized_list import SummarizedList

LOOK = DisplayOptions()
TEXTS = ["", "two\nlines", '"quoted": {', "- not: a list", "é ✓", " led by a space\n\nand a gap"]


class Small(ReportObject, frozen=True):
    text: str
    parts: list[str]

    def brief(self):
        return replace(self, parts=[])


REPORTS = [Small(text=text, parts=[text, text]) for text in TEXTS]


def document(count):
    items = msgspec.to_builtins(REPORTS[:count])
    list(report_list := SummarizedList(REPORTS[:count], LOOK))
    summary = msgspec.to_builtins(report_list.list_keys())
    return items[0] if count == 1 else {"apiVersion": API_VERSION, "kind": "List", "items": items, **summary}


@pytest.mark.parametrize("count", [1, 2, len(REPORTS)])
def test_streamed_json_and_yaml_equal_a_single_dump(count):
    whole = document(count)
    written = "".join(json_pieces(REPORTS[:count], LOOK))
    assert written == json.dumps(whole, indent=2, ensure_ascii=False) + "\n"
    written = "".join(yaml_pieces(REPORTS[:count], LOOK))
    assert yaml.safe_load(written) == whole
    assert written == yaml.safe_dump(whole, sort_keys=False, allow_unicode=True, width=2**20)


@pytest.mark.parametrize("write", [json_pieces, yaml_pieces])
def test_streaming_reads_at_most_one_report_ahead(write):
    made = []

    def making():
        for report in REPORTS:
            made.append(report)
            yield report

    pieces = write(making(), LOOK)
    assert made == []
    next(pieces)
    assert len(made) == 2


@pytest.mark.parametrize(("write", "read"), [(json_pieces, json.loads), (yaml_pieces, yaml.safe_load)])
def test_quiet_output_omits_report_details(write, read):
    assert read("".join(write(REPORTS[:1], DisplayOptions(quiet=True)))) == {"text": "", "parts": []}
