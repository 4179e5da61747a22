"""Score the cause and the first fix against the mutated field."""

import re

from tests.accuracy.mutants.mutations import STRUCTURAL_PATH
from tests.accuracy.mutants.patches import key, patched, walk
from tests.accuracy.mutants.questions import FIX_FILE, ask_report, ask_verdict, inputs
from tests.accuracy.mutants.records import Case

SHARES = ("named", "listed", "verified", "corrected")
COUNTS = ("copied", "false", "unanswered")

_MAX_RULE_DEPTH = 4


def evaluate(base: dict, case: Case) -> dict:
    """Return a row with a truth value for each figure, and the cause and fix behind them."""
    given = inputs(base, *case)
    report = ask_report(given, "--save-fix", FIX_FILE)
    cause = next((entry["cause"] for entry in report["blocked"] if key(entry["workload"]) == case.workload), {})
    fixes = (fix for fix in report["fixes"] if case.workload in map(key, fix["helps"]))
    fix = next(fixes, {"proof": None, "changes": []})
    row = {"id": case.mutant["id"], "question": case.question, "false": False}
    row |= grade(case.mutant, cause, fix, given.release + given.cluster["items"])
    if row["verified"] and fix is report["fixes"][0]:
        fixed = ask_verdict(given, "--changes", FIX_FILE, files={FIX_FILE: report["savedFix"]})
        row["false"] = fixed["verdict"] in ("no", "error")
    return row | {"cause": cause, "fix": fix, "stderr": report["stderr"]}


def grade(mutant: dict, cause: dict, fix: dict, items: list[dict]) -> dict[str, bool]:
    hit_by_field = {}
    for setting in cause.get("settings", []):
        field = (setting["object"]["kind"], setting["path"])  # the same field on several nodes counts once
        hit_by_field[field] = hit_by_field.get(field) or hits(mutant, setting["object"], setting["path"])
    is_corrected = any(
        hits(mutant, change["object"], path) for change in fix["changes"] for path in _altered_paths(change, items)
    )
    return {
        "named": any(list(hit_by_field.values())[:2]),
        "listed": any(hit_by_field.values()),
        "verified": fix["proof"] == "passes",
        "corrected": is_corrected,
        "copied": not is_corrected and _contains_typo(mutant, fix),
        "unanswered": not cause,
    }


def hits(mutant: dict, reference: dict | None, path: str) -> bool:
    """Check whether a path is the mutated field, a part of it, or a rule that holds it."""
    if not reference or key(reference) not in mutant["objects"]:
        return False
    path = re.sub(r"(?<=/values)/.*", "", path)  # a set, so the index does not matter
    fields = [mutant["step"][end] for end in ("path", "from") if end in mutant["step"]]
    return any(f"{path}/".startswith(f"{field}/") or _is_rule_of(path, field) for field in fields)


def figures(rows: list[dict]) -> dict[str, int]:
    """Return the shares in percent, and the counts."""
    scales = dict.fromkeys(SHARES, 100 / len(rows)) | dict.fromkeys(COUNTS, 1)
    return {name: round(sum(row[name] for row in rows) * scale) for name, scale in scales.items()}


def missed_thresholds(rows: list[dict], thresholds: dict[str, int]) -> dict[str, int]:
    """Return the shares below their threshold, and the counts above it."""
    return {
        name: value
        for name, value in figures(rows).items()
        if name in thresholds and (value < thresholds[name] if name in SHARES else value > thresholds[name])
    }


def _is_rule_of(path, field):
    if not path or STRUCTURAL_PATH.match(path) or not field.startswith(f"{path}/"):
        return False
    return len(re.findall(r"/\D", field.removeprefix(path))) <= _MAX_RULE_DEPTH


def _contains_typo(mutant, fix):
    step = mutant["step"]
    typo = str(step.get("value", step["path"].rpartition("/")[2])).replace("~1", "/")
    patches = str([change["patch"] for change in fix["changes"]]).replace("~1", "/")
    return mutant["id"].endswith("typo") and bool(re.search(rf"\b{re.escape(typo)}'", patches))


def _altered_paths(change, items):
    """Return the paths that a change alters. A recreated object is compared with the present one."""
    old = next((item for item in items if change["object"] and key(item) == key(change["object"])), None)
    if old is None:
        return [""]
    try:
        new = patched(old, change["patch"]) if change["patch"] else (change.get("entry") or {}).get("add-object", old)
    except LookupError:  # it follows another patch
        return [step["path"] for step in change["patch"]]
    return [path for path, _ in _leaves(old) ^ _leaves(new)]


def _leaves(item):
    return {(path, str(value)) for path, value in walk(item) if not isinstance(value, dict | list)}
