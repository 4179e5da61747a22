"""Convert and validate the arguments of transaction methods."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from kschedctl.errors import InputError, UsageError
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.sources.validation.quantities import QuantityCheck, quantity_message


def pod_from_manifest(pod: Pod | Mapping[str, Any]) -> Pod:
    """Convert a manifest to a `Pod`.

    Raises:
        InputError: It is not a valid pod, or has an invalid quantity.
    """
    if isinstance(pod, Pod):
        return pod
    try:
        typed_pod = msgspec.convert(dict(pod), Pod)
    except msgspec.ValidationError as error:
        raise InputError(f"invalid pod manifest: {error}") from error
    for field_path, raw_quantity in QuantityCheck().find_invalid(typed_pod):
        raise InputError(quantity_message(field_path, raw_quantity))
    return typed_pod


def check_quantities(node: Node) -> None:
    """Validate a node's quantities.

    Raises:
        UsageError: A quantity is invalid.
    """
    for field_path, raw_quantity in QuantityCheck().find_invalid(node):
        raise UsageError(quantity_message(field_path, raw_quantity))
