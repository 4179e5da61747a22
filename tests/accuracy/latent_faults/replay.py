"""Run `kschedctl check` on recorded clusters, and score it against their experiments.

Exit with 1 if precision or recall is below 95%, a healthy twin fails the check, or a check gives no report.
"""

import argparse
import json
import lzma
import shlex
import sys
import tempfile
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from tests.accuracy.faults import records
from tests.accuracy.latent_faults import score, truth
from tests.support import cli

BUNDLED = Path(__file__).with_name("records.jsonl.xz")
_MIN_SHARE = 0.95


@dataclass(frozen=True)
class Result:
    label: str
    role: str  # healthy, faulty or tight
    cluster: dict
    exit_code: int
    report: dict

    @property
    def pairs(self) -> list[score.Pair]:
        return score.pairs(self.cluster, self.report)


def check(record: dict, role: str, directory: Path) -> Result:
    """Run the command on one cluster of a record. Without a report, every risk counts as missed."""
    label = f"{record['seed']} {record['kind']} ({role})"
    cluster = record["clusters"][role]
    try:
        result = cli.run(*_write_input(record, role, directory), "-o", "json", "--no-fixes")
    except cli.NoAnswerError as error:
        print(f"{label}: {error}")
        return Result(label, role, cluster, 2, {"risks": []})
    return Result(label, role, cluster, int(not result.passed), result.report)


def _write_input(record, role, directory):
    """Write a snapshot, and return the arguments that check it."""
    path = directory / f"{role}.json"
    path.write_text(json.dumps(record["clusters"][role]["snapshot"]))
    return ["check", "-c", str(path)]


def _print_disagreements(result):
    varying = {pair.trial for pair in score.repeats(result.cluster) if not pair.agrees}
    for pair in result.pairs:
        if not pair.agrees:
            trial = pair.trial
            print(
                f"{result.label}: {trial.workload}, {' '.join(filter(None, (trial.event, trial.target)))}: "
                f"reported {pair.reported or 'nothing'}, really {trial.effect or 'unharmed'}, {trial.running} running"
                + (" (a repeat differed)" if trial in varying else ""),
                flush=True,
            )


def _share(part, whole):
    return f"{part}/{whole} {part / whole:6.1%}" if whole else "-"


def _print_table(results):
    pairs = [pair for result in results for pair in result.pairs]
    rows = {event: [pair for pair in pairs if pair.trial.event == event] for event in truth.EVENTS}
    for role in sorted({result.role for result in results}):
        rows[f"{role} clusters"] = [pair for result in results if result.role == role for pair in result.pairs]
    # A single replica on a lost node is easy to predict, and frequent.
    rows["all but interrupted"] = [pair for pair in pairs if {pair.reported, pair.trial.effect} - {"interrupted"}]
    rows["all"] = pairs
    rows["with possible risks"] = [
        pair for result in results for pair in score.pairs(result.cluster, result.report, with_possible=True)
    ]
    rows["real repeat vs. first"] = [pair for result in results for pair in score.repeats(result.cluster)]
    print(f"\n{'':22}{'PAIRS':>6}{'PRECISION':>17}{'RECALL':>17}{'SAME EFFECT':>17}")
    for name, row in rows.items():
        counts = score.count(row)
        shares = (counts.both, counts.reported), (counts.both, counts.happened), (counts.same_effect, counts.both)
        print(f"{name:22}{counts.tried:6}" + "".join(f"{_share(*share):>17}" for share in shares))
    bystanders = sum(
        len(truth.bystanders(experiment, result.cluster["workloads"]))
        for result in results
        for experiment in result.cluster["experiments"]
    )
    print(f"\nNot scored: {bystanders} workloads that lost pods to the pod deletion or rollout of another one.")


def _print_exit_codes(results):
    groups = {}
    for result in results:
        has_outage = bool(truth.outages(result.cluster))
        name = f"{result.role}, {'a workload' if has_outage else 'nothing'} stuck or down in the experiments"
        groups.setdefault(name, []).append(result)
    print("\nExit codes:")
    for name, group in sorted(groups.items()):
        codes = Counter(result.exit_code for result in group)
        print(f"  {name}: " + ", ".join(f"{count} exit {code}" for code, count in sorted(codes.items())))
        for result in group:
            if result.exit_code != bool(truth.outages(result.cluster)):
                print(f"    {result.label} exits {result.exit_code}")


def _replay(selected):
    results = []
    with tempfile.TemporaryDirectory() as directory:
        for record in selected:
            for role in record["clusters"]:
                results.append(check(record, role, Path(directory)))
                _print_disagreements(results[-1])
    _print_table(results)
    _print_exit_codes(results)
    counts = score.count([pair for result in results for pair in result.pairs])
    has_wrong_exit = any(result.exit_code > (result.role != "healthy") for result in results)
    return int(has_wrong_exit or counts.both < _MIN_SHARE * max(counts.reported, counts.happened))


def _extract(selected, parent):
    for record in selected:
        (directory := parent / str(record["seed"])).mkdir(parents=True, exist_ok=True)
        clusters = {}
        for role, cluster in record["clusters"].items():
            print(shlex.join(["kschedctl", *_write_input(record, role, directory)]))
            risks = [vars(trial) for trial in truth.trials(cluster) if trial.effect]
            clusters[role] = {"risks": risks, "workloads": cluster["workloads"], "experiments": cluster["experiments"]}
        (directory / "truth.json").write_text(json.dumps(record | {"clusters": clusters}, indent=1))
    return 0


def _pack(selected, path):
    with lzma.open(path, "wt") as lines:
        lines.writelines(json.dumps(record, separators=(",", ":")) + "\n" for record in selected)
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.latent_faults.replay", description=__doc__)
    parser.add_argument("path", type=Path, metavar="DIR_OR_PACK", help="a directory of records, or a packed file")
    parser.add_argument("wanted", nargs="*", metavar="KIND | SEED", help="the records to use (default: all)")
    actions = parser.add_mutually_exclusive_group()
    actions.add_argument("--extract", type=Path, metavar="DIR", help="only write the snapshots and the ground truth")
    actions.add_argument("--pack", type=Path, metavar="FILE", help="only write the records to one .xz file")
    options = parser.parse_intermixed_args()
    try:
        available = records.read(options.path)
    except (OSError, ValueError, lzma.LZMAError) as error:
        parser.error(f"cannot read {options.path}: {error}")
    wanted = set(options.wanted)
    selected = [record for record in available if not wanted or wanted & {str(record["seed"]), record["kind"]}]
    if not selected:
        parser.error(f"{options.path} has no matching records")
    if options.pack:
        return _pack(selected, options.pack)
    return _extract(selected, options.extract) if options.extract else _replay(selected)


if __name__ == "__main__":
    sys.exit(main())
