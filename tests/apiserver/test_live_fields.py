"""Fields of a live object that a manifest cannot change, or cannot remove by omitting them."""

import pytest

from kschedctl.causes.suspects.differences import undone_differences
from kschedctl.workloads import WorkloadKey
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import patched

pytestmark = pytest.mark.usefixtures("in_tmp_path")

BETA_ZONE = "failure-domain.beta.kubernetes.io/zone"


def volume(key=BETA_ZONE, zone="a", handle="disk-1", **fields):
    term = {"matchExpressions": [{"key": key, "operator": "In", "values": [zone]}]}
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "volumeMode": "Filesystem",
        "csi": {"driver": m.CSI_DRIVER, "volumeHandle": handle},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    return m.manifest("v1", "PersistentVolume", "data", spec=spec | fields)


@pytest.mark.parametrize(
    ("edited", "is_rejected"),
    [
        (volume(zone="b"), True),
        (volume(handle="disk-2"), True),
        (volume(volumeMode="Block"), True),
        (volume(), False),
        (volume(m.ZONE), False),
        (volume(capacity={"storage": "2Gi"}), False),
    ],
    ids=["affinity", "source", "mode", "unchanged", "successor of a beta label", "capacity"],
)
def test_update_cannot_move_a_persistent_volume(edited, is_rejected):
    result = cli.ask_json("gate --no-fixes", [m.node("a1"), volume()], [edited])

    assert ("apply-rejected" in {finding["code"] for finding in result.report["findings"]}) == is_rejected
    assert result.exit_code == is_rejected


def test_update_cannot_return_to_a_beta_label():
    result = cli.ask_json("gate --no-fixes", [m.node("a1"), volume(m.ZONE)], [volume(BETA_ZONE)])

    assert "apply-rejected" in {finding["code"] for finding in result.report["findings"]}
    assert result.exit_code == 1


def web(**fields):
    return m.deployment("web", 1, m.pod_spec(100, **fields))


ACCOUNTS = [m.manifest("v1", "ServiceAccount", "default", m.NAMESPACE)]


@pytest.mark.parametrize(
    ("fields", "exit_code"),
    [({}, 1), ({"serviceAccountName": "default"}, 0), ({"serviceAccountName": "", "serviceAccount": ""}, 0)],
    ids=["omitted", "default", "both cleared"],
)
def test_omitted_service_account_returns_from_its_alias(fields, exit_code):
    live = patched(web(serviceAccountName="absent"), metadata={"uid": "web"})

    assert cli.ask("gate --no-fixes", [m.node("a1"), *ACCOUNTS, live], [web(**fields)]).exit_code == exit_code


def test_undoing_an_added_service_account_names_the_default():
    new = {"spec": {"serviceAccountName": "absent"}}

    (suspect,) = undone_differences(
        WorkloadKey("Deployment", "shop", "web"), {"spec": {}}, new, "", bool, new, is_exact=True
    )

    assert [operation["value"] for operation in suspect.operations] == ["default"]
