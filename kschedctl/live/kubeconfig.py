"""Select a context from merged kubeconfig files, following client-go's `ClientConfigLoadingRules`.

The Python client's loader is not used, because it merges files and resolves paths differently from kubectl.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from msgspec import Struct

from kschedctl.errors import ClusterError
from kschedctl.live.kubeconfig_file import ClusterEntry, UserEntry, read_kubeconfig

NO_CLUSTER_HINT = "name a cluster with --kubeconfig FILE or --context NAME"
_DEFAULT_PATH = "~/.kube/config"


class SelectedContext(Struct, frozen=True):
    """A context with its cluster and user. The name is empty for a pod's service account."""

    name: str
    namespace: str
    cluster: ClusterEntry
    user: UserEntry


def default_environment() -> dict[str, str]:
    """Return KUBECONFIG and the proxy variables of the process."""
    from urllib.request import getproxies_environment

    proxies = {f"{scheme}_proxy": url for scheme, url in getproxies_environment().items()}
    return {"KUBECONFIG": os.environ.get("KUBECONFIG", ""), **proxies}


def select_context(
    kubeconfig: str | None, context_name: str | None, environment: Mapping[str, str]
) -> SelectedContext:
    """Return the named or current context, or the pod's service account if no context is defined.

    The first file that sets `current-context` or defines a name wins. Entries are never combined.
    """
    files = [read_kubeconfig(path) for path in _kubeconfig_paths(kubeconfig, environment)]
    contexts = {entry.name: entry.context for file in reversed(files) for entry in file.contexts}
    clusters = {entry.name: entry.cluster for file in reversed(files) for entry in file.clusters}
    users = {entry.name: entry.user for file in reversed(files) for entry in file.users}
    context_name = context_name or next((file.current_context for file in files if file.current_context), "")
    if not (context_name or contexts or kubeconfig):
        return _service_account(environment)
    if context_name not in contexts:
        file_name = f"kubeconfig {kubeconfig}" if kubeconfig else "the kubeconfig"
        raise ClusterError(
            f"context {context_name!r} not found" if context_name else f"{file_name} has no current-context",
            hint=f"use --context with one of {', '.join(sorted(contexts))}" if contexts else NO_CLUSTER_HINT,
        )
    context = contexts[context_name]
    if context.cluster not in clusters:
        raise ClusterError(f"cluster {context.cluster!r} of context {context_name!r} not found", hint=NO_CLUSTER_HINT)
    user = users.get(context.user, UserEntry())
    return SelectedContext(context_name, context.namespace, clusters[context.cluster], user)


def files_of_variable(environment: Mapping[str, str]) -> list[str]:
    """Return the existing files that KUBECONFIG names, unless kubectl reads the same without it."""
    paths = list(dict.fromkeys(_kubeconfig_paths(None, environment)))
    is_default = set(map(os.path.abspath, paths)) == {os.path.abspath(os.path.expanduser(_DEFAULT_PATH))}
    return [] if is_default else paths


def _kubeconfig_paths(kubeconfig: str | None, environment: Mapping[str, str]) -> list[str]:
    search_path = environment.get("KUBECONFIG") or _DEFAULT_PATH
    candidate_paths = [kubeconfig] if kubeconfig else search_path.split(os.pathsep)
    paths = [path for path in map(os.path.expanduser, candidate_paths) if os.path.exists(path)]
    # CI secrets are often passed as content where a path is expected; such a value must not be echoed.
    if not paths and any("\n" in path or "{" in path or len(path) > 255 for path in candidate_paths):
        raise ClusterError("the kubeconfig must be given as a path, not as its content", hint=NO_CLUSTER_HINT)
    if kubeconfig and not paths:
        raise ClusterError(f"kubeconfig {kubeconfig} not found", hint=NO_CLUSTER_HINT)
    return paths


def _service_account(environment: Mapping[str, str]) -> SelectedContext:
    import kubernetes

    kubernetes_library: Any = kubernetes
    configuration = kubernetes_library.client.Configuration()
    try:
        kubernetes_library.config.load_incluster_config(client_configuration=configuration)
    except (kubernetes_library.config.ConfigException, OSError, UnicodeError):
        raise ClusterError("no kubeconfig or in-cluster service account found", hint=NO_CLUSTER_HINT) from None
    token_file = kubernetes_library.config.incluster_config.SERVICE_TOKEN_FILENAME
    namespace = environment.get("POD_NAMESPACE", "")
    with suppress(OSError):
        namespace = namespace or Path(token_file).with_name("namespace").read_text("utf-8").strip()
    cluster = ClusterEntry(server=configuration.host, certificate_authority=configuration.ssl_ca_cert)
    return SelectedContext("", namespace, cluster, UserEntry(token_file=token_file))
