"""The names that a snapshot lists, and what happens to pods whose ServiceAccount is missing."""

from pathlib import Path

from kschedctl import Cluster
from kschedctl.objects.references import ObjectNames
from tests.e2e.cluster import Pods, expect_event
from tests.support import manifests as m


def test_predicts_missing_service_account_and_config_map(cluster):
    cluster.add_nodes("a1")
    spec = m.pod_spec(100) | {"serviceAccountName": "orders"}
    spec["containers"][0]["envFrom"] = [{"configMapRef": {"name": "settings"}}]
    release = cluster.write(m.deployment("web", 1, spec))
    prediction = cluster.snapshot().predict("simulate", "-f", release)
    cluster.kubectl("apply", "-f", release)
    expect_event(cluster, 'serviceaccount "orders" not found')
    prediction.check(passed=False)
    prediction.check_caveat("service-account-missing")
    prediction.check_caveat("config-missing")

    cluster.kubectl("delete", "-f", release, "--cascade=foreground")
    cluster.apply(
        m.manifest("v1", "ServiceAccount", "orders", m.NAMESPACE),
        m.manifest("v1", "ConfigMap", "settings", m.NAMESPACE, data={"key": "do-not-store-me"}),
    )
    snapshot = cluster.snapshot()
    prediction = snapshot.predict("simulate", "-f", release)
    cluster.kubectl("apply", "-f", release)
    cluster.expect(web=Pods(running=1))
    prediction.check(passed=True)
    assert "do-not-store-me" not in Path(snapshot.path).read_text()


def test_snapshot_shows_which_config_maps_helm_manages(cluster):
    cluster.add_nodes("a1")
    own, foreign = (m.manifest("v1", "ConfigMap", name, m.NAMESPACE) for name in ("own", "foreign"))
    own["metadata"]["labels"] = {"app.kubernetes.io/managed-by": "Helm"}
    cluster.apply(own, foreign)

    records = (obj for obj in Cluster.load(str(cluster.snapshot().path)).objects if isinstance(obj, ObjectNames))

    (managed,) = (record.managed_by_helm for record in records if record.namespace == cluster.namespace)
    assert (managed["ConfigMap/own"], managed["ConfigMap/foreign"]) == (True, False)


def test_predicts_custom_resource_without_its_crd(cluster):
    cluster.add_nodes("a1")
    release = cluster.write(m.deployment("web", 1, m.pod_spec(100)), m.manifest("toys.io/v1", "Toy", "a", m.NAMESPACE))
    prediction = cluster.snapshot().predict("gate", "-f", release)
    assert "no matches for kind" in cluster.shell(f"kubectl apply --dry-run=server -f {release} 2>&1 || true")
    prediction.check(passed=False)

    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    spec = {
        "group": "toys.io",
        "scope": "Namespaced",
        "names": {"kind": "Toy", "plural": "toys"},
        "versions": [version],
    }
    cluster.apply(m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", "toys.toys.io", spec=spec))
    cluster.kubectl("wait", "crd/toys.toys.io", "--for=condition=Established")
    prediction = cluster.snapshot().predict("gate", "-f", release)
    cluster.kubectl("apply", "-f", release)
    cluster.kubectl("delete", "crd/toys.toys.io")
    prediction.check(passed=True)
