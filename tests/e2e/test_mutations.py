"""An HPA, a mutating webhook and ExtendedResourceToleration change which pods are created."""

import base64
import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m
from tests.support.control_plane import HOST
from tests.support.mutated_workloads import container, hpa

WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations"
GPU = "nvidia.com/gpu"


class SidecarInjector(BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        patch = json.dumps([{"op": "add", "path": "/spec/containers/-", "value": container("proxy", "100m")}])
        review["response"] = {
            "uid": review.pop("request")["uid"],
            "allowed": True,
            "patchType": "JSONPatch",
            "patch": base64.b64encode(patch.encode()).decode(),
        }
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def webhook_url(control_plane):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(control_plane.directory / "tls.crt", control_plane.directory / "tls.key")
    with ThreadingHTTPServer((HOST, 0), SidecarInjector) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"https://{HOST}:{server.server_port}/"
        server.shutdown()


@pytest.fixture
def injector(cluster, webhook_url):
    plane = cluster.plane
    name = cluster.namespace
    authority = base64.b64encode((plane.directory / "ca.crt").read_bytes()).decode()
    webhook = {
        "name": "sidecar.example.org",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "clientConfig": {"url": webhook_url, "caBundle": authority},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
    }
    plane.request("POST", WEBHOOKS, {"metadata": {"name": name}, "webhooks": [webhook]})

    def injects():
        probe = {"metadata": {"name": "probe"}, "spec": {"containers": [container()]}}
        created = plane.request("POST", f"/api/v1/namespaces/{name}/pods?dryRun=All", probe).json()
        return len(created["spec"]["containers"]) == 2

    plane.wait("the webhook to take effect", injects)
    yield
    plane.request("DELETE", f"{WEBHOOKS}/{name}")


def test_hpa_min_replicas_sets_predicted_pod_count(cluster):
    cluster.add_nodes("a1")
    release = (
        m.deployment("web", 1, m.pod_spec(1000)),
        hpa(
            6,
            10,
            {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            metadata={"namespace": cluster.namespace},
        ),
    )
    del release[0]["spec"]["replicas"]
    prediction = cluster.snapshot().predict("simulate", cluster.write(*release))
    cluster.apply(*release)
    cluster.expect(web=Pods(running=4, pending=2))
    prediction.check(passed=False, pending=2)
    cluster.snapshot().predict("simulate", "--replicas", "max").check(passed=False, pending=6)
    cluster.kubectl("delete", "hpa", "web")


def test_webhook_injected_sidecar_counts_toward_pod_requests(cluster, injector):
    cluster.add_nodes("a1", "b1")
    cluster.apply(m.deployment("web", 2, m.pod_spec(1000)))
    release = m.deployment("web", 8, m.pod_spec(1000))
    prediction = cluster.snapshot().predict("simulate", cluster.write(release))
    cluster.apply(release)
    cluster.expect(web=Pods(running=6, pending=2))
    prediction.check(passed=False, pending=2)


def test_gpu_pod_gets_extended_resource_toleration(cluster):
    cluster.add_nodes("a1", "b1")
    cluster.plane.request(
        "PATCH", "/api/v1/nodes/b1/status", {"status": {"capacity": {GPU: "2"}, "allocatable": {GPU: "2"}}}
    )
    cluster.kubectl("taint", "node", "b1", f"{GPU}=present:NoSchedule")
    spec = m.pod_spec(1000) | {"containers": [container(limits={GPU: "1"})]}
    first, second = (m.deployment("model", replicas, spec) for replicas in (1, 3))
    by_platform = cluster.snapshot().predict("simulate", cluster.write(first), "--platform", "eks")
    cluster.apply(first)
    cluster.expect(model=Pods(running=1))
    by_platform.check_nodes("model", cluster.nodes_of("model"))
    learned = cluster.snapshot().predict("simulate", cluster.write(second))
    cluster.apply(second)
    cluster.expect(model=Pods(running=2, pending=1))
    learned.check(passed=False, pending=1)
