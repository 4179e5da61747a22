"""Compare the CPU time and memory of failing questions with and without --since.

python -m tests.benchmarks.since
"""

from __future__ import annotations

import argparse
import json
import random
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.benchmarks import processes
from tests.benchmarks.clusters import CREATED, Data
from tests.benchmarks.company.cluster import POOLS, CompanyCluster
from tests.support import manifests as m

QUESTIONS = {
    "explain": "explain edge/deployment/proxy",
    "simulate": "simulate -f {directory}/release.json",
    "gate": "gate -f {directory}/release.json",
    "drain": "drain edge-0",
    "check": "check -n edge --fail-on degraded",
}
FAULTS = {"label": "/metadata/labels/edge", "neighbor": "/spec/template/spec/containers/0/resources/requests/cpu"}
"""The path of the right first setting: two nodes have lost a label, or another workload has grown and fills them."""


def _copied(value: Any) -> Any:
    return json.loads(json.dumps(value))


def _edge_workload(name: str, namespace: str, cpu: str, nodes: range) -> Iterator[Data]:
    container = {"name": "main", "image": f"{name}:1", "resources": {"requests": {"cpu": cpu}}}
    spec = {
        "containers": [container],
        "nodeSelector": {"edge": "true"},
        "tolerations": [{"operator": "Exists", "key": "edge"}],
    }
    labels = {"app": name}
    template = {"metadata": {"labels": labels}, "spec": spec}
    owners: list[Data] = []
    metadata = {"namespace": namespace, "labels": labels, "creationTimestamp": CREATED}
    for kind in ("Deployment", "ReplicaSet"):
        yield {
            "apiVersion": "apps/v1",
            "kind": kind,
            "metadata": metadata | {"name": name, "uid": kind + name, "ownerReferences": owners},
            "spec": {"replicas": len(nodes), "selector": {"matchLabels": labels}, "template": template},
        }
        owners = [{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": kind + name, "controller": True}]
    for index in nodes:
        yield {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": metadata | {"name": f"{name}-{index}", "ownerReferences": owners},
            "spec": spec | {"nodeName": f"edge-{index}"},
            "status": {"phase": "Running"},
        }


def _edge_pool(fault: str) -> Iterator[Data]:
    yield from _edge_workload("proxy", "edge", "3", range(1))
    yield from _edge_workload("cache", "caches", "2" if fault == "neighbor" else "500m", range(1, 3))
    for index in range(3):
        labels = {"pool": "edge"} | ({} if fault == "label" and index else {"edge": "true"})
        yield {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": f"edge-{index}", "labels": labels, "creationTimestamp": CREATED},
            "spec": {"taints": [{"key": "edge", "effect": "NoSchedule"}]},
            "status": {"allocatable": {"cpu": "4", "memory": "16Gi", "pods": "110"}},
        }


def _earlier(objects: list[Data], differences: int) -> list[Data]:
    """Change images, requests, node labels and PDBs. Rename the pods of Deployments and half of the nodes."""
    text = json.dumps(objects).replace("-5d4f-", "-5d4f-old")
    pools = "|".join(pool.name for pool in POOLS)
    earlier: list[Data] = json.loads(re.sub(rf'"((?:{pools})-\d*[02468])"', r'"old-\1"', text))
    fields = {"Deployment": ("image", "cpu"), "Node": ("label",), "PodDisruptionBudget": ("budget",)}
    edits = [(obj, field) for obj in earlier for field in fields.get(obj["kind"], ())]
    for index, (obj, field) in enumerate(random.Random(1).sample(edits, differences)):
        if field == "label":
            obj["metadata"]["labels"][f"example.com/old-{index}"] = "true"
        elif field == "budget":
            obj["spec"]["maxUnavailable"] = 2
        elif field == "image":
            obj["spec"]["template"]["spec"]["containers"][0]["image"] += "-rc"
        else:
            obj["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "20m"
    return earlier


def write_inputs(directory: Path, nodes: int, differences: int) -> None:
    """Write the earlier state, one current state for each fault, and a release with a new image."""
    objects = list(CompanyCluster(nodes, variant="none-pending").objects())
    objects += [m.manifest("v1", "Namespace", name) for name in ("edge", "caches")]
    release = _copied(next(_edge_pool(""))) | {"metadata": {"name": "proxy", "namespace": "edge"}}
    release["spec"]["template"]["spec"]["containers"][0]["image"] = "proxy:2"
    (directory / "release.json").write_text(json.dumps(release))
    states = {fault: [*objects, *_edge_pool(fault)] for fault in FAULTS}
    for name, items in (states | {"earlier": [*_earlier(objects, differences), *_edge_pool("")]}).items():
        (directory / f"{name}.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))


def arguments(directory: Path, question: str, fault: str) -> list[str]:
    return [*QUESTIONS[question].format(directory=directory).split(), "-c", f"{directory}/{fault}.json", "-o", "json"]


def names_fault(report: Data, fault: str) -> bool:
    setting = report["blocked"][0]["cause"]["settings"][0]
    return bool(setting["path"] == FAULTS[fault] and setting["source"].endswith("earlier.json"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--questions", nargs="+", choices=QUESTIONS, default=list(QUESTIONS))
    parser.add_argument("--nodes", type=int, default=300)
    parser.add_argument("--differences", type=int, default=1000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--no-fixes", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        write_inputs(directory, options.nodes, options.differences)
        for state in ("earlier", *FAULTS):
            path = directory / f"{state}.json"
            listed = path.replace(directory / "list.json")
            processes.kschedctl("snapshot", "convert", str(listed), "--to", "snapshot", "-o", str(path))
        for fault, question in ((fault, question) for fault in FAULTS for question in options.questions):
            command = arguments(directory, question, fault) + ["--no-fixes"] * options.no_fixes
            plain, since = (
                processes.median_run([processes.kschedctl(*command, *flags) for _ in range(options.runs)])
                for flags in ((), ("--since", f"{name}/earlier.json"))
            )
            print(
                f"{fault:9}{question:9}",
                f"{plain.processor:.2f} s -> {since.processor:.2f} s ({since.processor / plain.processor:.1f}x),",
                f"{plain.megabytes:.0f} MB -> {since.megabytes:.0f} MB ({since.megabytes / plain.megabytes:.1f}x),",
                "right" if names_fault(json.loads(since.output), fault) else "WRONG",
                flush=True,
            )


if __name__ == "__main__":
    main()
