"""An OIDC issuer is verified before it can name the address that receives the refresh token."""

import base64

import pytest

from kschedctl.errors import ClusterError
from kschedctl.live import connect
from tests.support.live.server import CERTIFICATE, status

DISCOVERY = "/.well-known/openid-configuration"
EXPIRED = ".".join(base64.urlsafe_b64encode(part).decode().rstrip("=") for part in (b"{}", b'{"exp":1}', b"s"))


@pytest.mark.parametrize(
    ("config", "is_system_ca", "is_trusted"),
    [
        ({}, False, False),
        ({"idp-certificate-authority": ""}, False, False),
        ({}, True, True),
        ({"idp-certificate-authority": str(CERTIFICATE)}, False, True),
    ],
)
def test_issuer_gets_a_request_only_if_it_is_trusted(configure, server, monkeypatch, config, is_system_ca, is_trusted):
    if is_system_ca:
        monkeypatch.setenv("SSL_CERT_FILE", str(CERTIFICATE))
    server.always(DISCOVERY, status(404, "NotFound", "no issuer"))
    provider = {"name": "oidc", "config": {"id-token": EXPIRED, "idp-issuer-url": server.url} | config}
    kubeconfig = configure({"auth-provider": provider})
    if is_trusted:
        connect(kubeconfig)
    else:
        with pytest.raises(ClusterError, match="CERTIFICATE_VERIFY_FAILED"):
            connect(kubeconfig)
    assert len(server.seen) == is_trusted
