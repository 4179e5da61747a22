"""A stopped scheduler or controller manager is noticed from its real Lease."""

import json
from datetime import datetime, timedelta

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.control_plane import ControlPlane

COMPONENTS = ("kube-scheduler", "kube-controller-manager")
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"


@pytest.mark.parametrize("component", COMPONENTS)
def test_stopped_component_blocks_a_release(cluster, tmp_path, monkeypatch, component):
    (directory := tmp_path / "plane").mkdir()
    flags = dict.fromkeys(COMPONENTS, ("--leader-elect=true",))
    with ControlPlane(cluster.plane.binaries, directory, flags) as plane:
        monkeypatch.setenv("KUBECONFIG", str(plane.kubeconfig))
        plane.wait("the ServiceAccount", lambda: plane.items("/api/v1/namespaces/default/serviceaccounts"))
        plane.wait("the Leases", lambda: {lease["metadata"]["name"] for lease in plane.items(LEASES)} >= {*COMPONENTS})
        plane.request("POST", "/api/v1/nodes", m.node("a1"))
        plane.wait("a ready node", lambda: not plane.items("/api/v1/nodes")[0]["spec"].get("taints"))
        web = m.deployment("web", 1, m.pod_spec(100), namespace="default")
        (release := tmp_path / "web.json").write_text(json.dumps(web))

        def findings():
            report = cli.run("simulate", "-f", str(release), "-o", "json").report
            return [finding for finding in report["findings"] if finding["code"] == "control-plane-stalled"]

        assert findings() == []
        plane.stop(component)
        assert findings() == []
        # This stands for three minutes of waiting.
        last = datetime.fromisoformat(plane.request("GET", f"{LEASES}/{component}").json()["spec"]["renewTime"])
        renewed = (last - timedelta(minutes=3)).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        plane.request("PATCH", f"{LEASES}/{component}", {"spec": {"renewTime": renewed}})
        assert [(finding["weight"], component in finding["message"]) for finding in findings()] == [("unknown", True)]
        early = m.deployment("early", 1, m.pod_spec(100), namespace="default")
        plane.request("POST", "/apis/apps/v1/namespaces/default/deployments", early)
        plane.wait("a pod", lambda: component != "kube-scheduler" or plane.items("/api/v1/pods"))
        assert [finding["weight"] for finding in findings()] == ["blocker"]
        assert not cli.run("explain", "-o", "json").passed
