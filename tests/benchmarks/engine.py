"""Benchmark loops over the Python API, one per process: `python -m tests.benchmarks.engine LOOP ...`."""

from __future__ import annotations

import argparse
import gc
import hashlib
import json
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from pathlib import Path
from statistics import median
from time import perf_counter, process_time
from typing import Any

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import load_configuration
from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, feature_gates
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.session import Session
from kschedctl.sources.snapshots.snapshot import Header, Snapshot
from kschedctl.sources.snapshots.writer import save_snapshot
from kschedctl.whatif.transaction.transaction import Transaction
from tests.benchmarks import clusters
from tests.benchmarks.clusters import Data

Measured = dict[str, Any]


def typed(items: Iterable[Data]) -> Iterator[TopLevel]:
    """Convert manifests to typed objects."""
    for item in items:
        yield msgspec.convert(item, KIND_BY_GVK[item["apiVersion"], item["kind"]].type)


def session(objects: Iterable[Data], **options: Any) -> Session:
    """Build a session with the default scheduler."""
    version = DEFAULT
    configuration = load_configuration(None, version, feature_gates(version, {}), IN_TREE)
    return Session(list(typed(objects)), configuration, SchedulingOptions(**options))


def enter(loaded: Session, data: Data) -> PodRecord:
    """Add a pending pod to the cluster."""
    (pod,) = typed([data])
    assert isinstance(pod, Pod)
    record = loaded.add_candidate(pod)
    assert isinstance(record, PodRecord), record
    return record


def simulate(nodes: int, pods: int, shape: str) -> Measured:
    """Schedule pods sequentially onto empty nodes, scoring all nodes."""
    loaded = session(clusters.nodes(nodes))
    records = [enter(loaded, data) for data in clusters.candidates(shape, pods)]
    start = perf_counter()
    placed = 0
    for record in records:
        decision = loaded.scheduler.decide(record, loaded.cluster)
        if decision.outcome is Outcome.SCHEDULED and place_pod(decision) is None:
            placed += 1
    seconds = perf_counter() - start
    return {"seconds": seconds, "placed": placed, "rate": len(records) / seconds}


def schedule(cluster: str, pods: str) -> Measured:
    """Schedule the pods of one file onto the nodes of another, without preemption, and measure CPU time."""
    loaded = session(_items(cluster), preemption=False)
    records = [enter(loaded, data) for data in _items(pods)]
    gc.set_threshold(200_000, 2, 2)  # same as the CLI
    start = process_time()
    placed = 0
    for record in records:
        decision = loaded.scheduler.decide(record, loaded.cluster)
        if decision.outcome is Outcome.SCHEDULED and place_pod(decision) is None:
            placed += 1
    return {"seconds": process_time() - start, "placed": placed}


def _items(path: str) -> list[Data]:
    items: list[Data] = json.loads(Path(path).read_text())["items"]
    return items


def decide(nodes: int, per_node: int) -> Measured:
    """Time filtering and scoring all nodes of a loaded cluster for each pod shape, cold and warm, in milliseconds."""
    full = [
        *clusters.nodes(nodes),
        *clusters.running(nodes, per_node),
        *clusters.apart(nodes, nodes * 2 // 5),
    ]
    loaded = session(full, every_failure=True)
    loaded.scheduler.decide(enter(loaded, clusters.pod("warm", "warm")), loaded.cluster)
    measured: Measured = {}
    for shape, more in clusters.SHAPES.items():
        data = clusters.pod(f"asked-{shape}", "app-0", namespace="ns-0")
        data["spec"] |= more("app-0")
        record = enter(loaded, data)
        times = [_timed(partial(loaded.scheduler.decide, record, loaded.cluster)) for _ in range(11)]
        measured[shape] = {"cold": 1000 * times[0], "warm": 1000 * median(times[1:])}
    return measured


def preempt(nodes: int, per_node: int) -> Measured:
    """Time preemption on a full cluster, evaluating every node."""
    full = [*clusters.nodes(nodes, cpu=16, memory="64Gi"), *clusters.running(nodes, per_node)]
    loaded = session(full)
    record = enter(loaded, clusters.preemptor())
    decisions: list[Decision] = []
    seconds = _timed(lambda: decisions.append(loaded.scheduler.decide(record, loaded.cluster)))
    preemption = decisions[0].preemption
    assert preemption is not None
    return {"seconds": seconds, "candidates": len(preemption.candidates)}


def drains(nodes: int, per_node: int, count: int) -> Measured:
    """Remove each node in turn, reschedule its pods, and roll back. Check that the cluster ends up unchanged."""
    loaded = session([*clusters.nodes(nodes), *clusters.running(nodes, per_node)])
    before = _fingerprint(loaded)
    probe = enter(loaded, clusters.pod("probe", "app-0", namespace="ns-0"))
    expected = loaded.scheduler.decide(probe, loaded.cluster).selected_node
    times = []
    moved = 0
    for i in range(count):
        start = perf_counter()
        moved += _drain(loaded, i % nodes)
        times.append(perf_counter() - start)
    again = loaded.scheduler.decide(probe, loaded.cluster).selected_node
    clean = _fingerprint(loaded) == before and again == expected
    return {"milliseconds": 1000 * median(times), "total": sum(times), "moved": moved, "clean": clean}


def _drain(loaded: Session, row: int) -> int:
    """Drain one node, roll back, and return how many pods were rescheduled."""
    cluster = loaded.cluster
    mark = cluster.mark()
    start = cluster.next_start
    gone = cluster.nodes.names[row]
    records = [cluster.pods.records[pod] for pod in cluster.usage.pods[row]]
    for record in records:
        cluster.remove(record.id)
    cluster.set_nodes([node for node in cluster.nodes_by_addition() if node.name != gone])
    moved = 0
    for record in records:
        homeless = PodRecord(record.id, replace(record.pod, node_name=""), record.pod_class)
        decision = loaded.scheduler.decide(homeless, cluster)
        moved += decision.outcome is Outcome.SCHEDULED and place_pod(decision) is None
    cluster.undo_to(mark)
    cluster.next_start = start
    return moved


def trials(nodes: int, per_node: int, count: int) -> Measured:
    """Measure the CPU milliseconds of a transaction fork per kind of change. Check that rollback is complete."""
    loaded = session([*clusters.nodes(nodes), *clusters.running(nodes, per_node)])
    before = _fingerprint(loaded)
    asked = clusters.pod("asked", "app-0", namespace="ns-0")
    names = loaded.cluster.nodes.names

    def place_one(trial: Transaction, node: str) -> int:
        return trial.place(asked).is_placed

    def cordon(trial: Transaction, node: str) -> int:
        trial.cordon(node)
        return trial.place(asked).is_placed

    def label(trial: Transaction, node: str) -> int:
        trial.label(node, "tried", "yes")
        return trial.place(asked).is_placed

    def lose(trial: Transaction, node: str) -> int:
        return sum(trial.place(gone).is_placed for gone in trial.remove_node(node))

    measured: Measured = {"placed": 0}
    with Transaction(loaded, diagnose=False) as outermost:
        for attempt in (place_one, cordon, label, lose):
            times = []
            for i in range(count):
                start = process_time()
                with outermost.fork() as trial:
                    measured["placed"] += attempt(trial, names[i * 7 % nodes])
                times.append(process_time() - start)
            measured[attempt.__name__] = 1000 * median(times)
    return measured | {"clean": _fingerprint(loaded) == before}


def _fingerprint(loaded: Session) -> str:
    """Hash the pod and node state that a scheduling decision reads."""
    cluster = loaded.cluster
    parts = [
        cluster.nodes.names,
        cluster.usage.requested.tolist(),
        cluster.usage.non_zero.tolist(),
        cluster.usage.pods,
        dict(cluster.nominations),
    ]
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()


def snapshot(nodes: int, per_node: int, path: str) -> Measured:
    """Write a snapshot of a cluster."""
    objects = list(typed([*clusters.nodes(nodes), *clusters.running(nodes, per_node)]))
    header = Header(taken_at=clusters.CREATED, taken_by="benchmark")
    seconds = _timed(lambda: save_snapshot(Snapshot(header, objects), path))
    return {"seconds": seconds, "bytes": Path(path).stat().st_size}


def _timed(action: Callable[[], object]) -> float:
    start = perf_counter()
    action()
    return perf_counter() - start


LOOPS: dict[str, Callable[..., Measured]] = {
    loop.__name__: loop for loop in (simulate, schedule, decide, preempt, drains, trials, snapshot)
}


def main() -> None:
    """Run one loop and print its measurements as JSON."""
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.engine")
    parser.add_argument("loop", choices=LOOPS)
    parser.add_argument("arguments", nargs="*", help="positional arguments of the loop")
    asked = parser.parse_args()
    values = [int(value) if value.isdecimal() else value for value in asked.arguments]
    print(json.dumps(LOOPS[asked.loop](*values)))


if __name__ == "__main__":
    main()
