"""An invented webhook and an invented controller, about which kschedctl has no data, on a real control plane."""

import base64
import contextlib
import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
import trustme

from tests.e2e.cluster import Pods
from tests.support import manifests as m

SPEC = m.pod_spec(500)
WEB = m.deployment("web", 1, SPEC)
DENIAL = "closed for the audit"
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


class Deny(BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        response = {"uid": review.pop("request")["uid"], "allowed": False, "status": {"code": 403, "message": DENIAL}}
        body = json.dumps(review | {"response": response}).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def denying_server():
    authority = trustme.CA()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    authority.issue_cert("127.0.0.1").configure_cert(context)
    with ThreadingHTTPServer(("127.0.0.1", 0), Deny) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        bundle = base64.b64encode(authority.cert_pem.bytes()).decode()
        try:
            yield {"url": f"https://127.0.0.1:{server.server_port}/", "caBundle": bundle}
        finally:
            server.shutdown()


@pytest.fixture
def deny(cluster):
    """Return a function that registers a webhook which denies creating a resource in the test's namespace."""

    def register(resource, **fields):
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"]}
        common = {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": cluster.namespace}},
            "clientConfig": client_config,
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
        }
        # The second webhook shows when the API server has loaded the configuration.
        webhooks = [
            common | {"name": "auditor.example.com", "rules": [rule | {"resources": [resource]}]} | fields,
            common | {"name": "marker.example.com", "rules": [rule | {"resources": ["secrets"]}]},
        ]
        kind = "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration"
        cluster.plane.request("POST", WEBHOOKS, m.manifest(*kind, cluster.namespace, webhooks=webhooks))
        path = f"/api/v1/namespaces/{cluster.namespace}/secrets?dryRun=All"
        secret = m.manifest("v1", "Secret", "s")
        cluster.wait(
            "the webhook", lambda: cluster.plane.request("POST", path, secret, allow=(403,)).status_code == 403
        )

    with denying_server() as client_config:
        yield register
        cluster.plane.request("DELETE", f"{WEBHOOKS}/{cluster.namespace}", allow=(404,))


@pytest.fixture
def ledger(cluster):
    """Return the metadata that makes a Ledger the controller of an object. Nothing reconciles it."""
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    names = {"kind": "Ledger", "plural": "ledgers"}
    spec = {"group": "example.com", "names": names, "scope": "Namespaced", "versions": [version]}
    definition = m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", "ledgers.example.com", spec=spec)
    cluster.plane.request("POST", DEFINITIONS, definition, allow=(409,))
    path = f"/apis/example.com/v1/namespaces/{cluster.namespace}/ledgers"
    cluster.wait("the CRD", lambda: cluster.plane.request("GET", path, allow=(404,)).status_code == 200)
    uid = cluster.plane.request("POST", path, m.manifest("example.com/v1", "Ledger", "books")).json()["metadata"][
        "uid"
    ]
    return {
        "ownerReferences": [
            {"apiVersion": "example.com/v1", "kind": "Ledger", "name": "books", "uid": uid, "controller": True}
        ]
    }


def start(cluster, *objects):
    cluster.add_nodes("a1")
    cluster.apply(*objects)
    cluster.add_nodes("b1")


def with_metadata(obj, metadata):
    return obj | {"metadata": obj["metadata"] | metadata}


def drains(snapshot):
    return [
        snapshot.predict("drain", "a1"),
        snapshot.predict("simulate", "--drain", "a1"),
        snapshot.gate({"drainable": "a1"}),
    ]


def check(predictions, verdicts, evidence=""):
    """Require one of the verdicts, and a finding that is not a note and has this text."""
    for prediction in predictions:
        report = prediction.report.get("items", [prediction.report])[0]  # explain lists the missing pods first
        messages = [finding["message"] for finding in report["findings"] if finding["weight"] != "note"]
        prediction.compare(f"verdict {report['verdict']} in {verdicts}", report["verdict"] in verdicts, True)
        prediction.compare(f"{evidence!r} in {messages}", evidence in " ".join(messages), True)


def test_webhook_denies_the_eviction(cluster, deny):
    start(cluster, WEB)
    deny("pods/eviction")
    snapshot = cluster.snapshot()
    assert cluster.drain("a1") == "failed"
    check(drains(snapshot), ["unknown"], "auditor.example.com")
    check([snapshot.predict("explain", "-n", cluster.namespace, "deploy/web")], ["yes"])


def test_object_selector_does_not_see_the_labels_of_an_evicted_pod(cluster, deny):
    start(cluster, WEB)
    deny("pods/eviction", objectSelector=m.selector("web"))
    snapshot = cluster.snapshot()
    assert cluster.drain("a1") == "drained"
    check(drains(snapshot), ["yes"])


def test_webhook_has_denied_pods_of_the_workload(cluster, deny):
    start(cluster, WEB)
    deny("pods")
    cluster.kubectl("scale", "deployment/web", "--replicas=2")
    cluster.wait("the condition", lambda: DENIAL in cluster.kubectl("get", "deployment/web", "-o", "json"))
    snapshot = cluster.snapshot()
    release = cluster.write(m.deployment("web", 3, SPEC))
    check([snapshot.predict("explain", "-n", cluster.namespace, "deploy/web")], ["no"], DENIAL)
    gate = snapshot.gate({"schedulable": "all"}, manifests=[release])
    check([snapshot.predict("simulate", "-f", release), gate, *drains(snapshot)], ["no", "unknown"], DENIAL)


def test_webhook_without_a_service_rejects_new_pods(cluster, deny):
    start(cluster, WEB)
    deny("pods", clientConfig={"service": {"namespace": cluster.namespace, "name": "uninstalled"}})
    snapshot = cluster.snapshot()
    release = cluster.write(m.pod("probe", SPEC))
    with pytest.raises(RuntimeError, match="failed calling webhook"):
        cluster.kubectl("apply", "-f", release)
    gate = snapshot.gate({"schedulable": "all"}, manifests=[release])
    predictions = [snapshot.predict("explain", release), snapshot.predict("simulate", "-f", release), gate]
    check([*predictions, *drains(snapshot)], ["unknown"], "auditor.example.com")


def test_controller_does_not_replace_its_evicted_pod(cluster, ledger):
    start(cluster, with_metadata(m.pod("books", SPEC), ledger))
    snapshot = cluster.snapshot()
    assert cluster.drain("a1") == "drained"
    cluster.expect()
    check(drains(snapshot), ["unknown"], f"Ledger {cluster.namespace}/books")


def test_controller_owns_the_blocking_pdb(cluster, ledger):
    start(cluster, *(with_metadata(obj, ledger) for obj in (m.pod("books", SPEC), m.pdb("books", minAvailable=1))))
    predictions = drains(cluster.snapshot())
    assert cluster.drain("a1") == "blocked"
    check(predictions, ["no"], f"{cluster.namespace}/books")
    assert "Ledger books" in predictions[0].report["deadlocks"][0]["nextStep"]


def test_controller_holds_pods_at_a_scheduling_gate(cluster):
    gated = m.deployment("web", 1, SPEC | {"schedulingGates": [{"name": "example.com/approval"}]})
    cluster.add_nodes("a1")
    snapshot = cluster.snapshot()
    release = cluster.write(gated)
    gate = snapshot.gate({"schedulable": "all"}, manifests=[release])
    check([snapshot.predict("simulate", "-f", release), gate], ["unknown"], "example.com/approval")

    cluster.apply(gated)
    cluster.expect(web=Pods(pending=1))
    explained = cluster.snapshot().predict("explain", "-n", cluster.namespace, "deploy/web")
    check([explained], ["no", "unknown"], "example.com/approval")

    cluster.kubectl("patch", "pod", cluster.pods()[0]["metadata"]["name"], "-p", '{"spec":{"schedulingGates":null}}')
    cluster.expect(web=Pods(running=1))
    cluster.add_nodes("b1")
    check(drains(cluster.snapshot()), ["unknown"], "example.com/approval")
