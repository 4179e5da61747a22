"""Check that commands agree with each other on generated clusters."""

import argparse
import gc
from itertools import count, islice
from pathlib import Path

from tests.accuracy.consistency.campaign import Campaign
from tests.accuracy.consistency.clusters import autoscaler_of, has_queue
from tests.accuracy.consistency.pairings import PAIRINGS


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.accuracy.consistency", description=__doc__, epilog=f"Pairings: {', '.join(PAIRINGS)}"
    )
    parser.add_argument("--count", type=int, default=100, metavar="N", help="Number of clusters.")
    parser.add_argument("--start", type=int, default=0, metavar="N", help="First seed.")
    parser.add_argument("--only", default="", metavar="PAIRING", help="Run the pairings whose name contains this.")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="Keep the files of failing seeds in DIR/SEED.")
    parser.add_argument("--autoscaled", action="store_true", help="Skip the seeds without a node autoscaler.")
    parser.add_argument("--queued", action="store_true", help="Skip the seeds without Kueue.")
    options = parser.parse_args()
    pairings = [name for name in PAIRINGS if options.only in name]
    if not pairings:
        parser.error(f"pairing {options.only!r} not found; choose from {', '.join(PAIRINGS)}")
    if options.count < 1:
        parser.error("--count must be at least 1")

    gc.set_threshold(200_000)
    campaign = Campaign(pairings, options.keep)
    failed = 0
    seeds = (seed for seed in count(options.start) if autoscaler_of(seed) or not options.autoscaled)
    seeds = (seed for seed in seeds if has_queue(seed) or not options.queued)
    for seed in islice(seeds, options.count):
        if failures := campaign.check(seed):
            failed += 1
            print(*failures, sep="\n\n", end="\n\n", flush=True)

    row = "{:<30}{:>7}{:>7}{:>14}{:>10}{:>8}{:>13}".format
    print(row("PAIRING", "YES", "NO", "WITH CAVEATS", "DISAGREE", "ERRORS", "CPU SECONDS"))
    for name, tally in campaign.tallies.items():
        print(
            row(
                name,
                tally.yes,
                tally.no,
                tally.with_caveats,
                len(tally.disagreements),
                len(tally.errors),
                f"{tally.cpu_seconds:.1f}",
            )
        )
    print(f"{failed} of {options.count} clusters failed")
    return 1 if failed else 0


if __name__ == "__main__":
    raise SystemExit(main())
