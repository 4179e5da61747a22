"""Select tests by their kind, which a marker shows. A test without one is a regression test, and always runs."""

import os
import shutil
from collections import Counter, defaultdict
from functools import partial
from itertools import product

import pytest

SAMPLE_DIVISOR = 6
"""Without `--all-seeds`, a test of generated inputs runs one in this many."""

MARKERS = (
    "needs(*programs): is skipped without these programs, or fails with CI=true; 'a or b' accepts either",
    "campaign: searches generated inputs for unknown faults; runs with --full, on a sample of its `seed` values",
    "slow(*ids): takes long, so without --full, only the cases run whose ids start like these",
    "rotates(*names): without --full, the rows of the table take turns with the values of these parameters",
    "sampled: a regression test that runs a sample of its `seed` values",
    "later_seed: a case that runs only with --all-seeds",
)


def require(*programs):
    """Skip the running test unless it has its programs. With CI=true, fail it unless they cannot be installed."""
    uninstallable = set(os.environ.get("UNINSTALLABLE_PROGRAMS", "").split())
    missing = _missing(programs)
    for choices in missing if os.environ.get("CI") == "true" else ():
        if uninstallable.isdisjoint(choices.split(" or ")):
            pytest.fail(f"needs {choices}, and CI=true allows no skipping; see .ci/programs", pytrace=False)
    _skip_without(missing)


def require_marked_programs(item):
    """Apply the `needs` markers. A test outside the default run may always be skipped."""
    programs = [choices for marker in item.iter_markers("needs") for choices in marker.args]
    if _needs_full_run(item):
        _skip_without(_missing(programs))
    else:
        require(*programs)


def _missing(programs):
    return [choices for choices in programs if not any(map(shutil.which, choices.split(" or ")))]


def _skip_without(missing):
    if missing:
        pytest.skip(f"needs {', '.join(missing)}")


def one_of_each_kind(rows, kinds_of, id_of):
    """Return the rows as parameters. A row is slow if earlier ones have all its kinds."""
    seen = set()
    parameters = []
    for row in rows:
        marks = pytest.mark.slow if seen.issuperset(kinds_of(row)) else ()
        parameters.append(pytest.param(row, id=id_of(row), marks=marks))
        seen.update(kinds_of(row))
    return parameters


def left_out(items, *, is_full, has_all_seeds):
    """Return the cases that a run does not select."""
    dropped = set() if has_all_seeds else set(_later_seeds(items))
    if not is_full:
        dropped.update(filter(_needs_full_run, items))
        dropped.update(_out_of_turn([item for item in items if item not in dropped]))
    return dropped


def _needs_full_run(item):
    if item.get_closest_marker("campaign"):
        return True
    slow = item.get_closest_marker("slow")
    return slow is not None and not item.name.partition("[")[2].startswith(slow.args)


def _out_of_turn(items):
    rows_by_function = defaultdict(lambda: defaultdict(dict))
    for item in items:
        if marker := item.get_closest_marker("rotates"):
            others = {name: repr(value) for name, value in item.callspec.params.items()}
            values = tuple((name, others.pop(name)) for name in marker.args)
            rows_by_function[item.function][tuple(others.items())][values] = item
    for rows in rows_by_function.values():
        chosen = set(_in_turn(rows))
        yield from (case for row in rows.values() for case in row.values() if case not in chosen)


def _in_turn(rows):
    """Choose a case of each row, and further ones until every value has run.

    A row takes the values that have met its own least often. Taking strict turns would give one value all failing rows
    and the other all healthy ones, in a table where those alternate.
    """
    turns = Counter({value: 0 for cases in rows.values() for values in cases for value in values})
    meetings = Counter()

    def use(values, row):
        counts = [meetings[pair] for pair in product(values, row)]
        return -counts.count(0), sum(counts), sorted(turns[value] for value in values)

    for row, cases in rows.items():
        values = min(cases, key=partial(use, row=row))
        turns.update(values)
        meetings.update(product(values, row))
        yield cases[values]
    for cases in rows.values():
        for values, case in cases.items():
            if not all(turns[value] for value in values):
                turns.update(values)
                yield case


def _later_seeds(items):
    by_function = defaultdict(dict)
    for item in items:
        if item.get_closest_marker("later_seed"):
            yield item
        elif item.get_closest_marker("sampled") or (
            item.get_closest_marker("campaign") and "seed" in item.fixturenames
        ):
            by_function[item.function][item] = item.callspec.params["seed"]
    for cases in by_function.values():
        seeds = sorted(set(cases.values()))
        yield from (case for case, seed in cases.items() if seed > seeds[(len(seeds) - 1) // SAMPLE_DIVISOR])
