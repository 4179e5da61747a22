"""Check that a complete fix makes its own question pass, once saved and read back.

Run `python -m tests.accuracy.consistency.saved_fixes --count 100`. The exit code is 1 if one does not.
"""

import argparse
import contextlib
import copy
import json
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

import jsonpatch

from tests.accuracy.consistency.case import Case
from tests.support import cli
from tests.support import manifests as m


def release(case: Case) -> list[dict]:
    """Return a release with one or two slips, and sometimes with its own quota or PDB."""
    rng = case.rng("saved fixes")
    objects = []
    slips = [
        {},
        {},
        {"nodeSelector": {"pool": "generel"}},
        {"nodeSelector": {"disk": "ssd"}},
        m.one_per_node("new"),
        m.zone_spread("new", minDomains=4),
    ]
    spec = m.pod_spec(rng.choice([500, 1500, 2500]), **rng.choice(slips))
    objects.append(rng.choice([m.deployment, m.stateful_set])("new", rng.choice([2, 4, 7]), spec))
    if rng.random() < 0.5:
        running = rng.choice(case.cluster.workloads)
        update = m.manifest(running["apiVersion"], running["kind"], running["metadata"]["name"], m.NAMESPACE)
        update["spec"] = copy.deepcopy(running["spec"])
        update["spec"]["template"]["spec"]["containers"][0]["image"] = "example.com/app:2"
        objects.append(update)
    if rng.random() < 0.3:
        objects.append(m.quota({"requests.cpu": str(rng.choice([4, 8, 12]))}))
    if rng.random() < 0.4:
        objects.append(m.pdb("new", minAvailable="100%"))
    return objects


def questions(case: Case) -> Iterator[list[str]]:
    rng = case.rng("questions")
    cluster = ["-c", "cluster.json"]
    cluster += ["--autoscale"] if case.cluster.autoscaler and rng.random() < 0.5 else []
    manifests = ["-f", case.write("release", m.as_list(release(case)))]
    node, zone = rng.choice(list(case.cluster.zone_of.items()))
    expectation = rng.choice([{"survives": {"nodes": 1}}, {"survives": {"zones": 1}}, {"drainable": "*"}])
    yield ["simulate", *cluster, *manifests, "--ignore-pending"]
    yield ["simulate", *cluster, *rng.choice([["--remove-node", node], ["--fail-domain", f"{m.ZONE}={zone}"]])]
    yield ["drain", node, *cluster, *rng.choice([[], manifests])]
    yield ["gate", *cluster, *manifests]
    yield [rng.choice(["explain", "explain", "preempt"]), *cluster, *manifests]
    yield [
        "explain",
        *cluster,
        "--cordon",
        node,
        f"{(obj := rng.choice(case.cluster.workloads))['kind']}/{obj['metadata']['name']}",
        "-n",
        m.NAMESPACE,
    ]
    yield ["explain", *cluster, "--remove-node", node]
    yield ["gate", case.write_own("Scenario", "scenario", expectations=expectation), *cluster]


def with_edited_release(arguments: list[str], fix: dict) -> list[str]:
    """Make the patches of manifests in a copy of their file with another library, and leave the rest to --changes."""
    items = json.loads(Path("release.json").read_text())["items"]
    entries = []
    for change in fix["changes"]:
        if change["file"] is None:
            entries.append(change["entry"])
            continue
        name = change["object"]["kind"], change["object"]["name"]
        (item,) = (item for item in items if (item["kind"], item["metadata"]["name"]) == name)
        jsonpatch.apply_patch(item, change["patch"], in_place=True)
    Path("edited.json").write_text(json.dumps(m.as_list(items)))
    Path("others.json").write_text(json.dumps(entries))
    return [*(argument.replace("release.json", "edited.json") for argument in arguments), "--changes", "others.json"]


def check(seed: int, counts: Counter) -> Iterator[str]:
    """Ask a seed's questions in the working directory, and describe each complete fix that does not pass."""
    for arguments in questions(Case(seed)):
        result = cli.run(*arguments, "--save-fix", "fix.yaml", "-o", "json")
        if result.passed:
            continue
        fix = next(iter(result.report["fixes"]), {"proof": "no fix"})
        counts[arguments[0], fix["proof"]] += 1
        if fix["proof"] not in ("passes", "some-orders"):
            continue
        repeats = [[*arguments, "--changes", "fix.yaml"]]
        repeats += [with_edited_release(arguments, fix)] if any(change["file"] for change in fix["changes"]) else []
        for repeat in repeats:
            if not (again := cli.run(*repeat, "--no-fixes", "-o", "json")).passed:
                yield f"seed {seed}: {again.command}: {fix['text']}: {again.report['blocked'][:1]}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--start", type=int, default=0)
    parser.add_argument("--count", type=int, default=100)
    options = parser.parse_args()
    counts = Counter()
    failures = 0
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        for seed in range(options.start, options.start + options.count):
            try:
                problems = list(check(seed, counts))
            except cli.NoAnswerError as error:
                problems = [f"seed {seed}: {error}"]
            failures += len(problems)
            print(*problems, sep="\n", end="\n" * bool(problems), flush=True)
    for (command, proof), count in sorted(counts.items()):
        print(f"{command:10} {proof:12} {count:5}")
    print(f"{counts.total()} failing questions, {failures} problems")
    return int(failures > 0)


if __name__ == "__main__":
    sys.exit(main())
