"""Match the URL of a source with the `sourceRepos` of an AppProject, as app_project_types.go does."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from kschedctl.gitops.checkout import Checkout
from kschedctl.gitops.documents import data_of, get, strings_in

_WILDCARDS: Final = {"**": ".*", "*": "[^/]*", "?": "[^/]"}
_SECRET_TYPE: Final = "argocd.argoproj.io/secret-type"
_CREDENTIAL_KEYS: Final = ("password", "tlsClientCertKey")


def permits_repository(patterns: Iterable[str], url: str) -> bool:
    """Follow IsSourcePermitted. A pattern that starts with `!` denies what it matches, and permits all else."""
    is_permitted = False
    for pattern in patterns:
        is_denial = pattern.startswith("!")
        is_match = pattern == "*" or _url_matches(_normalized(pattern.removeprefix("!")), _normalized(url))
        if is_denial and is_match:
            return False
        is_permitted |= is_denial or is_match
    return is_permitted


def credential_urls(checkout: Checkout, url: str) -> list[str]:
    """Return the `url` of each repository Secret that has credentials for a chart repository."""
    urls = []
    for secret in checkout.objects_of_kind("Secret"):
        data = data_of(secret) if _SECRET_TYPE in get(secret, "metadata.labels", {}) else {}
        prefix = data.get("url", "").removeprefix("oci://")
        if prefix and url.removeprefix("oci://").startswith(prefix) and data.keys() & _CREDENTIAL_KEYS:
            urls.append(data["url"])
    return urls


def may_extend_projects(checkout: Checkout) -> bool:
    """Return whether a repository shows global projects or project-scoped repositories, which add to `sourceRepos`."""
    for kind in ("Secret", "SealedSecret", "ExternalSecret", "ConfigMap", "Application", "HelmRelease", "ArgoCD"):
        for obj in checkout.objects_of_kind(kind):
            strings = strings_in(obj)
            if {_SECRET_TYPE, "project"} <= set(strings) or any("globalProjects" in text for text in strings):
                return True
    return False


def _normalized(url: str) -> str:
    """Follow NormalizeGitURL in util/git/git.go."""
    url = url.strip().lower()
    if re.fullmatch(r"[^/:]*@[^@]+", url):
        url = url.replace(":", "/", 1)
    return url.removesuffix(".git").removeprefix("ssh://")


def _url_matches(pattern: str, url: str) -> bool:
    """Match a glob in which only `**` crosses a slash."""
    expression = ""
    for token in re.findall(r"\*\*|\[!?[\w-]+\]|.", pattern):
        is_character_class = token.startswith("[") and token.endswith("]")
        expression += token.replace("!", "^") if is_character_class else _WILDCARDS.get(token, re.escape(token))
    try:
        return re.fullmatch(expression, url) is not None
    except re.error:
        return False  # in Argo CD too, a malformed pattern matches nothing
