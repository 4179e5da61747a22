"""The list of unread fields includes every field that the Kubernetes client has and kschedctl does not read."""

import re
from collections.abc import Iterator

import kubernetes.client
import pytest
from msgspec import inspect

from kschedctl.objects import kueue
from kschedctl.objects.kinds import KINDS, Kind
from kschedctl.objects.node import NodeStatus
from tests.support.sources import struct_types

UNREAD = {type_: set(type_.unread_fields.split()) for type_ in struct_types() if type_.unread_fields}
LIST = re.compile(r"list\[(\w+)\]", re.IGNORECASE)


def models_of(kind: Kind) -> list[str]:
    """Return the client's model names for a kind, one per API version that the client has."""
    if kind.type.__module__ == kueue.__name__:  # its Workload has the name of a built-in kind
        return []
    names = [version.replace("v", "V", 1) + kind.kind for version in kind.versions]
    return [name for name in names if hasattr(kubernetes.client, name)]


def struct_in(type_: inspect.Type) -> inspect.StructType | None:
    """Return the struct type of a field, unwrapping optionals and lists."""
    match type_:
        case inspect.StructType():
            return type_
        case inspect.VarTupleType():
            return struct_in(type_.item_type)
        case inspect.UnionType():
            result = [struct for option in type_.types if (struct := struct_in(option))]
            return result[0] if result else None
    return None


def pairs(struct: inspect.StructType, model: str, seen: set) -> Iterator[tuple[inspect.StructType, str]]:
    """Yield (struct, client model) pairs, recursing into the fields that both have, except status."""
    if (struct.cls, model) in seen:
        return
    seen.add((struct.cls, model))
    yield struct, model
    client = getattr(kubernetes.client, model)
    python_names = {name: python for python, name in client.attribute_map.items()}
    for field in struct.fields:
        inner = struct_in(field.type)
        if struct.cls is NodeStatus:  # only its own keys are checked
            continue
        if (
            inner is None
            or (field.encode_name == "status" and inner.cls is not NodeStatus)
            or field.encode_name not in python_names
        ):
            continue
        declared = client.openapi_types[python_names[field.encode_name]]
        match = LIST.fullmatch(declared)
        inside = match[1] if match else declared
        if inside != "object":  # a message without fields
            yield from pairs(inner, inside, seen)


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.kind)
def test_every_kubernetes_client_field_is_read_or_listed_as_ignored(kind):
    """If this fails after a client update, add the new field names to the list."""
    missing = [
        (struct.cls.__name__, name)
        for model in models_of(kind)
        for struct, model in pairs(inspect.type_info(kind.type), model, set())
        for name in getattr(kubernetes.client, model).attribute_map.values()
        if name != "status"
        and name not in {field.encode_name for field in struct.fields}
        and name not in UNREAD.get(struct.cls, ())
    ]
    assert missing == []


def test_every_built_in_kind_has_a_kubernetes_client_model():
    assert all(models_of(kind) for kind in KINDS if not kind.is_add_on)
    result = {
        struct.cls for k in KINDS for m in models_of(k) for struct, _ in pairs(inspect.type_info(k.type), m, set())
    }
    # The client has no models for custom resources.
    assert {cls.__name__ for cls in set(UNREAD) - result if cls.__module__ != kueue.__name__} == {
        "KedaFallback",
        "VpaUpdatePolicy",
        "VpaStartupBoost",
        "VpaSpec",
        "VpaEvictionRequirement",
        "VpaContainerPolicy",
        "OpenShiftSchedulerSpec",
        "ScaledObjectSpec",
        *("NodeClaimSpec", "CapacityBuffer", "Ec2NodeClassSpec", "Ec2Kubelet"),
        *("Ec2AmiSelectorTerm", "Ec2BlockDevice", "Ec2Selector", "Ec2NetworkInterface"),
    }


@pytest.mark.parametrize("type_", UNREAD, ids=lambda type_: type_.__name__)
def test_ignored_field_list_contains_no_field_that_is_read(type_):
    read = {field.encode_name for field in inspect.type_info(type_).fields}
    assert not read & UNREAD[type_]
