"""Check that all commands give a blocked workload the same cause code and the same first setting.

Run `python -m tests.accuracy.consistency.same_causes --count 100`. The exit code is 1 if they do not.
"""

import argparse
import contextlib
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator

from tests.accuracy.consistency.case import Case
from tests.support import cli
from tests.support import manifests as m

SLIPS = [
    m.pod_spec(600_000),
    m.pod_spec(5500),
    m.pod_spec(100, nodeSelector={"pool": "generel"}),
    m.pod_spec(100, nodeSelector={"disk": "ssd"}),
    m.pod_spec(100, nodeSelector={"pool": "batch"}),
    m.pod_spec(100, **m.zone_spread("new", topologyKey="kubernetes.io/zone")),
    m.pod_spec(100, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "missing"}}]),
    m.pod_spec(100, affinity={"podAffinity": m.one_per_node("absent")["affinity"]["podAntiAffinity"]}),
]


def questions(case: Case) -> Iterator[list[list[str]]]:
    """Yield sets of commands that ask the same. There is one new pod, since `explain` evaluates each alone."""
    rng = case.rng("same causes")
    workload = rng.choice([m.deployment, m.stateful_set])("new", 1, rng.choice(SLIPS))
    release = ["-c", "cluster.json", "-f", case.write("release", m.as_list([workload]))]
    yield [["explain", *release], ["preempt", *release], ["simulate", *release], ["gate", *release]]
    yield [[command, "-c", "cluster.json"] for command in ("explain", "preempt", "simulate")]


def check(seed: int, counts: Counter) -> Iterator[str]:
    """Ask a seed's questions in the working directory, and describe each workload whose causes differ."""
    for commands in questions(Case(seed)):
        causes: dict[str, dict[str, object]] = {}
        for arguments in commands:
            for entry in cli.run(*arguments, "--no-fixes", "-o", "json").report["blocked"]:
                first = [(setting["object"]["name"], setting["path"]) for setting in entry["cause"]["settings"][:1]]
                causes.setdefault(entry["workload"]["name"], {})[arguments[0]] = entry["cause"]["code"], *first
        for name, by_command in causes.items():
            counts[len(by_command)] += 1
            if len(set(by_command.values())) > 1:
                yield f"seed {seed}: {name}: {by_command}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--start", type=int, default=0)
    parser.add_argument("--count", type=int, default=100)
    options = parser.parse_args()
    counts = Counter()
    failures = 0
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        for seed in range(options.start, options.start + options.count):
            for problem in check(seed, counts):
                failures += 1
                print(problem, flush=True)
    print(f"{counts.total() - counts[1]} workloads that several commands list, {failures} with different causes")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
