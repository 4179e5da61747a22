"""Extenders over HTTP(S), against a loopback server."""

import base64
import pickle
import socket
from pathlib import Path

import pytest

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.extenders.http import _seconds_left as real_time_left
from kschedctl.control_plane.scheduler.extenders.http import extender_hosts
from tests.support.builders import column, decide, feasible, node, pod, session
from tests.support.extender_server import NO_RESPONSE, TLS
from tests.support.extenders import extender, names, with_extenders

NODES = [node("n1"), node("n2")]


@pytest.fixture
def decision_of(transport):
    def decided(url, **fields):
        loaded = session(NODES, config=with_extenders(extender(url, **fields)), transport=transport)
        return decide(loaded, pod("a", cpu="1"))

    return decided


def test_http_extender_filters_and_scores_over_one_connection(server, decision_of):
    server.answers = {"filter": names("n2", "n1"), "prioritize": [{"Host": "n2", "Score": 3}]}
    decision = decision_of(f"{server.url}/", weight=2)
    assert (decision.selected_node, column(decision, f"{server.url}/", "weighted")) == (
        "n2",
        {"n1": 0, "n2": 60},
    )
    [(_, request), _] = server.requests
    assert (request["NodeNames"], request["Nodes"]) == (["n1", "n2"], None)
    assert request["Pod"]["spec"]["containers"][0]["resources"]["requests"] == {"cpu": "1"}
    assert server.connections == 1, "the connection is used again"


def test_full_node_objects_are_sent_if_not_node_cache_capable(server, decision_of):
    server.answers = {"filter": lambda body: {"Nodes": body["Nodes"]}, "prioritize": []}
    assert feasible(decision_of(server.url, nodeCacheCapable=False)) == ["n1", "n2"]
    [item, _] = server.requests[0][1]["Nodes"]["items"]
    assert (item["metadata"]["name"], item["status"]["allocatable"]["cpu"]) == ("n1", "4")


def test_closed_connection_is_reopened(server, transport):
    server.answers = {"filter": names("n1", "n2"), "prioritize": []}
    loaded = session(NODES, config=with_extenders(extender(server.url)), transport=transport)
    decide(loaded, pod("a"))
    for connection in transport._connections.values():
        connection._http_connection.sock.shutdown(socket.SHUT_RDWR)
    assert decide(loaded, pod("b")).outcome is Outcome.SCHEDULED
    assert server.connections == 2


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        pytest.param((500, b"oops"), "failed filter with extender at URL URL/filter, code 500", id="code"),
        pytest.param((302, b""), "failed filter with extender at URL URL/filter, code 302", id="redirect"),
        pytest.param(b"<html>", "invalid character '<' in the reply: Expecting value", id="rubbish"),
        pytest.param(b"", "EOF", id="nothing"),
        pytest.param(
            NO_RESPONSE,
            'Post "URL/filter": context deadline exceeded (Client.Timeout exceeded while awaiting headers)',
            id="timeout",
        ),
        pytest.param(
            names("n9"),
            'extender "URL" claims a filtered node "n9" which is not found in the input node list',
            id="another node",
        ),
    ],
)
def test_http_error_timeout_or_bad_response_fails_the_cycle(server, answer, message, decision_of, monkeypatch):
    monkeypatch.setattr("kschedctl.control_plane.scheduler.extenders.http._seconds_left", real_time_left)
    server.answers = {"filter": answer}
    decision = decision_of(server.url, httpTimeout="50ms" if answer is NO_RESPONSE else "1h")
    assert (decision.outcome, decision.message) == (
        Outcome.ERROR,
        message.replace("URL/", f"{server.url}/").replace('"URL"', f'"{server.url}"'),
    )


def test_unreachable_extender_reports_connection_refused(server, decision_of):
    server.close()
    message = f'Post "{server.url}/filter": connect: connection refused'
    assert decision_of(server.url).message == message


@pytest.mark.parametrize("url", ["ftp://x/y", "nowhere"])
def test_non_http_url_reports_unsupported_protocol_scheme(url, decision_of):
    assert "unsupported protocol scheme" in decision_of(url).message


def inline(name):
    return base64.b64encode((TLS / name).read_bytes()).decode()


@pytest.mark.parametrize(
    "tls",
    [
        pytest.param(
            {
                "caFile": str(TLS / "ca.pem"),
                "certFile": str(TLS / "client.pem"),
                "keyFile": str(TLS / "client.key"),
            },
            id="files",
        ),
        pytest.param(
            {"caData": inline("ca.pem"), "certData": inline("client.pem"), "keyData": inline("client.key")},
            id="inline",
        ),
    ],
)
def test_tls_works_with_certificate_files_or_inline_data(tls_server, tls, decision_of):
    tls_server.answers = {"filter": names("n2"), "prioritize": []}
    decision = decision_of(tls_server.url, enableHTTPS=True, tlsConfig=tls | {"serverName": "extender.test"})
    assert feasible(decision) == ["n2"]


@pytest.mark.parametrize(
    ("fields", "works"),
    [
        pytest.param({"tlsConfig": {"insecure": True}}, True, id="insecure"),
        pytest.param({"enableHTTPS": True}, True, id="HTTPS without a CA verifies nothing"),
        pytest.param({}, False, id="a CA that nobody knows"),
        pytest.param({"tlsConfig": {"caFile": str(TLS / "ca.pem")}}, False, id="another name"),
        pytest.param({"tlsConfig": {"caFile": str(TLS / "nowhere.pem")}}, False, id="no such file"),
    ],
)
def test_tls_fails_on_unverified_server_or_missing_client_certificate(tls_server, fields, works, decision_of):
    tls_server.answers = {"filter": names("n2"), "prioritize": []}
    decision = decision_of(tls_server.url, **fields)
    if tls_server.asks_for_certificate or not works:
        assert decision.outcome is Outcome.ERROR
        assert decision.message.startswith(f'Post "{tls_server.url}/filter": ')
    else:
        assert feasible(decision) == ["n2"]


def test_pickled_transport_drops_its_open_connections(server, transport):
    server.answers = {"filter": names("n1"), "prioritize": []}
    decide(session(NODES, config=with_extenders(extender(server.url)), transport=transport), pod("a"))
    assert pickle.loads(pickle.dumps(transport))._connections == {}


def test_extenders_on_the_same_host_list_it_once():
    loaded = session([], config=with_extenders(*(extender(f"http://h:1/{path}") for path in "ab"))).scheduler
    assert extender_hosts(loaded.configuration.extenders) == ["h:1"]


def test_tls_fixture_files_exist():
    assert {path.name for path in Path(TLS).iterdir()} == {
        "ca.pem", "client.key", "client.pem", "server.key", "server.pem",
    }  # fmt: skip
