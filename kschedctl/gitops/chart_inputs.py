"""Check that Helm reads a chart only from its repository."""

from __future__ import annotations

import json
import os
from collections.abc import Collection
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

from kschedctl.gitops.boundary import children, referenced_path, require_inside
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.yaml_fields import syntax_trees, texts_at

_DEPENDENCY_FILES: Final = ("Chart.yaml", "Chart.lock", "requirements.yaml", "requirements.lock")
_SCHEMA_REFERENCES: Final = ("$ref", "$dynamicRef", "$recursiveRef", "$schema", "$id")


def check_chart(root: Path, chart: Path, excluded: Collection[Path] = ()) -> set[Path]:
    """Return a chart's directories. Helm loads every file in them, and follows every link.

    Raises:
        RenderError: A link or a schema leads outside of the repository, or links form a loop.
    """
    checked = set[Path]()

    def check(path: Path, parents: tuple[Path, ...]) -> None:
        resolved = require_inside(root, path) if path.is_symlink() else path
        if resolved in parents:
            raise RenderError(f"the links around {path.relative_to(root).as_posix()} form a loop")
        if resolved.is_dir() and resolved not in checked:
            checked.add(resolved)
            for child in children(resolved, excluded):
                check(child, (*parents, resolved))
        elif path.name == "values.schema.json" and resolved.is_file():
            _check_schema(root, resolved)

    check(require_inside(root, chart), ())
    return checked


def check_local_dependencies(root: Path, chart: Path) -> None:
    """Check the charts that `helm dependency build` would pack."""
    for file in filter(Path.is_file, (chart / name for name in _DEPENDENCY_FILES)):
        for tree in islice(syntax_trees(file.read_bytes()), 1):
            for url in texts_at(tree, "dependencies.repository"):
                if url.startswith("file://"):
                    check_chart(root, referenced_path(root, file, url.removeprefix("file://")))


def _check_schema(root: Path, schema: Path) -> None:
    def check_fields(fields: list[tuple[str, object]]) -> None:
        for name, value in fields:
            if name in _SCHEMA_REFERENCES and isinstance(value, str) and _is_local_file(value):
                raise RenderError(f"{schema.relative_to(root).as_posix()} refers to a file outside of the repository")

    with suppress(json.JSONDecodeError):  # Helm reports it
        json.loads(schema.read_text("utf-8", "replace"), object_pairs_hook=check_fields)


def _is_local_file(reference: str) -> bool:
    """Resolve a reference as Helm does, from the root of the file system."""
    url = urlsplit(reference)
    return url.scheme == "file" or (not url.scheme and os.path.isfile(os.path.normpath(f"/{unquote(url.path)}")))
