"""Numbers in kschedctl's own file formats are bounded, and none is treated as infinite or as missing."""

import json
from importlib.resources import files
from pathlib import Path

import pytest

from kschedctl.errors import InputError, InputErrors
from kschedctl.simulation.scheduler.arrivals import load_arrivals
from kschedctl.sources.parsing.schema_messages import violations
from kschedctl.whatif.node_planning.node_type_catalog import load_catalog

SCHEMAS = sorted(
    path
    for package in ("whatif.scenarios", "whatif.sweeps", "control_plane.autoscaling.instance_types")
    for path in Path(str(files(f"kschedctl.{package}"))).glob("*.schema.json")
)
HUGE = "1" + "0" * 400
HEAD = '"apiVersion": "kschedctl.dev/v1alpha1"'


def numbers(schema, path=""):
    if isinstance(schema, dict):
        if schema.get("type") in ("integer", "number"):
            yield path, schema
        for name, part in schema.items():
            yield from numbers(part, f"{path}/{name}")
    elif isinstance(schema, list):
        for i, part in enumerate(schema):
            yield from numbers(part, f"{path}/{i}")


@pytest.mark.parametrize("path", SCHEMAS, ids=lambda path: path.name)
def test_every_numeric_schema_field_has_a_minimum_and_maximum(path):
    result = dict(numbers(json.loads(path.read_text())))
    assert result
    assert [at for at, schema in result.items() if "minimum" not in schema or "maximum" not in schema] == []


@pytest.mark.parametrize(
    ("kind", "value", "fits"),
    [
        ("integer", 1, True),
        ("integer", 1.0, False),
        ("integer", True, False),
        ("number", 1, True),
        ("number", 0.5, True),
        ("number", True, False),
        ("number", float("nan"), False),
        ("number", float("inf"), False),
        ("number", int(HUGE), False),
    ],
)
def test_booleans_nan_and_out_of_range_values_fail_numeric_fields(kind, value, fits):
    assert (not list(violations({"type": kind, "minimum": 0, "maximum": 10}, value))) is fits


@pytest.mark.parametrize("price", [HUGE, "1e308", "-1"], ids=lambda price: price[:9])
def test_negative_or_huge_catalogue_price_is_rejected(tmp_path, price):
    path = tmp_path / "shapes.json"
    shape = f'{{"name": "a", "like": "n", "pricePerHour": {price}}}'
    path.write_text(f'{{{HEAD}, "kind": "Catalogue", "shapes": [{shape}]}}')
    with pytest.raises(InputError, match=r"expected a number such as 0\.192, got the number") as caught:
        load_catalog(str(path))
    assert caught.value.place.field == "shapes[0].pricePerHour"


@pytest.mark.parametrize("value", [HUGE, "1e308", "1e999", "-1", "9223372036854775808"])
@pytest.mark.parametrize("field", ["at", "duration", "end", "grace"])
def test_negative_or_huge_arrival_time_is_rejected(tmp_path, field, value):
    pod = json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": []}})
    what = '"delete": {"kind": "Pod", "name": "p"}' if field == "grace" else f'"create": {pod}'
    at = "" if field == "at" else '"at": 0, '
    path = tmp_path / "arrivals.json"
    path.write_text(f'{{{HEAD}, "kind": "Arrivals", "arrivals": [{{{at}"{field}": {value}, {what}}}]}}')
    with pytest.raises((InputError, InputErrors)) as caught:
        load_arrivals(str(path))
    # The JSON parser rejects 1e999 before any field is read. The path holds the test's name, so leave it out.
    expected = "Number out of range" if value == "1e999" else f"arrivals[0]: {field}:"
    assert expected in str(caught.value).replace(str(path), "")
    assert len(str(caught.value)) < 300
