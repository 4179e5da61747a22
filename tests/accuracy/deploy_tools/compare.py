"""Run the gate on a recorded scenario as the manual says, and compare with what the deploy tool did."""

from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from tests.accuracy.differential.compare import write_snapshot
from tests.support import cli


@dataclass(frozen=True)
class Prediction:
    """The gate's exit code, the ids of its blockers and unknowns, and whether it excused a failure of the base."""

    exit_code: int
    codes: frozenset[str]
    is_excused: bool


def succeeds(record) -> bool:
    """Helm's exit status decides. Flux's library does not wait, so its release must also get all its pods."""
    return record["result"] == "ok" and not (record["tool"] == "flux" and leaves_pods_missing(record))


def leaves_pods_missing(record) -> bool:
    return any(not name.startswith("PersistentVolumeClaim/") for name in record["after"]["incomplete"])


def write_inputs(record, directory: Path) -> list[str]:
    """Write the snapshot and the rendered revisions, and return the gate's arguments.

    If both revisions render the same, there is no change to check, so the gate is asked about the release itself.
    """
    arguments = ["gate", "-c", str(write_snapshot(record, directory)), "-n", record["namespace"]]
    for option, part in (("-f", "release"), ("--base", "base")):
        if part == "release" or record["base"] not in (None, record["release"]):
            (path := directory / f"{part}.yaml").write_text(record[part])
            arguments += [option, str(path)]
    return arguments


def predict(record, directory: Path) -> Prediction:
    result = cli.run(*write_inputs(record, directory), "-o", "json", exit_codes=(0, 1, 2))
    report = result.report
    codes = {finding["code"] for finding in report["findings"] if finding["weight"] != "note"}
    (scenario,) = report["scenarios"]
    is_excused = any(
        [scenario["excusedCaveats"], *(expectation["excused"] for expectation in scenario["expectations"])]
    )
    return Prediction(result.exit_code, frozenset(codes), is_excused)


def classify(record, prediction: Prediction) -> str:
    if prediction.exit_code == 2:
        return f"unknown, {'succeeds' if succeeds(record) else 'fails'}"
    if prediction.exit_code == 0:
        return "both pass" if succeeds(record) else "false pass"
    return "false alarm" if succeeds(record) else "both fail"


def summary(pairs: list[tuple[dict, Prediction]]) -> str:
    counts = Counter(classify(*pair) for pair in pairs)
    agreeing = counts["both pass"] + counts["both fail"]
    decided = agreeing + counts["false pass"] + counts["false alarm"]
    lenient = sum(classify(*pair) == "false alarm" and leaves_pods_missing(pair[0]) for pair in pairs)
    excused = sum(classify(*pair) == "false pass" and pair[1].is_excused for pair in pairs)
    return "\n".join(
        [
            f"{len(pairs)} scenarios: " + "; ".join(f"{name}: {count}" for name, count in sorted(counts.items())),
            f"Agreeing verdicts, unknowns left out: {agreeing} of {decided} ({agreeing / max(decided, 1):.1%})",
            f"False alarms after which a workload really lacks pods: {lenient} of {counts['false alarm']}",
            f"False passes that also report a failure of the base revision: {excused} of {counts['false pass']}",
        ]
    )
