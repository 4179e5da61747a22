"""Kubeconfig merging, credentials and proxies follow kubectl."""

import base64
import json
import os
import ssl
from urllib.parse import urlsplit

import pytest
import yaml

from kschedctl.errors import ClusterError
from kschedctl.live import connect
from kschedctl.live.addresses import proxy_for
from tests.support.live.clock import NEVER
from tests.support.live.proxy import proxy_to
from tests.support.live.server import CERTIFICATE, DATA

KEY = DATA / "server-key.pem"
API = "client.authentication.k8s.io/v1"
JWT = "e30.e30.c2ln"


@pytest.fixture
def headers(server):
    def send(connection):
        connection.get("/version", {}, NEVER)
        return server.seen[-1].headers

    return send


def merged(*paths):
    return connect(environment={"KUBECONFIG": os.pathsep.join(map(str, paths))})


def test_first_file_wins_when_merging_kubeconfigs(kubeconfig, tmp_path, headers):
    other = tmp_path / "other"
    empty = tmp_path / "empty"
    other.write_text("current-context: viewer\nclusters: null\nusers: [{name: viewer, user: {as: jane}}]")
    empty.touch()
    assert merged(empty, "", tmp_path / "absent", kubeconfig, other).context == "admin"
    sent = headers(merged(other, kubeconfig))
    assert (sent["impersonate-user"], sent.get("authorization")) == ("jane", None)
    other.write_text('current-context: ""')
    assert merged(other, kubeconfig, other).context == "admin"


def test_empty_kubeconfig_variable_falls_back_to_home_directory(kubeconfig, tmp_path, monkeypatch):
    (tmp_path / ".kube").mkdir()
    kubeconfig.rename(tmp_path / ".kube/config")
    monkeypatch.setenv("HOME", str(tmp_path))
    assert merged("").context == "admin"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
@pytest.mark.parametrize("dump", [yaml.safe_dump, lambda data: json.dumps(data, indent="\t")])
def test_kubeconfig_with_bom_utf16_or_crlf_is_read(kubeconfig, encoding, dump):
    kubeconfig.write_text("\ufeff" + dump(json.loads(kubeconfig.read_text())), encoding, newline="\r\n")
    assert connect(str(kubeconfig)).context == "admin"


def test_token_file_is_relative_trimmed_and_reread(kubeconfig, tmp_path, headers):
    (directory := tmp_path / "users").mkdir()
    (directory / "config").write_text("users: [{name: admin, user: {token: stale, tokenFile: token}}]")
    connection = merged(directory / "config", kubeconfig)
    for content, token in (("first\n", "first"), (" second\r\n", "second"), ("", "second")):
        (directory / "token").write_text(content)
        assert headers(connection)["authorization"] == f"Bearer {token}"


@pytest.mark.parametrize(
    ("user", "expected"),
    [
        ({"username": "a", "password": "b"}, "Basic YTpi"),
        ({"auth-provider": {"name": "oidc", "config": {"id-token": JWT}}}, f"Bearer {JWT}"),
        ({}, None),
    ],
)
def test_basic_auth_and_oidc_set_authorization_header(configure, headers, user, expected):
    assert headers(connect(configure(user))).get("authorization") == expected


@pytest.mark.parametrize("source", ["file", "data", "plugin"])
def test_client_certificate_and_token_are_both_sent(configure, server, headers, source):
    server.tls.verify_mode = ssl.CERT_REQUIRED
    server.tls.load_verify_locations(CERTIFICATE)
    files = {"client-certificate": CERTIFICATE, "client-key": KEY}
    status = {
        "token": "t",
        "clientCertificateData": CERTIFICATE.read_text(),
        "clientKeyData": KEY.read_text(),
    }
    output = json.dumps({"apiVersion": API, "status": status})
    users = {
        "file": {"token": "t"} | {name: str(path) for name, path in files.items()},
        "data": {"token": "t"} | {f"{n}-data": base64.encodebytes(p.read_bytes()).decode() for n, p in files.items()},
        "plugin": {"exec": {"apiVersion": API, "command": "printf", "args": ["%s", output], "env": None}},
    }
    assert headers(connect(configure(users[source])))["authorization"] == "Bearer t"


def test_tls_server_name_is_verified(configure, headers):
    with pytest.raises(ClusterError, match="TLS handshake failed"):
        headers(connect(configure(cluster={"tls-server-name": "other.test"})))


def test_server_path_prefix_is_kept(configure, server, headers):
    headers(connect(configure(cluster={"server": f"{server.url}/k8s/clusters/c-1/"})))
    assert server.seen[0].path == "/k8s/clusters/c-1/version"


def test_credentials_are_not_loaded_for_plain_http(configure, server):
    url = server.url.replace("https", "http")
    assert connect(configure({"tokenFile": "absent"}, {"server": url})).server == url


def test_flags_override_kubeconfig_impersonation(configure, headers):
    path = configure({"as": "jane", "as-uid": "7", "as-groups": ["dev"], "as-user-extra": {"a.io/b": ["c"]}})
    names = ("user", "uid", "group", "extra-a.io%2fb")
    sent = headers(connect(path))
    assert [sent[f"impersonate-{name}"] for name in names] == ["jane", "7", "dev", "c"]
    sent = headers(connect(path, as_user="joe", as_groups=("ops",)))
    assert [sent[f"impersonate-{name}"] for name in names] == ["joe", "7", "ops", "c"]
    with pytest.raises(ClusterError, match="requires a user"):
        connect(configure({}), as_groups=("ops",))


@pytest.mark.parametrize("scheme", ["http", "https", "socks5"])
def test_proxy_url_with_password_overrides_no_proxy(configure, server, headers, scheme):
    with proxy_to(server, scheme) as (address, received):
        path = configure(cluster={"proxy-url": f"{scheme}://jane:p%40ss@{address}"})
        assert "proxy-authorization" not in headers(connect(path, environment={"NO_PROXY": "*"}))
    assert (b"p@ss" if scheme == "socks5" else base64.b64encode(b"jane:p@ss")) in received


@pytest.mark.parametrize(
    ("host", "no_proxy", "direct"),
    [
        ("127.0.0.2:6443", "", True),
        ("[::1]", "", True),
        ("localhost", "", True),
        ("api.test", "", False),
        ("api.test", "*", True),
        ("api.test", "other, API.test", True),
        ("eu.api.test", "api.test", True),
        ("myapi.test", "api.test", False),
        ("api.test", ".api.test", False),
        ("eu.api.test", "*.api.test", True),
        ("api.test", "api.test:443", True),
        ("api.test:6443", "api.test:443", False),
        ("192.0.2.7", "192.0.2.0/24", True),
        ("192.0.2.7", "2.7,192.0.2.70", False),
        ("[2001:db8::1]", "[2001:db8::1]:443", True),
    ],
)
def test_no_proxy_matches_hosts_domains_ports_and_cidrs(host, no_proxy, direct):
    environment = {"HTTPS_PROXY": "upper:3128", "https_proxy": "lower", "no_proxy": no_proxy}
    proxy = proxy_for(urlsplit(f"https://{host}"), "", environment)
    assert (proxy and proxy.geturl()) == (None if direct else "http://upper:3128")
