"""Time everyday questions on a company's cluster, as multiples of a plain `explain`. Exit with 1 above a target."""

import argparse
import json
import sys
import tempfile
from pathlib import Path

from tests.benchmarks import processes
from tests.benchmarks.company.cluster import VARIANTS, ZONES, CompanyCluster, catalogue, storefront
from tests.support import manifests as m

QUESTIONS = {
    "explain-pending": ("explain too-large-5d4f-0 -n sandbox", 5),
    "explain-all": ("explain", 5),
    "gate-passing": ("gate -f passing.json --jobs {jobs}", 5),
    "gate-failing": ("gate -f failing.json --jobs {jobs}", 5),
    "drain": ("drain general-1 --jobs {jobs}", 5),
    "capacity": ("capacity", 5),
    "zone-loss": (f"simulate --fail-domain {m.ZONE}={ZONES[1]} --jobs {{jobs}}", 8),
    "upgrade": ("drain general --replace --jobs {jobs}", 12),
    "check": ("check --jobs {jobs}", 15),
    "shrink": ("plan --shrink --catalogue catalogue.json --jobs {jobs}", 15),
    "replace-pool": ("plan --replace-pool general --catalogue catalogue.json --jobs {jobs}", 15),
}
"""Each command line, and the target for its CPU time."""
MEMORY_TARGET = 4


def write_inputs(directory, cluster):
    """Write the cluster, one object at a time, and the other files that the questions name."""
    with (directory / "cluster.json").open("w") as file:
        texts = map(json.dumps, cluster.objects())
        file.write('{"apiVersion": "v1", "kind": "List", "items": [' + next(texts))
        file.writelines(f",\n{text}" for text in texts)
        file.write("]}")
    others = {
        "pod": m.pod("probe", m.pod_spec(250)),
        "passing": storefront(image="storefront:2"),
        "failing": storefront(cpu=12_000),
        "catalogue": catalogue(),
    }
    for name, content in others.items():
        (directory / f"{name}.json").write_text(json.dumps(content))


def count_misses(directory, options):
    def ask(line):
        program = [options.program] if options.program else [sys.executable, "-m", "kschedctl"]
        arguments = line.format(jobs=options.jobs).split()
        return processes.execute(*program, *arguments, "-c", "cluster.json", directory=directory)

    plain = processes.median_run([ask("explain pod.json") for _ in range(3)])
    print(f"  {'explain':16}{plain.processor:6.1f} s CPU {plain.megabytes:5.0f} MB")
    misses = 0
    for name in options.only:
        if (name, options.variant) == ("explain-pending", "none-pending"):
            continue
        line, target = QUESTIONS[name]
        run = ask(line)
        ratio = run.processor / plain.processor
        is_miss = ratio > target or run.megabytes > MEMORY_TARGET * plain.megabytes
        misses += is_miss
        figures = f"{run.processor:6.1f} s CPU {run.megabytes:5.0f} MB {run.seconds:6.1f} s wall {ratio:5.1f}x"
        print(f"  {name:16}{figures}{'  over its target' * is_miss}", flush=True)
    return misses


def main(arguments=None):
    parser = argparse.ArgumentParser(prog="python -m tests.benchmarks.company", description=__doc__)
    parser.add_argument("--nodes", nargs="+", type=int, default=[30, 300])
    parser.add_argument("--only", nargs="+", choices=QUESTIONS, default=list(QUESTIONS))
    parser.add_argument("--variant", choices=VARIANTS, default=VARIANTS[0])
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--program", help="the absolute path of another build of kschedctl")
    options = parser.parse_args(arguments)
    misses = 0
    for node_count in options.nodes:
        print(f"{node_count} nodes, {options.variant}")
        with tempfile.TemporaryDirectory() as directory:
            write_inputs(Path(directory), CompanyCluster(node_count, options.seed, options.variant))
            misses += count_misses(Path(directory), options)
    return int(misses > 0)


if __name__ == "__main__":
    sys.exit(main())
