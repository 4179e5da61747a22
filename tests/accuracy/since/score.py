"""Check whether the first setting of a cause is the faulty one."""

import json
import tempfile
from pathlib import Path

from tests.accuracy.faults import questions as fault_questions
from tests.accuracy.faults import score as fault_score
from tests.accuracy.mutants.patches import key
from tests.accuracy.mutants.questions import ask_report, inputs
from tests.accuracy.mutants.records import Case
from tests.accuracy.mutants.score import hits
from tests.accuracy.since.noise import Noise
from tests.support import cli

HARMLESS_DIFFERENCES = 100
RECORDS = Path(__file__).with_name("records.jsonl.xz")


def score_mutant(base: dict, case: Case, seed: int, *flags: str) -> dict:
    """Ask about a mutant, with the healthy cluster and harmless differences as the earlier state."""
    noise = Noise(inputs(base, None, case.question, case.workload).cluster, f"{seed} {case}", HARMLESS_DIFFERENCES)
    given = inputs(base, *case)
    given = given._replace(cluster=noise.added_to(given.cluster))
    report = ask_report(given, "--since", "earlier.json", *flags, files={"earlier.json": json.dumps(noise.earlier)})
    first = _first_setting(report, case.workload)
    is_right = bool(first) and hits(case.mutant, first["object"], first["path"])
    return _row(str(case), report, first, is_right)


def score_record(record: dict, *flags: str) -> list[dict]:
    """Ask each question that must diagnose the faults of a record."""
    rows = []
    with tempfile.TemporaryDirectory() as directory:
        arguments = fault_questions.write_inputs(record, Path(directory))
        for question in fault_score.diagnosing_questions(record):
            since = ("--since", f"{directory}/healthy.json")
            result = cli.run(*arguments[question], *since, *flags, "-o", "json", exit_codes=range(3))
            report = json.loads(result.stdout or "{}") | {"stderr": result.stderr}
            for fault in record["faults"]:
                first = _first_setting(report, fault["victim"])
                only_first = [
                    entry | {"cause": {"settings": entry["cause"]["settings"][:1]}}
                    for entry in report.get("blocked", ())
                ]
                is_right = fault_score.names_setting(fault, {"blocked": only_first})
                name = f"{arguments[question][0]} {record['seed']} {fault['kind']}"
                rows.append(_row(name, report, first, is_right))
    return rows


def _first_setting(report, workload):
    entries = (entry for entry in report.get("blocked", ()) if key(entry["workload"]) == workload)
    return next((setting for entry in entries for setting in entry["cause"]["settings"]), None)


def _row(name, report, first, is_right):
    findings = (finding for item in report.get("items", [report]) for finding in item.get("findings", ()))
    notes = [finding["message"] for finding in findings if finding["code"].startswith("since-")]
    return {
        "name": name,
        "right": is_right,
        "bisected": bool(first) and first["source"].endswith(".json"),
        "first": first and f"{key(first['object'])} {first['path']}",
        "notes": [*notes, *report["stderr"].splitlines()],
    }
