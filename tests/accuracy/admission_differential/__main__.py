"""Compare admission with a real API server on mutated manifests."""

import argparse
import os
import tempfile
from collections import Counter
from pathlib import Path

from tests.accuracy.admission_differential.comparison import has_same_words, our_answer, read_cases, write_cases
from tests.accuracy.admission_differential.generator import generate
from tests.accuracy.admission_differential.server import ApiServer


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.admission_differential", description=__doc__)
    parser.add_argument("--start", type=int, default=0, help="the first seed")
    parser.add_argument("--count", type=int, default=2000)
    parser.add_argument("--record", type=Path, metavar="FILE", help="save the cases with the server's answers")
    parser.add_argument("--replay", type=Path, metavar="FILE", help="use saved answers instead of E2E_BINARIES")
    parser.add_argument("--wording", action="store_true", help="also print rejections whose wording differs")
    parser.add_argument("--snapshot", action="store_true", help="read the live objects from a snapshot")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        cases = read_cases(options.replay) if options.replay else _ask_server(options, directory)
        if options.record:
            write_cases(options.record, cases)
        counts = Counter()
        for case in cases:
            real = case["apply"] or case["create"]
            answer, ours = our_answer(case, directory, as_snapshot=options.snapshot)
            result = f"{'rejected' if real else 'valid'}, we {answer}"
            if real and answer == "reject" and not has_same_words(case, ours):
                result += " in other words"
            counts[result] += 1
            if bool(real) != bool(ours) or (options.wording and "words" in result):
                operation = "update" if case["previous"] else "create"
                print(f"{case['seed']}: {operation} {case['manifest']['kind']}: {'; '.join(case['mutations'])}")
                print(f"  server: {real[:300]!r}\n  ours:   {ours[:300]!r}")
    print(*(f"{count:5} {result}" for result, count in sorted(counts.items())), sep="\n")
    agreement = 1 - (counts["rejected, we accept"] + counts["valid, we reject"] + counts["valid, we doubt"]) / len(
        cases
    )
    print(f"agreement: {agreement:.2%}")
    return int(agreement < 0.99 or counts["valid, we reject"] > 0)


def _ask_server(options, directory):
    with ApiServer(Path(os.environ["E2E_BINARIES"]).resolve(), directory) as server:
        server.set_up()
        cases = map(generate, range(options.start, options.start + options.count))
        return [case | server.answer(case) for case in cases]


raise SystemExit(main())
