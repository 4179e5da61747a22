"""Arrival files, which list timed pods and changes."""

import pytest

from kschedctl.errors import InputError, KschedError
from kschedctl.simulation.scheduler.arrivals import ReplayTime, load_arrivals

POD = "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: c, image: i}]}}"


def loaded(tmp_path, text, name="arrivals.yaml"):
    path = tmp_path / name
    path.write_text(text)
    return load_arrivals(str(path))


def entry(tmp_path, text):
    (result,) = loaded(tmp_path, f"kind: Arrivals\narrivals:\n- {text}\n")
    return result


def test_pod_entry_has_arrival_and_end_times(tmp_path):
    result = entry(tmp_path, f"{{at: 1.5, end: 9, create: {POD}}}")

    assert (result.at, result.end, result.duration) == (ReplayTime(1.5), ReplayTime(9), None)
    assert result.pod is not None
    assert result.pod.name == "a"


def test_arrival_time_can_be_a_timestamp(tmp_path):
    result = entry(tmp_path, f'{{at: "2026-01-01T00:00:30Z", create: {POD}}}')

    assert result.at.is_timestamp
    assert result.at.offset_from(result.at.seconds - 30) == 30


def test_entry_can_delete_a_node(tmp_path):
    result = entry(tmp_path, "{at: 3, delete: {kind: Node, name: n1}}")

    assert (result.pod, result.action["delete"]["name"]) == (None, "n1")


def test_csv_trace_creates_one_pod_per_row(tmp_path):
    text = "at,name,duration,cpu,nvidia.com/gpu,priority\n0,x,60,500m,,7\n5,y,,,1,\n"
    x, y = loaded(tmp_path, text, "trace.csv")

    assert (x.at, x.duration, x.pod.spec.priority) == (ReplayTime(0), 60, 7)
    assert x.pod.spec.containers[0].resources.requests == {"cpu": "500m"}
    assert y.pod.spec.containers[0].resources.requests == {"nvidia.com/gpu": "1"}


@pytest.mark.parametrize(
    ("text", "message", "line"),
    [
        pytest.param("kind: Pod\n", "expected kind Arrivals", 1, id="another kind"),
        pytest.param("kind: Arrivals\narrivals: []\n", "contains no arrivals", None, id="nothing"),
        pytest.param(
            "kind: Arrivals\narrivals:\n- {at: 1, create: {apiVersion: v1, kind: Pod, sepc: {}}}\n",
            'create: sepc: unknown field; did you mean "spec"',
            3,
            id="a misspelt field",
        ),
        pytest.param(
            "kind: Arrivals\narrivals:\n- {at: 1, patch: {kind: Node, name: a, merge: {spec: {taint: []}}}}\n",
            'patch: spec.taint: unknown field; did you mean "taints"',
            3,
            id="a misspelt field of a patch",
        ),
        pytest.param("kind: Arrivals\narrivals:\n- 7\n", "expected an entry with at:", 3, id="no entry"),
        pytest.param("kind: Arrivals\narrivals:\n- {at: 1}\n", "expected one of create", 3, id="nothing happens"),
        pytest.param(f"kind: Arrivals\narrivals:\n- {{create: {POD}}}\n", "at is required", 3, id="no time"),
        pytest.param(
            f"kind: Arrivals\narrivals:\n- {{at: soon, create: {POD}}}\n",
            "invalid time 'soon'",
            3,
            id="no number",
        ),
        pytest.param(
            f"kind: Arrivals\narrivals:\n- {{at: -1, create: {POD}}}\n",
            "must be between 0",
            3,
            id="in the past",
        ),
        pytest.param(
            f"kind: Arrivals\narrivals:\n- {{at: 1, when: 2, create: {POD}}}\n",
            "unknown field when",
            3,
            id="field",
        ),
        pytest.param(
            "kind: Arrivals\narrivals:\n- {at: 1, create: {apiVersion: v1, kind: Nod}}\n",
            "not a supported resource type",
            3,
            id="unknown kind of object",
        ),
        pytest.param(
            "kind: Arrivals\narrivals:\n- {at: 1, end: 2, delete: {kind: Node, name: n1}}\n",
            "creates a pod",
            3,
            id="what cannot end",
        ),
        pytest.param("kind: Arrivals\narrivals:\n- {at: 1, delete: {kind: Node}}\n", "kind and name", 3, id="no name"),
        pytest.param(
            "kind: Arrivals\narrivals:\n- {at: 1, delete: {kind: Nodule, name: n1}}\n",
            "Nodule is not a supported resource type",
            3,
            id="unknown kind of what goes",
        ),
        pytest.param(
            "kind: Arrivals\narrivals:\n- {at: 1, create: {apiVersion: v1, kind: Pod, spec: 5}}\n",
            "Expected `object`, got `int`",
            3,
            id="a field of another type",
        ),
    ],
)
def test_invalid_arrivals_file_error_gives_the_line_number(tmp_path, text, message, line):
    with pytest.raises(InputError, match=message) as raised:
        loaded(tmp_path, text)
    assert raised.value.place is not None
    assert raised.value.place.line == line


@pytest.mark.parametrize(
    ("text", "message"),
    [
        pytest.param("", "contains no arrivals", id="empty"),
        pytest.param("at,name\n", "contains no arrivals", id="names alone"),
        pytest.param("at,name\n0,\n", "name is required", id="no name"),
        pytest.param("at,name\n,x\n", "at is required", id="no time"),
        pytest.param("at,name,cpu\n0,x,abc\n", "column cpu: .*abc", id="no quantity"),
        pytest.param("at,name\n#N/A,x\n", "invalid time", id="formula error"),
        pytest.param("at,name,priority\n0,x,high\n", "priority: expected a whole number", id="priority"),
        pytest.param("at,name,cpu\n0,x,2,5\n", "line 2: cell 4 .* has no column", id="extra cell"),
        pytest.param("at,name,cpu,\n0,x,2,5\n", "cell 4 .* has no column", id="unnamed column"),
        pytest.param("at,name,cpu,CPU\n0,x,9,1\n", "duplicate column 'cpu'", id="duplicate column"),
        pytest.param("at;name\n1,500;x\n", "'1,500' is ambiguous", id="comma or thousands"),
        pytest.param("at;name\n1.500;x\n", "'1.500' is ambiguous", id="point or thousands"),
        pytest.param("at,name\n01/02/2026,x\n", "invalid time", id="day or month first"),
        pytest.param("0,x,1\n", "no header row", id="no header"),
        pytest.param("at,name\n0," + "x" * 200_000, "invalid CSV", id="huge cell"),
    ],
)
def test_invalid_csv_trace_gives_a_specific_error(tmp_path, text, message):
    with pytest.raises(KschedError, match=message):
        loaded(tmp_path, text, "trace.csv")


TRACE = "at,name,cpu,hugepages-2Mi,priority\n0,a,2.5,4Mi,7\n5,b,3,,\n"
SAVED_TRACES = {
    "bom": TRACE.encode("utf-8-sig"),
    "utf-16 with tabs": TRACE.replace(",", "\t").encode("utf-16"),
    "cr": TRACE.replace("\n", "\r").encode(),
    "capitals": TRACE.replace("at,name,cpu", "At,Name,CPU").encode(),
    "spaces": TRACE.replace(",", " , ").encode(),
    "blank rows": f"\n{TRACE},,\n  \n".encode(),
    "decimal comma": TRACE.replace(",", ";").replace(".", ",").encode(),
    "title": f"sep=,\nLäufe,,\n{TRACE}".encode("cp1252"),
    "pandas": b",at,name,cpu,hugepages-2Mi,priority\n0,0,a,2.5,4Mi,7.0\n1,5,b,3,,\n",
}


@pytest.mark.parametrize("form", SAVED_TRACES)
def test_spreadsheet_exports_equal_the_plain_trace(tmp_path, form):
    path = tmp_path / "SAVED.CSV"
    path.write_bytes(SAVED_TRACES[form])

    arrivals = load_arrivals(str(path))

    assert arrivals == loaded(tmp_path, TRACE, "plain.csv")
    assert arrivals[0].pod.spec.containers[0].resources.requests == {"cpu": "2.5", "hugepages-2Mi": "4Mi"}


@pytest.mark.parametrize("at", ["1970-01-02 01:00:00+01:00", "1970-01-02 00:00", "1970/01/02"])
def test_timestamps_default_to_utc(tmp_path, at):
    (arrival,) = loaded(tmp_path, f"at,name\n{at},a\n", "trace.csv")

    assert arrival.at == ReplayTime(86400, is_timestamp=True)


def test_missing_trace_file_is_an_input_error():
    with pytest.raises(InputError, match="no such file"):
        load_arrivals("/nowhere/trace.csv")
