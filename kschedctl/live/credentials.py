"""Turn a kubeconfig user into request headers and a client certificate, with kubectl's precedence."""

from __future__ import annotations

import base64
import ssl
import threading
from collections.abc import Callable
from typing import Any, Final
from urllib.parse import quote

import msgspec

from kschedctl.errors import ClusterError
from kschedctl.live.exec_plugin import ExecStatus
from kschedctl.live.kubeconfig_file import AuthProviderEntry, ExecEntry, UserEntry
from kschedctl.live.masking import SecretMask
from kschedctl.live.transport import read_field
from kschedctl.sources.files.encoding import decode_text

_ISSUER_CA: Final = "idp-certificate-authority"


class Credentials:
    """A user's credentials. `key_pair` is the PEM client certificate and key, if any."""

    def __init__(
        self, user: UserEntry, run_plugin: Callable[[ExecEntry], ExecStatus], secret_mask: SecretMask
    ) -> None:
        self._user = user
        self._run_plugin = run_plugin
        self._secret_mask = secret_mask
        self._lock = threading.Lock()
        self._token = user.token
        self._exec_status = ExecStatus()
        self._rejected_headers: set[str] = set()
        self.key_pair = read_field("client-certificate", user.client_certificate, user.client_certificate_data)
        if self.key_pair:
            self.key_pair += b"\n" + read_field("client-key", user.client_key, user.client_key_data)
        if not (user.token or user.token_file or user.username):
            if user.auth_provider:
                self._token = _provider_token(user.auth_provider, secret_mask)
            elif user.exec and not self.key_pair:
                self._exec_status = run_plugin(user.exec)
                self.key_pair = self._exec_status.key_pair
        self.authorization()  # report an unusable token before any request

    def authorization(self) -> str:
        """Return the Authorization header, rereading a token file and renewing an expired plugin token."""
        user = self._user
        with self._lock:
            if user.token_file:
                self._read_token_file()
            elif user.exec and self._exec_status.token and self._exec_status.expired:
                self._exec_status = self._run_plugin(user.exec)
            token = (self._exec_status.token or self._token).strip()
            if not token:
                return self._secret_mask.basic_header(user.username, user.password) if user.username else ""
            self._secret_mask.add(token)
        if not (token.isascii() and token.isprintable()):
            raise ClusterError("the token contains a line break or another invalid character", hint="log in again")
        return f"Bearer {token}"

    def renew(self, rejected_header: str) -> bool:
        """Run the plugin again after a 401, as client-go does, and return whether there is another token to try.

        Parallel requests are rejected together, but the plugin runs once for each token, since it may prompt.
        """
        with self._lock:
            if self._user.exec and self._exec_status.token and rejected_header not in self._rejected_headers:
                self._rejected_headers.add(rejected_header)
                self._exec_status = self._run_plugin(self._user.exec)
        return self.authorization() != rejected_header

    def _read_token_file(self) -> None:
        """Keep the previous token if the file is missing or empty, as it can be during rotation."""
        try:
            token_bytes = read_field("tokenFile", self._user.token_file)
        except ClusterError:
            if self._token:
                return
            raise
        self._token = decode_text(token_bytes, "replace").strip() or self._token
        if not self._token:
            raise ClusterError(f"tokenFile {self._user.token_file} is empty", hint="log in again")


def impersonation_headers(user: UserEntry) -> list[tuple[str, str]]:
    """Return the Impersonate-* headers for the user's `as` fields."""
    headers = [("Impersonate-Uid", user.as_uid)] if user.as_uid else []
    headers += [("Impersonate-Group", group) for group in user.as_groups]
    for key, values in user.as_user_extra.items():
        headers += [(f"Impersonate-Extra-{quote(key, safe='')}", value) for value in values]
    if user.as_user:
        headers.append(("Impersonate-User", user.as_user))
    elif headers:
        raise ClusterError("impersonating a group, UID or extra field requires a user", hint="add --as USER")
    if not all(value.isprintable() for _, value in headers):
        raise ClusterError("an impersonated name contains a control character", hint="check --as and --as-group")
    # The API server expects UTF-8, and http.client encodes header values as Latin-1.
    return [(name, value.encode().decode("latin-1")) for name, value in headers]


def _provider_token(provider: AuthProviderEntry, secret_mask: SecretMask) -> str:
    """Get a legacy auth provider's token from the Kubernetes client, without writing to the kubeconfig."""
    import kubernetes

    kubernetes_library: Any = kubernetes
    for name, value in provider.config.items():
        secret_mask.add_named(name, value)
    configuration = kubernetes_library.client.Configuration()
    if provider.name == "oidc":
        provider = AuthProviderEntry(provider.name, provider.config | {f"{_ISSUER_CA}-data": _issuer_ca(provider)})
    kubeconfig = {
        "contexts": [{"name": "only", "context": {"cluster": "only", "user": "only"}}],
        "clusters": [{"name": "only", "cluster": {}}],
        "users": [{"name": "only", "user": {"auth-provider": msgspec.to_builtins(provider)}}],
    }
    try:
        kubernetes_library.config.load_kube_config_from_dict(kubeconfig, "only", configuration, persist_config=False)
    except Exception as error:  # providers let the exceptions of their HTTP and OAuth libraries escape
        reason = f"failed: {secret_mask.apply_to_log(str(error))}"
    else:
        for header in configuration.api_key.values():
            return str(header).removeprefix("Bearer ")
        reason = "returned no token"
    raise ClusterError(f"auth-provider {provider.name!r} {reason}", hint="log in again")


def _issuer_ca(provider: AuthProviderEntry) -> str:
    """Return an OIDC issuer's CAs as base64, by default the system's. Without them, the client verifies nothing."""
    path = provider.config.get(_ISSUER_CA, "")
    data = provider.config.get(f"{_ISSUER_CA}-data", "")
    if not (path or data):
        import certifi  # the Kubernetes client requires it

        path = ssl.get_default_verify_paths().cafile or certifi.where()
    return base64.b64encode(read_field(_ISSUER_CA, path, data).decode("ascii", "ignore").encode()).decode()
