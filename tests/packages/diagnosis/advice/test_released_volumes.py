"""Causes and fixes see a volume as the change leaves it, and clear a binding where it is: in the cluster."""

import pytest

from kschedctl.control_plane.scheduler.volumes.claims import SELECTED_NODE_ANNOTATION
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, patched, with_fix

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), pytest.mark.filterwarnings("error")]

SHAPE = {"accessModes": ["ReadWriteMany"], "storageClassName": ""}
CLAIM = m.manifest(
    "v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=SHAPE | {"resources": {"requests": {"storage": "1Gi"}}}
)
VOLUME = m.manifest(
    "v1",
    "PersistentVolume",
    "share",
    spec=SHAPE | {"capacity": {"storage": "1Gi"}, "nfs": {"server": "files.example.com", "path": "/one"}},
)
CLAIM_REF = {"namespace": m.NAMESPACE, "name": "data"}
WEB = m.deployment("web", 1, s.with_pvc("data"))


def live_volume(phase, policy="Retain", uid="old"):
    spec = {"claimRef": CLAIM_REF | {"uid": uid}, "persistentVolumeReclaimPolicy": policy}
    return patched(VOLUME, spec=spec, status={"phase": phase})


def bound(policy="Retain", uid="old"):
    metadata = {"uid": uid, "annotations": {"pv.kubernetes.io/bind-completed": "yes"}}
    claim = patched(CLAIM, metadata=metadata, spec={"volumeName": "share"}, status={"phase": "Bound"})
    return [s.node("a1"), claim, live_volume("Bound", policy, uid)]


def changed(fix):
    return [(change["object"]["name"], change["file"]) for change in fix["changes"]]


@pytest.mark.parametrize("command", ["gate", "simulate"])
@pytest.mark.parametrize("uid", ["old", ""], ids=["recorded", "handwritten"])
@pytest.mark.parametrize(
    "release",
    [[CLAIM], [VOLUME, CLAIM], [patched(CLAIM, spec={"volumeName": "share"})]],
    ids=["claim", "claim and volume", "named volume"],
)
@pytest.mark.rotates("command")
def test_recreated_claim_finds_its_volume_released(command, uid, release):
    case = Case(f"{command} --delete shop/pvc/data", bound(uid=uid), [*release, WEB])

    report = case.run().report

    assert (report["verdict"], report["blocked"][0]["cause"]["code"]) == ("no", "StaticBinding")
    assert changed(report["fixes"][0]) == [("share", None)]
    assert with_fix(case, report["fixes"][0])["verdict"] != "no"


def test_volume_that_is_erased_with_its_claim_is_not_offered():
    report = Case("simulate --delete shop/pvc/data", bound("Delete"), [CLAIM, WEB]).run().report

    assert report["verdict"] == "no"
    assert ("share", None) not in [change for fix in report["fixes"] for change in changed(fix)]


def test_claim_that_stays_keeps_its_volume():
    assert Case("gate", bound(), [VOLUME, CLAIM, WEB]).report()["verdict"] != "no"


@pytest.mark.parametrize("command", ["gate", "simulate"])
@pytest.mark.parametrize("is_reserved", [False, True])
def test_live_claim_ref_is_cleared_in_the_cluster_although_the_release_has_the_volume(command, is_reserved):
    manifest = patched(VOLUME, spec={"claimRef": CLAIM_REF}) if is_reserved else VOLUME
    case = Case(command, [s.node("a1"), live_volume("Released")], [manifest, CLAIM, WEB])

    fix = case.run().report["fixes"][0]

    assert changed(fix) == [("share", None)]
    assert fix["changes"][0]["commands"][0].startswith("kubectl patch pv share")
    assert not fix["steps"][0]["edits"]  # The manifest may keep its reservation.
    assert with_fix(case, fix)["verdict"] != "no"


@pytest.mark.parametrize("command", ["gate", "simulate"])
def test_selected_node_is_removed_in_the_cluster_although_the_release_has_the_claim(command):
    claim = patched(CLAIM, spec=m.CLAIM_SPEC)
    live = patched(claim, metadata={"annotations": {SELECTED_NODE_ANNOTATION: "gone"}}, status={"phase": "Pending"})
    case = Case(command, [s.node("a1"), m.storage_class(), live], [claim, WEB])

    fix = case.run().report["fixes"][0]

    assert changed(fix) == [("data", None)]
    assert fix["changes"][0]["commands"][0].startswith("kubectl annotate pvc data")
    assert with_fix(case, fix)["verdict"] != "no"
