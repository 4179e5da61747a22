"""Ask kschedctl about a record."""

import json
import tempfile
from pathlib import Path

from tests.accuracy.faults import program
from tests.support.manifests import as_list


def write_inputs(record: dict, directory: Path) -> dict[str, list[str]]:
    """Write the inputs of a record, and return the arguments of each question by its name."""
    snapshots = record["snapshots"]
    change = record["change"]
    for name, data in {"before": snapshots["healthy"], **snapshots, "release": as_list(change["release"])}.items():
        (directory / f"{name}.json").write_text(json.dumps(data))
    check = ["drain", *change["drain"]] if change["drain"] else ["gate", "-f", f"{directory}/release.json"]
    return {
        "healthy": ["explain", "-c", f"{directory}/healthy.json"],
        "check": [*check, "-c", f"{directory}/before.json"],
        "explain": ["explain", "-c", f"{directory}/after.json"],
    }


def ask_all_questions(record: dict) -> dict[str, dict]:
    """Return the exit code and the report of each question. The report is empty after an error."""
    answers = {}
    with tempfile.TemporaryDirectory() as directory:
        for name, arguments in write_inputs(record, Path(directory)).items():
            code, output = program.run(*arguments, "-o", "json")
            answers[name] = {"code": code, "json": json.loads(output) if output.startswith("{") else {}}
    return answers
