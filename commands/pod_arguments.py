"""Tell the files among a command's arguments from the names of pods and workloads."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

from kschedctl.objects.kind_names import find_kind

_REFERENCE = re.compile(r"([A-Za-z0-9][A-Za-z0-9.-]*/){0,2}[a-z0-9]([-.a-z0-9]*[a-z0-9])?")
_FILE_SUFFIXES = (".yaml", ".yml", ".json", ".gz")


def split_arguments(arguments: Sequence[str]) -> tuple[list[str], list[str]]:
    """Split arguments into paths and object references. An existing file wins over an object of the same name.

    kubectl's `TYPE NAME...` form becomes one `[NAMESPACE/]TYPE/NAME` reference per name.
    """
    names_only = not any(map(os.path.isfile, arguments))
    if len(arguments) > 1 and names_only and find_kind(arguments[0]) and not os.path.exists(arguments[0]):
        kind, *object_names = arguments
        split_names = (name.rpartition("/") for name in object_names)
        return [], [f"{namespace}{slash}{kind}/{name}" for namespace, slash, name in split_names]
    object_references = [argument for argument in arguments if _is_object_reference(argument)]
    return [argument for argument in arguments if argument not in object_references], object_references


def _is_object_reference(argument: str) -> bool:
    # A mistyped file name must be reported as a missing file, not as a missing pod.
    if os.path.exists(argument) or (argument.endswith(_FILE_SUFFIXES) and not argument.startswith("pod/")):
        return False
    return _REFERENCE.fullmatch(argument) is not None
