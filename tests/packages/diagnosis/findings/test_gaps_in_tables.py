"""A provisioner or a policy passes only if the input shows that it is harmless."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import patched
from tests.support.findings import BASE
from tests.support.recommendations import open_findings

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LOCAL_PATH = "rancher.io/local-path"
DRIVERS = [{"name": name, "nodeID": "a1"} for name in ("ebs.csi.aws.com", "driver.longhorn.io")]
CSI_NODE = patched(m.manifest("storage.k8s.io/v1", "CSINode", "a1", spec={"drivers": DRIVERS}), metadata={"uid": "1"})
WEB = m.deployment(
    "web", 1, m.pod_spec(10, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
)


def storage_class(provisioner, name="quick", **fields):
    return m.manifest("storage.k8s.io/v1", "StorageClass", name, provisioner=provisioner, **fields)


def claim(mode="ReadWriteOnce", name="data", **fields):
    spec = {"storageClassName": "quick", "accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}}
    return m.manifest("v1", "PersistentVolumeClaim", name, m.NAMESPACE, spec=spec | fields)


def doubts(cluster, release):
    result = cli.ask_json("gate --no-fixes", [*BASE, CSI_NODE, *cluster], release, exit_codes=cli.ANY_VERDICT)
    codes = open_findings(result.report)
    assert result.exit_code == (2 if codes else 0)
    return codes


SETTING = {"containers": [{"name": "app", "image": "nfs:1", "args": ["--provisioner=example.com/nfs"]}]}
PROVISIONERS = {
    "no sign": (LOCAL_PATH, [], [], True),
    "another class": (LOCAL_PATH, [storage_class(LOCAL_PATH, "other")], [], False),
    "its image": (LOCAL_PATH, [], [m.deployment("p", 1, m.pod_spec(10, image="local-path-provisioner:1"))], False),
    "its setting": ("example.com/nfs", [], [m.deployment("p", 1, SETTING)], False),
    "registered": ("driver.longhorn.io", [], [], False),
    "in-tree without its driver": ("kubernetes.io/gce-pd", [], [], True),
    "in-tree with its driver": ("kubernetes.io/aws-ebs", [], [], False),
}


@pytest.mark.parametrize(("name", "cluster", "release", "is_doubted"), PROVISIONERS.values(), ids=PROVISIONERS)
def test_provisioner_needs_a_sign(name, cluster, release, is_doubted):
    assert doubts(cluster, [storage_class(name), claim(), WEB, *release]) == ["pvc-not-provisioned"] * is_doubted


VOLUME_SPEC = {
    "storageClassName": "quick",
    "accessModes": ["ReadWriteMany"],
    "capacity": {"storage": "1Gi"},
    "hostPath": {"path": "/data"},
}
FREE_VOLUME = m.manifest("v1", "PersistentVolume", "files", spec=VOLUME_SPEC, status={"phase": "Available"})
SHARING = {
    "shared": ("ReadWriteMany", [], True),
    "one node": ("ReadWriteOnce", [], False),
    "it has worked before": ("ReadWriteMany", [claim("ReadWriteMany", "old", volumeName="pvc-1")], False),
    "a PV matches": ("ReadWriteMany", [FREE_VOLUME], False),
}


@pytest.mark.parametrize("binding", ["Immediate", "WaitForFirstConsumer"])
@pytest.mark.parametrize(("mode", "cluster", "is_doubted"), SHARING.values(), ids=SHARING)
def test_local_path_is_not_assumed_to_share_volumes(binding, mode, cluster, is_doubted):
    cluster = [storage_class(LOCAL_PATH, volumeBindingMode=binding), *cluster]

    assert doubts(cluster, [claim(mode), WEB]) == ["pvc-not-provisioned"] * is_doubted


@pytest.mark.parametrize(("actions", "is_doubted"), [(["Audit", "Warn"], False), (["Deny"], True), (None, True)])
def test_policy_passes_only_if_it_denies_nothing(actions, is_doubted):
    policy = m.manifest("policies.kyverno.io/v1", "ValidatingPolicy", "labels", spec={"validationActions": actions})

    assert doubts([], [policy]) == ["kinds-not-evaluated"] * is_doubted
