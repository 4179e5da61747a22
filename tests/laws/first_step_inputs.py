"""The inputs on which the first step is followed. Each writes its files, and yields its command."""

import shlex
import shutil
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path

from tests.gallery.cases import CASES
from tests.gallery.terminal import prepared
from tests.laws.problems import PROBLEMS, Problem

Inputs = dict[str, Callable[[], AbstractContextManager[str]]]


@contextmanager
def _gallery_case(case) -> Iterator[str]:
    with prepared(case) as arguments:
        yield shlex.join(arguments)


@contextmanager
def _recorded(problem: Problem, command: str) -> Iterator[str]:
    problem.write()
    yield command


@contextmanager
def _copied(folder: Path, command: str) -> Iterator[str]:
    shutil.copytree(folder, ".", dirs_exist_ok=True, copy_function=shutil.copyfile)
    for path in (Path(), *Path().rglob("*/")):
        path.chmod(0o700)  # the originals may be read-only
    yield command


def gallery_inputs() -> Inputs:
    return {f"gallery-{name}": partial(_gallery_case, case) for name, case in CASES.items()}


def recorded_inputs() -> Inputs:
    return {
        f"recorded-{name}-{number}": partial(_recorded, problem, command)
        for name, problem in PROBLEMS.items()
        for number, command in enumerate(problem.commands, 1)
    }


def folder_inputs(root: Path) -> Inputs:
    """Return an input for each line of each file named `commands`. The line has the arguments of kschedctl."""
    return {
        f"{root.name}-{path.parent.name}-{number}": partial(_copied, path.parent.resolve(), command)
        for path in sorted(root.rglob("commands"))
        for number, command in enumerate(path.read_text().splitlines(), 1)
    }
