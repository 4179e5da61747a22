"""No failure shows a credential, in a message, a traceback or a snapshot."""

import base64
import json
import traceback
from datetime import UTC, datetime

import pytest

from commands.main import run
from kschedctl.errors import ClusterError
from kschedctl.live import TakeOptions, connect, take_snapshot
from tests.support.live.clock import NEVER
from tests.support.live.proxy import closed_port, proxy_to
from tests.support.live.server import CERTIFICATE, TOKENS, Reply, status

SECRET = "MARKED-s3cr3t-0123456789"
BASIC = base64.b64encode(f"jane:{SECRET}".encode()).decode()
API = "client.authentication.k8s.io/v1"


@pytest.fixture
def fails(capfd, tmp_path, monkeypatch, retry_clock):
    """Check that the library and the command line fail with a message, and without the secret."""
    monkeypatch.delenv("KSCHEDCTL_CLUSTER", raising=False)

    def check(path, message):
        with pytest.raises(ClusterError) as caught:
            take_snapshot(connect(path), datetime(2026, 3, 1, tzinfo=UTC), TakeOptions(workers=1))
        with pytest.raises(SystemExit, match="2"):
            run(["explain", "--kubeconfig", path, "--debug", "-v"])
        printed = "".join(capfd.readouterr())
        assert message in printed
        for text in (printed, "".join(traceback.format_exception(caught.value))):
            assert not any(part in text for part in ("MARKED", "s3cr3t", BASIC, "internal error")), text

    return check


def plugin(script, *args, **settings):
    return {"exec": {"apiVersion": API, "command": "sh", "args": ["-c", script, "sh", *args], **settings}}


def prints(**fields):
    return f"printf %s '{json.dumps({'apiVersion': API, 'status': fields})}'"


@pytest.mark.parametrize("value", ['"{}', "{}: x", "*{}", "!{} x", "!!int {}", "!!bool {}", "[{}]", "{}\0"])
def test_malformed_kubeconfig_error_does_not_leak_token(tmp_path, fails, value):
    path = tmp_path / "config"
    path.write_text(f"users:\n- name: a\n  user:\n    token: {value.format(SECRET)}\n")
    fails(str(path), str(path))


def test_kubeconfig_content_passed_as_path_is_not_echoed(fails):
    fails(f"users:\n- user:\n    token: {SECRET}", "not as its content")


USERS = [
    ({"token": f"{SECRET}\n{SECRET}"}, "invalid character"),
    ({"token": f"{SECRET}✓"}, "invalid character"),
    ({"tokenFile": SECRET}, "cannot read the kubeconfig's tokenFile"),
    ({"client-certificate": str(CERTIFICATE), "client-key": SECRET}, "client-key: No such file"),
    ({"client-certificate": str(CERTIFICATE), "client-key-data": SECRET}, "not valid base64"),
    ({"client-certificate-data": BASIC, "client-key-data": BASIC}, "PEM pair"),
    ({"auth-provider": {"name": "oidc", "config": {"id-token": SECRET}}}, "returned no token"),
    ({"auth-provider": {"name": "oidc", "config": {"refresh-token": SECRET}}}, "failed"),
    (plugin("", SECRET, command="./absent"), "cannot be run"),
    (plugin("", args=SECRET), "Expected `array`"),
    (plugin('echo "$2"', "--token", SECRET), "returned no credentials"),
    (plugin("", f"{SECRET}\0"), "invalid character"),
    (plugin("", SECRET, interactiveMode="Always"), "requires a terminal"),
    (plugin('echo "$@" >&2; exit 1', f"--oidc-client-secret={SECRET}"), "secret=***"),
    (plugin('echo "$@" >&2; exit 1', "--password", SECRET), "--password ***"),
    (plugin("echo $API_KEY >&2; exit 1", env=[{"name": "API_KEY", "value": SECRET}]), "1: ***"),
    (plugin(f"echo Bearer {SECRET} >&2; exit 1"), "Bearer ***"),
    (plugin(f"{prints(token=SECRET)}; echo {SECRET} >&2; exit 1"), "1: ***"),
    (plugin(f"{prints(token=SECRET)} >&2; exit 1"), "***"),
    (plugin(f"echo {SECRET}"), "returned no credentials"),
    (plugin(prints(token=[SECRET])), "returned no credentials"),
    (plugin(prints(token=f"a\n{SECRET}")), "invalid character"),
    (plugin(prints(clientCertificateData=SECRET, clientKeyData=SECRET)), "PEM pair"),
]


@pytest.mark.parametrize(("user", "message"), USERS)
def test_invalid_credentials_are_not_leaked_in_errors(configure, fails, server, user, message):
    fails(configure(user), message)
    assert not server.seen


@pytest.mark.parametrize("field", ["server", "proxy-url"])
@pytest.mark.parametrize(
    ("url", "message"),
    [
        ("https://jane:{}@{}", "connection refused"),
        ("socks5://jane:{}@{}", "error: "),
        ("ftp://jane:{}@{}", "not a valid"),
        ("https://jane:{}/x@{}", "not a valid"),
        ("https://jane:1/{}@{}", "not a valid"),
        ("https://jane:{}@[{}", "not a valid"),
    ],
)
def test_password_in_server_or_proxy_url_is_not_leaked(configure, fails, field, url, message):
    with closed_port() as address:
        fails(configure(cluster={field: url.format(SECRET, address)}), message)


@pytest.mark.parametrize(("scheme", "message"), [("http", "407"), ("socks5", "authentication failed")])
def test_rejected_proxy_password_is_not_leaked(configure, fails, server, scheme, message):
    with proxy_to(server, scheme, deny=True) as (address, _):
        fails(configure(cluster={"proxy-url": f"{scheme}://jane:{SECRET}@{address}"}), message)


@pytest.mark.parametrize("code", [200, 302, 400, 401, 403, 503])
def test_token_echoed_by_server_is_not_leaked(configure, fails, server, code):
    for path in ("/api/v1/pods", "/api/v1/namespaces/default/pods", "/api/v1/nodes"):
        server.always(path, Reply(code, {"message": f"bad token {SECRET}"}))
    fails(configure({"token": SECRET}), str(code))


def test_rotated_token_is_sent_and_masked(configure, server, tmp_path):
    (tmp_path / "token").write_text("first")
    connection = connect(configure({"tokenFile": "token"}))
    (tmp_path / "token").write_text(SECRET)
    server.always("/version", status(401, "Unauthorized", f"rejected {SECRET}"))

    assert b"rejected ***" in connection.get("/version", {}, NEVER).body
    assert server.seen[-1].headers["authorization"] == f"Bearer {SECRET}"


def test_invalid_rotated_token_is_in_no_traceback(configure, tmp_path):
    (tmp_path / "token").write_text("first")
    connection = connect(configure({"tokenFile": "token"}))
    (tmp_path / "token").write_text(f"{SECRET}\n{SECRET}")

    with pytest.raises(ClusterError, match="invalid character") as caught:
        connection.get("/version", {}, NEVER)
    assert SECRET not in "".join(traceback.format_exception(caught.value))


def test_tls_error_does_not_leak_token(configure, fails):
    fails(configure({"token": SECRET}, {"certificate-authority": None}), "TLS handshake failed")


def test_authorization_header_in_library_error_is_masked(configure, fails, monkeypatch):
    def reject(*args, headers, **kwargs):
        raise ValueError(headers["Authorization"])

    monkeypatch.setattr("urllib3.PoolManager.request", reject)
    fails(configure({"username": "jane", "password": SECRET}), "Basic ***")


def test_snapshot_header_contains_no_credentials(configure, server):
    server.always("/api/v1/services", status(403, "Forbidden", f"denied for {TOKENS['admin']}"))
    path = configure(cluster={"server": server.url.replace("//", f"//jane:{SECRET}@")})
    header = repr(take_snapshot(connect(path), datetime(2026, 3, 1, tzinfo=UTC)).header)
    assert "denied for ***" in header
    assert SECRET not in header
