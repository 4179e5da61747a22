"""Loading catalogues, and reporting each error with its line number."""

from pathlib import Path

import pytest
import yaml

from kschedctl.errors import InputError, InputErrors
from kschedctl.whatif.node_planning.node_type_catalog import load_catalog

HEAD = "apiVersion: kschedctl.dev/v1alpha1\nkind: Catalogue\n"
NODE = {"status": {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "110"}}}


def catalogue(path, *shapes):
    path.write_text(HEAD + yaml.safe_dump({"shapes": list(shapes)}))
    return str(path)


def test_catalogue_loads_inline_file_and_like_node_types(tmp_path):
    (tmp_path / "node.yaml").write_text(
        yaml.safe_dump({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "x"}} | NODE)
    )
    result = load_catalog(
        catalogue(
            tmp_path / "shapes.yaml",
            {"name": "a", "node": NODE, "pricePerHour": 0.2, "zones": ["z1", "z2"], "limit": 3},
            {"name": "b", "file": "node.yaml", "pricePerHour": 1},
            {"name": "c", "like": "n1", "pricePerHour": 0},
        )
    )

    one, two, three = result.shapes
    assert (one.price, one.zones, one.limit, one.template.name) == (0.2, ("z1", "z2"), 3, "a")
    assert (two.template.name, two.zones, two.limit) == ("x", (), None)
    assert (three.like, three.template, three.price) == ("n1", None, 0)
    assert result.priced
    added = one.add_nodes_change("z2", 2)
    assert (added.name, dict(added.labels)) == ("a-z2", {"topology.kubernetes.io/zone": "z2"})


def test_catalogue_without_prices_costs_one_per_node(tmp_path):
    result = load_catalog(catalogue(tmp_path / "shapes.yaml", {"name": "a", "node": NODE}))

    assert not result.priced
    assert result.shapes[0].price == 1


def test_catalogue_states_its_currency(tmp_path):
    path = tmp_path / "shapes.yaml"
    path.write_text(HEAD + "currency: EUR\nshapes:\n- {name: a, like: n1, pricePerHour: 1}\n")

    assert load_catalog(str(path)).currency == "EUR"


@pytest.mark.parametrize(
    ("text", "message"),
    [
        pytest.param("kind: Pod\n", "expected a Catalogue, got kind Pod", id="another kind"),
        pytest.param(HEAD + "shapes: []\n", "line 3: shapes: expected a list", id="no shapes"),
        pytest.param(HEAD + "currency: $\nshapes: [{name: a, like: n1}]\n", "line 3: currency: ", id="a symbol"),
        pytest.param(
            HEAD + "shapes:\n- name: a\n  like: n1\n  prise: 3\n",
            "line 6: shapes[0].prise: unknown field",
            id="unknown",
        ),
        pytest.param(
            HEAD + "shapes:\n- name: a\n  like: n1\n  pricePerHour: cheap\n",
            'line 6: shapes[0].pricePerHour: expected a number such as 0.192, got the string "cheap"',
            id="no number",
        ),
        pytest.param(
            HEAD + 'shapes:\n- {name: a, like: n1, pricePerHour: "0.19"}\n',
            'got the string "0.19"; write it without quotes',
            id="a number in quotes",
        ),
        pytest.param(
            HEAD + "shapes:\n- {name: général xl, like: n1}\n",
            'got the string "général xl"; it cannot contain "é" or " "',
            id="accent",
        ),
        pytest.param(
            HEAD + "shapes:\n- name: a\n",
            "line 4: shapes[0]: expected exactly one of like, file or node",
            id="no model",
        ),
        pytest.param(
            HEAD + "shapes:\n- {name: a, like: n1}\n- {name: a, like: n2}\n",
            "line 5: shapes[1].name: duplicate shape name a",
            id="twice",
        ),
        pytest.param(
            HEAD + "shapes:\n- {name: a, like: n1, pricePerHour: 1}\n- {name: b, like: n2}\n",
            "line 5: shapes[1].pricePerHour: required because other shapes have a price",
            id="one without a price",
        ),
        pytest.param(
            HEAD + "shapes:\n- name: a\n  node: {status: {allocatable: {cpu: four}}}\n",
            'line 5: shapes[0].node: "four" is not a valid quantity',
            id="a node that is none",
        ),
        pytest.param(
            HEAD + "shapes:\n- name: a\n  node: {spec: {taint: []}}\n",
            'line 5: shapes[0].node: spec.taint: unknown field; did you mean "taints"?',
            id="a misspelt field of a node",
        ),
    ],
)
def test_invalid_catalogue_error_gives_the_line_and_field(tmp_path, monkeypatch, text, message):
    monkeypatch.chdir(tmp_path)
    Path("shapes.yaml").write_text(text)
    with pytest.raises((InputError, InputErrors)) as caught:
        load_catalog("shapes.yaml")
    assert message in str(caught.value)
