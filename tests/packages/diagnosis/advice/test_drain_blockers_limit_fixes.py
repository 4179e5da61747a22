"""A fix for a drain's pending pods passes only if no check of the drain still blocks it."""

import pytest

from tests.support.cases import patched, with_fix
from tests.support.check_cases.common import CORDONED, TIMED_NODES, drain
from tests.support.check_cases.disruptions import LONGHORN, SCRATCH, STUCK
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

A1, B1 = TIMED_NODES
FULL = [A1, patched(B1, status={"allocatable": {"cpu": "10m"}})]
DRAINED = [patched(A1, spec=CORDONED), FULL[1]]
API = app("api", "a1")
CASES = {
    "operator keeps its PDB": (drain([*LONGHORN, *app("api", "")], nodes=DRAINED), False),
    "PDBs are bypassed": (drain([*LONGHORN, *app("api", "")], "--disable-eviction", DRAINED), True),
    "pod is stuck terminating": (drain([*STUCK, *API], nodes=FULL), False),
    "wait is skipped": (drain([*STUCK, *API], "--skip-wait-for-delete-timeout 1", FULL), True),
    "flag is missing": (drain(SCRATCH, "--delete-emptydir-data=false", FULL), False),
    "flag is set": (drain(SCRATCH, nodes=FULL), True),
}


@pytest.mark.parametrize("name", CASES)
def test_new_node_passes_only_if_the_drain_then_does(name):
    case, passes = CASES[name]

    fix = next(fix for fix in case.run().report["fixes"] if "new-node" in fix["kinds"])

    assert (with_fix(case, fix)["verdict"] != "no", fix["proof"] != "partial") == (passes, passes)
