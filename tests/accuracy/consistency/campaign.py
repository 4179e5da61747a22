"""Run pairings over seeds, count the verdicts and describe the disagreements."""

import contextlib
import shlex
import shutil
import tempfile
import textwrap
import time
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from tests.accuracy.consistency.case import Case, Comparison
from tests.accuracy.consistency.pairings import PAIRINGS
from tests.support.cli import NoAnswerError


@dataclass
class Tally:
    """The comparisons of one pairing. `yes` and `no` count those in which both commands agree.

    `with_caveats` counts those in which both report the same blockers or unknowns, and at least one.
    """

    yes: int = 0
    no: int = 0
    with_caveats: int = 0
    disagreements: list[str] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    cpu_seconds: float = 0.0


class Campaign:
    def __init__(self, pairings: Iterable[str] = PAIRINGS, keep: Path | None = None) -> None:
        self.tallies = {name: Tally() for name in pairings}
        self._keep = keep.resolve() if keep else None

    def check(self, seed: int) -> list[str]:
        """Run the pairings on one cluster and return a description of each failure."""
        with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
            case = Case(seed)
            failures = [failure for name in self.tallies for failure in self._compare(case, name)]
            if failures and self._keep:
                shutil.copytree(directory, self._keep / str(seed), dirs_exist_ok=True)
        return failures

    def _compare(self, case: Case, name: str) -> Iterable[str]:
        tally = self.tallies[name]
        start = time.process_time()
        try:
            for comparison in PAIRINGS[name](case):
                if not comparison.agrees:
                    tally.disagreements.append(self._describe(case, name, _commands(comparison)))
                    yield tally.disagreements[-1]
                    continue
                tally.yes += comparison.first.yes
                tally.no += not comparison.first.yes
                tally.with_caveats += comparison.compares_caveats and bool(comparison.first.caveats)
        except NoAnswerError as error:
            tally.errors.append(self._describe(case, name, str(error)))
            yield tally.errors[-1]
        except Exception as error:
            error.add_note(f"seed {case.seed}, pairing {name}")
            raise
        tally.cpu_seconds += time.process_time() - start

    def _describe(self, case: Case, name: str, commands: str) -> str:
        keep = self._keep or Path(tempfile.gettempdir(), "consistency")
        lines = [f"cd {shlex.quote(str(keep / str(case.seed)))}", commands]
        if not self._keep:
            flags = ["--start", str(case.seed), "--count", "1", "--only", name, "--keep", str(keep)]
            lines.insert(0, f"python -m tests.accuracy.consistency {shlex.join(flags)}")
        features = ", ".join(sorted(case.cluster.features))
        return f"seed {case.seed} {name} ({features})\n" + textwrap.indent("\n".join(lines), "  ")


def _commands(comparison: Comparison) -> str:
    lines = [f"# {comparison.question}"]
    for verdict in (comparison.first, comparison.second):
        answer = "yes" if verdict.yes else "no"
        caveats = " ".join(sorted(verdict.caveats or ()))
        lines.append(f"{verdict.command}  # {answer} {verdict.detail or ''} {caveats}".rstrip())
    return "\n".join(lines)
