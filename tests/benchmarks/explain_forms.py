"""Compare each form of `explain` with that of one new pod, without the search for fixes.

python -m tests.benchmarks.explain_forms
"""

from __future__ import annotations

import argparse
import json
import tempfile
from pathlib import Path

from tests.benchmarks import processes
from tests.benchmarks.company.cluster import CompanyCluster
from tests.support import manifests as m
from tests.support.placed_workloads import EVICTED_STATUS, eviction_event, placed

MAX_CPU_RATIO = 2
MAX_MEMORY_RATIO = 1.25
FORMS = {
    "new pod": ("{directory}/pod.json", "can be scheduled"),
    "even workload": ("shop/deploy/even", "30 of 30 pods ready"),
    "uneven workload": ("shop/deploy/uneven", "maxSkew"),
    "running pod": ("shop/uneven-1-0", "runs on"),
    "manifest that fits": ("{directory}/fits.json", "All 100 pods"),
    "manifest that does not": ("{directory}/too-many.json", "Only"),
    "no requests": ("{directory}/no-requests.json", "All 100 pods"),
    "evicted pod": ("shop/report", "was evicted"),
    "preempted pod": ("shop/even-1-gone", "was preempted"),
    "no argument": ("", "recent evictions"),
}
"""The argument of each form, and words that show that it was answered. The first form is the baseline."""


def write_inputs(directory: Path, nodes: int) -> None:
    """Write the cluster and the manifests."""
    objects = list(CompanyCluster(nodes, variant="none-pending").objects())
    names = [obj["metadata"]["name"] for obj in objects if obj["kind"] == "Node"]
    objects += placed(names[:30], m.pod_spec(10, **m.zone_spread("even")), "even")
    objects += placed(names[:90:3], m.pod_spec(10, **m.zone_spread("uneven")), "uneven")
    objects.append(m.pod("report", m.pod_spec(10, nodeName=names[0])) | {"status": EVICTED_STATUS})
    objects.append(eviction_event("even-1-gone", "Preempted"))
    files = {
        "list": m.as_list(objects),
        "pod": m.pod("new", m.pod_spec(100)),
        "fits": m.deployment("new", 100, m.pod_spec(100)),
        "too-many": m.deployment("new", nodes + 20, m.pod_spec(100, **m.one_per_node("new"))),
        "no-requests": m.deployment("new", 100, {"containers": [{"name": "main", "image": "app"}]}),
    }
    for name, document in files.items():
        (directory / f"{name}.json").write_text(json.dumps(document))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=300, help="at least 30")
    parser.add_argument("--runs", type=int, default=3)
    options = parser.parse_args()
    failed = []
    with tempfile.TemporaryDirectory() as directory:
        write_inputs(Path(directory), options.nodes)
        cluster = f"{directory}/cluster.json"
        processes.kschedctl("snapshot", "convert", f"{directory}/list.json", "--to", "snapshot", "-o", cluster)
        baseline = None
        for form, (argument, words) in FORMS.items():
            command = ["explain", *argument.format(directory=directory).split(), "-c", cluster, "--no-fixes"]
            run = processes.median_run([processes.kschedctl(*command) for _ in range(options.runs)])
            baseline = baseline or run
            cpu_ratio = run.processor / baseline.processor
            memory_ratio = run.megabytes / baseline.megabytes
            print(f"{form:24}{run.processor:.2f} s ({cpu_ratio:.2f}x), {run.megabytes:.0f} MB ({memory_ratio:.3f}x)")
            is_answered = words in " ".join(run.output.split())
            if cpu_ratio > MAX_CPU_RATIO or memory_ratio > MAX_MEMORY_RATIO or not is_answered:
                failed.append(form)
    if failed:
        raise SystemExit(f"over the limit, or not answered: {', '.join(failed)}")


if __name__ == "__main__":
    main()
