"""Cases for the checks of a replaced node pool."""

from functools import partial

from tests.support import manifests as m
from tests.support import node_pools
from tests.support.autoscaled_nodes import cluster_autoscaler
from tests.support.cases import cron_job, labeled
from tests.support.check_cases.common import BLOCKER, NOTE, NOTHING, UNKNOWN
from tests.support.check_clusters import app
from tests.support.node_pools import GKE_POOL, NOMINAL, POOL, WEB, hpa, shape

move = partial(node_pools.move, command="simulate --orders 1")

CONTROL_PLANE = {"node-role.kubernetes.io/control-plane": ""}


def estimated(cpu):
    return move("nominal", app("web", "a1", cpu=cpu), nodes=GKE_POOL, shapes=NOMINAL)


def autoscaled(target, *objects, options=""):
    nodes = [labeled(node, {m.ZONE: "a"}) for node in POOL]
    status = cluster_autoscaler(nodes, spare=2)
    return move(target, [*status, *objects], command=f"simulate --orders 1 {options}", nodes=nodes, pool="general-a")


def count_after_move(cpu):
    workloads = [*app("web", "a1", cpu=100), *app("other", "b1", cpu=cpu)]
    return move("small", workloads, command="capacity shop/deploy/web --orders 1")


CASES = {
    "allocatable-estimated": {
        "far below": (NOTE, estimated(1500)),
        "just below": (UNKNOWN, estimated(1800)),
        "just above": (UNKNOWN, estimated(1860)),
        "far above": (NOTE, estimated(2100)),
        "stated": (NOTHING, move("small", app("web", "a1", cpu=1900))),
    },
    "architecture-changed": {
        "arm64": (UNKNOWN, move("m7g.2xlarge", shapes=[shape("m7g.2xlarge", 8, 1)])),
        "amd64": (NOTHING, move("g5.2xlarge", shapes=[shape("g5.2xlarge", 8, 1)])),
    },
    "pool-breaks-restart": {
        "large CronJob": (BLOCKER, move("small", [cron_job(3000)])),
        "large CronJob, autoscaled": (UNKNOWN, autoscaled("small", cron_job(3000))),
        "small CronJob": (NOTHING, move("small", [cron_job(1000)])),
        "CronJob that has no node today": (NOTHING, move("small", [cron_job(5000)])),
        "no node for a surge pod": (BLOCKER, move("small:2", app("web", "a1", "b1", cpu=1500))),
        "large, at zero": (UNKNOWN, move("small", [m.deployment("idle", 0, m.pod_spec(3000))])),
        "small, at zero": (NOTHING, move("small", [m.deployment("idle", 0, m.pod_spec(1000))])),
    },
    "change-unfinished": {
        "another workload cannot move": (BLOCKER, count_after_move(3000)),
        "it can": (NOTHING, count_after_move(500)),
    },
    "pool-autoscaled": {
        "Karpenter": (
            UNKNOWN,
            move("large", nodes=[labeled(node, {"karpenter.sh/nodepool": "general"}) for node in POOL]),
        ),
        "new type": (NOTE, autoscaled("large")),
        "new type, its nodes counted": (UNKNOWN, autoscaled("large", options="--autoscale")),
        "same type": (NOTHING, autoscaled("3")),
        "fixed size": (NOTHING, move("large")),
    },
    "pool-runs-control-plane": {
        "only such nodes": (UNKNOWN, move("large", nodes=[labeled(node, CONTROL_PLANE) for node in POOL])),
        "also workers": (NOTHING, move("large", nodes=[labeled(POOL[0], CONTROL_PLANE), *POOL[1:]])),
    },
    "pool-limits-scaling": {
        "maximum lost": (NOTE, move("3", [*WEB, hpa(8)])),
        "maximum kept": (NOTHING, move("3", [*WEB, hpa(6)])),
        "maximum out of reach today": (NOTHING, move("3", [*WEB, hpa(9)])),
    },
}
