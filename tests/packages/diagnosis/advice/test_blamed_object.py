"""A step is possible, and is about the object that the cause blames."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, cron_job, with_fix
from tests.support.check_clusters import app, running

pytestmark = pytest.mark.usefixtures("in_tmp_path")
LARGE = m.pod_spec(1500)
WEB = m.deployment("web", 1, m.pod_spec(2000))
ON_A1 = {"nodeSelector": {m.HOSTNAME: "a1"}}


def piled_up(waiting):
    owner = s.aged(cron_job(1500), 600)
    jobs = [s.job(f"run-{index}", owner=owner, spec=LARGE) for index in range(2)]
    return [owner, *jobs, *(s.pod(f"{job['metadata']['name']}-x", job, waiting=waiting) for job in jobs)]


def broken_deployment(age):
    deployment, replica_set = s.deployment("other", 2, LARGE)
    pods = (s.pod(f"other-abc-{index}", replica_set, age=age, waiting="ImagePullBackOff") for index in range(2))
    return [deployment, replica_set, *pods]


def cause_of(report, name="web"):
    return next(entry["cause"] for entry in report["blocked"] if entry["workload"]["name"] == name)


@pytest.mark.parametrize("command", ["explain", "gate", "simulate"])
@pytest.mark.parametrize("waiting", ["ImagePullBackOff", "CreateContainerConfigError"])
def test_jobs_that_cannot_start_are_deleted_before_a_node_is_added(command, waiting):
    case = Case(command, [s.node("a1"), s.lease("a1"), *piled_up(waiting)], [WEB])

    first, *others = case.run().report["fixes"]

    assert [change["object"]["name"] for change in first["changes"]] == ["run-0", "run-1"]
    # The release has the image that the Jobs fail to pull.
    assert (first["proof"], first["harms"]) == ("assumed" if waiting == "ImagePullBackOff" else "passes", [])
    assert ["new-node"] in [fix["kinds"] for fix in others]
    assert with_fix(case, first)["verdict"] != "no"


@pytest.mark.parametrize("command", ["explain", "gate", "simulate"])
@pytest.mark.parametrize(("waiting", "deleted"), [("ImagePullBackOff", ["run-0", "run-1"]), (None, [])])
def test_jobs_that_cannot_start_are_deleted_before_a_quota_is_raised(command, waiting, deleted):
    cluster = [s.node("a1", cpu=16000), s.lease("a1"), m.quota({"requests.cpu": "4"}), *piled_up(waiting)]
    case = Case(command, cluster, [WEB])

    first = case.run().report["fixes"][0]

    assert [change["object"]["name"] for change in first["changes"]] == (deleted or ["team"])
    assert with_fix(case, first)["verdict"] != "no"


@pytest.mark.parametrize(
    ("age", "replicas", "comes_first"), [(30, 1, True), (0, 1, False), (30, 3, False)], ids=["stuck", "new", "too few"]
)
def test_repair_of_a_neighbor_comes_first_if_its_quota_is_enough(age, replicas, comes_first):
    cluster = [s.node("a1", cpu=16000), s.lease("a1"), m.quota({"requests.cpu": "4"}), *broken_deployment(age)]

    cause = cause_of(Case("gate", cluster, [m.deployment("web", replicas, m.pod_spec(2000))]).report())

    assert cause["nextStepFirst"] == comes_first
    assert ("shop/other" in cause["nextStep"]) == comes_first


def test_running_jobs_stay():
    report = Case("gate", [s.node("a1"), s.lease("a1"), *piled_up(None)], [WEB]).run().report

    assert report["fixes"][0]["kinds"] == ["new-node"]
    assert not cause_of(report)["nextStepFirst"]


@pytest.mark.parametrize(
    ("age", "replicas", "comes_first"), [(30, 1, True), (0, 1, False), (30, 3, False)], ids=["stuck", "new", "too few"]
)
def test_repair_of_a_neighbor_comes_first_if_its_room_is_enough(age, replicas, comes_first):
    cluster = [s.node("a1"), s.lease("a1"), *broken_deployment(age)]

    cause = cause_of(Case("gate", cluster, [m.deployment("web", replicas, m.pod_spec(2000))]).report())

    assert cause["nextStepFirst"] == comes_first
    assert ("shop/other" in cause["nextStep"]) == comes_first


@pytest.mark.parametrize("command", ["explain", "gate"])
@pytest.mark.parametrize(("fields", "key"), [(ON_A1, "nextStep"), ({}, "alternative")], ids=["tied", "free"])
def test_advice_is_about_the_blamed_neighbor(command, fields, key):
    cluster = [m.node("a1"), *app("large", "a1", cpu=3300), *app("small", "a1", cpu=400)]

    cause = cause_of(Case(command, cluster, [m.deployment("web", 1, m.pod_spec(600, **fields))]).run().report)

    assert "usage of Deployment shop/large" in cause[key]
    assert cause["nextStepFirst"] == bool(fields)


@pytest.mark.parametrize(("spare", "may_move"), [([], False), ([m.node("a2")], True)])
def test_advice_to_move_a_pod_knows_whether_it_can(spare, may_move):
    cluster = [m.node("a1"), *spare, *(obj for name in "abcd" for obj in app(name, "a1", cpu=950))]

    report = Case("explain", cluster, [m.deployment("web", 1, m.pod_spec(900, **ON_A1))]).report()

    assert {holder["mayMove"] for holder in report["holders"]} == {may_move}
    assert ("nowhere" in cause_of(report)["nextStep"]) != may_move


@pytest.mark.parametrize(
    ("spec", "helps"),
    [(m.pod_spec(9000), True), (m.pod_spec(2000, **ON_A1), False), (s.with_pvc("data"), False)],
    ids=["too large", "tied to a node", "no volume"],
)
def test_plan_offers_a_node_type_only_if_it_can_help(spec, helps, run):
    cluster = [m.node("a1"), *app("other", "a1", cpu=3000), s.pvc("data", storageClassName="missing")]
    case = Case("plan", [*cluster, *running(m.deployment("web", 1, spec), "")])
    case.report()

    screen = " ".join(run(*case.arguments, "--no-fixes").out.split())

    assert ("a node type" in screen) == helps
    assert "Next step" in screen
