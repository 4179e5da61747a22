"""Gate a recorded release, and compare with what the real controller did."""

import json
from collections import Counter
from pathlib import Path
from typing import NamedTuple

from tests.accuracy.differential.compare import write_snapshot
from tests.support import cli
from tests.support import manifests as m

_VERDICTS = ("yes", "no", "unknown")
_MIN_AGREEMENT = 0.95


class Comparison(NamedTuple):
    is_stuck: bool
    verdict: str

    @property
    def agrees(self) -> bool:
        """An unknown never does."""
        return self.verdict == ("no" if self.is_stuck else "yes")


def write_inputs(record, directory: Path) -> list[str]:
    """Write the snapshot and the release, and return the arguments of the gate."""
    head = directory / "head.json"
    head.write_text(json.dumps(m.as_list(record["head"])))
    return ["gate", "-f", str(head), "-c", str(write_snapshot(record, directory))]


def compare(record, directory: Path) -> Comparison:
    result = cli.run(*write_inputs(record, directory), "--no-fixes", "-o", "json", exit_codes=cli.ANY_VERDICT)
    return Comparison(bool(record["unfinished"]), _VERDICTS[result.exit_code])


def summary(comparisons) -> str:
    counts = Counter(comparisons)
    rows = [("REAL OUTCOME", *map(str.upper, _VERDICTS))]
    for title, is_stuck in (("stuck", True), ("complete", False)):
        rows.append((title, *(counts[is_stuck, verdict] for verdict in _VERDICTS)))
    return "\n".join("{:14}{:>5}{:>5}{:>9}".format(*row) for row in rows)


def meets_targets(comparisons) -> bool:
    """Check that nothing passes that was really stuck, and that 95 of 100 verdicts agree."""
    agreeing_count = sum(comparison.agrees for comparison in comparisons)
    return (True, "yes") not in comparisons and agreeing_count >= _MIN_AGREEMENT * len(comparisons)
