"""Headlines mention the caveats that contradict them."""

import pytest

from kschedctl.reports.caveats.headlines import qualified
from kschedctl.reports.model import Caveat


@pytest.mark.parametrize(
    ("verdict", "code", "expected"),
    [
        ("passed", "drain-blocked-by-pdb", "passed (but a PDB would block the drain)"),
        (
            "n1 (tied)",
            "scheduler-differs",
            "n1 (tied), uncertain: the cluster's scheduler is configured differently",
        ),
        ("passed", "drain-timeout", "passed"),
    ],
)
def test_qualified_headline(verdict, code, expected):
    assert qualified(verdict, [Caveat(code=code, message="", may_change_answer=True)]) == expected
