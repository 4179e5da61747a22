"""Fixtures for local extender servers and their transport."""

import ssl

import pytest

from kschedctl.control_plane.scheduler.extenders.http import HttpTransport
from tests.support.extender_server import TLS, Server


@pytest.fixture
def server():
    made = Server()
    yield made
    made.close()


@pytest.fixture(params=[ssl.CERT_NONE, ssl.CERT_REQUIRED], ids=["no client certificate", "client certificate"])
def tls_server(request):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(TLS / "server.pem", TLS / "server.key")
    context.load_verify_locations(TLS / "ca.pem")
    context.verify_mode = request.param
    made = Server(context)
    made.asks_for_certificate = request.param == ssl.CERT_REQUIRED
    yield made
    made.close()


@pytest.fixture
def transport():
    made = HttpTransport()
    yield made
    made.close()
