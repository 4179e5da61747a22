"""Redaction removes every string not known to be harmless, in all fields of all types and in device selectors."""

import json
from itertools import combinations
from typing import Any

import msgspec
import pytest
from msgspec import inspect

from kschedctl.objects import dra
from kschedctl.objects.kinds import STORED_KINDS
from kschedctl.objects.pod_volumes import EphemeralVolumeSource
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.sources.redaction import redact_names
from kschedctl.sources.redaction.cel_literals import compared_literals, only_compares_strings, replace_literals
from kschedctl.sources.redaction.field_policy import (
    FIELD_RULES,
    KEPT,
    REFERENCES,
    REPLACED_FIELDS,
    TOP_LEVEL,
    kept_fields,
    string_fields,
    unclassified_fields,
)
from kschedctl.sources.snapshots.snapshot import Header, Snapshot
from kschedctl.sources.stored_forms.reduction import reduce_object
from tests.support.sources import struct_types

PRIVATE = "private"


def filled(type_: inspect.Type, field: str = "", *, harmless: bool = False) -> Any:
    """Build a value, recursively, with a private marker in every string that redaction should not keep."""
    match type_:
        case inspect.StructType() if type_.cls in (dra.CelSelector, dra.DerivedAttribute):
            return type_.cls(expression=f'device.attributes["d"].x == "{PRIVATE}-expression"')
        case inspect.StructType() if type_.cls is EphemeralVolumeSource:
            claim = filled(inspect.type_info(PersistentVolumeClaim))
            return type_.cls(volume_claim_template=json.loads(msgspec.json.encode(claim)))
        case inspect.StructType():
            fields = {
                item.name: filled(item.type, item.name, harmless=item.name in kept_fields(type_.cls))
                for item in type_.fields
            }
            return type_.cls(**fields)
        case inspect.UnionType():
            options = [item for item in type_.types if not isinstance(item, inspect.NoneType)]
            quantity = any(isinstance(item, inspect.FloatType) for item in options)
            best = next((item for item in options if isinstance(item, inspect.StructType)), options[0])
            return 1 if quantity else filled(best, field, harmless=harmless)
        case inspect.VarTupleType():
            return (filled(type_.item_type, field, harmless=harmless),)
        case inspect.ListType():
            return [filled(type_.item_type, field, harmless=harmless)]
        case inspect.DictType():
            return {"key": filled(type_.value_type, field, harmless=harmless)}
        case inspect.StrType():
            return "kept" if harmless else f"{PRIVATE}-{field.replace('_', '-')}"
        case inspect.AnyType() | inspect.CustomType():
            return f"{PRIVATE}-anything"
        case inspect.BoolType():
            return True
        case _:
            return 1


@pytest.mark.parametrize("kind", STORED_KINDS, ids=lambda kind: kind.kind)
def test_redaction_removes_every_private_string(kind):
    obj = filled(inspect.type_info(kind.type))
    result = redact_names(Snapshot(Header(), [reduce_object(obj)])).snapshot.objects[0]
    assert list(private_in(json.loads(msgspec.json.encode(result)))) == NAMES_THAT_STAY.get(kind.kind, [])


def private_in(value, path=""):
    """Where something private is left."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from [f"{path}.{key} (key)"] if PRIVATE in key else []
            yield from private_in(item, f"{path}.{key}")
    elif isinstance(value, list):
        for item in value:
            yield from private_in(item, path)
    elif isinstance(value, str) and PRIVATE in value:
        yield path


NAMES_THAT_STAY = {
    kind: [".metadata.name"]
    for kind in (
        *(
            "PriorityClass",
            "RuntimeClass",
            "StorageClass",
            "CSIDriver",
            "VolumeAttributesClass",
            "DeviceClass",
            "WorkloadPriorityClass",
        ),
        *("Scheduler", "SchedulerConfiguration", "Lease", "ObjectNames"),
    )
}
"""New manifests refer to classes by name."""


@pytest.mark.parametrize("type_", struct_types(), ids=lambda type_: type_.__name__)
def test_every_field_has_an_explicit_redaction_policy(type_):
    """Opaque fields must be deliberate. Add any new field here or to one of the tables."""
    assert unclassified_fields(type_) == OPAQUE.get(type_.__name__, frozenset())


def test_redaction_tables_list_only_existing_fields():
    for table in (KEPT, REFERENCES, FIELD_RULES, REPLACED_FIELDS):
        for type_, fields in table.items():
            texts = string_fields(type_) | set(TOP_LEVEL)
            numbers = {name for name in fields if name.startswith(("max_", "min_"))}  # or percentages
            assert set(fields) - numbers <= texts, type_
    for first, second in combinations((KEPT, REFERENCES, FIELD_RULES, REPLACED_FIELDS), 2):
        assert not any(set(first.get(type_, ())) & set(fields) for type_, fields in second.items())


OPAQUE = {
    name: frozenset(fields)
    for name, fields in {
        "HelmOwner": ("release", "release_namespace"),
        "ObjectMeta": ("generate_name", "resource_version"),
        "NodeSpec": ("provider_id",),
        "NodeClaimStatus": ("provider_id",),
        "NodeOverlaySpec": ("price", "price_adjustment"),
        "ContainerPort": ("name",),
        "Ec2AmiSelectorTerm": ("id",),
        "Ec2Ami": ("id", "name"),
        "NamedRule": ("resource_names",),
        "ParamRef": ("name", "namespace"),
        "DataSource": ("api_group", "kind", "name"),
        "PodTemplateSpec": ("kschedctl_digest",),
        "Container": ("name",),
        "MetricIdentifier": ("name",),
        "ResourceMetric": ("container",),
        "KedaTriggerMetadata": ("container_name",),
        "VpaContainerPolicy": ("container_name",),
        "VpaContainerRecommendation": ("container_name",),
        "ContainerResourceClaim": ("name",),
        "ContainerStatus": ("name",),
        "Volume": ("name",),
        "ResourceFlavorSpec": ("topology_name",),
        "ClusterQueueSpec": ("admission_checks",),
        **dict.fromkeys(("AdmissionCheckRule", "AdmissionCheckState"), ("name",)),
        **dict.fromkeys(("KueuePodSet", "PodSetAssignment", "ReclaimablePods"), ("name",)),
        "NodeGroupStatus": ("name",),
        "GroupPriority": ("patterns", "groups"),
        "PodResourceClaim": ("name",),
        "PodResourceClaimStatus": ("name",),
        "ExtendedResourceMapping": ("container_name",),
        "ExtraNodeResources": ("container_name",),
        "NodeAllocatableClaimStatus": ("containers",),
        "SchedulingGate": ("name",),
        "AzureDisk": ("disk_name",),
        "AzureFile": ("secret_name", "share_name"),
        "Iscsi": ("target_portal",),
        "Rbd": ("monitors", "image"),
        "VsphereVolume": ("volume_path",),
        "CsiPersistentVolumeSource": ("volume_attributes",),
        "LocalVolumeSource": ("path",),
        "HostPathVolumeSource": ("path",),
        "StorageClass": ("parameters",),
        "VolumeAttributesClass": ("parameters",),
        "WorkloadSpec": ("pod_group_templates", "composite_pod_group_templates"),
        "DeviceTaint": (),
        "ResourceQuotaSpec": ("scope_selector",),
    }.items()
}


@pytest.mark.parametrize(
    ("expression", "texts"),
    [
        pytest.param('device.attributes["d"].model == "a100"', ["a100"], id="a comparison"),
        pytest.param('device.attributes["d"]["model"] in ["a100", "h100"]', ["a100", "h100"], id="a list"),
        pytest.param('"a" in device.attributes["d"].models', ["a"], id="a list of a device"),
        pytest.param('"model" in device.attributes["d"]', [], id="the name of an attribute"),
        pytest.param('"d" in device.attributes && has(device.attributes["d"].x)', [], id="the name of a domain"),
        pytest.param('device.attributes[?"d"].?model.orValue("none") == "x"', ["none", "x"], id="optional"),
        pytest.param('device.driver == "d" || "d" == device.driver', [], id="the driver"),
        pytest.param('device.capacity["d"].m.compareTo(quantity("1Gi")) > 0', [], id="a quantity"),
        pytest.param('device.attributes["d"].v.isGreaterThan(semver("1.0.0"))', [], id="a version"),
        pytest.param("device.attributes['d'].model == 'x' // 'y'", ["x"], id="a comment"),
    ],
)
def test_compared_string_literals_in_cel_selectors_are_replaceable(expression, texts):
    assert list(compared_literals(expression)) == texts
    assert only_compares_strings(expression)
    assert list(compared_literals(replace_literals(expression, lambda text: f"<{text}>"))) == [
        f"<{text}>" for text in texts
    ]
    assert replace_literals(expression, lambda text: text) == expression.partition("//")[0]


@pytest.mark.parametrize(
    "expression",
    [
        'device.attributes["d"].model.startsWith("a")',
        'device.attributes["d"].model.matches("a.*")',
        'device.attributes["d"].model + "x" == "ax"',
        'size(device.attributes["d"].model) == 3',
        'device.attributes["d"].model == r"a\\d"',
        'device.attributes["d"].model == "a\\"b"',
    ],
)
def test_cel_string_operations_are_detected_as_unredactable(expression):
    assert not only_compares_strings(expression)


def slice_with(text):
    return msgspec.convert(
        {
            "apiVersion": "resource.k8s.io/v1",
            "kind": "ResourceSlice",
            "metadata": {"name": "s"},
            "spec": {"driver": "d", "devices": [{"name": "g", "attributes": {"model": {"string": text}}}]},
        },
        next(kind.type for kind in STORED_KINDS if kind.kind == "ResourceSlice"),
    )


def class_with(expression):
    return msgspec.convert(
        {
            "apiVersion": "resource.k8s.io/v1",
            "kind": "DeviceClass",
            "metadata": {"name": "c"},
            "spec": {"selectors": [{"cel": {"expression": expression}}]},
        },
        next(kind.type for kind in STORED_KINDS if kind.kind == "DeviceClass"),
    )


def redacted_pair(expression):
    result = redact_names(Snapshot(Header(), [slice_with("a100"), class_with(expression)])).snapshot
    first, other = result.objects
    return (
        first.spec.devices[0].attributes["model"].string_value,
        other.spec.selectors[0].cel.expression,
        result.header,
    )


def test_device_attributes_and_selectors_are_redacted_consistently():
    text, expression, header = redacted_pair('device.attributes["d"].model == "a100"')
    assert (text, expression) == ("w0001", 'device.attributes["d"].model == "w0001"')
    assert header.notes == ()


def test_cel_comments_are_removed():
    kept = 'device.attributes["d"].x == "// a"'
    for expression in (
        f"{kept} // {PRIVATE}",
        f"// {PRIVATE}\n{kept}",
        f'{kept} && "a".size() == 1 // {PRIVATE}',
    ):
        assert PRIVATE not in redacted_pair(expression)[1]


def test_cel_string_operations_keep_device_strings_with_a_note():
    text, expression, header = redacted_pair('device.attributes["d"].model.startsWith("a")')
    assert (text, expression) == ("a100", 'device.attributes["d"].model.startsWith("a")')
    assert [note.code for note in header.notes] == ["device-texts-kept"]


def test_ephemeral_volume_claim_template_defaults_to_empty():
    assert EphemeralVolumeSource().volume_claim_template == {}
