"""The nodes that a scenario would have to add."""

import pytest
import yaml

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.errors import InputError, UsageError
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.context import ScenarioInputs
from kschedctl.whatif.scenarios.nodes_needed_and_cost import check_cost, check_nodes_needed
from kschedctl.whatif.scenarios.values import CostExpectation, NodesNeededExpectation
from kschedctl.whatif.simulate import SimulationSpec
from tests.support.whatif import CONFIGURATION, Data, node, objects, workload


def basis(*manifests: Data) -> ScenarioInputs:
    """Build a cluster with one 2-CPU node, and a release."""
    loaded = Session(objects([node("n1", cpu="2")]), CONFIGURATION)
    return ScenarioInputs(loaded, SchedulingOptions(), SimulationSpec(objects(manifests)))


def needed(
    at_most: int, *manifests: Data, shape: str = "like=n1", context: ChangeContext | None = None
) -> ExpectationResult:
    return check_nodes_needed(NodesNeededExpectation(shape, at_most, context or ChangeContext()), basis(*manifests))


def messages(check: ExpectationResult) -> list[str]:
    return [finding.message for finding in check.findings]


WEB = workload("Deployment", "web", 7)
"""Needs four 2-CPU nodes, so three must be added."""
AGENT = workload("DaemonSet", "agent", cpu="1")
"""Uses half of every node."""


@pytest.mark.parametrize(
    ("at_most", "manifests", "passed"),
    [
        pytest.param(3, [WEB], True, id="as many as allowed"),
        pytest.param(2, [WEB], False, id="one more"),
        pytest.param(5, [AGENT, WEB], False, id="daemons take their share"),
        pytest.param(6, [AGENT, WEB], True, id="and their nodes are counted"),
        pytest.param(0, [workload("Deployment", "web", 2)], True, id="all find a node as it is"),
    ],
)
def test_nodes_needed_passes_only_within_the_allowed_node_count(at_most, manifests, passed):
    assert needed(at_most, *manifests).passed is passed


def test_failure_names_the_node_count_and_the_pending_workload():
    check = needed(0, WEB)

    assert check.title == "needs no more nodes like n1"
    (finding,) = check.findings
    assert finding.message.startswith(
        "needs 3 more nodes, expected at most 0. Without new nodes, 5 pods cannot be scheduled. default/web-"
    )
    assert finding.message.endswith(": 0/1 nodes are available: 1 Insufficient cpu")
    assert str(finding.workload) == "Deployment/web"


def test_failure_says_if_no_number_of_nodes_would_help():
    (text,) = messages(needed(3, workload("Deployment", "big", 1, cpu="3")))

    assert text.startswith(
        "adding nodes of this type is not enough: with 16 more nodes, 1 pod cannot be scheduled. default/big-"
    )


def test_node_type_can_be_read_from_a_file(tmp_path):
    (tmp_path / "large.yaml").write_text(yaml.safe_dump(node("large", cpu="8")))
    context = ChangeContext(tmp_path)

    assert needed(1, WEB, shape="large.yaml", context=context).passed


def test_node_type_file_with_several_nodes_is_rejected(tmp_path):
    (tmp_path / "two.yaml").write_text(yaml.safe_dump_all([node("a"), node("b")]))

    with pytest.raises(UsageError, match="contains 2 nodes"):
        needed(1, WEB, shape="two.yaml", context=ChangeContext(tmp_path))


def catalogue(tmp_path, *shapes: Data) -> str:
    data = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": list(shapes)}
    path = tmp_path / "catalogue.yaml"
    path.write_text(yaml.safe_dump(data))
    return str(path)


SMALL = {"name": "small", "like": "n1", "pricePerHour": 0.5, "zones": ["a", "b"]}


@pytest.mark.parametrize(("at_most", "passed"), [(1.5, True), (1.49, False)])
def test_cost_check_passes_only_within_the_hourly_limit(tmp_path, at_most, passed):
    check = check_cost(CostExpectation(catalogue(tmp_path, SMALL), at_most), basis(WEB))

    assert check.title == f"new nodes cost at most {at_most:.2f} per hour"
    assert check.passed is passed


def test_cost_failure_lists_the_needed_nodes_and_lower_bound(tmp_path):
    (text,) = messages(check_cost(CostExpectation(catalogue(tmp_path, SMALL), 1), basis(WEB)))

    assert text == (
        "new nodes cost 1.50 per hour (2 small in a, 1 small in b), expected at most 1.00; the lower bound is 1.50"
    )


def test_cost_failure_says_if_no_node_type_is_large_enough(tmp_path):
    big = workload("Deployment", "big", 1, cpu="3")
    (text,) = messages(check_cost(CostExpectation(catalogue(tmp_path, SMALL), 1), basis(big)))

    assert text.startswith(
        "no combination of node types in the catalog is enough: 1 pod cannot be scheduled. default/big-"
    )


def test_cost_check_requires_a_catalogue_with_prices(tmp_path):
    path = catalogue(tmp_path, {"name": "small", "like": "n1"})

    with pytest.raises(InputError, match="the catalog has no prices") as error:
        check_cost(CostExpectation(path, 1), basis(WEB))
    assert error.value.hint == "Set pricePerHour on every entry of shapes, or use the nodesNeeded expectation."
