"""Time one Karpenter provisioning pass of 5,000 pods over 400 instance types, next to the real provisioner."""

from __future__ import annotations

import argparse
import json
import tempfile
from itertools import product
from pathlib import Path
from random import Random
from typing import Any

from tests.benchmarks.processes import execute, kschedctl, median_run

ZONES = ("eu-west-1a", "eu-west-1b", "eu-west-1c")
GIB_PER_CPU = {"c": 2, "m": 4, "r": 8, "i": 8, "x": 16}
MAX_PODS = {2: 29, 4: 58, 8: 58, 16: 234, 32: 234, 48: 234, 64: 737, 96: 737}
Data = dict[str, Any]


def scenario(name: str) -> Data:
    """Generate 100 workloads of 50 pods. In `large-topology`, 30% spread over zones and 10% avoid sharing a node."""
    random = Random(1)
    objects = [_node_pool(), *map(_daemon_set, ("cni", "exporter", "logs"))]
    for number in range(100):
        spec = _pod_spec(random.choice((100, 250, 500, 1000, 2000)), random.choice((256, 1024, 4096)))
        labels = {"app": f"app{number}"}
        term = {"labelSelector": {"matchLabels": labels}, "topologyKey": "topology.kubernetes.io/zone"}
        if name == "large-topology" and number % 10 < 3:
            spec["topologySpreadConstraints"] = [term | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]
        elif name == "large-topology" and number % 10 == 3:
            terms = [term | {"topologyKey": "kubernetes.io/hostname"}]
            spec["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
        status = {"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]}
        for replica in range(50):
            metadata = {"name": f"app{number}-{replica}", "namespace": "default", "labels": labels}
            objects.append({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status})
    types = [_instance_type(*parts, random) for parts in product(GIB_PER_CPU, range(10), MAX_PODS)]
    return {"name": name, "instanceTypes": types, "objects": objects}


def _instance_type(category: str, generation: int, cpus: int, random: Random) -> Data:
    gib = cpus * GIB_PER_CPU[category]
    price = (0.03 * cpus + 0.004 * gib) * random.uniform(0.9, 1.1)
    labels = {"category": category, "generation": generation, "cpu": cpus, "memory": gib * 1024}
    return {
        "name": f"{category}{generation}.{cpus}cpu",
        "labels": {f"karpenter.k8s.aws/instance-{key}": str(value) for key, value in labels.items()},
        "capacity": {"cpu": str(cpus), "memory": f"{gib}Gi", "pods": str(MAX_PODS[cpus])},
        "overhead": {"cpu": "100m", "memory": f"{355 + 11 * MAX_PODS[cpus]}Mi"},
        "offerings": [
            {"zone": zone, "capacityType": capacity_type, "price": round(price * share, 4)}
            for zone in ZONES
            for capacity_type, share in (("on-demand", 1), ("spot", 0.35))
        ],
    }


def _node_pool() -> Data:
    node_class = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"}
    conditions = [{"type": kind, "status": "True"} for kind in ("ValidationSucceeded", "NodeClassReady", "Ready")]
    return {
        "apiVersion": "karpenter.sh/v1",
        "kind": "NodePool",
        "metadata": {"name": "default"},
        "spec": {"template": {"spec": {"nodeClassRef": node_class, "requirements": []}}},
        "status": {"conditions": conditions},
    }


def _daemon_set(name: str) -> Data:
    spec = {"selector": {"matchLabels": {"app": name}}, "template": {"spec": _pod_spec(100, 128)}}
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": name, "namespace": "kube-system"},
        "spec": spec,
    }


def _pod_spec(millicores: int, mib: int) -> Data:
    return {
        "containers": [{"name": "main", "resources": {"requests": {"cpu": f"{millicores}m", "memory": f"{mib}Mi"}}}]
    }


def measure(path: Path, real: Path | None, repeat: int) -> None:
    """Print the medians of whole processes, alternating between the two programs."""
    ours = []
    theirs = []
    for _ in range(repeat):
        ours.append(kschedctl("conformance", "--emit", str(path)))
        if real:
            theirs.append(execute("sh", "-c", 'exec "$0" < "$1"', str(real.resolve()), str(path), expected=(0,)))
    for program, runs in (("kschedctl", ours), ("Karpenter", theirs))[: 2 if real else 1]:
        run = median_run(runs)
        result = json.loads(run.output)
        claims = result.get("expected", result)["nodeClaims"]
        print(
            f"{path.stem:<16}{program}  {run.processor:6.2f} CPU s  {run.processor / median_run(ours).processor:5.1f}x"
            f"  {run.megabytes:4.0f} MB  {sum(len(claim['pods']) for claim in claims)} pods, {len(claims)} NodeClaims"
        )


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", type=Path, help="files of one scenario each (default: generated)")
    parser.add_argument("--karpenter", type=Path, help="the real provisioner, reading a scenario from stdin")
    parser.add_argument("--repeat", type=int, default=3)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        generated = [Path(folder, f"{name}.jsonl") for name in ("large", "large-topology")]
        for path in generated:
            path.write_text(json.dumps(scenario(path.stem)))
        for path in arguments.files or generated:
            measure(path.resolve(), arguments.karpenter, arguments.repeat)


if __name__ == "__main__":
    main()
