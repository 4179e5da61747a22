import pytest

from kschedctl.control_plane.scheduler.volumes.hints import storage_hint
from tests.support.storage import catalog, claim, pod, storage_class, volume

SCRATCH = {"name": "scratch", "ephemeral": {}}


@pytest.mark.parametrize(
    ("objects", "volumes", "part"),
    [
        pytest.param([], ["c"], "PersistentVolumeClaim default/c is not in the input", id="claim missing"),
        pytest.param([], [SCRATCH], "PVC p-scratch is created after the pod", id="ephemeral claim missing"),
        pytest.param([claim("c", volume="pv", status={"phase": "Lost"})], ["c"], "PVC c has lost its PV", id="lost"),
        pytest.param(
            [claim("c", volume="pv", meta={"deletionTimestamp": "2026-01-01"})],
            ["c"],
            "PVC c is being deleted",
            id="being deleted",
        ),
        pytest.param([claim("p-scratch")], [SCRATCH], "Rename the pod or the PVC", id="not the owner"),
        pytest.param([claim("c", volume="pv", bound=False)], ["c"], "names PV pv but", id="half bound"),
        pytest.param([claim("c", None)], ["c"], "has no StorageClass", id="no class"),
        pytest.param([claim("c", "x")], ["c"], "StorageClass x is not in the input", id="class missing"),
        pytest.param(
            [claim("c", "x"), storage_class("x", wait=False)],
            ["c"],
            "StorageClass x uses Immediate binding",
            id="immediate",
        ),
        pytest.param([claim("c", volume="pv")], ["c"], "PersistentVolume pv is not in the input", id="volume missing"),
    ],
)
def test_each_pvc_problem_gets_a_specific_hint(objects, volumes, part):
    hint = storage_hint(pod("p", *volumes), catalog(*objects))
    assert hint is not None
    assert part in hint


def test_no_hint_for_a_healthy_bound_pvc():
    assert storage_hint(pod("p", "c"), catalog(claim("c", volume="pv"), volume("pv"))) is None
