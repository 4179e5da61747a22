"""Gate a recorded release, and compare with what the real control plane did."""

import json
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from tests.accuracy.differential.compare import write_snapshot
from tests.support import cli
from tests.support import manifests as m

FAILS, FITS, SPARE = "fails", "fits barely", "fits with a node to spare"
_VERDICTS = ("yes", "no", "unknown")
_MIN_SPARE_PASSES = 0.9
CI_OPTIONS = ("--survive", "nodes=1", "--max-utilization", "cpu=80%", "--fail-mode", "gone")
_MAX_CI_UTILIZATION = 0.8


@dataclass(frozen=True)
class Comparison:
    real: str
    verdict: str
    codes: frozenset[str]
    """The ids of the findings that are more than a note."""
    is_warned: bool = False
    """Whether it passes with the warning about a wait that is not new."""

    @property
    def disagreement(self) -> str:
        if self.real == FAILS and self.verdict == "yes":
            return "warned failure" if self.is_warned else "false pass"
        return "false alarm" if self.real == SPARE and self.verdict != "yes" else ""


def real_outcome(record, options=()) -> str:
    """With the CI guide's options, a cluster that ends up above their utilization has nothing to spare."""
    outcome = record["outcome"]
    if outcome["late"] or outcome["short"]:
        return FAILS
    is_too_full = bool(options) and outcome.get("utilization", 0) > _MAX_CI_UTILIZATION
    return SPARE if outcome["spareNodes"] and not is_too_full else FITS


def write_inputs(record, directory: Path) -> list[str]:
    """Write the snapshot and manifests, and return the arguments of the gate."""

    def write(revision):
        path = directory / f"{revision}.json"
        path.write_text(json.dumps(m.as_list(record[revision])))
        return str(path)

    comparison = ["--base", write("base")] if "base" in record else ["--only-new"]
    return ["gate", "-f", write("head"), *comparison, "-c", str(write_snapshot(record, directory))]


def compare(record, directory: Path, options=()) -> Comparison:
    arguments = [*write_inputs(record, directory), *options, "--no-fixes", "--jobs", "1", "-o", "json"]
    result = cli.run(*arguments, exit_codes=cli.ANY_VERDICT)
    findings = result.report["findings"]
    codes = frozenset(finding["code"] for finding in findings if finding["weight"] != "note")
    is_warned = result.exit_code == 0 and any(finding["code"] == "long-wait" for finding in findings)
    return Comparison(real_outcome(record, options), _VERDICTS[result.exit_code], codes, is_warned)


def summary(comparisons) -> str:
    counts = Counter((comparison.real, comparison.verdict) for comparison in comparisons)
    rows = [("REAL OUTCOME", *map(str.upper, _VERDICTS))]
    rows += [(real, *(counts[real, verdict] for verdict in _VERDICTS)) for real in (FAILS, FITS, SPARE)]
    warned = Counter(comparison.real for comparison in comparisons if comparison.is_warned)
    warnings = (f"{count} of the passes in {real!r} warn of a wait that is not new" for real, count in warned.items())
    return "\n".join([*("{:26}{:>5}{:>5}{:>9}".format(*row) for row in rows), *warnings])


def meets_targets(comparisons) -> bool:
    """Check that nothing passes that really failed, and that 9 of 10 releases with a node to spare pass."""
    counts = Counter(comparison.disagreement for comparison in comparisons)
    spare_count = sum(comparison.real == SPARE for comparison in comparisons)
    return not counts["false pass"] and spare_count - counts["false alarm"] >= _MIN_SPARE_PASSES * spare_count
