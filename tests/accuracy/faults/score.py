"""Score kschedctl's reports against the injected fault.

| Score | Right if |
|---|---|
| verdict | `gate` or `drain` exits with 0 if the change really succeeded, and with 1 if not |
| listed | `explain` lists exactly the workloads that are stuck afterward |
| clean | `explain` exits with 0 on the healthy cluster |
| named | One of the first two `settings` of the victim's cause is the faulty object and field |
| corrected | The first fix that helps the victim changes that field |
"""

import json
import re
from collections.abc import Iterator

from tests.accuracy.faults.names import key

POSSIBLY_INTENDED_KINDS = {
    "limit-range-default",
    "pod-security-label",
    "anti-affinity-replicas",
    "replicas-typo",
    "taint-added",
    "neighbour-grew",
    "max-pods",
    "volume-zone-empty",
}
"""Undoing these changes is not the only good fix, so they have no `corrected` score."""


def evaluate(record: dict, answers: dict[str, dict]) -> dict:
    """Return all scores of a record, given the result of `questions.ask_all_questions`."""
    real = record["real"]
    succeeded = not (real["kubectl"] or real["stuck"] or real["preempted"])
    verdicts = {0: "right" if succeeded else "false pass", 1: "false alarm" if succeeded else "right"}
    return {
        "seed": record["seed"],
        "kind": record["kind"],
        "faults": [
            _evaluate_fault(fault, question, answers[question]["json"], record)
            for fault in record["faults"]
            for question in diagnosing_questions(record)
        ],
        "verdict": verdicts.get(answers["check"]["code"], "no answer"),
        "listed": _listed_workloads(answers["explain"]["json"], list(real["running"])) == set(real["stuck"]),
        "clean": answers["healthy"]["code"] == 0,
    }


def diagnosing_questions(record: dict) -> list[str]:
    """Return the names of the questions whose reports must diagnose the faults."""
    if not record["change"]["drain"]:
        return ["check", "explain"]
    # A blocked drain leaves nothing for `explain` to find, and a finished one is no longer visible as a change.
    return ["check"] if record["real"]["kubectl"] else ["explain"]


def causes(fault: dict, report: dict) -> list[dict]:
    """Return the causes that a report gives for the victim."""
    return [entry["cause"] for entry in report.get("blocked", []) if key(entry["workload"]) == fault["victim"]]


def names_setting(fault: dict, report: dict) -> bool:
    """Check that one of the cause's first two settings is the faulty one. A field on several nodes counts once."""
    cause = next(iter(causes(fault, report)), None)
    if cause is None:
        return False
    if fault["objects"][0].startswith("/NewNode/"):  # no setting is at fault: a zone lacks a node
        return fault["words"] in json.dumps(cause)
    settings = cause.get("settings", [])
    first_fields = list(dict.fromkeys(map(_field, settings)))[:2]
    return any(
        _is_faulty(fault, setting["object"], setting["path"])
        for setting in settings
        if _field(setting) in first_fields
    )


def corrects_setting(fault: dict, report: dict, record: dict) -> bool:
    """Check that the first fix for the victim changes the faulty setting."""
    fixes = (fix for fix in report.get("fixes", []) if fault["victim"] in map(key, fix["helps"]))
    originals = {key(item): item for item in (*record["snapshots"]["after"]["items"], *record["change"]["release"])}
    return any(
        _is_faulty(fault, change["object"], path)
        for change in next(fixes, {"changes": []})["changes"]
        for path in _changed_paths(change, originals.get(key(change["object"]), {}))
    )


def _evaluate_fault(fault, question, report, record):
    return {
        "kind": fault["kind"],
        "command": question,
        "named": names_setting(fault, report),
        "corrected": None if fault["kind"] in POSSIBLY_INTENDED_KINDS else corrects_setting(fault, report, record),
    }


def _field(setting):
    return setting["object"]["kind"], setting["path"]


def _is_faulty(fault, reference, path):
    return key(reference) in fault["objects"] and re.search(fault["field"], path)


def _listed_workloads(report, workloads):
    """Return the keys of the workloads in a report of `explain`. Older releases have no `blocked`."""
    if "blocked" in report:
        return {key(entry["workload"]) for entry in report["blocked"]}
    listed = set()
    for item in report.get("items", [report] if report else []):
        if shortfall := item.get("shortfall"):
            listed.add(key(shortfall["workload"]))
        else:
            pod = "{namespace}/{name}".format(**item["pod"])
            owners = (workload for workload in workloads if pod.startswith("{0}/{2}-".format(*workload.split("/"))))
            listed.add(next(owners, pod))
    return listed


def _changed_paths(change, original):
    """Return the paths whose values a change alters. One without a patch, such as a deletion, has the empty path."""
    paths = set()
    for operation in change.get("patch") or [{"op": "remove", "path": ""}]:
        if operation["op"] != "test":
            path = operation["path"]
            old = {leaf for leaf in _leaves(original, "") if path and f"{leaf[0]}/".startswith(f"{path}/")}
            new = set(_leaves(operation["value"], path)) if "value" in operation else set()
            paths |= {path} | {leaf_path for leaf_path, _ in old ^ new}
    return paths


def _leaves(value, path) -> Iterator[tuple[str, str]]:
    """Yield the JSON pointer and the JSON text of each value without children."""
    if isinstance(value, dict | list) and value:
        for name, child in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _leaves(child, f"{path}/{str(name).replace('~', '~0').replace('/', '~1')}")
    else:
        yield path, json.dumps(value)
