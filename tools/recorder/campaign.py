"""Record a number of generated scenarios, save them, and report how kschedctl compares."""

import gzip
import itertools
import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kschedctl.conformance.agreement import Agreement
from kschedctl.conformance.table import table_pieces
from kschedctl.writers.formats import DisplayOptions
from tools.recorder import RecorderError, scenarios
from tools.recorder.recording import JsonObject, Recording, RunScenario, SetAside, golden_line, record_scenario
from tools.recorder.releases import Release

_MAX_SCENARIOS_PER_CASE: Final = 10
_MAX_DIFFERENCES_SHOWN: Final = 5
_SET_ASIDE_FILE: Final = "set-aside.json"


def select_categories(release: Release, requested: Sequence[str]) -> list[str]:
    """Return the requested categories, or all of the release's."""
    available = scenarios.categories(release.minor)
    for category in requested:
        if category not in available:
            raise RecorderError(f"unknown category {category!r} for {release.minor}\nUse {', '.join(available)}.")
    return list(dict.fromkeys(requested or available))


def generate_scenarios(
    release: Release, categories: Sequence[str], count: int, seed: int
) -> Iterator[tuple[str, JsonObject]]:
    """Yield scenarios from each category in turn: enough for `count` cases, even if most are set aside."""
    max_scenarios = count * _MAX_SCENARIOS_PER_CASE
    streams = {category: scenarios.generate(category, max_scenarios, seed, release.minor) for category in categories}
    for category in itertools.islice(itertools.cycle(categories), max_scenarios):
        # Patch releases can differ, so the replay needs the exact one.
        yield category, next(streams[category]) | {"kubernetesVersion": release.name}


class Campaign:
    """The cases of one `record` command."""

    def __init__(self, count: int) -> None:
        self.count = count
        self.agreement = Agreement()
        self.set_aside: list[Recording] = []
        self._lines_by_category: defaultdict[str, list[bytes]] = defaultdict(list)

    def record(self, run_scenario: RunScenario, generated: Iterable[tuple[str, JsonObject]], runs: int) -> None:
        """Record scenarios until there are `count` golden cases."""
        for category, scenario in generated:
            recording = record_scenario(run_scenario, scenario, runs)
            if isinstance(recording.outcome, SetAside):
                self.set_aside.append(recording)
                continue
            self.agreement.add(category, recording.outcome)
            self._lines_by_category[category].append(golden_line(scenario, recording.expected))
            if self.agreement.cases == self.count:
                return

    def save(self, directory: Path) -> None:
        """Write a golden file per category, and the other scenarios to a file that replays ignore."""
        for category, lines in self._lines_by_category.items():
            (directory / f"{category}.jsonl.gz").write_bytes(gzip.compress(b"".join(lines), mtime=0))
        if self.set_aside:
            (directory / _SET_ASIDE_FILE).write_text(json.dumps([vars(recording) for recording in self.set_aside]))

    def verdict(self) -> tuple[int, str]:
        """Return the exit code and a line that explains it."""
        total = self.agreement.total
        if differing := total.pods - total.agreeing - total.unsupported:
            return 1, f"✗ {differing} of {total.pods} decisions differ"
        if any(recording.outcome is SetAside.FAILED for recording in self.set_aside):
            return 2, f"? The driver failed; see {_SET_ASIDE_FILE}"
        if total.unsupported:
            return 2, f"? {total.unsupported} decisions need something that kschedctl does not model"
        if self.agreement.cases < self.count:
            return 2, f"? Only {self.agreement.cases} of {self.count} cases could be recorded"
        return 0, f"✓ All {total.pods} decisions agree"

    def summary(self, directory: Path) -> str:
        """Return the verdict, the counts, and the details of any differences."""
        lines = [self.verdict()[1], f"  Cases:      {self.agreement.cases} in {directory}"]
        reasons = Counter(str(recording.outcome) for recording in self.set_aside)
        lines += [f"  Set aside:  {count} ({reason})" for reason, count in sorted(reasons.items())]
        report = self.agreement.report(_MAX_DIFFERENCES_SHOWN)
        if report.agreeing < report.pods:
            report = replace(report, categories=[row for row in report.categories if row.agreeing < row.pods])
            lines += ["", "".join(table_pieces([report], DisplayOptions())).rstrip()]
        return "\n".join(lines)
