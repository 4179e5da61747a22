"""`plan --shrink --replace-pool '*'` takes each saving on the result of the one before."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_files
from tests.support.node_pools import shape
from tests.support.priced_pools import budget, own_type, pool, spread
from tests.support.recommendations import vpa

pytestmark = pytest.mark.usefixtures("in_tmp_path")

ALL = "--shrink --replace-pool '*' --orders 2"
BLUE = pool("blue", 3)
GREEN = pool("green", 3)
OWN_TYPES = own_type("blue", 0.5), own_type("green", 0.4)
CHEAP = shape("cheap", 4, 0.3)


def steps(report):
    return [
        (step["action"], step["pool"], sum(added["count"] for added in step["add"]), len(step["remove"]))
        for step in report["steps"]
    ]


def test_pools_that_share_pods_do_not_both_give_up_the_same_room():
    """Twelve pods fill three nodes and need a fourth to spare, though either pool alone could lose two."""
    objects = [*BLUE, *GREEN, *spread("web", 12, [*BLUE, *GREEN])]

    report = budget(ALL, objects, *OWN_TYPES, CHEAP).report()

    assert steps(report) == [("replace-pool", "blue", 1, 3), ("replace-pool", "green", 3, 3)]
    assert [(step["monthlySaving"], step["monthlyBill"]) for step in report["steps"]] == [(876, 1095), (219, 876)]
    assert (report["verdict"], report["bill"]["monthlyBefore"], report["bill"]["monthlyAfter"]) == ("yes", 1971, 876)


def test_removals_follow_a_move_and_leave_its_new_nodes():
    objects = [*BLUE, *GREEN, *spread("web", 8, BLUE, only="blue"), *spread("db", 3, GREEN, only="green")]

    report = budget(ALL, objects, own_type("blue", 0.5), own_type("green", 0.2)).report()

    assert steps(report) == [("replace-pool", "blue", 3, 3), ("remove-nodes", "", 0, 1)]
    assert report["steps"][1]["remove"][0]["pool"] == "green"
    assert report["bill"]["hourlyAfter"] == pytest.approx(5 * 0.2)


@pytest.mark.parametrize(("survive", "count"), [("", 3), ("--survive none", 2)])
def test_move_keeps_the_spare_node_of_the_input(survive, count):
    report = budget(f"{ALL} {survive}", [*BLUE, *spread("web", 8, BLUE)], own_type("blue", 0.5), CHEAP).report()

    assert steps(report) == [("replace-pool", "blue", count, 3)]


@pytest.mark.parametrize(
    ("options", "objects", "other_type"),
    [
        ("", [], shape("dear", 4, 0.6)),
        ("", [], shape("small", 2, 0.3)),
        ("--keep blue-0", [], CHEAP),
        ("", [m.pdb("web", maxUnavailable=0)], CHEAP),
    ],
    ids=["dearer", "dearer with a spare node", "kept node", "blocked drain"],
)
def test_pool_without_a_saving_says_why(options, objects, other_type):
    cluster = [*BLUE, *spread("web", 8, BLUE), *objects]

    report = budget(f"{ALL} {options}", cluster, own_type("blue", 0.5), other_type).report()

    assert (report["verdict"], report["steps"], report["bill"]["monthlyAfter"]) == ("no", [], 1095)
    assert [(own["pool"], bool(own["whySameType"])) for own in report["pools"]] == [("blue", True)]


def test_right_sizing_is_the_first_step_and_safety_is_that_of_the_input():
    """Halved, the pods fit on one node, and keep the spare one that they have today."""
    objects = [*BLUE, *spread("web", 6, BLUE), vpa("web", "500m")]

    report = budget(f"{ALL} --right-size vpa", objects, own_type("blue", 0.5), CHEAP).report()

    assert steps(report) == [("right-size", "", 0, 0), ("replace-pool", "blue", 2, 3)]


def test_like_means_the_node_of_the_input_after_a_move():
    objects = [*BLUE, *GREEN, *spread("web", 12, [*BLUE, *GREEN])]

    report = budget("--shrink --replace-pool blue=cheap:3 --orders 1", objects, *OWN_TYPES, CHEAP).report()

    assert (report["verdict"], report["unpriced"]) == ("yes", [])


@pytest.mark.parametrize(
    ("options", "shapes"),
    [("--replace-pool '*'", OWN_TYPES[:1]), (ALL, ()), (f"{ALL} -o name", OWN_TYPES[:1])],
    ids=["without --shrink", "without prices", "names"],
)
def test_incomplete_questions_are_refused(options, shapes):
    case = budget(options, [*BLUE, *spread("web", 8, BLUE)], *shapes)
    write_files(**case.files)

    result = cli.run(*case.arguments, exit_codes=(2,))

    assert (result.stdout, result.stderr.startswith("error: ")) == ("", True)


@pytest.mark.parametrize("survive", ["", "--survive nodes=1"])
@pytest.mark.parametrize(("replicas", "failing"), [(11, ["green"]), (3, [])])
def test_pool_without_a_spare_node_is_named_beside_a_saving(survive, replicas, failing):
    objects = [*BLUE, *GREEN, *spread("web", 8, BLUE, only="blue"), *spread("db", replicas, GREEN, only="green")]

    report = budget(f"{ALL} {survive}", objects, own_type("blue", 0.5), own_type("green", 0.2)).report()

    assert (steps(report)[0], report["failingPools"]) == (("replace-pool", "blue", 3, 3), failing)
