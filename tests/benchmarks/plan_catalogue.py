"""Time `plan` with a large catalogue: 71 new pods on 40 busy nodes, with every type in three zones."""

from __future__ import annotations

import argparse
import json
import os
import random
import subprocess
import sys
from collections.abc import Iterator
from itertools import count, islice
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from kschedctl.objects.well_known import HOSTNAME, ZONE
from tests.benchmarks.plans import _daemon_set, _node, _pods

_ZONES = ("a", "b", "c")
_FIRST_SIZES = ((8, 4), (16, 4), (16, 2), (4, 8))
"""Cores, and GiB of memory per core."""


def _cluster() -> Iterator[dict[str, Any]]:
    rng = random.Random(0)
    yield _daemon_set()
    for index in range(40):
        yield _node(f"node-{index}", 8, 4, _ZONES[index % 3])
        for app in range(rng.randint(5, 7)):
            pod = _pods(f"app-{app}", 1000, 4000, nodeName=f"node-{index}", priority=0 if app else -10)["template"]
            owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"app-{app}", "controller": True}
            pod["metadata"] |= {"name": f"app-{app}-{index}", "ownerReferences": [owner]}
            yield {"apiVersion": "v1", "kind": "Pod", **pod}


def _release() -> Iterator[dict[str, Any]]:
    spread = {
        "maxSkew": 1,
        "topologyKey": ZONE,
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "api"}},
    }
    term = {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {"app": "cache"}}}
    apart = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    for name, replicas, spec in (
        ("api", 45, _pods("api", 1500, 6000, topologySpreadConstraints=[spread])),
        ("render", 20, _pods("render", 3000, 3000)),
        ("cache", 6, _pods("cache", 1000, 24000, affinity=apart)),
    ):
        yield {
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {"name": name},
            "spec": spec | {"replicas": replicas},
        }


def _shapes() -> Iterator[dict[str, Any]]:
    """Yield four types at list price, then others that are no cheaper for their size."""
    rng = random.Random(0)
    for index in count():
        cores = rng.choice((2, 4, 8, 16, 32, 48, 64, 96))
        memory = rng.choice((2, 4, 8, 16))
        markup = rng.uniform(1, 1.6)
        if index < len(_FIRST_SIZES):
            cores, memory = _FIRST_SIZES[index]
            markup = 1
        price = round(cores * (0.033 + 0.0038 * memory) * markup, 4)
        yield {
            "name": f"type-{index}",
            "node": _node("new", cores, memory),
            "pricePerHour": price,
            "zones": _ZONES,
        }


def _measure(command: list[str], types: int) -> str:
    files = {
        "cluster.json": {"apiVersion": "v1", "kind": "List", "items": list(_cluster())},
        "release.json": {"apiVersion": "v1", "kind": "List", "items": list(_release())},
        "types.json": {
            "apiVersion": "kschedctl.dev/v1alpha1",
            "kind": "Catalogue",
            "shapes": list(islice(_shapes(), types)),
        },
    }
    arguments = ["plan", "release.json", "-c", "cluster.json", "--catalogue", "types.json", "-o", "json"]
    with TemporaryDirectory() as directory:
        for name, content in files.items():
            Path(directory, name).write_text(json.dumps(content))
        before = os.times()
        report = json.loads(
            subprocess.run([*command, *arguments], cwd=directory, stdout=subprocess.PIPE, check=False).stdout
        )
        after = os.times()
    seconds = after.children_user + after.children_system - before.children_user - before.children_system
    cost = f"{report['cost']:.2f} per hour" if report["found"] else "no plan"
    return f"{types} types: {seconds:.1f} CPU seconds, {report['trials']} trials, {cost}"


def main() -> None:
    """Print the CPU time and the cost of each run."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--types", type=int, nargs="+", default=[800])
    parser.add_argument("--baseline", help="the absolute path of another kschedctl, to run with four types")
    options = parser.parse_args()
    for types in options.types:
        print(_measure([sys.executable, "-m", "kschedctl"], types), flush=True)
    if options.baseline:
        print("baseline,", _measure([options.baseline], len(_FIRST_SIZES)))


if __name__ == "__main__":
    main()
