"""The rules of CloudNativePG's webhook that relate several fields of a Cluster."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.sources.parsing.untyped_data import mapping_at, value_at
from kschedctl.whatif.operator_edits.edit import ResourceEdit

_PARAMETERS: Final = ("spec", "postgresql", "parameters")


def validate_postgres(edit: ResourceEdit, instances: Sequence[EmbeddedTemplate]) -> None:
    """Follow validateConfigurationChange and validateMaxSyncReplicas, and check the sizes and roles."""
    image = edit.changed_fields.get("/spec/imageName/")
    has_new_parameters = any(field.startswith("/spec/postgresql/parameters/") for field in edit.changed_fields)
    if image and has_new_parameters and any(edit.settings("^/spec/primaryUpdateMethod/switchover")):
        evidence = "With primaryUpdateMethod switchover, the image and the parameters cannot change together."
        edit.object_to(image.path, evidence, is_refused=True)
    for path, count, _ in edit.settings(r"^/spec/(m(in|ax)SyncReplicas|postgresql/synchronous/number)/\d{1,9}$"):
        if int(count) >= len(instances) and not any(edit.settings("/standbyNames(Pre|Post)/")):
            evidence = f"The field {path_text(path)} is {count}, so it needs more instances than {len(instances)}."
            edit.object_to(path, evidence, is_refused=path[-1] == "maxSyncReplicas")
    _validate_shared_buffers(edit)
    _validate_wal_sizes(edit)
    _validate_roles(edit)


def _size(edit: ResourceEdit, name: str) -> Quantity | None:
    """Read a parameter as parsePostgresQuantityValue does, which takes a bare number for MB. Object if it fails."""
    path = (*_PARAMETERS, name)
    if not (value := value_at(edit.document, path)):
        return None
    text = f"{value}MB" if str(value).isdecimal() else str(value).replace(" ", "")
    if size := re.fullmatch(r"([0-9]{1,15}(?:\.[0-9]{1,9})?)([kKMGT]?)B", text):
        return parse_quantity(f"{size[1]}{size[2].upper()}i" if size[2] else size[1])
    edit.object_to(path, f"The parameter {name} must be a size such as 512MB or 2GB.", is_refused=True)
    return None


def _validate_shared_buffers(edit: ResourceEdit) -> None:
    """Follow hasEnoughMemoryForSharedBuffers."""
    path = ("spec", "resources", "requests", "memory")
    request = parse_quantity(str(value_at(edit.document, path) or 0))
    huge_pages = edit.settings("^/spec/resources/(requests|limits)/hugepages-")
    largest = max([request, *(parse_quantity(str(leaf.value)) for leaf in huge_pages)])
    buffers = _size(edit, "shared_buffers")
    if buffers is not None and request != ZERO and largest < buffers:
        evidence = f"The memory request of {request} is less than shared_buffers, which counts as {buffers}."
        edit.object_to(path, evidence, is_refused=True)


def _validate_wal_sizes(edit: ResourceEdit) -> None:
    """Follow validateWalSizeConfiguration."""
    sizes = {name: size for name in ("min_wal_size", "max_wal_size") if (size := _size(edit, name)) is not None}
    minimum = sizes.get("min_wal_size", parse_quantity("80Mi"))
    maximum = sizes.get("max_wal_size", parse_quantity("1Gi"))
    volume = value_at(edit.document, ("spec", "walStorage", "size"))
    if ZERO < maximum <= minimum:
        evidence = f"The min_wal_size of {minimum} must be less than the max_wal_size of {maximum}."
        edit.object_to((*_PARAMETERS, next(iter(sizes))), evidence, is_refused=True)
    for name, size in sizes.items():
        if volume and size >= parse_quantity(str(volume)):
            evidence = f"The {name} of {size} must be less than the WAL volume of {volume}."
            edit.object_to((*_PARAMETERS, name), evidence, is_refused=True)


def _validate_roles(edit: ResourceEdit) -> None:
    """Follow validateManagedRoles."""
    names = []
    for path, name, role in edit.settings("^/spec/managed/roles/[^/]+/name/"):
        if name in names:
            edit.object_to(path, f"The field {path_text(path)} repeats the name of another role.", is_refused=True)
        if value_at(role, ("disablePassword",)) and mapping_at(role, "passwordSecret"):
            edit.object_to(
                path, f"The role {path_text(path[:-1])} both sets and disables a password.", is_refused=True
            )
        names.append(name)
