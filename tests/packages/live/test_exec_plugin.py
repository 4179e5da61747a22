"""Credential plugins: the input they receive, and the errors when they return no credentials."""

import base64
import json
import os
import subprocess
import sys
from datetime import UTC, datetime

import pytest

from kschedctl.errors import ClusterError
from kschedctl.live import connect, take_snapshot
from tests.support.live.clock import NEVER
from tests.support.live.server import CERTIFICATE, TOKENS

API = "client.authentication.k8s.io/v1"
NOW = datetime(2026, 3, 1, tzinfo=UTC)


def credential(version=API, **status):
    return json.dumps({"apiVersion": version, "kind": "ExecCredential", "status": status})


@pytest.fixture
def with_plugin(kubeconfig, tmp_path, monkeypatch):
    """Return a function that installs a shell script body as the only credential source."""
    monkeypatch.chdir(tmp_path)

    def write(body, **settings):
        path = tmp_path / "plugin"
        path.write_text(f"#!/bin/sh\n{body}\n")
        path.chmod(0o755)
        data = json.loads(kubeconfig.read_text())
        data["users"][0]["user"] = {"exec": {"apiVersion": API, "command": str(path), **settings}}
        kubeconfig.write_text(json.dumps(data))
        return str(kubeconfig)

    return write


def nodes_seen_by(connection):
    return sum(obj.kind == "Node" for obj in take_snapshot(connection, NOW).objects)


class TestWorkingPlugin:
    def test_token_from_plugin_authenticates(self, with_plugin):
        assert nodes_seen_by(connect(with_plugin(f"echo '{credential(token=TOKENS['admin'])}'"))) == 45

    def test_certificate_from_plugin_is_passed_to_tls(self, with_plugin):
        result = credential(clientCertificateData="CERTIFICATE", clientKeyData="KEY")
        with pytest.raises(ClusterError, match="PEM"):  # passed to the TLS library unchanged
            nodes_seen_by(connect(with_plugin(f"echo '{result}'")))

    def test_kubeconfig_token_takes_precedence_over_plugin(self, with_plugin, kubeconfig):
        with_plugin("exit 1")
        data = json.loads(kubeconfig.read_text())
        data["users"][0]["user"]["token"] = TOKENS["admin"]
        kubeconfig.write_text(json.dumps(data))
        assert nodes_seen_by(connect(str(kubeconfig))) == 45

    def test_relative_command_is_resolved_against_kubeconfig_directory(self, with_plugin, tmp_path, monkeypatch):
        path = with_plugin(f"echo '{credential(token=TOKENS['admin'])}'", command="./plugin")
        monkeypatch.chdir("/")
        assert nodes_seen_by(connect(path)) == 45

    def test_plugin_receives_exec_info_args_and_env(self, with_plugin, tmp_path, server):
        path = with_plugin(
            f"echo \"$KUBERNETES_EXEC_INFO\" > info; echo $WHO $1 > given; echo '{credential(token='t')}'",
            args=["login"],
            env=[{"name": "WHO", "value": "jane"}],
            provideClusterInfo=True,
        )
        connect(path)
        info = json.loads((tmp_path / "info").read_text())
        assert (info["apiVersion"], info["kind"]) == (API, "ExecCredential")
        assert info["spec"] == {
            "interactive": False,
            "cluster": {
                "server": server.url,
                "certificate-authority-data": base64.b64encode(CERTIFICATE.read_bytes()).decode(),
            },
        }
        assert (tmp_path / "given").read_text() == "jane login\n"


BAD = [
    pytest.param("echo no session >&2; exit 3", "failed with exit code 3: no session", id="it fails"),
    pytest.param("exit 3", "failed with exit code 3$", id="it fails without a word"),
    pytest.param("echo hello", "returned no credentials: ", id="no JSON"),
    pytest.param("echo '[]'", "returned no credentials: ", id="another JSON"),
    pytest.param(
        "head -c 100000 /dev/zero | tr '\\0' '['",
        "returned no credentials: Expected `object`",
        id="JSON without end",
    ),
    pytest.param(f"echo '{credential()}'", "returned no credentials: status has no token", id="no token"),
    pytest.param(
        f"echo '{credential(clientCertificateData='c')}'",
        "returned no credentials: clientCertificateData and clientKeyData",
        id="no key",
    ),
    pytest.param(
        f"echo '{credential('client.authentication.k8s.io/v1beta1', token='t')}'",
        "returned no credentials: apiVersion client.authentication.k8s.io/v1beta1 is not",
        id="another version",
    ),
]


class TestFailingPlugin:
    @pytest.mark.parametrize(("body", "message"), BAD)
    def test_no_request_is_sent_if_plugin_returns_no_credentials(self, with_plugin, server, body, message):
        with pytest.raises(ClusterError, match=f"credential plugin `.*/plugin` {message}") as caught:
            connect(with_plugin(body, args=["login"]))
        assert "kubectl get nodes" in caught.value.hint
        assert server.seen == []

    def test_missing_plugin_shows_install_hint(self, with_plugin):
        path = with_plugin("", command="no-such-plugin", installHint="brew install no-such-plugin")
        with pytest.raises(ClusterError, match="`no-such-plugin` cannot be run: No such file") as caught:
            connect(path)
        assert caught.value.hint == "brew install no-such-plugin"

    def test_hanging_plugin_is_killed_with_its_children(self, with_plugin, tmp_path, monkeypatch):
        os.mkfifo(tmp_path / "pipe")
        path = with_plugin("sleep 3600 > pipe & wait")
        communicate = subprocess.Popen.communicate
        pipes = []

        def communicate_after_child_starts(process, **options):
            pipes.append((tmp_path / "pipe").open())  # blocks until the child opens the other end
            return communicate(process, **options)

        monkeypatch.setattr(subprocess.Popen, "communicate", communicate_after_child_starts)
        with pytest.raises(ClusterError, match=r"timed out after 0\.01s"):
            connect(path, timeout=0.01)
        with pipes[0] as pipe:
            assert pipe.read() == ""  # blocks while the child lives


def test_plugin_runs_without_the_kubernetes_package(with_plugin, monkeypatch):
    for name in ("kubernetes", "kubernetes.config"):
        monkeypatch.setitem(sys.modules, name, None)
    assert connect(with_plugin(f"echo '{credential(token='t')}'")).context == "admin"


def test_plugin_inherits_environment_variables(with_plugin, monkeypatch):
    monkeypatch.setitem(os.environ, "SESSION", TOKENS["admin"])
    body = f"echo '{credential(token='TOKEN')}' | sed s/TOKEN/$SESSION/"
    assert nodes_seen_by(connect(with_plugin(body))) == 45


@pytest.mark.parametrize(("year", "renewed"), [(2000, True), (2999, False)])
def test_expired_token_is_renewed(with_plugin, tmp_path, year, renewed):
    output = credential(token="t", expirationTimestamp=f"{year}-01-01T00:00:00Z")
    connection = connect(with_plugin(f"touch ran; echo '{output}'"), timeout=float("inf"))
    (tmp_path / "ran").unlink()
    connection.get("/version", {}, NEVER)
    assert (tmp_path / "ran").exists() == renewed


def test_plugin_runs_in_the_current_directory(with_plugin, tmp_path, monkeypatch):
    (directory := tmp_path / "work").mkdir()
    monkeypatch.chdir(directory)
    connect(with_plugin(f"touch ran; echo '{credential(token='t')}'", command="./plugin"))
    assert (directory / "ran").exists()


def test_login_prompt_reaches_the_terminal_if_stdin_is_a_pipe(with_plugin, capfd):
    connect(with_plugin(f"echo enter code 1234 >&2; echo '{credential(token='t')}'"), terminal=True)
    assert capfd.readouterr().err == "enter code 1234\n"


def test_timeout_works_without_process_groups(with_plugin, monkeypatch):
    monkeypatch.delattr(os, "killpg")
    with pytest.raises(ClusterError, match=r"/plugin` timed out after 0.1s$"):
        connect(with_plugin("exec sleep 3600", args=["--secret=hidden"]), timeout=0.1)


@pytest.mark.parametrize(("second_user", "code"), [("admin", 200), ("invalid", 401)])
def test_plugin_runs_once_more_after_a_401(with_plugin, tmp_path, second_user, code):
    stale, fresh = (credential(token=TOKENS[user]) for user in ("invalid", second_user))
    connection = connect(with_plugin(f"if [ -e runs ]; then echo '{fresh}'; else echo '{stale}'; fi; echo x >> runs"))

    assert [connection.get("/version", {}, 5).status for _ in range(2)] == [code, code]
    assert (tmp_path / "runs").read_text().count("x") == 2
