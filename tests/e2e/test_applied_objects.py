"""Controllers that react to an applied or changed object other than a workload."""

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m

COMMANDS = [("simulate", "-f"), ("explain",), ("preempt",), ("capacity", "--target=1")]


@pytest.mark.parametrize("zone", ["a", "b"])
def test_pvc_binds_to_an_available_volume_although_its_class_has_a_provisioner(cluster, zone):
    cluster.add_nodes("a1")
    volume = m.zonal_volume({"metadata": dict.fromkeys(("namespace", "name", "uid"), "x"), "spec": m.CLAIM_SPEC}, zone)
    del volume["spec"]["claimRef"]
    cluster.apply(m.storage_class() | {"volumeBindingMode": "Immediate"}, volume)
    cluster.kubectl("wait", "pv", "--all", "--for=jsonpath={.status.phase}=Available")
    path = cluster.write(m.stateful_set("db", 1, m.pod_spec(100), zonal=True))
    snapshot = cluster.snapshot()
    cluster.kubectl("apply", "-f", path)
    cluster.kubectl("wait", "pv", "--all", "--for=jsonpath={.status.phase}=Bound")
    cluster.expect(db=Pods(running=1) if zone == "a" else Pods(pending=1))
    for command in COMMANDS:
        snapshot.predict(*command, path).check(passed=zone == "a")


@pytest.mark.parametrize("verb", ["delete", "scale"])
def test_deployment_restores_its_replica_set(cluster, verb):
    cluster.add_nodes("a1")
    cluster.apply(m.deployment("web", 1, m.pod_spec(3000)))
    cluster.expect(web=Pods(running=1))
    target = f"rs/{cluster.pods('web')[0]['metadata']['ownerReferences'][0]['name']}"
    path = cluster.write(m.pod("other", m.pod_spec(3000)))
    count = "=0" if verb == "scale" else ""
    prediction = cluster.snapshot().predict("explain", path, f"--{verb}", f"{cluster.namespace}/{target}{count}")
    cluster.kubectl(verb, target, f"--replicas{count}" if count else "--cascade=foreground")
    cluster.expect(web=Pods(running=1))
    cluster.kubectl("apply", "-f", path)
    cluster.expect(web=Pods(running=1), other=Pods(pending=1))
    prediction.check(passed=False)
