"""Runs each test once with all the faults that are still uncaught, and traces a failure to its fault by bisection."""

from collections.abc import Callable, Sequence
from pathlib import Path

from tests.mutation.faults import Fault
from tests.mutation.scratch import CRASH, run_tests, seeded

_OPTIONS = ("-x", "--timeout=120")


class FaultSearch:
    """Several threads can share a search, if each has its own copy of the repository.

    Attributes:
        caught_by: The test that fails with each caught fault alone, and passes without it.
        unexplained: The tests whose failure no single fault causes. They catch nothing.
    """

    def __init__(self, faults: Sequence[Fault], on_catch: Callable[[Fault, str], None]):
        self._faults = faults
        self._on_catch = on_catch
        self.caught_by: dict[Fault, str] = {}
        self.unexplained: list[str] = []

    @property
    def survivors(self) -> list[Fault]:
        return [fault for fault in self._faults if fault not in self.caught_by]

    def run(self, copy: Path, modules: Sequence[str]) -> None:
        """Run the default tests of some modules. A test that catches a fault runs again with the others."""
        finished = []
        while modules and (faults := self.survivors):
            with seeded(copy, *faults):
                has_failed = run_tests(copy, *_OPTIONS, *modules, skip=finished)
            finished += [test for test, failed in has_failed.items() if not failed]
            test = next((test for test, failed in has_failed.items() if failed), None)
            if test is None:
                return
            fault = _culprit(self.survivors, _trial(copy, test, modules))
            if fault and fault not in self.caught_by:
                self.caught_by[fault] = test
                self._on_catch(fault, test)
            elif faults == self.survivors:  # otherwise, another thread may have just caught the culprit
                if test == CRASH:
                    raise RuntimeError(f"{CRASH}, and no single fault causes that. See {copy.parent / 'pytest.log'}.")
                self.unexplained.append(test)
                finished.append(test)
                modules = [module for module in modules if module != test]


def _trial(copy: Path, test: str, modules: Sequence[str]) -> Callable[[Sequence[Fault]], bool]:
    """Return a function that says whether a test, or a module's import, fails with some faults."""
    paths = modules if test == CRASH else [test.partition("::")[0]]

    def fails(faults: Sequence[Fault]) -> bool:
        with seeded(copy, *faults):
            return any(run_tests(copy, *_OPTIONS, *paths, only=None if test == CRASH else test).values())

    return fails


def _culprit(faults: Sequence[Fault], fails: Callable[[Sequence[Fault]], bool]) -> Fault | None:
    """Return a fault that causes the failure alone, or None if the bisection ends at one that does not."""
    while len(faults) > 1:
        middle = len(faults) // 2
        faults = faults[:middle] if fails(faults[:middle]) else faults[middle:]
    return faults[0] if faults and fails(faults) and not fails([]) else None
