"""Build the TLS context and connection pool for an API server."""

from __future__ import annotations

import base64
import ssl
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import SplitResult, unquote

from kschedctl.errors import ClusterError
from kschedctl.live.addresses import without_credentials
from kschedctl.live.kubeconfig_file import ClusterEntry
from kschedctl.live.masking import SecretMask

if TYPE_CHECKING:
    from urllib3 import PoolManager

_MAX_IDLE_CONNECTIONS: Final = 16


def read_field(field_name: str, path: str, base64_data: str = "") -> bytes:
    """Read a kubeconfig field that is a file path or, as `NAME-data`, base64.

    Errors omit the path, because users sometimes paste the secret itself into the path field.
    """
    try:
        return Path(path).read_bytes() if path and not base64_data else base64.b64decode(base64_data)
    except OSError as error:
        reason = f"cannot read the kubeconfig's {field_name}: {error.strerror}"
        raise ClusterError(reason, hint="check the path, which is relative to the kubeconfig file") from None
    except ValueError:
        reason = f"{field_name}-data is not valid base64" if base64_data else f"{field_name} is not a valid path"
        raise ClusterError(reason, hint="correct the kubeconfig") from None


def certificate_authority(cluster: ClusterEntry) -> bytes:
    """Return the cluster's CA certificates as PEM; empty if it has none."""
    return read_field("certificate-authority", cluster.certificate_authority, cluster.certificate_authority_data)


def tls_context(cluster: ClusterEntry, key_pair: bytes = b"") -> ssl.SSLContext:
    """Trust the cluster's CA, or else the system's, and present the PEM client certificate and key if given."""
    # Unlike create_default_context in Python 3.13, Go accepts CAs that lack some X.509 extensions.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if cluster.insecure_skip_tls_verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    elif cluster.certificate_authority or cluster.certificate_authority_data:
        try:
            context.load_verify_locations(cadata=certificate_authority(cluster).decode("ascii", "ignore"))
        except (ssl.SSLError, ValueError):
            raise ClusterError(
                "certificate-authority is not a PEM certificate", hint="correct the kubeconfig"
            ) from None
    else:
        context.load_default_certs()
    if key_pair:
        _load_key_pair(context, key_pair)
    return context


def _load_key_pair(context: ssl.SSLContext, key_pair: bytes) -> None:
    # The ssl module loads keys only from files. The directory is private and removed immediately.
    with TemporaryDirectory(prefix="kschedctl-") as directory:
        path = Path(directory, "client.pem")
        path.write_bytes(key_pair)
        try:
            context.load_cert_chain(path, password="")
        except ssl.SSLError:
            reason = "the client certificate and key are not a matching, unencrypted PEM pair"
            raise ClusterError(reason, hint="log in again") from None


def connection_pool(
    cluster: ClusterEntry, tls: ssl.SSLContext | None, proxy: SplitResult | None, secret_mask: SecretMask
) -> PoolManager:
    """Return a pool that connects directly or through an HTTP, HTTPS or SOCKS5 proxy."""
    import urllib3

    pool_settings: dict[str, Any] = {"maxsize": _MAX_IDLE_CONNECTIONS}
    if tls is not None:
        pool_settings.update(
            ssl_context=tls, cert_reqs=tls.verify_mode, server_hostname=cluster.tls_server_name or None
        )
    if cluster.insecure_skip_tls_verify:  # requested by the kubeconfig; kubectl does not warn either
        urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    if proxy is None:
        return urllib3.PoolManager(**pool_settings)
    username = unquote(proxy.username or "")
    password = unquote(proxy.password or "")
    secret_mask.add(password)
    if proxy.scheme.startswith("socks"):
        from urllib3.contrib.socks import SOCKSProxyManager

        # Go always lets the proxy resolve host names, which urllib3 calls socks5h.
        url = without_credentials(proxy._replace(scheme="socks5h"))
        return SOCKSProxyManager(url, username or None, password or None, **pool_settings)
    if username or password:
        pool_settings["proxy_headers"] = {"Proxy-Authorization": secret_mask.basic_header(username, password)}
    if proxy.scheme == "https":
        pool_settings["proxy_ssl_context"] = proxy_tls = tls_context(cluster)
        proxy_tls.load_default_certs()
    return urllib3.ProxyManager(without_credentials(proxy), **pool_settings)
