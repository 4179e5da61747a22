"""What work reports beside its result reaches the caller from every process."""

import pytest

from kschedctl.parallel import Workers, parallel_map
from kschedctl.parallel.side_results import collecting, report


def reporting(offset, item):
    report(offset + item)
    return item


@pytest.mark.parametrize("workers", [Workers(), Workers(2, forks=True), Workers(2)], ids=["here", "forks", "pool"])
def test_no_side_result_is_lost(workers):
    with collecting() as side_results:
        results = list(parallel_map(reporting, 10, range(4), workers))

    assert (sorted(results), sorted(side_results)) == ([0, 1, 2, 3], [10, 11, 12, 13])
