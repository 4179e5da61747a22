"""A chart's files in memory. Their names never become paths, and edits never reach the user's chart."""

from __future__ import annotations

import re
import tarfile
from collections.abc import Iterator, Mapping
from io import BytesIO
from typing import Any, Final

from kschedctl.errors import InputError, Place
from kschedctl.gitops.documents import Object, get, merged
from kschedctl.gitops.yaml_limits import YamlLimitError, check_limits
from kschedctl.sources.files.compression import GzipError, UnpackLimitError, gunzip
from kschedctl.sources.parsing.yaml import read_yaml

_MAX_BYTES: Final = 100 * 1024 * 1024
"""Helm's own limit for an unpacked chart."""
_MAX_NESTED_ARCHIVES: Final = 5

ChartFiles = Mapping[str, bytes]
"""The content by path in the chart. Packaged subcharts are directories like any other."""


def unpack(package: bytes, name: str) -> ChartFiles:
    """Return the files of a package.

    Raises:
        InputError: It is not a chart, or is too large.
    """
    files: dict[str, bytes] = {}
    size = 0
    try:
        for path, content in _members(package, "", _MAX_BYTES, depth=0):
            if (size := size + len(content)) > _MAX_BYTES:
                raise UnpackLimitError
            files[path] = content
    except UnpackLimitError:
        problem = f"it unpacks to more than {_MAX_BYTES // 2**20} MiB, which is Helm's limit"
        hint = "List the files that the templates do not read in .helmignore."
        raise InputError(f"cannot unpack this chart: {problem}", place=Place(name), hint=hint) from None
    except (OSError, GzipError, tarfile.TarError):
        files = {}
    if "Chart.yaml" not in files:
        problem = "its archive, or that of a subchart, is damaged or incomplete"
        hint = "Download or package the chart again, and check it with helm lint."
        raise InputError(f"cannot unpack this chart: {problem}", place=Place(name), hint=hint)
    return files


def _members(package: bytes, directory: str, max_bytes: int, depth: int) -> Iterator[tuple[str, bytes]]:
    """An archive stays in memory while those in it are read, so they share `max_bytes`."""
    unpacked = gunzip(package, max_bytes)
    if depth > _MAX_NESTED_ARCHIVES:
        raise tarfile.ReadError
    with tarfile.open(fileobj=BytesIO(unpacked), mode="r:") as archive:
        for member in archive:
            if member.isfile() and not member.issparse() and (file := archive.extractfile(member)):
                path = directory + member.name.partition("/")[2]
                if re.fullmatch(r"(charts/[^/]+/)*charts/[^/]+\.tgz", path):
                    yield from _members(
                        file.read(), f"{path.removesuffix('.tgz')}/", max_bytes - len(unpacked), depth + 1
                    )
                else:
                    yield path, file.read()


def pack(files: ChartFiles) -> bytes:
    """Return a package of these files."""
    buffer = BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz", compresslevel=1) as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(f"chart/{path}")
            entry.size = len(content)
            archive.addfile(entry, BytesIO(content))
    return buffer.getvalue()


def read_mapping(content: bytes) -> Object | int:
    """Return the mapping in a YAML document as Helm reads it, or else the line at which reading fails."""
    try:
        check_limits(content)
    except YamlLimitError:
        return 1
    document = next(read_yaml(content), None)
    if document is None:
        return {}
    repeated_lines = {key.line for key in document.repeated_keys}  # Helm takes the last value
    if len(document.problems) > len(document.repeated_keys):
        return next((problem.line for problem in document.problems if problem.line not in repeated_lines), 1)
    return (document.data or {}) if isinstance(document.data, dict | None) else document.line


def mapping_in(content: bytes) -> Object:
    """Return the mapping in a file of a chart, or an empty one. Helm reports a file that is invalid."""
    data = read_mapping(content)
    return data if isinstance(data, dict) else {}


def subcharts(files: ChartFiles, directory: str = "") -> Iterator[tuple[str, str]]:
    """Yield the directory of each direct subchart, once for every name under which its parent uses it."""
    parent = mapping_in(files.get(f"{directory}requirements.yaml") or files[f"{directory}Chart.yaml"])
    for path in files:
        if re.fullmatch(rf"{re.escape(directory)}charts/[^/]+/Chart\.yaml", path):
            name = str(mapping_in(files[path]).get("name"))
            uses = (entry for entry in get(parent, "dependencies", []) if get(entry, "name") == name)
            for alias in [get(entry, "alias", name) for entry in uses] or [name]:
                yield alias, path.removesuffix("Chart.yaml")


def default_values(files: ChartFiles, directory: str = "") -> Any:
    """Return the values of a chart and its subcharts."""
    inherited = {name: default_values(files, subchart) for name, subchart in subcharts(files, directory)}
    return merged(inherited, mapping_in(files.get(f"{directory}values.yaml", b"")))


def file_of_template(files: ChartFiles, template: str) -> str | None:
    """Return the file that Helm calls `CHART/charts/ALIAS/templates/NAME`."""
    directory = ""
    path = template.partition("/")[2]
    while match := re.fullmatch(r"charts/([^/]+)/(.*)", path):
        directory = dict(subcharts(files, directory)).get(match[1], "")
        if not directory:
            return None
        path = match[2]
    return directory + path if directory + path in files else None


def crd_files(files: ChartFiles) -> dict[str, bytes]:
    """Return the files in `crds/`, of the chart and of all subcharts."""
    return {path: files[path] for path in files if re.fullmatch(r"(charts/[^/]+/)*crds/.*\.(ya?ml|json)", path)}
