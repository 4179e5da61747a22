"""The screens of the planning commands lead with the cause that their JSON has, and name what is lost."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app, nodes
from tests.support.screen_laws import assert_fits

pytestmark = pytest.mark.usefixtures("in_tmp_path")

FULL = [*nodes(), *app("web", "a1", "a2", "b1", "b2", cpu=3000), m.pdb("web", maxUnavailable=1)]


def passages(case, *options):
    """Return the passages of a screen, each on one line."""
    screen = cli.run(*case.arguments, "--no-fixes", *options).stdout
    if not options:
        assert_fits(screen)
    return [" ".join(passage.split()) for passage in screen.split("\n\n")]


@pytest.mark.parametrize(
    ("command", "key"),
    [
        ("drain a1", "blocked"),
        ("compare --drain a1", "regressions"),
        ("drain * --replace --max-surge 0", "blocked"),
        ("check --fail-on degraded", "blocked"),
        ("capacity deploy/web -n shop", "blocked"),
        ("plan --shrink --survive nodes=1", "blocked"),
    ],
)
def test_headline_has_the_workload_and_the_stored_reason(command, key):
    case = Case(command, FULL)
    (entry,) = case.report()[key]
    headline = passages(case)[0]

    assert "shop/web" in headline
    assert headline.endswith(entry["cause"]["reason"])


def test_overview_has_the_stored_reason_below_its_table():
    case = Case("capacity", FULL)
    (entry,) = case.report()["blocked"]
    headline, _table, sentences, *_ = passages(case)

    assert "shop/web" in headline
    assert entry["cause"]["reason"] in sentences


def test_pdb_that_waits_for_a_replacement_is_named_below_the_cause():
    case = Case("drain a1 a2", FULL)
    assert case.report()["deadlocks"]
    headline, evidence, *_ = passages(case)

    assert "PDB" not in headline
    assert "PDB shop/web" in evidence


def test_check_words_its_further_causes_only_in_wide_output():
    case = Case("check", [*FULL, *app("api", "a1", "b1", cpu=10), m.pdb("api", minAvailable=2)])
    assert len(case.report()["groups"]) > 1

    assert not any(passage.startswith(("Also:", "Cause:")) for passage in passages(case))
    assert any(passage.startswith("Cause:") for passage in passages(case, "-o", "wide"))


def test_node_name_that_is_a_plain_word_keeps_its_case():
    case = Case("drain solo", [m.node("solo", "a", 4000), *app("web", "solo"), m.pdb("web", minAvailable=1)])
    assert case.report()["verdict"] == "no"
    assert "solo cannot be drained" in passages(case)[0]
