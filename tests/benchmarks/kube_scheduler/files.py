"""Write each input file on first use."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from tests.benchmarks.kube_scheduler import templates
from tests.benchmarks.kube_scheduler.cluster import ZONES, Item, ProductionCluster
from tests.benchmarks.kube_scheduler.templates import format_string

_LOST_ZONE = ZONES[0]


def input_file(folder: Path, name: str, nodes: int, seed: int) -> Path:
    """Return the path of one of `_FILES`, and write it unless it exists."""
    path = folder.resolve() / f"{nodes}-nodes-seed-{seed}" / name
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        partial = path.with_name(f"{name}.partial")
        with partial.open("w") as file:
            cluster = ProductionCluster(nodes, seed)
            file.writelines(_list(_FILES[name](cluster.items())))
        partial.replace(path)
    return path


def _list(items: Iterable[Item]) -> Iterator[str]:
    texts = (format_string(item.template, item.traits) % item.values for item in items)
    yield '{\n    "apiVersion": "v1",\n    "items": [\n' + next(texts)
    yield from (f",\n{text}" for text in texts)
    yield '\n    ],\n    "kind": "List"\n}\n'


def _two_zones(items: Iterable[Item]) -> Iterator[Item]:
    return (item for item in items if item.values.get("zone") != _LOST_ZONE)


def _displaced(items: Iterable[Item]) -> Iterator[Item]:
    for template, traits, values in items:
        if template is templates.running_pod and values["zone"] == _LOST_ZONE and not traits.is_daemon_set:
            yield Item(templates.pending_pod, traits, values)


def _victims(items: Iterable[Item]) -> Iterator[Item]:
    """Remove the controllers, so that no victim is recreated and both schedulers have the same work."""
    for item in items:
        if item.template is templates.running_pod:
            yield item._replace(template=templates.bare_pod)
        elif item.template in (templates.node, templates.service, templates.disruption_budget):
            yield item


def _without_pdbs(items: Iterable[Item]) -> Iterator[Item]:
    return (item for item in items if item.template is not templates.disruption_budget)


def _preemptors(items: Iterable[Item]) -> Iterator[Item]:
    """Yield a large pod for each node, in groups of ten equal ones."""
    node_count = 0
    for item in items:
        if item.template is templates.running_pod:
            break
        node_count += item.template is templates.node
    for index in range(node_count):
        group = index // 10
        values = {"name": f"urgent-{index}", "uid": f"urgent-{index}", "namespace": "urgent", "hash": "1"}
        values |= {"app": f"urgent-{group}", "cpu": f"{6000 + group * 370 % 1500}m", "memory": "4Gi"}
        yield Item(templates.preemptor, templates.Traits(), item.values | values)


_FILES: dict[str, Callable[[Iterable[Item]], Iterable[Item]]] = {
    "two-zones.json": _two_zones,
    "displaced.json": _displaced,
    "victims.json": _victims,
    "victims-without-pdbs.json": lambda items: _without_pdbs(_victims(items)),
    "preemptors.json": _preemptors,
}
