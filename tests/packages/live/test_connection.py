"""Connections, and the errors when none can be made."""

import base64
import inspect
import json
import socket
from datetime import UTC, datetime
from pathlib import Path

import pytest

import kschedctl.live
from kschedctl.errors import ClusterError
from kschedctl.live import connect, take_snapshot
from tests.support.live.proxy import closed_port
from tests.support.live.server import CERTIFICATE, TOKENS, status

NOW = datetime(2026, 3, 1, tzinfo=UTC)


@pytest.fixture
def edit(kubeconfig):
    """Return a function that edits the cluster and user of the kubeconfig's current context."""

    def edit_with(change):
        data = json.loads(kubeconfig.read_text())
        change(data["clusters"][0]["cluster"], data["users"][0]["user"])
        kubeconfig.write_text(json.dumps(data))
        return str(kubeconfig)

    return edit_with


@pytest.fixture
def closed():
    with closed_port() as address:
        yield address


def nodes_seen_by(connection):
    return sum(obj.kind == "Node" for obj in take_snapshot(connection, NOW).objects)


class TestCredentials:
    def test_current_context_is_used_by_default(self, kubeconfig, server):
        connection = connect(str(kubeconfig))
        assert (connection.context, connection.server) == ("admin", server.url)
        assert str(connection) == f"context admin ({server.url})"

    def test_context_can_be_selected_by_name(self, kubeconfig):
        assert connect(str(kubeconfig), "viewer").context == "viewer"

    def test_token_file_authenticates(self, edit, tmp_path):
        (tmp_path / "token").write_text(TOKENS["admin"])

        def change(cluster, user):
            user.clear()
            user["tokenFile"] = str(tmp_path / "token")

        assert nodes_seen_by(connect(edit(change))) == 45

    def test_in_cluster_service_account_is_used_without_kubeconfig(self, monkeypatch, tmp_path, server):
        from kubernetes.config import incluster_config

        (tmp_path / "token").write_text(TOKENS["admin"])
        host, port = server.url.removeprefix("https://").split(":")
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "absent"))
        monkeypatch.setattr(incluster_config, "SERVICE_TOKEN_FILENAME", str(tmp_path / "token"))
        monkeypatch.setattr(incluster_config, "SERVICE_CERT_FILENAME", str(CERTIFICATE))
        monkeypatch.setenv("KUBERNETES_SERVICE_HOST", host)
        monkeypatch.setenv("KUBERNETES_SERVICE_PORT", port)
        (tmp_path / "namespace").write_text("ci\n")
        connection = connect()
        assert connection.namespace == "ci"
        assert str(connection) == server.url
        assert nodes_seen_by(connection) == 45


class TestConnectionErrors:
    def test_missing_kubeconfig_is_an_error(self):
        with pytest.raises(ClusterError, match="kubeconfig absent not found"):
            connect("absent")

    def test_unknown_context_error_lists_available_contexts(self, kubeconfig):
        with pytest.raises(ClusterError, match="context 'prod' not found") as caught:
            connect(str(kubeconfig), "prod")
        assert caught.value.hint == "use --context with one of admin, invalid, viewer"

    def test_no_kubeconfig_or_service_account_is_an_error(self, monkeypatch, tmp_path):
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "absent"))
        monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
        with pytest.raises(ClusterError, match="no kubeconfig or in-cluster service account found") as caught:
            connect()
        assert caught.value.hint == "name a cluster with --kubeconfig FILE or --context NAME"

    def test_context_without_kubeconfig_is_an_error(self, monkeypatch, tmp_path):
        monkeypatch.setenv("KUBECONFIG", str(tmp_path / "absent"))
        with pytest.raises(ClusterError, match="context 'prod' not found"):
            connect(context="prod")

    @pytest.mark.parametrize("content", ["", "[1, 2]", "{", "kind: Config\n", "\x00"])
    def test_malformed_kubeconfig_is_an_error(self, tmp_path, content):
        path = tmp_path / "broken"
        path.write_text(content)
        with pytest.raises(ClusterError):
            connect(str(path))

    def test_untrusted_server_certificate_fails_with_hint(self, edit):
        connection = connect(edit(lambda cluster, user: cluster.pop("certificate-authority")))
        with pytest.raises(ClusterError, match="TLS handshake failed") as caught:
            take_snapshot(connection, NOW)
        assert "certificate-authority" in caught.value.hint

    def test_unreachable_server_is_not_retried(self, configure, closed):
        connection = connect(configure(cluster={"server": f"https://{closed}"}))
        with pytest.raises(ClusterError, match="cannot be reached: connection refused"):
            take_snapshot(connection, NOW)

    def test_unknown_host_is_not_retried(self, admin, monkeypatch):
        def fail(*args):
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

        monkeypatch.setattr(socket, "getaddrinfo", fail)
        with pytest.raises(ClusterError, match="cannot be reached: name or service not known"):
            take_snapshot(admin, NOW)

    def test_unreachable_proxy_is_not_retried(self, configure, closed, monkeypatch):
        monkeypatch.setenv("https_proxy", f"http://{closed}")
        monkeypatch.setenv("no_proxy", "")
        connection = connect(configure(cluster={"server": "https://api.example:6443"}))
        with pytest.raises(ClusterError, match=f"cannot be reached: proxy http://{closed}: connection refused"):
            take_snapshot(connection, NOW)

    def test_failing_oidc_provider_is_an_error_with_login_hint(self, edit, closed):
        """The client must not continue anonymously, because the server would then only report missing permissions."""
        expired = ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in (b"{}", b'{"exp":1}', b"s"))
        provider = {"name": "oidc", "config": {"id-token": expired, "idp-issuer-url": f"https://{closed}"}}

        def change(cluster, user):
            user.clear()
            user["auth-provider"] = provider

        with pytest.raises(ClusterError, match=r"auth-provider 'oidc' failed: .*refused") as caught:
            connect(edit(change))
        assert caught.value.hint == "log in again"


class TestImpersonation:
    def test_forbidden_impersonation_is_reported_with_rbac_hint(self, kubeconfig, server):
        refusal = 'users "jane" is forbidden: User "admin" cannot impersonate resource "users" in API group ""'
        for path in ("/version", "/api/v1/nodes", "/api/v1/pods"):
            server.always(path, status(403, "Forbidden", refusal))
        connection = connect(str(kubeconfig), as_user="jane", as_groups=("dev",))
        with pytest.raises(ClusterError, match=r"cannot impersonate jane, dev \(403\): users") as caught:
            take_snapshot(connection, NOW)
        assert "impersonate verb" in caught.value.hint

    def test_impersonated_user_without_list_permission_gets_list_error(self, kubeconfig, server):
        server.always("/api/v1/nodes", status(403, "Forbidden", 'User "jane" cannot list resource "nodes"'))
        with pytest.raises(ClusterError, match="cannot list nodes"):
            take_snapshot(connect(str(kubeconfig), as_user="jane"), NOW)


def test_source_code_sends_requests_only_through_the_write_guard():
    """Only one call site sends requests, and the only path to it checks them first."""
    sources = [path.read_text() for path in Path(kschedctl.live.__file__).parent.glob("*.py")]
    calls = [source.split(".request(", 1)[1].lstrip() for source in sources if ".request(" in source]
    assert len(calls) == 1
    connection = inspect.getsource(kschedctl.live.Connection)
    before_use, _ = connection.split("self._send")
    assert before_use.rpartition("def ")[2].startswith("_follow_redirects(")
    before_sending, _ = connection.split("self._follow_redirects")
    assert "check_request(method, path, query)" in before_sending.rpartition("def ")[2]
    for word in ("DELETE", "call_api", "urlopen", "CoreV1Api", "dynamic"):
        assert not any(word in source for source in sources), word
