"""Build a healthy cluster, inject the fault of a seed, and record what happens."""

import dataclasses
import random

from tests.accuracy.faults import healthy, kinds
from tests.accuracy.faults.case import Case
from tests.accuracy.faults.live_cluster import LiveCluster
from tests.accuracy.faults.workload_state import is_stuck

_SEEDS_PER_CLUSTER = 6
_LATE_KINDS = ("Deployment", "StatefulSet", "ResourceQuota")


class UnusableSeedError(Exception):
    """The cluster is not healthy at the start, or the fault does no harm with this placement."""


def make_record(
    cluster: LiveCluster, module_name: str, seed: int, before_change=lambda case: None, on_healthy=lambda case: None
) -> dict:
    objects = healthy.objects(seed // _SEEDS_PER_CLUSTER)
    _build(cluster, objects)
    case = Case(random.Random(f"fault-{seed}"), objects, cluster.pods())
    kind, faults = kinds.inject(case, module_name, seed)
    if case.setup:
        for item in case.setup:
            cluster.put(item)
        cluster.settle()
        require_health(cluster)
    snapshots = {"healthy": cluster.snapshot()}
    on_healthy(case)
    if case.edits:
        cluster.send(case.edits)
        snapshots["before"] = cluster.snapshot()
    before_change(case)
    real = _make_change(cluster, case)
    if not real["kubectl"] and any(fault.victim not in real["stuck"] for fault in faults):
        raise UnusableSeedError("the fault had no effect")
    return {
        "seed": seed,
        "kind": kind,
        "faults": [dataclasses.asdict(fault) for fault in faults],
        "change": {"edits": case.edits, "release": case.release, "drain": case.drain, "afterwards": case.afterwards},
        "real": real,
        "snapshots": snapshots | {"after": cluster.snapshot()},
    }


def _build(cluster, objects):
    cluster.clear()
    for item in healthy.namespaces() + objects:
        if item["kind"] not in _LATE_KINDS:
            cluster.put(item)
    cluster.settle(quiet_polls=3)
    cluster.run_node_plugins()  # before the workloads that need them
    for item in objects:
        if item["kind"] in _LATE_KINDS:
            cluster.put(item)
    cluster.settle()
    cluster.run_node_plugins()
    require_health(cluster)


def require_health(cluster):
    states = cluster.final_states() if any(map(is_stuck, cluster.states().values())) else {}
    if short := [name for name, state in states.items() if state["running"] != state["wanted"]]:
        raise UnusableSeedError(f"the healthy cluster lacks pods of {', '.join(short)}")


def _make_change(cluster, case):
    cluster.preempted.clear()
    kubectl_result = cluster.drain(case.drain) if case.drain else cluster.apply(case.release)
    cluster.send(case.afterwards)
    states = cluster.final_states()
    return kubectl_result | {
        "stuck": {name: state for name, state in states.items() if is_stuck(state)},
        "preempted": sorted(cluster.preempted),
        "running": {name: state["running"] for name, state in states.items()},
    }
