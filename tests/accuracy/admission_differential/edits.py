"""Send each generated edit as a manifest, as a change, and in both forms to a real API server."""

import argparse
import json
import os
import tempfile
from collections import Counter
from pathlib import Path

from tests.accuracy.admission_differential.comparison import VERSION, read_cases, write_cases
from tests.accuracy.admission_differential.edit_generator import GUARDED, POLICIES, generate_edit
from tests.accuracy.admission_differential.generator import CLUSTER_OBJECTS
from tests.accuracy.admission_differential.server import ApiServer, namespace_objects
from tests.support import cli
from tests.support import manifests as m

RECORDING = Path(__file__).with_name("recorded_edits.jsonl.gz")


def our_answers(case: dict, directory: Path, *, as_snapshot: bool = False) -> list[tuple[str, str]]:
    """Return `reject`, `doubt` or `accept` with the reasons, for the manifest and for the change."""
    namespace = case["manifest"]["metadata"]["namespace"]
    cluster = [m.node("a1", cpu=64_000), *CLUSTER_OBJECTS, *namespace_objects(namespace), case["live"]]
    cluster += POLICIES if namespace == GUARDED else ()
    files = case | {"cluster": m.as_list(list(filter(None, cluster))), "change": [case["change"]]}
    paths = {name: str(directory / f"{name}.json") for name in ("cluster", "manifest", "previous", "change")}
    for name, path in paths.items():
        Path(path).write_text(json.dumps(files[name]))
    if as_snapshot:
        cli.run("snapshot", "convert", paths["cluster"], "-o", snapshot := str(directory / "snapshot.json"))
        paths["cluster"] = snapshot
    change = ["--changes", paths["change"], *(["-f", paths["previous"]] if case["has_manifest"] else [])]
    return [_answer(case, "-c", paths["cluster"], *flags) for flags in (["-f", paths["manifest"]], change)]


def _answer(case, *flags):
    options = ("-o", "json", "--no-fixes", "--orders", "1", "--kubernetes-version", VERSION)
    result = cli.run("simulate", *flags, *options, exit_codes=(0, 1, 2))
    assert "internal error" not in result.stderr, (case["seed"], result.stderr)
    if '"findings"' not in result.stdout:
        return "reject", result.stderr
    is_new_pod = case["manifest"]["kind"] == "Pod" and not case["live"]
    if is_new_pod and any(pod["outcome"] == "Invalid" for pod in result.report["pods"]):
        return "reject", "the pod is invalid"
    stages = ("apply", "create") if is_new_pod else ("apply",)
    findings = [finding for finding in result.report["findings"] if finding["stage"] in stages]
    if blockers := [finding["message"] for finding in findings if finding["weight"] == "blocker"]:
        return "reject", "; ".join(blockers)
    doubts = [finding["message"] for finding in findings if finding["code"] in ("apply-rejected", "admission-policy")]
    return "doubt" if doubts else "accept", "; ".join(doubts)


def disagreements(case: dict, answers: list[tuple[str, str]]) -> list[str]:
    """Name the pairs that differ. A doubt counts as acceptance."""
    manifest, change = (answer == "reject" for answer, _ in answers)
    pairs = {
        "manifest and server": manifest != bool(case["apply"]),
        "change and server": change != bool(case["patch"]),
        "manifest and change": manifest != change and bool(case["apply"]) == bool(case["patch"]),
    }
    return [name for name, differs in pairs.items() if differs]


def _ask_server(seeds, directory):
    with ApiServer(Path(os.environ["E2E_BINARIES"]).resolve(), directory) as server:
        server.set_up()
        probe = m.pdb("probe", minAvailable=1)
        probe["metadata"] |= {"namespace": GUARDED, "labels": {"tier": "front"}}
        server.enforce(POLICIES, probe)
        for case in map(generate_edit, seeds):
            answer = server.answer(case)
            patch = answer["apply"] if "add-object" in case["change"] else server.answer_change(case)
            if answer["create"].startswith("Job.batch"):  # we reject a CronJob whose Jobs are all invalid
                patch = answer["apply"] = answer["create"]
            yield case | answer | {"patch": patch}


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.admission_differential.edits", description=__doc__)
    parser.add_argument("--start", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=500)
    parser.add_argument("--record", type=Path, metavar="FILE", help="save the cases with the server's answers")
    parser.add_argument("--replay", type=Path, metavar="FILE", help="use saved answers instead of E2E_BINARIES")
    parser.add_argument("--snapshot", action="store_true", help="read the live objects from a snapshot")
    options = parser.parse_args()
    counts = Counter()
    with tempfile.TemporaryDirectory() as name:
        seeds = range(options.start, options.start + options.count)
        cases = read_cases(options.replay) if options.replay else list(_ask_server(seeds, Path(name)))
        if options.record:
            write_cases(options.record, cases)
        for case in cases:
            answers = our_answers(case, Path(name), as_snapshot=options.snapshot)
            route = f"{next(iter(case['change']))}{' with -f' if case['has_manifest'] else ''}"
            pairs = disagreements(case, answers)
            counts.update([f"sent as {route}", *(f"{pair} differ" for pair in pairs)])
            counts[f"change {'rejected' if case['patch'] else 'valid'}, we {answers[1][0]}"] += 1
            counts["the server's own answers differ"] += bool(case["apply"]) != bool(case["patch"])
            counts["all agree"] += not pairs
            if pairs:
                print(f"{case['seed']}: {route}, {case['manifest']['kind']}: {'; '.join(case['mutations'])}")
                for real, (answer, reasons) in zip((case["apply"], case["patch"]), answers, strict=True):
                    print(f"  server: {real[:160]!r}; we {answer}: {reasons[-200:]!r}")
    print(*(f"{count:5} {result}" for result, count in sorted(counts.items())), sep="\n")
    return int(counts["all agree"] < 0.99 * len(cases) or counts["manifest and change differ"] > 0)


if __name__ == "__main__":
    raise SystemExit(main())
