"""Released functions that configured the Kubernetes client."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Mapping
from typing import Any

import msgspec

from kschedctl.errors import ClusterError
from kschedctl.live.credentials import Credentials, configure_client
from kschedctl.live.exec_plugin import ExecRunner
from kschedctl.live.kubeconfig import default_environment, select_context
from kschedctl.live.kubeconfig_file import ClusterEntry, ExecEntry
from kschedctl.live.masking import SecretMask
from kschedctl.live.transport import certificate_authority


def load_configuration(
    configuration: Any, kubeconfig: str | None, context: str | None, seconds: float, *, interactive: bool
) -> str:
    """Fill a `kubernetes.client.Configuration` and return the context name, which is empty in a pod."""
    selected = select_context(kubeconfig, context, default_environment())
    plugins = ExecRunner(selected.cluster, SecretMask(), seconds, interactive, interactive)
    credentials = Credentials(selected.user, plugins.run, plugins.mask)
    certificate_authority(selected.cluster)  # the client's own error would quote the field
    cluster = {key: value for key, value in msgspec.to_builtins(selected.cluster).items() if value}
    pem = credentials.key_pair
    configure_client(configuration, cluster, _certificate_entry(pem, pem) if pem else {})

    def refresh(target: Any) -> None:
        if header := credentials.authorization():  # the key depends on the client's version
            target.api_key.update(authorization=header, BearerToken=header)

    refresh(configuration)
    configuration.refresh_api_key_hook = refresh
    return selected.name


def credentials_of(
    settings: Mapping[str, Any],
    cluster: Mapping[str, Any],
    directory: str,
    seconds: float,
    *,
    interactive: bool = False,
) -> dict[str, str]:
    """Run a credential plugin in `directory` and return its result as kubeconfig user fields."""
    try:
        plugin = msgspec.convert({k: v for k, v in settings.items() if v}, ExecEntry)
        entry = msgspec.convert({k: v for k, v in cluster.items() if v and k != "certificate-authority"}, ClusterEntry)
    except msgspec.ValidationError as error:
        raise ClusterError(f"invalid exec or cluster entry: {error}", hint="correct the kubeconfig") from None
    status = ExecRunner(entry, SecretMask(), seconds, interactive, interactive, directory).run(plugin)
    if status.token:
        return {"token": status.token}
    return _certificate_entry(str(status.client_certificate_data).encode(), str(status.client_key_data).encode())


def _certificate_entry(certificate: bytes, key: bytes) -> dict[str, str]:
    return {"client-certificate-data": b64encode(certificate).decode(), "client-key-data": b64encode(key).decode()}
