"""Make one slip in an ordinary manifest, and compare `gate` with a real API server, for a new object and an update."""

import argparse
import copy
import json
import os
import random
import tempfile
from collections import Counter
from pathlib import Path

import yaml

from tests.accuracy.admission_differential.comparison import VERSION, read_cases, write_cases
from tests.accuracy.admission_differential.generator import CLUSTER_OBJECTS
from tests.accuracy.admission_differential.policies import PolicyServer
from tests.accuracy.admission_differential.server import namespace_objects
from tests.support import cli
from tests.support import manifests as m

RECORDING = Path(__file__).with_name("recorded_slips.jsonl.gz")
MANIFESTS = Path(__file__).with_name("ordinary_manifests.yaml")
_FIXED_PATHS = (("apiVersion",), ("kind",), ("metadata",), ("metadata", "namespace"))
_REMOVED = object()
_REJECTIONS = (400, 403, 422, 500)


def generate_slips(originals: list[dict]) -> list[dict]:
    """Return every slip twice: in a new object, and in an update of the valid one."""
    return [
        {
            "original": original,
            "slip": f"{'.'.join(map(str, path))}: {name}",
            "manifest": manifest,
            "is_update": update,
        }
        for original in originals
        for path, value in _fields(original, ())
        if path not in _FIXED_PATHS and path[-1] != "nodePort"  # a dry run allocates none, and so accepts any
        for name, manifest in _slips(original, path, value)
        for update in ((False,) if path == ("metadata", "name") else (False, True))
        if manifest["metadata"].get("name")
    ]


def _fields(value, path):
    members = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    for key, member in members:
        yield (*path, key), member
        yield from _fields(member, (*path, key))


def _slips(original, path, value):
    yield "removed", _edited(original, path, _REMOVED)
    for wrong in _wrong_values(value):
        if json.dumps(wrong) != json.dumps(value):
            yield json.dumps(wrong)[:40], _edited(original, path, wrong)


def _wrong_values(value):
    if isinstance(value, bool):
        return [not value]
    if isinstance(value, int | float):
        return [0, -1, value + 1, 100_000]
    if isinstance(value, list):
        return [[*value, *value[:1]]]
    if isinstance(value, dict):
        return [{f"{key}_": member for key, member in value.items()}] if _is_map(value) else []
    if value is None:
        return []
    other_case = value.capitalize() if value.islower() else value.lower()
    return [
        "",
        other_case,
        f"{value}_",
        f"{value} x",
        f"{value}/x",
        value[1:],
        "0" if value[:1].isdigit() else "other",
    ]


def _is_map(value):
    """Guess which objects have free keys. A misspelled field is the subject of another comparison."""
    return any(key in ("app", "cpu", "memory", "storage", "mode") or "." in key for key in value)


def _edited(original, path, value):
    manifest = parent = copy.deepcopy(original)
    for key in path[:-1]:
        parent = parent[key]
    if value is _REMOVED:
        del parent[path[-1]]
    else:
        parent[path[-1]] = value
    return manifest


class SlipServer(PolicyServer):
    """An update is a server-side apply, so that the server does the merge."""

    def answer_slips(self, cases):
        """Return the cases with the server's errors and the live objects. No original exists before the updates."""
        answers = [case | self._error(case) | {"live": None} for case in cases if not case["is_update"]]
        for case in (case for case in cases if case["is_update"]):
            live = self._apply(case["original"], "")
            assert live.ok, live.text
            answers.append(case | self._error(case) | {"live": live.json()})
        return answers

    def _apply(self, manifest, query):
        path = f"{self.collection(manifest)}/{manifest['metadata']['name']}?fieldManager=kubectl{query}"
        return self.request("PATCH", path, manifest, allow=_REJECTIONS, patch_type="apply")

    def _error(self, case):
        manifest = case["manifest"]
        if case["is_update"]:
            response = self._apply(manifest, "&dryRun=All")
        else:
            response = self.request("POST", f"{self.collection(manifest)}?dryRun=All", manifest, allow=_REJECTIONS)
        return {"error": "" if response.ok else response.json()["message"][:300]}


def our_answer(case: dict, directory: Path, *, as_snapshot: bool = False) -> tuple[str, str]:
    """Return what we do with a slip, and the reasons. For an update, the base revision has the valid manifest."""
    original = case["original"]
    namespaces = namespace_objects(original["metadata"].get("namespace", "plain"))
    other = m.manifest("v1", "ConfigMap", "unchanged", "plain")
    files = {
        "cluster": [m.node("a1", cpu=64_000), *CLUSTER_OBJECTS, *namespaces, *filter(None, [case["live"]])],
        "release": [other, case["manifest"]],
        "base": [other, original] if case["is_update"] else [other],
    }
    paths = {name: str(directory / f"{name}.json") for name in files}
    for name, objects in files.items():
        Path(paths[name]).write_text(json.dumps(m.as_list(objects)))
    if as_snapshot:
        cli.run("snapshot", "convert", paths["cluster"], "-o", snapshot := str(directory / "snapshot.json"))
        paths["cluster"] = snapshot
    inputs = ("-f", paths["release"], "--base", paths["base"], "-c", paths["cluster"])
    options = (
        "-o",
        "json",
        "--no-fixes",
        "--orders",
        "1",
        "--kubernetes-version",
        VERSION,
        "--allow-caveat",
        "no-pods",
    )
    result = cli.run("gate", *inputs, *options, exit_codes=cli.ANY_VERDICT)
    assert "internal error" not in result.stderr, (case["slip"], result.stderr)
    if '"findings"' not in result.stdout:
        return "reject", result.stderr
    findings = [finding for finding in result.report["findings"] if finding["code"].startswith("apply-")]
    if result.exit_code and not findings:
        return "stop for another reason", ""
    if blockers := [finding["message"] for finding in findings if finding["weight"] == "blocker"]:
        return "reject", "; ".join(blockers)
    return "doubt" if findings else "accept", "; ".join(finding["message"] for finding in findings)


def _ask_server(cases, directory):
    with SlipServer(Path(os.environ["E2E_BINARIES"]).resolve(), directory) as server:
        server.set_up()
        return server.answer_slips(cases)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.admission_differential.slips", description=__doc__)
    parser.add_argument("--seed", type=int, default=0, help="chooses the slips")
    parser.add_argument("--count", type=int, default=500)
    parser.add_argument("--manifests", type=Path, default=MANIFESTS, metavar="FILE", help="for the namespace plain")
    parser.add_argument("--record", type=Path, metavar="FILE", help="save the cases with the server's answers")
    parser.add_argument("--replay", type=Path, metavar="FILE", help="use saved answers instead of E2E_BINARIES")
    parser.add_argument("--snapshot", action="store_true", help="read the live objects from a snapshot")
    options = parser.parse_args()
    counts = Counter()
    with tempfile.TemporaryDirectory() as name:
        slips = generate_slips(list(yaml.safe_load_all(options.manifests.read_text())))
        indexes = random.Random(options.seed).sample(range(len(slips)), min(options.count, len(slips)))
        chosen = [slips[index] for index in sorted(indexes)]
        cases = read_cases(options.replay) if options.replay else _ask_server(chosen, Path(name))
        if options.record:
            write_cases(options.record, cases)
        for case in cases:
            real = "rejected" if case["error"] else "valid"
            ours, reasons = our_answer(case, Path(name), as_snapshot=options.snapshot)
            counts[real, ours] += 1
            if ours in (("accept",) if case["error"] else ("reject", "doubt")):
                print(f"{'update of' if case['is_update'] else 'new'} {case['manifest']['kind']}, {case['slip']}")
                print(f"  server: {case['error'][:160]!r}; we {ours}: {reasons[-200:]!r}")
    print(*(f"{count:5} {real}, we {ours}" for (real, ours), count in sorted(counts.items())), sep="\n")
    return int(counts["rejected", "accept"] + counts["valid", "reject"] > 0.01 * len(cases))


if __name__ == "__main__":
    raise SystemExit(main())
