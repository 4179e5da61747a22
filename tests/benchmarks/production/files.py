"""Write each input file on first use."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from pathlib import Path

from tests.benchmarks.production import templates
from tests.benchmarks.production.cluster import ZONES, Item, ProductionCluster
from tests.benchmarks.production.templates import Data, Style, format_string

LOST_ZONE = ZONES[0]


def input_file(folder: Path, name: str, nodes: int, seed: int) -> Path:
    """Return the path of one of `FILES`, and write it unless it exists."""
    path = folder.resolve() / f"{nodes}-nodes-seed-{seed}" / name
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        partial = path.with_name(f"{name}.partial")
        with partial.open("w") as file:
            cluster = ProductionCluster(nodes, seed)
            file.writelines(FILES[name](cluster.items()))
        partial.replace(path)
    return path


def _list(items: Iterable[Item], style: Style) -> Iterator[str]:
    texts = (format_string(item.template, item.traits, style) % item.values for item in items)
    if style == "yaml":
        yield "apiVersion: v1\nitems:\n"
        yield from texts
        yield 'kind: List\nmetadata:\n  resourceVersion: ""\n'
    else:
        yield '{\n    "apiVersion": "v1",\n    "items": [\n' + next(texts)
        yield from (f",\n{text}" for text in texts)
        yield '\n    ],\n    "kind": "List"\n}\n'


def _release(items: Iterable[Item]) -> Iterator[Item]:
    """Give every tenth Deployment a new image."""
    for item in islice((item for item in items if item.template is templates.deployment), 0, None, 10):
        yield Item(templates.manifest, item.traits, item.values | {"tag": "v2"})


def _two_zones(items: Iterable[Item]) -> Iterator[Item]:
    """Drop the lost zone, and the workload kinds that kube-scheduler does not watch."""
    unwatched = (templates.deployment, templates.daemon_set)
    return (item for item in items if item.values.get("zone") != LOST_ZONE and item.template not in unwatched)


def _displaced(items: Iterable[Item]) -> Iterator[Item]:
    for template, traits, values in items:
        if template is templates.running_pod and values["zone"] == LOST_ZONE and not traits.is_daemon_set:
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


def _pod() -> Iterator[str]:
    container = {
        "name": "main",
        "image": "web:v1",
        "resources": {"requests": {"cpu": "500m", "memory": "1Gi"}},
    }
    metadata = {"name": "web", "namespace": "team-0"}
    yield json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}})


def _scenario(expectations: Data) -> Iterator[str]:
    head = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Scenario", "metadata": {"name": "benchmark"}}
    yield json.dumps(head | {"expectations": expectations})


FILES: dict[str, Callable[[Iterable[Item]], Iterable[str]]] = {
    "cluster.yaml": lambda items: _list(items, "yaml"),
    "cluster.json": lambda items: _list(items, "json"),
    "release.yaml": lambda items: _list(_release(items), "yaml"),
    "two-zones.json": lambda items: _list(_two_zones(items), "compact"),
    "displaced.json": lambda items: _list(_displaced(items), "compact"),
    "victims.json": lambda items: _list(_victims(items), "compact"),
    "victims-without-pdbs.json": lambda items: _list(_without_pdbs(_victims(items)), "compact"),
    "preemptors.json": lambda items: _list(_preemptors(items), "compact"),
    "pod.json": lambda _: _pod(),
    "survives.json": lambda _: _scenario({"survives": {"nodes": 1}}),
    "drainable.json": lambda _: _scenario({"drainable": "*"}),
}
