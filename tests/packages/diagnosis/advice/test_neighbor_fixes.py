"""A setting of another workload that a cause names gets the smallest edit that works, and spares that workload."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case, patched, with_fix
from tests.support.check_clusters import running

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [m.node("a1"), m.node("a2")]
SOLO = {"role": "solo"}
ON_A1 = {"nodeSelector": {m.HOSTNAME: "a1"}}
COMMANDS = ["explain", "explain deploy/web -n shop", "simulate", "gate"]


def mover(name, node):
    term = {"labelSelector": {"matchLabels": SOLO}, "topologyKey": m.HOSTNAME}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    return running(m.deployment(name, 1, m.pod_spec(100, affinity=affinity, nodeSelector={m.HOSTNAME: node})), node)


def solo(**spec):
    return patched(m.deployment("web", 1, m.pod_spec(100)), spec={"template": {"metadata": {"labels": SOLO}}} | spec)


def question(command, cluster, web):
    if command.startswith("explain"):
        return Case(command, [*cluster, *running(web, "")])
    return Case(command, cluster, [web])


def edits(fix):
    """Return the changed objects, each with the last field of its first operation."""
    return [(each["object"]["name"], each["patch"][0]["path"].rpartition("/")[2]) for each in fix["changes"]]


def first_edits(report):
    return edits(report["fixes"][0])


RULE = "requiredDuringSchedulingIgnoredDuringExecution"
REPELLING = [*NODES, *mover("one", "a1"), *mover("two", "a2"), *mover("three", "a2")]


@pytest.mark.parametrize("command", COMMANDS)
def test_label_that_others_repel_is_removed_before_a_node_is_added(command):
    case = question(command, REPELLING, solo())

    report = case.run().report

    assert first_edits(report) == [("web", "role")]
    assert ["new-node"] in [fix["kinds"] for fix in report["fixes"]]
    assert with_fix(case, report["fixes"][0])["verdict"] != "no"


@pytest.mark.parametrize(
    ("web", "others"),
    [
        (solo(selector={"matchLabels": SOLO}), []),
        (solo(), [m.manifest("v1", "Service", "web", m.NAMESPACE, spec={"selector": SOLO})]),
        (solo(), [patched(m.pdb("web", maxUnavailable=1), spec={"selector": {"matchLabels": SOLO}})]),
    ],
    ids=["own selector", "Service", "PDB"],
)
def test_label_that_is_needed_stays_and_the_fewest_rules_become_preferred(web, others):
    case = question("explain", [*REPELLING, *others], web)

    report = case.run().report

    assert first_edits(report) == [("one", RULE)]
    assert with_fix(case, report["fixes"][0])["verdict"] != "no"


def test_release_does_not_lead_with_an_edit_of_others_rules():
    report = question("gate", REPELLING, solo(selector={"matchLabels": SOLO})).run().report

    assert report["fixes"][0]["kinds"] == ["new-node"]


def library(cpu=3000, **fields):
    return running(m.deployment("library", 1, m.pod_spec(cpu, **ON_A1), **fields), "a1")


def requests_of_library(report):
    changes = [change for fix in report["fixes"] for change in fix["changes"] if change["object"]["name"] == "library"]
    return {change["patch"][0]["value"] for change in changes}


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("strategy", ["Recreate", "RollingUpdate"])
@pytest.mark.rotates("command")
def test_blamed_neighbor_gives_up_only_what_is_missing(command, strategy):
    web = m.deployment("web", 1, m.pod_spec(1500, **ON_A1))
    case = question(command, [*NODES, *library(strategy={"type": strategy})], web)

    report = case.run().report

    assert requests_of_library(report) == {"2500m"}
    fixed = with_fix(case, report["fixes"][0])
    assert (fixed["verdict"] != "no", fixed["blocked"]) == (True, [])


def test_cut_leaves_room_for_a_pending_pod_that_would_strand_the_neighbor():
    rival = running(m.deployment("rival", 1, m.pod_spec(200, **ON_A1)), "")
    cluster = [*NODES, *library(3900, strategy={"type": "Recreate"}), *rival]
    case = question("explain deploy/web -n shop", cluster, m.deployment("web", 1, m.pod_spec(500, **ON_A1)))

    assert requests_of_library(case.run().report) == {"3300m"}


@pytest.mark.parametrize(("options", "requests"), [("", set()), ("--suggest", {"1"})])
def test_deep_cut_of_a_neighbor_is_offered_only_on_request(options, requests):
    web = m.deployment("web", 1, m.pod_spec(3000, **ON_A1))
    case = question(f"explain deploy/web -n shop {options}", [*NODES, *library(strategy={"type": "Recreate"})], web)

    assert requests_of_library(case.run().report) == requests


@pytest.mark.parametrize(("selected", "is_named"), [("library", True), ("other", False)])
def test_cut_names_the_pdb_that_its_rollout_ignores(selected, is_named):
    cluster = [*NODES, *library(), m.pdb(selected, "guard", minAvailable=1)]
    web = m.deployment("web", 1, m.pod_spec(3000, **ON_A1))
    fixes = question("explain deploy/web -n shop --suggest", cluster, web).run().report["fixes"]

    (cut,) = (fix for fix in fixes if fix["changes"][0]["object"]["name"] == "library")
    assert ("shop/guard" in cut["steps"][0]["consequence"]) == is_named
