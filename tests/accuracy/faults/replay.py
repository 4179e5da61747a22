"""Run kschedctl on recorded faults, and score it. Exit with 1 if a result is wrong or a share is too low."""

import argparse
import json
import lzma
import shlex
import sys
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.accuracy.faults import questions, records, score

_MAX_SHARE_WITHOUT_VERDICT = 0.1


def _share(faults, column):
    """Return how many faults are right in a column, and how many it scores."""
    scores = [fault[column] for fault in faults if fault[column] is not None]
    return sum(scores), len(scores)


def _print_table(results):
    """Print a row for each kind. A record with two faults counts for both."""
    rows = defaultdict(list)
    for result in results:
        for kind in {fault["kind"] for fault in result["faults"]} or [result["kind"]]:
            rows[kind].append(result)
    print(f"{'KIND':26}RECORDS VERDICT LISTED  CLEAN  NAMED CORRECTED")
    for kind, row in sorted(rows.items()):
        faults = [fault for result in row for fault in result["faults"] if fault["kind"] == kind]
        verdicts = sum(result["verdict"] == "right" for result in row)
        listed, clean = (sum(result[column] for result in row) for column in ("listed", "clean"))
        named, corrected = ("{}/{}".format(*_share(faults, column)) for column in ("named", "corrected"))
        print(f"{kind:26}{len(row):7} {verdicts:7}{listed:7}{clean:7}{named:>7}{corrected:>10}")


def _is_wrong(result):
    return result["verdict"].startswith("false") or not result["listed"] or not result["clean"]


def _replay(selected, options):
    with ThreadPoolExecutor(options.jobs) as pool:
        results = list(pool.map(lambda record: score.evaluate(record, questions.ask_all_questions(record)), selected))
    wrong = list(filter(_is_wrong, results))
    for result in wrong:
        print("{seed} {kind}: verdict {verdict}, listed {listed}, clean {clean}".format(**result))
    _print_table(results)
    faults = [fault for result in results for fault in result["faults"]]
    named, causes = _share(faults, "named")
    corrected, fixes = _share(faults, "corrected")
    unanswered = sum(result["verdict"] == "no answer" for result in results)
    print(
        f"{len(results)} records: {len(wrong)} wrong, {unanswered} without a verdict; "
        f"named {named}/{causes}, corrected {corrected}/{fixes}"
    )
    shares_are_reached = named >= options.named * causes and corrected >= options.corrected * fixes
    return int(bool(wrong) or unanswered / len(results) > _MAX_SHARE_WITHOUT_VERDICT or not shares_are_reached)


def _extract(selected, parent):
    for record in selected:
        (directory := parent / str(record["seed"])).mkdir(parents=True, exist_ok=True)
        truth = {part: record[part] for part in ("faults", "change", "real")}
        (directory / "truth.json").write_text(json.dumps(truth, indent=1))
        for arguments in questions.write_inputs(record, directory).values():
            print(shlex.join(["kschedctl", *arguments]))
    return 0


def _split_inputs(words):
    """Return the path of the records, and the kinds and seeds. A number is a seed even if a file has that name."""
    if words and not words[0].isdigit() and ("/" in words[0] or "." in words[0] or Path(words[0]).exists()):
        return Path(words[0]), set(words[1:])
    return records.BUNDLED, set(words)


def main() -> int:
    usage = "%(prog)s [FILE] [KIND | SEED]... [OPTION]..."
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.faults.replay", usage=usage, description=__doc__)
    parser.add_argument(
        "inputs",
        nargs="*",
        metavar="FILE, KIND, SEED",
        help="a file or directory of records (default: the bundled ones), then the kinds and seeds (default: all)",
    )
    parser.add_argument("--extract", type=Path, metavar="DIR", help="only write the inputs and the ground truth")
    parser.add_argument("--named", type=float, default=0.9, help="the share of causes that must name the setting")
    parser.add_argument("--corrected", type=float, default=0.85, help="the share of first fixes that must change it")
    parser.add_argument("-j", "--jobs", type=int, default=2, help="how many records to replay at once")
    options = parser.parse_intermixed_args()
    path, wanted = _split_inputs(options.inputs)
    try:
        available = records.read(path)
    except (OSError, ValueError, lzma.LZMAError) as error:
        parser.error(f"cannot read {path}: {error}")
    selected = [record for record in available if not wanted or wanted & {str(record["seed"]), record["kind"]}]
    if not selected:
        parser.error(f"{path} has no matching records")
    return _extract(selected, options.extract) if options.extract else _replay(selected, options)


if __name__ == "__main__":
    sys.exit(main())
