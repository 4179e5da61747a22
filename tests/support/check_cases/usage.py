"""Cases for the checks that compare a change with what pods use."""

from tests.support import usage as u
from tests.support.check_cases.common import NOTHING, UNKNOWN, drain, simulate

NODES = [u.node("a1"), u.node("b1")]
INDEXER = u.app("indexer", ["a1", "b1"])
API = u.using(u.app("api", ["a1", "b1"], u.container(memory=256, limit=1024)), main=(100, 700))


def with_limit(limit):
    return simulate([u.deployment("api", 2, u.container(memory=256, limit=limit))], API, nodes=NODES)


CASES = {
    "node-memory-usage": {
        "above allocatable": (UNKNOWN, drain(u.using(INDEXER, main=(100, 3900)), nodes=NODES)),
        "only above the request": (NOTHING, drain(u.using(INDEXER, main=(100, 3584)), nodes=NODES)),
    },
    "limit-below-usage": {
        "below": (UNKNOWN, with_limit(512)),
        "equal": (NOTHING, with_limit(700)),
    },
}
