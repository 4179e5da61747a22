"""The files of a troubleshoot.sh support bundle that are not plain Kubernetes objects."""

from __future__ import annotations

from typing import Final

import msgspec

from kschedctl.objects.kinds import Kind
from kschedctl.sources.files.content import Input
from kschedctl.sources.parsing.json import ListEnvelope

VERSION_FILE: Final = "cluster-info/cluster_version.json"
ERRORS_SUFFIX: Final = "-errors.json"
_UNREADABLE: Final = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)


class _ClusterVersion(msgspec.Struct):
    string: str = ""


def server_version(source: Input) -> str:
    """Return the API server version recorded in `VERSION_FILE`, or an empty string."""
    try:
        return msgspec.json.decode(memoryview(source.read()), type=_ClusterVersion).string
    except _UNREADABLE:
        return ""


def reports_errors(source: Input) -> bool:
    """Return whether an errors file is nonempty; some releases write one even on success."""
    return bytes(source.read()).strip() not in (b"", b"null", b"[]", b"{}")


def yaml_with_kind(source: Input) -> Input:
    """Wrap a bare YAML sequence of custom resources in a List. Line numbers increase by one."""
    content = bytes(source.read())
    is_bare = content.startswith((b"- ", b"[]"))
    items = b"items:" + (b" " if content.startswith(b"[") else b"\n") + content
    return Input.from_bytes(source.name, items + b"\napiVersion: v1\nkind: List\n") if is_bare else source


def with_kind(source: Input, kind: Kind) -> Input:
    """Wrap a bare array, or an object or list without `kind`, in a typed list. Line numbers are unchanged."""
    content = bytes(source.read())
    list_header_json = f'{{"apiVersion":"{kind.api_versions[0]}","kind":"{kind.kind}List",'.encode()
    if content.lstrip().startswith((b"[", b"null")):
        return Input.from_bytes(source.name, list_header_json + b'"items":' + content + b"}")
    try:
        envelope = msgspec.json.decode(content, type=ListEnvelope)
    except _UNREADABLE:
        return source  # the loader reports the error with its line
    if envelope.kind:
        return source
    if b'"items"' in content:
        return Input.from_bytes(source.name, content.replace(b"{", list_header_json, 1))
    return Input.from_bytes(source.name, list_header_json + b'"items":[' + content + b"]}")
