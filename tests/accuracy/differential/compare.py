"""Predict a recorded scenario from its snapshot, and compare with what the real control plane did."""

import json
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from kschedctl.sources.load import load
from kschedctl.sources.snapshot_conversion import to_snapshot
from kschedctl.sources.snapshots.snapshot import Header, RecordedOrigin
from kschedctl.sources.snapshots.writer import save_snapshot
from tests.accuracy.differential.generate import key
from tests.support import cli
from tests.support import manifests as m

_UNSCHEDULED_GROUPS = ("pending", "notCreated", "refused")


@dataclass(frozen=True)
class Outcome:
    """Whether a change succeeds, and the workloads that it leaves short of pods.

    A prediction has the ids of its unknowns. A real outcome `varies` if a rerun had the other verdict.
    """

    passes: bool
    short: frozenset[str]
    unknowns: frozenset[str] = frozenset()
    varies: bool = False


def real_outcome(record) -> Outcome:
    first, *reruns = (_run_outcome(record | run) for run in ({}, *record.get("reruns", ())))
    varies = any(rerun.passes != first.passes for rerun in reruns)
    return Outcome(first.passes and not varies, first.short, varies=varies)


def _run_outcome(record):
    """A drain answers for the pods that it evicts; a release for its own workloads and for every pending pod."""
    before = record["before"]
    after = record["after"]
    short = {name for name in before if _lacking(after[name]) > _lacking(before[name])}
    if "release" in record:
        short |= {name for name in map(key, record["release"]) if _lacking(after[name]) or after[name]["outdated"]}
        short |= {name for name, state in after.items() if state["pending"]}
    return Outcome(record["kubectl"] == "ok" and not short, frozenset(short))


def write_snapshot(record, directory: Path) -> Path:
    dump = directory / "dump.json"
    snapshot = directory / "snapshot.json"
    dump.write_text(json.dumps(m.as_list(record["cluster"])))
    origin = RecordedOrigin(server="https://127.0.0.1")
    header = Header(taken_at=record["takenAt"], origin=origin, kubernetes_version="v1.34.3")
    converted = to_snapshot(load([str(dump)]), [])
    save_snapshot(replace(converted, header=replace(header, taken_by=converted.header.taken_by)), str(snapshot))
    return snapshot


def write_inputs(record, directory: Path) -> list[str]:
    """Write the snapshot and manifests, and return the arguments of the command that predicts the change."""
    snapshot = write_snapshot(record, directory)
    release = directory / "release.json"
    if "drain" in record:
        return ["drain", *record["drain"], "-c", str(snapshot)]
    release.write_text(json.dumps(m.as_list(record["release"])))
    return ["simulate", "-f", str(release), "-c", str(snapshot)]


def predicted_outcome(record, directory: Path) -> Outcome:
    result = cli.run(*write_inputs(record, directory), "-o", "json")
    report = result.report
    short = {group["workload"] for part in _UNSCHEDULED_GROUPS for group in report.get(part, ())}
    short |= {rollout["workload"] for rollout in report.get("rollouts", ()) if rollout["stuck"]}
    unknowns = {caveat["code"] for caveat in report["cluster"]["caveats"] if caveat["weight"] != "note"}
    return Outcome(result.passed, frozenset(short), frozenset(unknowns))


def classify(real: Outcome, predicted: Outcome) -> str:
    """Name the pair of verdicts. A pass with an unknown is no pass, and neither is a real outcome that varies."""
    if predicted.passes and predicted.unknowns:
        return f"unknown, {'succeeds' if real.passes else 'varies' if real.varies else 'fails'}"
    if predicted.passes:
        return "both pass" if real.passes else "false pass"
    return "false alarm" if real.passes else "both fail"


def summary(pairs: list[tuple[Outcome, Outcome]]) -> str:
    counts = Counter(classify(*pair) for pair in pairs)
    decided = [(real, predicted) for real, predicted in pairs if not (predicted.passes and predicted.unknowns)]
    shares = {
        "Agreeing verdicts, unknowns left out": (counts["both pass"] + counts["both fail"], len(decided)),
        "Agreeing exit codes": (sum(real.passes == predicted.passes for real, predicted in pairs), len(pairs)),
        "Same short workloads": (sum(real.short == predicted.short for real, predicted in pairs), len(pairs)),
        "False alarms that name an unknown": (
            sum(classify(*pair) == "false alarm" and bool(pair[1].unknowns) for pair in pairs),
            counts["false alarm"],
        ),
        "Successes that are unknown": (counts["unknown, succeeds"], sum(real.passes for real, _ in pairs)),
    }
    lines = [f"{len(pairs)} scenarios: " + "; ".join(f"{name}: {count}" for name, count in sorted(counts.items()))]
    lines += [f"{name}: {part} of {whole} ({part / max(whole, 1):.1%})" for name, (part, whole) in shares.items()]
    return "\n".join([*lines, f"False passes: {counts['false pass']}"])


def _lacking(state):
    return state["pending"] + state["missing"]
