import pytest

from kschedctl.control_plane.scheduler.volumes.pod_volumes import (
    PodVolumes,
    UnusableClaim,
    VolumeClaimProblem,
    classify_claims,
)
from tests.support.storage import catalog, claim, inline, pod, storage_class

OBJECTS = (storage_class("wait"), storage_class("now", wait=False))
EPHEMERAL = {"name": "scratch", "ephemeral": {}}


def owned(uid):
    return {"ownerReferences": [{"kind": "Pod", "name": "p", "uid": uid, "controller": True}]}


def sorted_claims(*claims, volumes=("c",)):
    return classify_claims(pod("p", *volumes, uid="uid-p"), catalog(*OBJECTS, *claims))


@pytest.mark.parametrize(
    ("made", "problem"),
    [
        pytest.param([], VolumeClaimProblem.MISSING, id="missing"),
        pytest.param([claim("c", namespace="other")], VolumeClaimProblem.MISSING, id="in another namespace"),
        pytest.param([claim("c", volume="pv", status={"phase": "Lost"})], VolumeClaimProblem.LOST, id="lost"),
        pytest.param(
            [claim("c", volume="pv", meta={"deletionTimestamp": "2026-01-01"})],
            VolumeClaimProblem.DELETED,
            id="being deleted, though bound",
        ),
        pytest.param([claim("c", "now")], VolumeClaimProblem.UNBOUND, id="immediate class"),
        pytest.param([claim("c", None)], VolumeClaimProblem.UNBOUND, id="no class"),
        pytest.param([claim("c", "absent")], VolumeClaimProblem.UNBOUND, id="class does not exist"),
        pytest.param(
            [claim("c", "wait", volume="pv", bound=False)],
            VolumeClaimProblem.UNBOUND,
            id="volume named by hand",
        ),
        pytest.param(
            [claim("c", "wait", volume="pv", bound=False, status={"phase": "Bound"})],
            VolumeClaimProblem.UNBOUND,
            id="the phase Bound says nothing",
        ),
    ],
)
def test_missing_lost_deleted_or_unbound_pvc_is_unusable(made, problem):
    result = sorted_claims(*made)
    assert isinstance(result, UnusableClaim)
    assert result.problem is problem


@pytest.mark.parametrize(
    ("made", "problem"),
    [
        pytest.param([], VolumeClaimProblem.EPHEMERAL_MISSING, id="not made yet"),
        pytest.param([claim("p-scratch", volume="pv")], VolumeClaimProblem.NOT_OWNER, id="nobody's"),
        pytest.param(
            [claim("p-scratch", volume="pv", meta=owned("uid-q"))],
            VolumeClaimProblem.NOT_OWNER,
            id="another pod's",
        ),
        pytest.param([claim("p-scratch", volume="pv", meta=owned("uid-p"))], None, id="its own"),
    ],
)
def test_ephemeral_pvc_must_exist_and_be_owned_by_the_pod(made, problem):
    result = sorted_claims(*made, volumes=[EPHEMERAL])
    assert (result.problem if isinstance(result, UnusableClaim) else None) is problem


def test_bound_and_wait_for_first_consumer_pvcs_keep_volume_order():
    a = claim("a", volume="pv")
    b = claim("b", "wait")
    c = claim("c", volume="pv2")
    assert sorted_claims(a, b, c, volumes=["c", "b", "a", "b"]) == PodVolumes(bound=(c, a), delayed=(b, b))


def test_missing_pvc_is_reported_before_an_unbound_one():
    result = sorted_claims(claim("a", "now"), volumes=["a", "b"])
    assert isinstance(result, UnusableClaim)
    assert (result.problem, result.use.key.name) == (VolumeClaimProblem.MISSING, "b")


def test_empty_storage_class_annotation_overrides_the_field():
    annotated = {"annotations": {"volume.beta.kubernetes.io/storage-class": ""}}
    result = sorted_claims(claim("c", "wait", meta=annotated))
    assert isinstance(result, UnusableClaim)
    assert result.problem is VolumeClaimProblem.UNBOUND


def test_pvc_source_wins_if_a_volume_is_also_ephemeral():
    both = inline(persistentVolumeClaim={"claimName": "c"}, ephemeral={})
    bound = claim("c", volume="pv")
    assert sorted_claims(bound, volumes=[both]) == PodVolumes(bound=(bound,))


def test_inline_csi_and_config_map_volumes_need_no_pvc():
    assert sorted_claims(volumes=[inline(csi={"driver": "x"}), inline(configMap={})]) == PodVolumes()
