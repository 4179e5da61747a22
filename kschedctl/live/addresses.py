"""Server and proxy URLs. Proxy selection follows Go's `http.ProxyFromEnvironment`."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from ipaddress import ip_address, ip_network
from typing import Final
from urllib.parse import SplitResult, urlsplit

from kschedctl.errors import ClusterError

_PROXY_SCHEMES: Final = ("http", "https", "socks5", "socks5h")


def parse_url(url_text: str, setting_name: str, schemes: tuple[str, ...]) -> SplitResult:
    """Parse a URL whose default scheme is `schemes[0]`. Errors omit the URL, which may contain a password."""
    from urllib3 import util

    with suppress(ValueError):
        url = urlsplit(url_text if "://" in url_text else f"{schemes[0]}://{url_text}")
        util.parse_url(url.geturl())  # stricter about host names
        # An @ after the host means that an unescaped password was parsed as host, port and path.
        if url.scheme in schemes and url.hostname and url.port != 0 and "@" not in "".join(url[2:]):
            return url
    raise ClusterError(
        f"{setting_name} is not a valid {' or '.join(schemes)} URL",
        hint="use SCHEME://HOST:PORT and percent-encode any password",
    )


def without_credentials(url: SplitResult) -> str:
    """Return the URL without user information, query or trailing slash."""
    return f"{url.scheme}://{url.netloc.rpartition('@')[2]}{url.path.rstrip('/')}"


def proxy_for(server: SplitResult, proxy_url: str, environment: Mapping[str, str]) -> SplitResult | None:
    """Return the proxy for a server. The kubeconfig's `proxy-url` overrides all variables, even NO_PROXY."""
    if proxy_url:
        return parse_url(proxy_url, "proxy-url", _PROXY_SCHEMES)
    proxy_variable = f"{server.scheme.upper()}_PROXY"
    proxy = environment.get(proxy_variable) or environment.get(proxy_variable.lower(), "")
    no_proxy = environment.get("NO_PROXY") or environment.get("no_proxy", "")
    host = server.hostname or ""
    port = server.port or (443 if server.scheme == "https" else 80)
    bypassed = ["127.0.0.0/8", "::1", *no_proxy.lower().split(",")]
    if not proxy or host == "localhost" or any(_matches_no_proxy(entry.strip(), host, port) for entry in bypassed):
        return None
    return parse_url(proxy, proxy_variable, _PROXY_SCHEMES)


def _matches_no_proxy(no_proxy_entry: str, host: str, port: int) -> bool:
    """Match one NO_PROXY entry: `*`, a CIDR block, or an address or domain with an optional port."""
    if no_proxy_entry == "*":
        return True
    if no_proxy_entry.count(":") == 1 or "]:" in no_proxy_entry:
        no_proxy_entry, _, entry_port = no_proxy_entry.rpartition(":")
        if entry_port not in ("", str(port)):
            return False
    try:
        address = ip_address(host)
    except ValueError:
        if no_proxy_entry.startswith((".", "*.")):  # subdomains only
            return host.endswith(no_proxy_entry.removeprefix("*"))
        return bool(no_proxy_entry) and f".{host}".endswith(f".{no_proxy_entry}")
    try:
        return address in ip_network(no_proxy_entry.strip("[]"), strict=False)
    except ValueError:
        return False
