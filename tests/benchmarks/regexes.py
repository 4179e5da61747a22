"""Check that the time of each regular expression grows in proportion to the text.

Run `python -m tests.benchmarks.regexes`. The exit code is 1 if one grows faster.
"""

import ast
import importlib.util
import pkgutil
import re
import sys
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from time import process_time
from timeit import repeat

import commands
import kschedctl

SHORT = 2_000
LONG = 20_000
MAX_RATIO = 40
"""For ten times the text, linear growth gives a ratio of 10 and quadratic growth 100."""
PIECES = [*'a0-/( ,\n\\"[', "a-", "a.", "1 ", "aA", "a:", "a\n", " \n", "{{", "e1", "x=", " (", "11s"]
SEARCHES = ("search", "sub", "split", "finditer", "findall")


def patterns() -> Iterator[tuple[str, re.Pattern, bool]]:
    """Yield the name of each module-level or literal pattern, the pattern, and whether its module searches with it."""
    for root in (kschedctl, commands):
        for part in pkgutil.walk_packages(root.__path__, f"{root.__name__}."):
            if part.name.endswith("__main__") or part.name.startswith("kschedctl.commands"):
                continue
            if part.name.endswith(".ray_backend") and not importlib.util.find_spec("ray"):  # an optional extra
                continue
            module = importlib.import_module(part.name)
            source = Path(module.__file__).read_text()
            for name, value in vars(module).items():
                if isinstance(value, re.Pattern):
                    searched = re.search(rf"\b{name}\.({'|'.join(SEARCHES)})\(", source)
                    yield f"{part.name}.{name}", value, searched is not None
            if "\nimport re\n" in source:
                for number, (pattern, searched) in enumerate(_literal_patterns(source)):
                    yield f"{part.name}.{number}", pattern, searched


def _literal_patterns(source: str) -> Iterator[tuple[re.Pattern, bool]]:
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(ast.Attribute(ast.Name("re"), method), [ast.Constant(str(text)), _, *_]):
                if method != "compile":
                    yield re.compile(text), method in SEARCHES


def matches(pattern: re.Pattern, searched: bool, length: int) -> Iterator[Callable[[], object]]:
    """Yield calls that apply a pattern to repetitive texts of about this length."""
    is_binary = isinstance(pattern.pattern, bytes)
    methods = [pattern.fullmatch, pattern.match]
    if searched:
        methods.append(pattern.search if is_binary else partial(pattern.sub, ""))
    for piece in PIECES:
        for end in ("!", ""):
            text = piece * (length // len(piece)) + end
            yield from (partial(method, text.encode() if is_binary else text) for method in methods)


def growth(pattern: re.Pattern, searched: bool) -> float:
    """Return how many times as long the slowest long text takes as the slowest short one."""
    short, long = (
        max(min(repeat(call, timer=process_time, number=1, repeat=3)) for call in matches(pattern, searched, length))
        for length in (SHORT, LONG)
    )
    return long / short


def main() -> int:
    """Print the ratio of every pattern, the highest last."""
    ratios = sorted((growth(pattern, searched), name) for name, pattern, searched in patterns())
    for ratio, name in ratios:
        print(f"{ratio:6.1f}x  {name}")
    return int(ratios[-1][0] > MAX_RATIO)


if __name__ == "__main__":
    sys.exit(main())
