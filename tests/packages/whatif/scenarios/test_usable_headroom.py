"""`headroom` is uncertain if only nodes that the workloads cannot use make it pass."""

import pytest

from tests.support import manifests as m
from tests.support.cases import gate, web
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

RESERVED = [m.node("a1"), m.node("b1", cpu=16000, tainted=True)]
OPEN = [m.node("a1"), m.node("b1", "b", cpu=16000)]
TOLERANT = {"tolerations": [{"operator": "Exists"}]}
IN_ZONE = {"nodeSelector": {m.ZONE: "a"}}
BUSY = app("api", "a1", cpu=3500)
IDLE = app("idle", "a1", cpu=0)
AGENT = m.workload("DaemonSet", "agent", m.pod_spec(10, **TOLERANT))
TRAINER = m.deployment("trainer", 1, m.pod_spec(100, nodeSelector={"pool": "batch"}, **TOLERANT))


def headroom(cluster, release=(), options="", **fields):
    return gate({"headroom": {"cpu": "30%", **fields}}, [*cluster, *IDLE], release, f"--orders 1 {options}")


CASES = {
    "taint": (headroom(RESERVED, [web(1, 2801)]), "unknown"),
    "exactly enough": (headroom(RESERVED, [web(1, 2800)]), "yes"),
    "tolerated": (headroom([*RESERVED, *BUSY], [web(**TOLERANT)]), "yes"),
    "selector": (headroom(OPEN, [web(1, 3000, **IN_ZONE)]), "unknown"),
    "beside other workloads": (headroom(RESERVED, [web(1, 3000), TRAINER, AGENT]), "unknown"),
    "full pool of others": (headroom([*RESERVED, *BUSY], [TRAINER]), "yes"),
    "unchanged workload": (headroom([*RESERVED, *BUSY], BUSY[:1]), "unknown"),
    "scaled": (headroom([*RESERVED, *app("api", "a1")], [TRAINER], "--scale shop/deploy/api=7"), "unknown"),
    "no release": (headroom([*RESERVED, *BUSY, *app("dns", "b1", pod=TOLERANT)]), "unknown"),
    "no release, open nodes": (headroom([*OPEN, *BUSY]), "yes"),
    "another pool is selected": (headroom(RESERVED, [web(1, 3000)], nodes="pool=batch"), "yes"),
    "both pools are selected": (headroom(RESERVED, [web(1, 3000)], nodes=f"{m.ZONE}=a"), "unknown"),
    "too little in total": (headroom(RESERVED[:1], [web(1, 3000)]), "no"),
}


@pytest.mark.parametrize("name", CASES)
def test_headroom_must_be_usable(name):
    case, verdict = CASES[name]
    report = case.report()
    codes = [finding["code"] for finding in report["findings"]]
    assert (report["verdict"], "headroom-unusable" in codes) == (verdict, verdict == "unknown")
