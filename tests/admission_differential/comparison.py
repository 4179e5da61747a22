"""Run kschedctl on a case, and compare the result with the API server's."""

import gzip
import json
import re
from pathlib import Path

from tests.consistency import cli
from tests.consistency import manifests as m

from .generator import CLUSTER_OBJECTS
from .server import namespace_objects

RECORDING = Path(__file__).with_name("recorded.jsonl.gz")
VERSION = "1.34"


def read_cases(path: Path) -> list[dict]:
    return [json.loads(line) for line in gzip.decompress(path.read_bytes()).splitlines()]


def write_cases(path: Path, cases: list[dict]) -> None:
    path.write_bytes(gzip.compress("".join(f"{json.dumps(case)}\n" for case in cases).encode(), mtime=0))


def our_rejection(case: dict, directory: Path) -> str:
    """Return why kschedctl expects the manifest or its pod to be rejected, or "" if it does not."""
    manifest = case["manifest"]
    cluster = [m.node("a1", cpu=64_000), *CLUSTER_OBJECTS, *namespace_objects(manifest["metadata"]["namespace"])]
    files = {"cluster.json": [*cluster, *filter(None, [case["live"]])], "release.json": [manifest]}
    for name, objects in files.items():
        (directory / name).write_text(json.dumps(m.as_list(objects)))
    release, options = str(directory / "release.json"), ("-c", str(directory / "cluster.json"), "-o", "json")
    options += ("--kubernetes-version", VERSION)
    try:
        try:
            report = cli.run("explain", release, *options).report
        except cli.NoAnswerError as error:
            if "contains no pods" not in str(error):
                raise
            report = cli.run("simulate", "-f", release, *options).report
    except cli.NoAnswerError as error:
        if "internal error" in str(error):
            raise
        return str(error).partition("\n")[2]
    blockers = [finding for finding in report["findings"] if finding["weight"] == "blocker"]
    messages = [finding["message"] for finding in blockers if finding["stage"] in ("apply", "create")]
    return "\n".join([*messages, *report.get("problems", ())])


def has_same_words(case: dict, rejection: str) -> bool:
    """Return whether our message has the end of the server's first error, which follows the path and the value."""
    message = case["apply"] or case["create"]
    first_error = re.split(r", (?=spec[.:]|metadata\.)|\n", message)[0]
    return first_error.rpartition(": ")[2].strip("[]") in rejection.replace('\\"', '"')
