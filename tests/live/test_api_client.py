"""Released entry points that work with the Kubernetes client's objects."""

import json
import ssl
import traceback

import pytest
from kubernetes.client import ApiClient, Configuration

from kschedctl.errors import ClusterError
from kschedctl.live import Connection, exec_plugin
from kschedctl.live import kubeconfig as loader
from tests.support.live.clock import NEVER
from tests.support.live.server import CERTIFICATE, DATA, TOKENS, status

pytestmark = pytest.mark.filterwarnings("ignore:kschedctl.*is deprecated")
VERSION = "client.authentication.k8s.io/v1"
SECRET = "correct-horse-battery"


def load(path):
    configuration = Configuration()
    configuration.proxy = None
    assert loader.load_configuration(configuration, path, None, 10, interactive=False) == "admin"
    return configuration


def test_connection_can_be_built_from_kubernetes_api_client(configure, server):
    connection = Connection(ApiClient(load(configure())), "admin", as_user="jo", as_groups=["dev"])
    assert connection.get("/version", {}, NEVER).status == 200
    assert (connection.server, connection.context, connection.impersonated) == (
        server.url,
        "admin",
        "jo, dev",
    )
    headers = server.seen[-1].headers
    assert (headers["authorization"], headers["impersonate-user"]) == (f"Bearer {TOKENS['admin']}", "jo")


def test_rotated_token_is_sent_and_masked(configure, server, tmp_path):
    (tmp_path / "token").write_text("first")
    connection = Connection(ApiClient(load(configure({"tokenFile": "token"}))))
    (tmp_path / "token").write_text(SECRET)
    server.always("/version", status(401, "Unauthorized", f"rejected {SECRET}"))
    assert b"rejected ***" in connection.get("/version", {}, NEVER).body
    assert server.seen[-1].headers["authorization"] == f"Bearer {SECRET}"


def test_invalid_token_does_not_appear_in_traceback(configure):
    configuration = load(configure({}))
    configuration.api_key["authorization"] = f"Bearer {SECRET}\n"
    with pytest.raises(ClusterError) as caught:
        Connection(ApiClient(configuration)).get("/version", {}, NEVER)
    assert SECRET not in "".join(traceback.format_exception(caught.value))


def test_client_certificate_is_loaded(configure, server):
    server.tls.load_verify_locations(CERTIFICATE)
    server.tls.verify_mode = ssl.CERT_REQUIRED
    path = configure({"client-certificate": str(CERTIFICATE), "client-key": str(DATA / "server-key.pem")})
    Connection(ApiClient(load(path))).get("/version", {}, NEVER)
    assert "authorization" not in server.seen[-1].headers


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ({"token": "t"}, {"token": "t"}),
        (
            {"clientCertificateData": "c", "clientKeyData": "k"},
            {"client-certificate-data": "Yw==", "client-key-data": "aw=="},
        ),
    ],
)
def test_exec_plugin_runs_in_the_given_directory(tmp_path, output, expected):
    (tmp_path / "output").write_text(json.dumps({"apiVersion": VERSION, "status": output}))
    settings = {"apiVersion": VERSION, "command": "cat", "args": ["output"], "env": None}
    assert exec_plugin.credentials_of(settings, {}, str(tmp_path), 10) == expected


@pytest.mark.parametrize(
    "args", [SECRET, ["-c", "echo $1", "--token", SECRET], ["-c", "echo $1 >&2; exit 1", "--token", SECRET]]
)
def test_exec_plugin_errors_omit_credentials(tmp_path, args):
    with pytest.raises(ClusterError) as caught:
        exec_plugin.credentials_of({"apiVersion": VERSION, "command": "sh", "args": args}, {}, str(tmp_path), 10)
    assert SECRET not in "".join(traceback.format_exception(caught.value))


def test_extra_headers_are_sent(configure, server):
    Connection(ApiClient(load(configure())), "admin", [("Impersonate-User", "jo")]).get("/version", {}, NEVER)
    assert server.seen[-1].headers["impersonate-user"] == "jo"
