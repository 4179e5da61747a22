"""Make a chart's tests for removed API versions fail, as they do in a cluster.

`helm template` lists every version that its client library knows, and has no flag to take one away.
"""

from __future__ import annotations

import gzip
import re
import shutil
import tarfile
from io import BytesIO
from pathlib import Path
from typing import Final

from kschedctl.gitops.programs import Programs
from kschedctl.sources.files.compression import GzipError, UnpackLimitError, gunzip

MAX_ARCHIVE_BYTES: Final = 16 * 1024 * 1024
"""How much of a packaged subchart is unpacked."""
_MAX_NESTED_ARCHIVES: Final = 3
_TEMPLATE_SUFFIXES: Final = (".yaml", ".yml", ".tpl")
_ARCHIVE_SUFFIX: Final = ".tgz"
_REMOVED_VERSION_TEST: Final = re.compile(
    rb'APIVersions\.Has\s+"(apps|autoscaling|batch|extensions|policy|networking\.k8s\.io'
    rb'|(apiextensions|discovery|rbac\.authorization)\.k8s\.io)/v\dbeta\d"'
)
"""A template's test for a beta version that no supported cluster serves by default."""


def without_removed_versions(programs: Programs, chart: Path) -> Path:
    """Return the chart, or a copy of it in which those tests fail, also in its packaged subcharts."""
    suffixes = (*_TEMPLATE_SUFFIXES, _ARCHIVE_SUFFIX)
    edits = {}
    for path in (path for path in chart.rglob("*") if path.suffix in suffixes and path.is_file()):
        content = path.read_bytes()
        if (edited := _edited(path.name, content, _Budget())) != content:
            edits[path] = edited
    if not edits:
        return chart
    copy = Path(shutil.copytree(chart, programs.directory() / chart.name, copy_function=shutil.copyfile))
    for path, content in edits.items():
        (copy / path.relative_to(chart)).write_bytes(content)
    return copy


class _Budget:
    """What an archive may still unpack to, together with those nested in it."""

    def __init__(self) -> None:
        self.byte_count = MAX_ARCHIVE_BYTES


def _edited(name: str, content: bytes, budget: _Budget, depth: int = 0) -> bytes:
    """Return a file without the tests. An archive that is malformed or too large is left to Helm."""
    if name.endswith(_TEMPLATE_SUFFIXES):
        return _REMOVED_VERSION_TEST.sub(b'APIVersions.Has "removed"', content)
    if not name.endswith(_ARCHIVE_SUFFIX) or depth > _MAX_NESTED_ARCHIVES:
        return content
    try:
        return _edited_archive(content, budget, depth + 1)
    except UnpackLimitError:
        budget.byte_count = 0
        return content
    except (OSError, GzipError, tarfile.TarError):
        return content


def _edited_archive(content: bytes, budget: _Budget, depth: int) -> bytes:
    """Repack an archive in memory, so that its names never become paths."""
    unpacked = gunzip(content, budget.byte_count)
    budget.byte_count -= len(unpacked)
    may_have_tests = _REMOVED_VERSION_TEST.search(unpacked) or _ARCHIVE_SUFFIX.encode() in unpacked
    if not may_have_tests:
        return content
    repacked = BytesIO()
    with tarfile.open(fileobj=BytesIO(unpacked), mode="r:") as old, tarfile.open(fileobj=repacked, mode="w") as new:
        for member in old:
            if not member.isfile() or member.issparse():
                continue  # Helm reads only regular files
            file = old.extractfile(member)
            data = _edited(member.name, file.read() if file else b"", budget, depth)
            entry = tarfile.TarInfo(member.name)
            entry.size = len(data)
            new.addfile(entry, BytesIO(data))
    return gzip.compress(repacked.getvalue(), compresslevel=1)
