"""Parse one kubeconfig file. Errors name a line or field but never quote content, which may be a credential."""

from __future__ import annotations

import json
import os
from functools import lru_cache
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Struct, field

from kschedctl.errors import ClusterError, Place
from kschedctl.sources.files.encoding import decode_text
from kschedctl.sources.files.overwrite_guard import check_input
from kschedctl.sources.parsing.yaml import InvalidYamlError, read_data


class _Extension(Struct):
    name: str = ""
    extension: Any = None


class ClusterEntry(Struct, rename="kebab"):
    """The address of an API server and how to verify it."""

    server: str = ""
    tls_server_name: str = ""
    insecure_skip_tls_verify: bool = False
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    proxy_url: str = ""
    disable_compression: bool = False
    extensions: tuple[_Extension, ...] = ()


class _Variable(Struct):
    name: str
    value: str = ""


class ExecEntry(Struct, rename="camel"):
    """A credential plugin."""

    command: str = ""
    api_version: str = ""
    args: tuple[str, ...] = ()
    env: tuple[_Variable, ...] = ()
    install_hint: str = ""
    provide_cluster_info: bool = False
    interactive_mode: str = "IfAvailable"


class AuthProviderEntry(Struct):
    """A legacy auth provider, such as `oidc`."""

    name: str = ""
    config: dict[str, str] = field(default_factory=dict)


class UserEntry(Struct, rename="kebab"):
    """A user's credentials and the identity to impersonate."""

    token: str = ""
    token_file: str = field(default="", name="tokenFile")
    username: str = ""
    password: str = ""
    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    exec: ExecEntry | None = None
    auth_provider: AuthProviderEntry | None = None
    as_user: str = field(default="", name="as")
    as_uid: str = ""
    as_groups: tuple[str, ...] = ()
    as_user_extra: dict[str, list[str]] = field(default_factory=dict)


class _Context(Struct):
    cluster: str = ""
    user: str = ""
    namespace: str = ""


class _Named(Struct):
    """An item of `clusters`, `users` or `contexts`; each list sets only its own field."""

    name: str = ""
    cluster: ClusterEntry = field(default_factory=ClusterEntry)
    user: UserEntry = field(default_factory=UserEntry)
    context: _Context = field(default_factory=_Context)


class KubeconfigFile(Struct, rename="kebab"):
    """The contents of a kubeconfig file."""

    current_context: str = ""
    clusters: tuple[_Named, ...] = ()
    users: tuple[_Named, ...] = ()
    contexts: tuple[_Named, ...] = ()


def read_kubeconfig(path: str) -> KubeconfigFile:
    """Read a UTF-8 or UTF-16 kubeconfig and resolve its relative paths against its own directory."""
    try:
        data = _parse_json_or_yaml(decode_text(_read_file(path)))
        config = msgspec.convert(_without_nulls(data) or {}, KubeconfigFile)
    except OSError as error:
        raise _invalid_kubeconfig_error(path, f"cannot read it: {error.strerror}") from None
    except msgspec.ValidationError as error:
        raise _invalid_kubeconfig_error(path, str(error).replace("- at `$.", "at `")) from None
    except InvalidYamlError as error:
        raise _invalid_kubeconfig_error(path, "not valid YAML or JSON", error.line) from None
    except (ValueError, RecursionError):
        raise _invalid_kubeconfig_error(path, "not valid YAML or JSON") from None
    for section in ("clusters", "users", "contexts"):
        seen_names = set()
        for named_entry in getattr(config, section):
            if named_entry.name in seen_names:
                raise _invalid_kubeconfig_error(path, f"duplicate name {named_entry.name!r} in {section}")
            seen_names.add(named_entry.name)
            _resolve_paths(named_entry, os.path.dirname(os.path.abspath(path)))
    return config


def _read_file(path: str) -> bytes:
    check_input(path)
    file = Path(path)
    return _read_pipe(file, file.stat().st_ino) if file.is_fifo() else file.read_bytes()


@lru_cache(maxsize=8)
def _read_pipe(file: Path, inode: int) -> bytes:
    """Keep the content of `--kubeconfig <(...)`, which is loaded for its namespace and again to connect."""
    return file.read_bytes()


def _invalid_kubeconfig_error(path: str, reason: str, line: int | None = None) -> ClusterError:
    return ClusterError(
        f"invalid kubeconfig: {reason}", place=Place(path, line=line), hint="check it with `kubectl config view`"
    )


def _resolve_paths(named_entry: _Named, directory: str) -> None:
    def resolve_path(path: str) -> str:
        resolved_path = path and os.path.normpath(os.path.join(directory, path))
        check_input(resolved_path)
        return resolved_path

    cluster = named_entry.cluster
    user = named_entry.user
    cluster.certificate_authority = resolve_path(cluster.certificate_authority)
    user.client_certificate = resolve_path(user.client_certificate)
    user.client_key = resolve_path(user.client_key)
    user.token_file = resolve_path(user.token_file)
    if user.exec and os.path.dirname(user.exec.command):  # a bare name is looked up on PATH
        user.exec.command = resolve_path(user.exec.command)


def _without_nulls(data: Any) -> Any:
    """For client-go, a field that is null is unset."""
    if isinstance(data, dict):
        return {key: _without_nulls(value) for key, value in data.items() if value is not None}
    if isinstance(data, list):
        return [_without_nulls(item) for item in data]
    return data


def _parse_json_or_yaml(text: str) -> Any:
    try:
        return json.loads(text)  # YAML has no surrogate pairs, and restricts tabs
    except ValueError:
        return next(read_data(text.encode()), None)
