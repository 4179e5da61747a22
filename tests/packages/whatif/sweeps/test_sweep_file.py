"""Sweep files: axis values and validation errors."""

import pytest
import yaml

from kschedctl.errors import InputErrors, KschedError
from kschedctl.whatif.sweeps.sweep_file import AxisKind, combinations, in_application_order, load_sweep
from tests.support.builders import made, node

ZONE = "topology.kubernetes.io/zone"
NODES = [made(obj) for obj in (node("n2", "b"), node("n1", "a"), node("n3", "a"))]
FINE = {
    "apiVersion": "kschedctl.dev/v1alpha1",
    "kind": "Sweep",
    "metadata": {"name": "zones"},
    "axes": [{"loseNodes": "*"}],
}


@pytest.fixture
def axes_of(tmp_path):
    """Return a function that loads the axes of a sweep over three nodes."""

    def read(*axes, **parts):
        path = tmp_path / "sweep.yaml"
        path.write_text(yaml.safe_dump(FINE | {"axes": list(axes)} | parts, sort_keys=False))
        return load_sweep(str(path)).expand_axes(lambda other_axes: NODES)

    return read


@pytest.fixture
def problems(axes_of):
    """Return a function that lists the errors in the axes of a sweep."""

    def tell(*axes, **parts):
        try:
            axes_of(*axes, **parts)
        except InputErrors as errors:
            return [f"{item.place.field}: {item.message}" for item in errors.problems]
        except KschedError as error:
            return [f"{error.place.field}: {error.message}"]
        return []

    return tell


@pytest.mark.parametrize(
    ("axis", "name", "labels", "changes"),
    [
        pytest.param(
            {"loseNodes": "*"},
            "lost node",
            ["n1", "n2", "n3"],
            [("remove-node", "n1"), ("remove-node", "n2"), ("remove-node", "n3")],
            id="every node",
        ),
        pytest.param(
            {"loseNodes": f"{ZONE}=a"},
            "lost node",
            ["n1", "n3"],
            [("remove-node", "n1"), ("remove-node", "n3")],
            id="some nodes",
        ),
        pytest.param(
            {"loseDomains": ZONE, "baseline": True},
            "lost zone",
            ["none", "a", "b"],
            [("fail-domain", f"{ZONE}=a"), ("fail-domain", f"{ZONE}=b")],
            id="every zone, and none",
        ),
        pytest.param(
            {"addNodes": {"shape": "like=n1", "count": {"from": 0, "to": 4, "step": 2}}},
            "nodes like=n1",
            ["0", "2", "4"],
            [("add-node", "like=n1=2"), ("add-node", "like=n1=4")],
            id="nodes more",
        ),
        pytest.param(
            {"name": "web", "changes": [{"name": "ten", "changes": [{"scale": "deployment/web=10"}]}]},
            "web",
            ["ten"],
            [("scale", "deployment/web=10")],
            id="changes",
        ),
        pytest.param({"seeds": [3, 5]}, "seed", ["3", "5"], [], id="seeds"),
        pytest.param({"versions": ["1.36", "1.37"]}, "version", ["1.36", "1.37"], [], id="versions"),
    ],
)
def test_each_axis_kind_expands_to_its_labels_and_changes(axes_of, axis, name, labels, changes):
    (result,) = axes_of(axis)
    assert (result.name, [item.label for item in result.values]) == (name, labels)
    assert [change for item in result.values for change in item.changes] == changes


def test_weight_and_scheduler_axes_vary_the_scheduler_config(axes_of):
    weight, scheduler = axes_of(
        {"weight": {"plugin": "ImageLocality", "values": [1, 9]}},
        {"schedulers": [{"name": "as it is"}, {"name": "packed", "file": "packed.yaml"}]},
    )
    assert [item.weights for item in weight.values] == [{"ImageLocality": 1}, {"ImageLocality": 9}]
    plain, packed = scheduler.values
    assert plain.scheduler is None
    assert packed.scheduler.endswith("/packed.yaml")


def test_last_axis_varies_fastest(axes_of):
    axes = axes_of({"seeds": [1, 2]}, {"versions": ["1.36", "1.37"]})
    labels = [tuple(item.label for item in settings) for settings in combinations(axes)]
    assert labels == [("1", "1.36"), ("1", "1.37"), ("2", "1.36"), ("2", "1.37")]


@pytest.mark.parametrize(
    ("labels", "told"),
    [
        pytest.param(("n1", "b"), [("fail-domain", f"{ZONE}=b"), ("remove-node", "n1")], id="both"),
        pytest.param(("n1", "a"), [("fail-domain", f"{ZONE}=a")], id="a node of the zone"),
        pytest.param(("n2", "b"), [("fail-domain", f"{ZONE}=b")], id="the only node of the zone"),
        pytest.param(("n2", "none"), [("remove-node", "n2")], id="no zone"),
    ],
)
def test_node_in_a_failed_zone_is_not_removed_twice(axes_of, labels, told):
    axes = axes_of({"loseNodes": "*"}, {"loseDomains": ZONE, "baseline": True})
    settings = [
        next(item for item in axis.values if item.label == label) for axis, label in zip(axes, labels, strict=True)
    ]
    assert [change for item in in_application_order(axes, settings) for change in item.changes] == told


def test_scenario_files_can_be_axis_values(axes_of, tmp_path):
    scenario = {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "Scenario",
        "metadata": {"name": "drained"},
        "changes": [{"drain": "n1"}],
        "expectations": {"schedulable": "all"},
    }
    (tmp_path / "one.yaml").write_text(yaml.safe_dump(scenario))
    (axis,) = axes_of({"scenarios": ["one.yaml"]})
    assert [(item.label, item.scenario.changes) for item in axis.values] == [("drained", (("drain", "n1"),))]
    assert axis.kind is AxisKind.SCENARIOS


KINDS = "loseNodes, loseDomains, addNodes, weight, schedulers, versions, seeds, releases, changes or scenarios"


@pytest.mark.parametrize(
    ("axes", "parts", "told"),
    [
        pytest.param(
            [{"loseNode": "*"}],
            {},
            'axes[0].loseNode: unknown field; did you mean "loseNodes"?',
            id="a misspelt kind",
        ),
        pytest.param(
            [{"name": "x"}],
            {},
            f"axes[0]: expected one of {KINDS} per axis",
            id="nothing varies",
        ),
        pytest.param(
            [{"seeds": [1], "versions": ["1.37"]}],
            {},
            f'axes[0]: expected one of {KINDS} per axis, got versions and seeds; start each with "- "',
            id="two in one",
        ),
        pytest.param([{"loseNodes": "n9"}], {}, "axes[0].loseNodes: node 'n9' not found", id="no such node"),
        pytest.param(
            [{"loseDomains": "rack"}],
            {},
            "axes[0].loseDomains: no node has the label rack",
            id="no such label",
        ),
        pytest.param([{"seeds": [1, 1]}], {}, "axes[0].seeds: duplicate value 1", id="a value twice"),
        pytest.param(
            [{"seeds": {"from": 3, "to": 1}}],
            {},
            "axes[0].seeds: the range from 3 to 1 is empty",
            id="an empty range",
        ),
        pytest.param([{"seeds": [1]}, {"seeds": [2]}], {}, "axes[1]: duplicate axis name 'seed'", id="a name twice"),
        pytest.param(
            [{"seeds": {"from": 0, "to": 999}}, {"name": "other", "seeds": {"from": 0, "to": 999}}],
            {},
            "axes: the sweep has 1,000,000 scenarios; the limit is 100,000",
            id="too many",
        ),
        pytest.param(
            [{"seeds": ["1"]}],
            {},
            'axes[0].seeds[0]: expected a whole number from 0 to 100000, got the string "1"; write it without quotes',
            id="a number in quotes",
        ),
        pytest.param([{"seeds": [1]}] * 9, {}, "axes: expected at most 8 entries, got 9", id="too many axes"),
        pytest.param([{"seeds": [1]}], {"kind": "Scenario"}, "None: expected a Sweep, got kind Scenario", id="kind"),
    ],
)
def test_invalid_sweep_file_error_names_the_field(problems, axes, parts, told):
    assert problems(*axes, **parts) == [told]
