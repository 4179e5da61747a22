"""Time Kueue's admission of many Jobs, next to the real scheduler."""

from __future__ import annotations

import argparse
import json
import tempfile
from pathlib import Path
from random import Random
from typing import Any

from tests.benchmarks.processes import execute, kschedctl, median_run
from tests.support import kueue as q
from tests.support import manifests as m


def scenario() -> dict[str, Any]:
    """Generate 200 ClusterQueues in 20 cohorts, with two flavors each, and 5,000 Jobs."""
    random = Random(1)
    policy = {"withinClusterQueue": "LowerPriority"}
    objects = [m.manifest("v1", "Namespace", m.NAMESPACE), q.flavor("spot"), q.flavor("standard"), q.priority_class()]
    for number in range(200):
        quotas = {"spot": random.choice((16, 32)), "standard": random.choice((16, 32))}
        objects.append(q.cluster_queue(f"q{number}", quotas, cohortName=f"c{number // 10}", preemption=policy))
        objects.append(q.local_queue(f"q{number}", f"q{number}"))
    for number in range(5000):
        size = (random.choice((1, 2, 4, 8)), random.choice((500, 2000, 4000)))
        priority = random.choice((None, "urgent"))
        objects.append(q.job(f"j{number}", *size, f"q{random.randrange(200)}", priority))
    return {"name": "large", "objects": objects}


def measure(path: Path, real: Path | None, repeat: int) -> None:
    """Print the medians of whole processes, alternating between the two programs."""
    ours = []
    theirs = []
    for _ in range(repeat):
        ours.append(kschedctl("conformance", "--emit", str(path)))
        if real:
            command = 'exec "$0" -repeat 1 < "$1"'
            theirs.append(execute("sh", "-c", command, str(real.resolve()), str(path), expected=(0,)))
    for program, runs in (("kschedctl", ours), ("Kueue", theirs))[: 2 if real else 1]:
        run = median_run(runs)
        result = json.loads(run.output)
        states = [workload["state"] for workload in result.get("expected", result)["workloads"].values()]
        ratio = run.processor / median_run(ours).processor
        print(
            f"{path.stem:<12}{program:<10}{run.processor:7.2f} CPU s  {ratio:5.1f}x"
            f"  {run.megabytes:4.0f} MB  {states.count('admitted')} of {len(states)} admitted"
        )


def main() -> None:
    """Run the benchmark."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", type=Path, help="files of one scenario each (default: generated)")
    parser.add_argument("--kueue", type=Path, help="the real scheduler, reading a scenario from stdin")
    parser.add_argument("--repeat", type=int, default=3)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        generated = Path(folder, "large.jsonl")
        generated.write_text(json.dumps(scenario()))
        for path in arguments.files or [generated]:
            measure(path.resolve(), arguments.kueue, arguments.repeat)


if __name__ == "__main__":
    main()
