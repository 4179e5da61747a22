"""Find the rendered fields that the changed lines of values files set.

Equal text proves nothing: a chart may ignore a key, and another value may override it. So the chart is rendered once
more with a marker in place of each changed value. A value sets the fields in which its marker appears.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import reduce
from operator import getitem
from pathlib import Path
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.gitops.checkout import Checkout
from kschedctl.gitops.documents import Document, Key, get, in_namespace, key_of, load, objects_in
from kschedctl.gitops.failures import RenderError, reading_repository
from kschedctl.gitops.helm import ChartRelease, template
from kschedctl.gitops.repository_files import read_text
from kschedctl.sources.manifests.value_origins import ValueOrigin
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.untyped_data import scalars_in
from kschedctl.sources.parsing.yaml_line_numbers import yaml_line_map


class _ChangedValue(Struct, frozen=True):
    file: Path
    line: int
    key: FieldPath
    value: str | float


def traced_template(checkout: Checkout, release: ChartRelease, files: Sequence[Path] = ()) -> list[Document]:
    """Render a release, and add to the checkout's `value_origins`. `files` hold the first of its values."""
    documents, inputs, reads_capabilities = template(checkout.programs, release)
    if reads_capabilities:
        checkout.versioned_inputs.append(inputs)
    if checkout.previous is None:
        return documents
    try:
        with reading_repository():
            for key, origin in _origins(checkout, checkout.previous.root, release, files):
                checkout.value_origins[key].append(origin)
    except RenderError as error:  # a chart may refuse the markers, which says nothing about the release
        checkout.trace_errors[release.name] = error
    return documents


def _origins(
    checkout: Checkout, base: Path, release: ChartRelease, files: Sequence[Path]
) -> Iterator[tuple[Key, ValueOrigin]]:
    own_files = [release.chart / "values.yaml"] if release.defaults is None else []
    changes = [change for file in (*own_files, *files) for change in _changed_values(checkout.root, base, file)]
    fields = _spec_fields(checkout, release) if changes else {}
    # A marker in a name would leave nothing to compare.
    copied_texts = set(fields.values()) - {part for key, _ in fields for part in key}
    markers = _markers([change for change in changes if str(change.value) in copied_texts])
    if not markers:
        return
    marked_fields = _spec_fields(checkout, _marked_release(checkout.root, release, files, markers))
    for change, marker in markers.items():
        expected = (str(change.value), str(marker))
        uses = [field for field, text in fields.items() if (text, marked_fields.get(field)) == expected]
        file_name = change.file.relative_to(checkout.root).as_posix()
        for key, path in uses:
            yield key, ValueOrigin(path, file_name, change.line, change.key, len(uses))


def _changed_values(root: Path, base: Path, file: Path) -> Iterator[_ChangedValue]:
    """Yield the strings and numbers that a file of this repository did not have in the base revision."""
    if not (file.is_relative_to(root) and file.is_file()):
        return
    base_file = base / file.relative_to(root)
    base_text = read_text(base, base_file) if base_file.is_file() else ""
    text = read_text(root, file)
    if text == base_text or not (values := _values(text)):
        return
    base_values = dict(scalars_in(_values(base_text)))
    lines = yaml_line_map(text.encode())
    for key, value in scalars_in(values):
        if value not in ("", base_values.get(key)) and not isinstance(value, bool):
            yield _ChangedValue(file, lines.line_of(key), key, value)


def _markers(changes: Sequence[_ChangedValue]) -> dict[_ChangedValue, str | float]:
    """Choose values that a chart is likely to accept too, such as 41Gi for 40Gi. Equal values get different ones."""
    counts = Counter[str]()
    markers: dict[_ChangedValue, str | float] = {}
    for change in changes:
        value = change.value
        counts[str(value)] += 1
        step = counts[str(value)]
        if not isinstance(value, str):
            markers[change] = value + step
        elif number := re.match(r"[0-9]+", value):
            markers[change] = f"{int(number[0]) + step}{value[number.end() :]}"
        else:
            markers[change] = f"{value}{step}"
    return markers


def _marked_release(
    root: Path, release: ChartRelease, files: Sequence[Path], markers: dict[_ChangedValue, str | float]
) -> ChartRelease:
    values_by_file = {file: _values(read_text(root, file)) for file in {change.file for change in markers}}
    for change, marker in markers.items():
        reduce(getitem, change.key[:-1], values_by_file[change.file])[change.key[-1]] = marker
    texts = list(release.values)
    for index, file in enumerate(files):
        if file in values_by_file:
            texts[index] = json.dumps(values_by_file[file], ensure_ascii=False)
    defaults = values_by_file.get(release.chart / "values.yaml", release.defaults)
    return replace(release, values=texts, defaults=defaults, flags=[*release.flags, "--skip-schema-validation"])


def _values(text: str) -> Any:
    return json.loads(json.dumps(load(text)))  # YAML aliases must not share their data


def _spec_fields(checkout: Checkout, release: ChartRelease) -> dict[tuple[Key, FieldPath], str]:
    documents = in_namespace(template(checkout.programs, release).documents, release.namespace)
    return {
        (key, path): str(value)
        for key, obj in {key_of(obj): obj for obj in objects_in(documents)}.items()
        if obj["kind"] != "CustomResourceDefinition"
        for path, value in scalars_in(get(obj, "spec"), ("spec",))
    }
