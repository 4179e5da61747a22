"""Reading KRR's JSON."""

import json

import pytest

from kschedctl.errors import InputError
from kschedctl.sources.recorded.krr import read_krr
from tests.support.recommendations import scan


@pytest.mark.parametrize(
    ("value", "quantity"), [(350 * 0.001, "350m"), (2.007, "2007m"), (0.0065, "7m"), (2, "2"), ("50m", "50m")]
)
def test_floats_gain_no_millicore(value, quantity):
    (entry,) = read_krr({"scans": [scan("web", value)]})

    assert entry.recommended == {"requests.cpu": quantity, "requests.memory": "128Mi"}


def test_null_unsets_and_a_question_mark_keeps():
    (entry,) = read_krr({"scans": [scan("web", "?", None, cpu_limit=None, pods=None)]})

    assert entry.recommended == {"requests.memory": None, "limits.cpu": None}


@pytest.mark.parametrize(
    ("scans", "field"),
    [
        ([], "scans"),
        ("web", "scans"),
        ([3], "scans[0]"),
        ([scan("web ", 1)], "scans[0].object.name"),
        ([scan("web", 1, kind="deployment")], "scans[0].object.kind"),
        ([scan("", 1)], "scans[0].object.name"),
        ([scan("web", 1) | {"recommended": None}], "scans[0].recommended.requests"),
        ([scan("web", 1) | {"recommended": {"requests": {"CPU": 1}}}], "scans[0].recommended.requests.CPU"),
        ([scan("web", 1, 512)], "scans[0].recommended.requests.memory"),
        ([scan("web", 1), scan("web", 2)], "scans[1]"),
        *(([scan("web", value)], "scans[0].recommended.requests.cpu") for value in (-1, True, "0,5", [], 1e300)),
    ],
)
def test_error_names_its_place(tmp_path, scans, field):
    path = tmp_path / "krr.json"
    path.write_text("{\n" + f'"scans": {json.dumps(scans)}' + "}")
    with pytest.raises(InputError) as raised:
        read_krr(str(path))

    place = raised.value.place
    assert (place.file, place.line, place.field) == (str(path), 2, field)
