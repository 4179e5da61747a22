"""Dry runs against a stand-in for the HTTP pool. tests/e2e/test_server_dry_run.py uses a real API server."""

import io
import json
import pickle
from unittest.mock import patch
from urllib.parse import urlsplit

import pytest
import urllib3

import kschedctl
from kschedctl import Cluster, SimulationQuestion, explain
from kschedctl.control_plane.admission.dry_run import ObjectName, artifact_reason
from kschedctl.errors import ClusterError
from kschedctl.live import Connection
from kschedctl.live.exec_plugin import ExecRunner
from kschedctl.live.kubeconfig import SelectedContext
from kschedctl.live.kubeconfig_file import ClusterEntry, UserEntry
from kschedctl.live.masking import SecretMask
from kschedctl.operations.shared.inputs.apply_changes import with_changes_applied
from kschedctl.whatif.changes.changes import Delete, Scale
from tests.support import cli
from tests.support import manifests as m
from tests.support.findings import BASE, SPEC, live_deployment
from tests.support.input_files import write_list
from tests.support.reference_cluster import policy

SIDECAR = {"name": "proxy", "image": "example.com/proxy:1", "resources": {"requests": {"cpu": "1500m"}}}
RESOURCES = [
    {"kind": kind, "name": f"{kind.lower()}s", "namespaced": True}
    for kind in ("Pod", "Secret", "ConfigMap", "Deployment", "DaemonSet")
]


class Pool:
    """Has only `objects`. `on_create` returns the status and body for a new one."""

    def __init__(self, on_create=lambda obj: (201, obj), objects=()):
        self.objects = {obj["metadata"]["name"]: obj for obj in objects}
        self.on_create = on_create
        self.requests = []

    def request(self, method, url, body=None, **_):
        self.requests.append((method, url, body))
        if method != "GET":
            status, document = self.on_create(json.loads(body))
        elif document := self.objects.get(urlsplit(url).path.rpartition("/")[2]):
            status = 200
        else:
            status, document = (404, {}) if "namespaces" in urlsplit(url).path else (200, {"resources": RESOURCES})
        return urllib3.HTTPResponse(io.BytesIO(json.dumps(document).encode()), status=status, preload_content=False)

    def connection(self):
        context = SelectedContext("", "", ClusterEntry(server="https://127.0.0.1"), UserEntry())
        with patch("kschedctl.live.connection.connection_pool", return_value=self):
            return Connection(context, {}, ExecRunner(context.cluster, SecretMask(), 1, False, False))


@pytest.fixture
def prepare(tmp_path):
    """Return a cluster that sends its dry runs to a pool, and the path of some manifests."""

    def write(pool, *objects):
        write_list(tmp_path / "c.json", [m.node("a1"), m.node("b1", cpu=2000)])
        write_list(tmp_path / "m.json", objects)
        return Cluster.load(str(tmp_path / "c.json")).with_server_dry_run(pool.connection()), str(tmp_path / "m.json")

    return write


def simulate(cluster, path):
    return kschedctl.simulate(cluster, SimulationQuestion(manifests=(path,)))


def inject(obj):
    if obj["kind"] == "Pod":
        obj["spec"]["containers"].append(SIDECAR)
    return 201, obj


@pytest.mark.parametrize(
    ("method", "path"),
    [
        ("DELETE", "/api/v1/namespaces/shop/pods/web"),
        ("POST", "/api/v1/namespaces/shop/pods/web/eviction"),
        ("POST", "/api/v1/namespaces/shop/pods/web%2Feviction"),
        ("POST", "/api/v1/nodes/a1/proxy"),
        ("POST", "/api/v1/namespaces/shop/secrets"),
        ("PATCH", "/api/v1/namespaces/shop/secrets/password"),
        ("PATCH", "/api/v1/namespaces/shop/pods/.."),
        ("PATCH", "/api/v1/namespaces/shop/pods/web#"),
    ],
)
def test_transport_refuses_deletions_secrets_and_subresources(method, path):
    pool = Pool()
    with pytest.raises(ClusterError, match="refusing to send"):
        pool.connection().dry_run(method, path, b"{}", 1)
    assert pool.requests == []


@pytest.mark.parametrize("query", [{}, {"dryRun": ""}, {"dryrun": "All"}])
@pytest.mark.parametrize("method", ["POST", "PUT", "PATCH", "DELETE"])
def test_transport_refuses_a_write_that_is_not_a_dry_run(method, query):
    pool = Pool()
    with pytest.raises(ClusterError, match="only GET requests and dry runs"):
        pool.connection()._request(method, "/api/v1/namespaces/shop/pods", query, b"{}", 1)
    assert pool.requests == []


@pytest.mark.parametrize("path", ["/api/v1/namespaces", "/api/v1/namespaces/secrets", "/apis/a.b/v1/namespaces/c/d/e"])
def test_dry_run_has_the_parameter(path):
    pool = Pool()
    assert pool.connection().dry_run("PATCH", path, b"{}", 1).status == 201
    assert "?dryRun=All&" in pool.requests[0][1]


def test_secret_is_neither_kept_nor_sent(prepare):
    secret = m.manifest("v1", "Secret", "password", m.NAMESPACE, stringData={"password": "hunter2"})
    cluster, path = prepare(pool := Pool(), secret, m.deployment("web", 1, m.pod_spec(100)))
    assert simulate(cluster, path).fits
    assert [url.partition("?")[0].rpartition("/")[2] for method, url, _ in pool.requests if method != "GET"] == [
        "deployments",
        "pods",
    ]
    assert "hunter2" not in str(pool.requests)


@pytest.mark.parametrize(
    ("workload", "nodes"),
    [
        (m.deployment("web", 3, m.pod_spec(1000)), ["a1"]),
        (m.workload("DaemonSet", "web", m.pod_spec(500)), ["a1", "b1"]),
        (m.workload("DaemonSet", "web", m.pod_spec(600)), ["a1"]),
    ],
)
def test_every_replica_gets_the_returned_sidecar_and_keeps_its_own_fields(prepare, workload, nodes):
    report = simulate(*prepare(Pool(inject), workload))
    assert sorted(pod.node for pod in report.pods if pod.node) == nodes


@pytest.mark.parametrize(
    ("status", "message", "code", "verdict"),
    [
        (403, 'admission webhook "a.example.com" denied the request', "dry-run-pod-rejected", "no"),
        (500, 'Internal error occurred: failed calling webhook "a.example.com"', "dry-run-pod-rejected", "no"),
        (500, "etcdserver: leader changed", "dry-run-failed", "unknown"),
        (400, 'admission webhook "a.example.com" does not support dry run', "dry-run-skipped", "yes"),
        (403, 'pods is forbidden: User "ci" cannot create resource "pods"', "dry-run-skipped", "yes"),
    ],
)
def test_weight_of_a_failed_pod_creation(prepare, status, message, code, verdict):
    pool = Pool(lambda obj: (status, {"message": message}) if obj["kind"] == "Pod" else (201, obj))
    report = simulate(*prepare(pool, m.deployment("web", 1, m.pod_spec(100))))
    weights = {finding.code: finding.weight for finding in report.findings if finding.code.startswith("dry-run")}
    assert weights == {code: {"no": "blocker", "unknown": "unknown", "yes": "note"}[verdict]}


@pytest.mark.parametrize(("status", "is_rejected"), [(409, False), (422, True)])
def test_deleted_object_is_sent_as_a_new_one(prepare, tmp_path, status, is_rejected):
    web = m.deployment("web", 1, m.pod_spec(100))
    pool = Pool(lambda obj: (201, obj) if obj["kind"] == "Pod" else (status, {"message": "no"}))
    _, path = prepare(pool, web)
    write_list(tmp_path / "c.json", [m.node("a1"), web])
    cluster = Cluster.load(str(tmp_path / "c.json")).with_server_dry_run(pool.connection())
    changes = [Delete("shop/deployment/web")]
    simulation = kschedctl.simulate(cluster, SimulationQuestion(manifests=(path,), changes=changes))
    for report in (simulation, *explain(with_changes_applied(cluster, changes), path)):
        assert [finding.code for finding in report.findings if "dry-run" in finding.code] == [
            "dry-run-rejected"
        ] * is_rejected
    assert all("/deployments/web" not in url for _, url, _ in pool.requests)


def test_message_does_not_repeat_the_manifest(prepare):
    message = f"spec.template: Invalid value: {json.dumps({'env': 'hunter2' * 30})}: field is immutable"
    (report,) = explain(*prepare(Pool(lambda _: (422, {"message": message})), m.deployment("web", 1, m.pod_spec(1))))
    (finding,) = (finding for finding in report.findings if finding.code == "dry-run-rejected")
    assert finding.message.endswith("spec.template: Invalid value: ...: field is immutable.")


@pytest.mark.parametrize(
    ("message", "cause"),
    [
        ('namespaces "x" not found', ("Namespace", "", "x")),
        ('error looking up service account shop/x: serviceaccount "x" not found', ("ServiceAccount", "shop", "x")),
        ("no PriorityClass with name x was found", ("PriorityClass", "", "x")),
        ('pod rejected: RuntimeClass "x" not found', ("RuntimeClass", "", "x")),
        ("failed quota: x: must specify limits.cpu for: main", ("ResourceQuota", "shop", "x")),
        ("ValidatingAdmissionPolicy 'x' with binding 'y' denied request", ("ValidatingAdmissionPolicy", "", "x")),
        ('failed calling webhook "x": connection refused', ("webhook", "", "x")),
    ],
)
def test_rejection_is_an_artifact_only_if_the_release_changes_its_cause(message, cause):
    cause = ObjectName(*cause)
    assert artifact_reason(message, "shop", [cause], is_pod=True)
    others = [cause._replace(name="other"), cause._replace(namespace="other"), ObjectName("Deployment", "shop", "x")]
    assert not artifact_reason(message, "shop", others, is_pod=True)


def test_workers_get_no_connection(prepare):
    assert pickle.loads(pickle.dumps(prepare(Pool())[0].dry_run_client)) is None


@pytest.mark.parametrize("command", ["simulate -f", "gate -f", "explain", "capacity"])
def test_flag_requires_a_live_cluster(prepare, tmp_path, command):
    _, path = prepare(Pool(), m.pod("web", m.pod_spec(100)))
    with pytest.raises(cli.NoAnswerError, match="requires a live"):
        cli.run(*command.split(), path, "-c", str(tmp_path / "c.json"), "--server-dry-run")


@pytest.mark.parametrize(
    ("status", "message", "expected"),
    [
        (201, "", {}),
        (403, "no", {"dry-run-pod-rejected": "blocker"}),
        (403, 'User "ci" cannot create resource "pods"', {"dry-run-skipped": "note", "admission-policy": "unknown"}),
        (500, "broken", {"dry-run-failed": "unknown", "admission-policy": "unknown"}),
    ],
)
def test_one_pod_of_a_live_workload_is_sent_with_all_its_fields(tmp_path, status, message, expected):
    objects = live_deployment(spec=SPEC | {"dnsPolicy": "Default"})
    pool = Pool(lambda pod: (status, {"kind": "Status", "message": message} if message else pod), objects)
    undecided = policy("p", ["pods"], "authorizer.path('/').check('get').allowed()")
    write_list(tmp_path / "c.json", [*BASE, *objects, *undecided])
    cluster = Cluster.load(str(tmp_path / "c.json")).with_server_dry_run(pool.connection())
    report = kschedctl.simulate(cluster, SimulationQuestion(changes=[Scale(f"{m.NAMESPACE}/deployment/web", 4)]))
    weights = {finding.code: finding.weight for finding in report.findings}
    assert {code: weights[code] for code in weights if code.startswith(("dry-run", "admission-policy"))} == expected
    ((_, url, body),) = (request for request in pool.requests if request[0] != "GET")
    assert ("dryRun=All" in url, json.loads(body)["spec"]["dnsPolicy"]) == (True, "Default")
