"""Run kschedctl on a case, and compare the result with the API server's."""

import gzip
import json
import re
from pathlib import Path

from tests.accuracy.admission_differential.generator import CLUSTER_OBJECTS
from tests.accuracy.admission_differential.server import namespace_objects
from tests.support import cli
from tests.support import manifests as m

RECORDING = Path(__file__).with_name("recorded.jsonl.gz")
VERSION = "1.34"


def read_cases(path: Path) -> list[dict]:
    return [json.loads(line) for line in gzip.decompress(path.read_bytes()).splitlines()]


def write_cases(path: Path, cases: list[dict]) -> None:
    path.write_bytes(gzip.compress("".join(f"{json.dumps(case)}\n" for case in cases).encode(), mtime=0))


def our_answer(case: dict, directory: Path, *, as_snapshot: bool = False) -> tuple[str, str]:
    """Return kschedctl's answer for the manifest and its pod (`reject`, `doubt` or `accept`), and the reasons."""
    manifest = case["manifest"]
    cluster = [m.node("a1", cpu=64_000), *CLUSTER_OBJECTS, *namespace_objects(manifest["metadata"]["namespace"])]
    files = {"cluster.json": [*cluster, *filter(None, [case["live"]])], "release.json": [manifest]}
    for name, objects in files.items():
        (directory / name).write_text(json.dumps(m.as_list(objects)))
    release = str(directory / "release.json")
    cluster_path = str(directory / "cluster.json")
    if as_snapshot:
        cli.run("snapshot", "convert", cluster_path, "-o", cluster_path := str(directory / "snapshot.json"))
    options = ("-c", cluster_path, "-o", "json", "--no-fixes", "--kubernetes-version", VERSION)
    try:
        report = _report(case, release, options)
    except cli.NoAnswerError as error:
        if "internal error" in str(error):
            raise
        return "reject", str(error).partition("\n")[2]
    findings = [finding for finding in report["findings"] if finding["stage"] in ("apply", "create")]
    if messages := [
        *(finding["message"] for finding in findings if finding["weight"] == "blocker"),
        *report.get("problems", ()),
    ]:
        return "reject", "\n".join(messages)
    doubts = [finding["message"] for finding in findings if finding["code"] == "apply-rejected"]
    return "doubt" if doubts else "accept", "\n".join(doubts)


def _report(case, release, options):
    """Ask about the pod if there is one. `explain` takes a bare Pod for a new one, so `simulate` gets its updates."""
    if not (case["live"] and case["manifest"]["kind"] == "Pod"):
        try:
            return cli.run("explain", release, *options).report
        except cli.NoAnswerError as error:
            if "contains no pods" not in str(error):
                raise
    return cli.run("simulate", "-f", release, *options).report


def has_same_words(case: dict, rejection: str) -> bool:
    """Return whether our message has the end of the server's first error, which follows the path and the value."""
    message = case["apply"] or case["create"]
    first_error = re.split(r", (?=spec[.:]|metadata\.)|\n", message)[0]
    return first_error.rpartition(": ")[2].strip("[]") in rejection.replace('\\"', '"')
