"""Read the report of `krr simple --formatter json`. Its model is in robusta-dev/krr, robusta_krr/core/models."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from decimal import Decimal
from math import ceil
from typing import Any, Final

from msgspec import Struct

from kschedctl.errors import InputError, InputErrors, Place
from kschedctl.objects.pods.pod_requests import CPU, MEMORY
from kschedctl.objects.quantity import is_quantity, parse_quantity
from kschedctl.sources.parsing.document import load_document
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.typed_decoding import FieldMismatch, SchemaMismatchError, decode

ResourceValues = Mapping[str, str | None]
"""Quantities by field, such as `requests.cpu`. None means unset, and unknown values are left out."""

_HINT: Final = "Write the file with: krr simple --formatter json --fileoutput krr.json"
_KIND: Final = re.compile(r"[A-Z][A-Za-z0-9]*[a-z0-9]")
_NAME: Final = re.compile(r"[a-z0-9]([-.a-z0-9]*[a-z0-9])?")
_UNKNOWN: Final = "?"
_MEBIBYTE: Final = 2**20
_MAX_AMOUNT: Final = 2**50


class _Pod(Struct, frozen=True):
    name: str = ""


class _Resources(Struct, frozen=True):
    requests: dict[str, Any] = {}
    limits: dict[str, Any] = {}
    info: dict[str, Any] = {}


class _Hpa(Struct, frozen=True):
    target_cpu_utilization_percentage: float | None = None
    target_memory_utilization_percentage: float | None = None


class _Object(Struct, frozen=True):
    cluster: str | None = None
    namespace: str = ""
    kind: str = ""
    name: str = ""
    container: str = ""
    pods: tuple[_Pod, ...] = ()
    hpa: _Hpa | None = None
    allocations: _Resources = _Resources()


class _Scan(Struct, frozen=True):
    object: _Object = _Object()
    recommended: _Resources = _Resources()


class _Report(Struct, frozen=True):
    scans: tuple[_Scan, ...] = ()


class KrrScan(Struct, frozen=True):
    """The recommendation for one container.

    Attributes:
        cluster: The kubeconfig context. Empty if KRR ran inside the cluster.
        workload: The kind, namespace and name.
        container: The container's name.
        pods: The pods that were measured.
        allocations: The values at the time of the scan.
        recommended: The new values.
        info: KRR's reasons for unknown values.
        hpa_resources: The resources whose utilization the workload's HPA targets.
    """

    cluster: str
    workload: tuple[str, str, str]
    container: str
    pods: tuple[str, ...]
    allocations: ResourceValues
    recommended: ResourceValues
    info: str
    hpa_resources: tuple[str, ...]


def read_krr(source: str | Mapping[str, Any]) -> tuple[KrrScan, ...]:
    """Read a report from a file, or from its decoded JSON.

    Raises:
        InputError: It is unreadable or malformed.
        InputErrors: The file has several syntax errors.
    """
    if not isinstance(source, str):
        return _located_scans(source, lambda *path: Place(field=path_text(path)))
    try:
        document = load_document(source)
    except (InputError, InputErrors) as error:
        error.hint = error.hint or f"Pass vpa, or a KRR report. {_HINT}"
        raise
    return _located_scans(document.data, document.place)


def _located_scans(data: Any, place_of: Callable[..., Place]) -> tuple[KrrScan, ...]:
    try:
        return tuple(_scans(data))
    except SchemaMismatchError as error:
        mismatch = error.mismatches[0]  # a generated file repeats its mistake in every entry
        raise InputError(mismatch.message, place=place_of(*mismatch.path), hint=_HINT) from error


def _mismatch(path: FieldPath, message: str) -> SchemaMismatchError:
    return SchemaMismatchError([FieldMismatch(path, message)])


def _scans(data: Any) -> Iterator[KrrScan]:
    if not (isinstance(data, Mapping) and data.get("scans")):
        raise _mismatch(("scans",), "expected a KRR report with at least one entry in scans")
    recommended_by_container: dict[object, ResourceValues] = {}
    for index, entry in enumerate(decode(data, _Report).scans):
        scan = _scan(entry, data["scans"][index], ("scans", index))
        identity = (scan.cluster, scan.workload, scan.container)
        if identity not in recommended_by_container:
            recommended_by_container[identity] = scan.recommended
            yield scan
        elif recommended_by_container[identity] != scan.recommended:
            message = f"an earlier entry has other values for container {scan.container} of {entry.object.name}"
            raise _mismatch(("scans", index), message)


def _scan(entry: _Scan, raw_entry: Any, path: FieldPath) -> KrrScan:
    """Take the amounts from `raw_entry`, since decoding may drop the nulls that unset a value."""
    target = entry.object
    for name in ("namespace", "kind", "name", "container"):
        text = getattr(target, name)
        # A GroupedJob is named after a label.
        if not text or (target.kind != "GroupedJob" and not (_KIND if name == "kind" else _NAME).fullmatch(text)):
            raise _mismatch((*path, "object", name), f"{text!r:.70} is not a valid {name}" if text else "missing")
    if not (raw_entry.get("recommended") or {}).get("requests"):
        raise _mismatch((*path, "recommended", "requests"), "missing")
    recommended = _values(raw_entry["recommended"], (*path, "recommended"))
    for section in ("requests", "limits"):
        amount = recommended.get(f"{section}.{MEMORY}")
        # KRR rounds up to whole mebibytes, so this was edited in another unit, and would fit anywhere.
        if amount and 0 < parse_quantity(amount).value() < _MEBIBYTE:
            raise _mismatch((*path, "recommended", section, MEMORY), f"{amount} is less than 1Mi; the unit is bytes")
    return KrrScan(
        target.cluster or "",
        (target.kind, target.namespace, target.name),
        target.container,
        tuple(pod.name for pod in target.pods),
        _values(raw_entry["object"].get("allocations") or {}, (*path, "object", "allocations")),
        recommended,
        ", ".join(dict.fromkeys(str(text) for text in entry.recommended.info.values() if text)),
        tuple(name for name in (CPU, MEMORY) if getattr(target.hpa, f"target_{name}_utilization_percentage", None)),
    )


def _values(resources: Mapping[str, Any], path: FieldPath) -> ResourceValues:
    values = {}
    for section in ("requests", "limits"):
        for resource, entry in (resources.get(section) or {}).items():
            entry_path = (*path, section, resource)
            if resource not in (CPU, MEMORY):
                raise _mismatch(entry_path, "unknown resource; expected cpu or memory")
            value = entry.get("value", entry) if isinstance(entry, Mapping) else entry
            if value != _UNKNOWN:
                values[f"{section}.{resource}"] = None if value is None else _quantity(resource, value, entry_path)
    return values


def _quantity(resource: str, value: object, path: FieldPath) -> str:
    amount = Decimal("NaN")
    if isinstance(value, str) and is_quantity(value):
        amount = Decimal(parse_quantity(value).nano).scaleb(-9)
    elif isinstance(value, int | float) and not isinstance(value, bool):
        amount = Decimal(str(value))
    if not (amount.is_finite() and 0 <= amount <= _MAX_AMOUNT):
        unit = "cores" if resource == CPU else "bytes"
        raise _mismatch(path, f'expected a value in {unit}, "?" or null, got {value!r:.40}')
    # KRR reads 350m as 0.35000000000000003, which must not gain a millicore.
    units = ceil(round(amount * 1000 if resource == CPU else amount, 4))
    if resource == CPU:
        return str(parse_quantity(f"{units}m"))
    return str(parse_quantity(units if units % _MEBIBYTE else f"{units // _MEBIBYTE}Mi"))
