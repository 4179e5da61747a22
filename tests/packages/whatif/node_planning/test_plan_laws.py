"""Laws that hold between the plans for any cluster."""

import random

import pytest

from tests.support import manifests as m
from tests.support.autoscaled_nodes import cluster_autoscaler
from tests.support.cases import Case, labeled
from tests.support.check_clusters import app
from tests.support.node_pools import TYPE, move, shape

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SAFE_PLAN = "plan --orders 1 --no-fixes --survive today"
HOSTS = ("a1", "a2", "b1", "b2")
BEYOND_HELP = [
    app("stuck", "", "", cpu=999000),
    app("stuck", "", pod={"nodeSelector": {"pool": "none"}}),
    app("stuck", "", pod={"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "none"}}]}),
    app("stuck", "", cpu=4100, pod={"nodeSelector": {m.HOSTNAME: "a1"}}),
]


def generated_pool(seed):
    """Return four nodes, and workloads that nearly fill them. Their rollouts may need another node."""
    rng = random.Random(seed)
    members = [labeled(m.node(name), {TYPE: "medium"}) for name in HOSTS]
    apps = app("web", *HOSTS, cpu=rng.choice([1300, 2100, 3000]), strategy={"rollingUpdate": {"maxUnavailable": 0}})
    return members, apps + app("api", *rng.sample(HOSTS, rng.randint(2, 4)), cpu=rng.randint(200, 800))


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(4))
def test_cheaper_type_of_the_same_size_never_costs_more(seed):
    members, apps = generated_pool(seed)
    objects = [*cluster_autoscaler(members, 4), *apps]
    shapes = [shape("medium", 4, 0.2), shape("twin", 4, 0.199)]
    report = move("", objects, SAFE_PLAN, nodes=members, pool="general-a", shapes=shapes).report()
    assert report["replacement"]["options"][0]["nodeType"] == "twin"


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(4))
def test_larger_nodes_with_more_room_after_a_loss_are_accepted(seed):
    members, apps = generated_pool(seed)
    others = [labeled(m.node(name, cpu=16000), {"pool": "other"}) for name in "xy"]
    batch = app("batch", *"x" * 15, *"y" * 2, cpu=1000, pod={"nodeSelector": {"pool": "other"}})
    assert move("large:3", [*others, *apps, *batch], SAFE_PLAN, nodes=members).report()["found"]


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(len(BEYOND_HELP)))
@pytest.mark.parametrize(
    "options", ["--grow 80%", "--shrink", "--replace-pool general", "--replace-pool general --grow 50%"]
)
def test_pending_pod_beyond_help_changes_no_plan(options, seed):
    members, apps = generated_pool(seed)
    cluster = [*members, labeled(m.node("spare"), {TYPE: "medium"}), *apps]
    command = f"plan --orders 1 --no-fixes {options}"
    healthy, troubled = (Case(command, [*cluster, *extra]).report() for extra in ([], BEYOND_HELP[seed]))
    assert (troubled["found"], troubled["nodes"]) == (healthy["found"], healthy["nodes"])
