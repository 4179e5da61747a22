"""Measure `render` on ten times the applications. Exit with 1 above 12 times the CPU time or 10 times the memory.

python -m tests.benchmarks.render
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from tests.benchmarks import processes
from tests.benchmarks.clusters import Data

URL = "https://git.example.com/acme/shop.git"
LAYOUTS = ("plain", "set", "unrendered", "helm", "flux")
MAX_TIME_RATIO = 12
MAX_MEMORY_RATIO = 10


def _object(api_version: str, kind: str, name: str, **spec: object) -> Data:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "namespace": "shop"}, "spec": spec}


def _application(name: str, layout: str) -> Data:
    source: Data = {"repoURL": URL, "path": f"apps/{name}"}
    if layout == "unrendered":
        source["plugin"] = {"name": "custom"}
    spec = {
        "source": source,
        "destination": {"namespace": name},
        "syncPolicy": {"syncOptions": ["CreateNamespace=true"]},
    }
    return _object("argoproj.io/v1alpha1", "Application", name, project="default", **spec)


def _kustomization(index: int) -> Data:
    spec = {
        "interval": "5m",
        "prune": True,
        "path": f"apps/app-{index}",
        "sourceRef": {"kind": "GitRepository", "name": "flux-system"},
        "dependsOn": [{"name": f"app-{index - 1}"}] if index else [],
        "postBuild": {"substituteFrom": [{"kind": "Secret", "name": "settings"}]},
    }
    return _object("kustomize.toolkit.fluxcd.io/v1", "Kustomization", f"app-{index}", **spec)


def _files(layout: str, count: int, image: str) -> Iterator[tuple[str, Data]]:
    if layout == "set":
        generator = {"git": {"repoURL": URL, "directories": [{"path": "apps/*"}]}}
        application = _application("{{path.basename}}", layout)
        spec = {"generators": [generator], "template": {field: application[field] for field in ("metadata", "spec")}}
        yield "root/all.yaml", _object("argoproj.io/v1alpha1", "ApplicationSet", "all", **spec)
    for index in range(count):
        name = f"app-{index}"
        directory = f"apps/{name}/templates" if layout == "helm" else f"apps/{name}"
        labels = {"app": name}
        template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": image}]}}
        workload = _object("apps/v1", "Deployment", name, selector={"matchLabels": labels}, template=template)
        yield f"{directory}/deployment.yaml", workload
        yield f"{directory}/service.yaml", _object("v1", "Service", name, selector=labels, ports=[{"port": 80}])
        if layout == "helm":
            yield f"apps/{name}/Chart.yaml", {"apiVersion": "v2", "name": name, "version": "1.0.0"}
        if layout != "set":
            yield f"root/{name}.yaml", _kustomization(index) if layout == "flux" else _application(name, layout)


def measure(program: list[str], layout: str, count: int, runs: int) -> processes.Run:
    """Render a change to every application. The CPU time includes that of Helm and Kustomize."""
    with tempfile.TemporaryDirectory() as directory:
        for side in ("base", "head"):
            subprocess.run(["git", "init", "--quiet", Path(directory, side)], check=True)
            for name, obj in _files(layout, count, f"app:{side}"):
                path = Path(directory, side, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(json.dumps(obj))
        command = [*program, "render", "root", "--offline", "--repo", URL, "--base", "../base", "--output", "../out"]
        result = processes.median_run(
            [processes.execute(*command, expected=[0], directory=Path(directory, "head")) for _ in range(runs)]
        )
    if layout != "unrendered" and "warning" in result.errors:
        raise RuntimeError(result.errors[:500])
    return result


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--layouts", nargs="+", choices=LAYOUTS, default=LAYOUTS)
    parser.add_argument("--applications", type=int, default=100, help="the smaller size")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--program", help="another build of kschedctl")
    options = parser.parse_args()
    program = [options.program] if options.program else [sys.executable, "-m", "kschedctl"]
    is_too_steep = False
    for layout in options.layouts:
        small, large = (measure(program, layout, options.applications * factor, options.runs) for factor in (1, 10))
        time_ratio = large.processor / small.processor
        memory_ratio = large.megabytes / small.megabytes
        is_too_steep |= time_ratio > MAX_TIME_RATIO or memory_ratio > MAX_MEMORY_RATIO
        print(
            f"{layout:11}{small.processor:.2f} s -> {large.processor:.2f} s ({time_ratio:.1f}x),",
            f"{small.megabytes:.0f} MB -> {large.megabytes:.0f} MB ({memory_ratio:.1f}x)",
            flush=True,
        )
    return int(is_too_steep)


if __name__ == "__main__":
    sys.exit(main())
