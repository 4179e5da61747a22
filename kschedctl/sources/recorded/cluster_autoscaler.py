"""Read Cluster Autoscaler's ConfigMaps and command line, keeping only what affects results."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final, TypeVar

import msgspec
from msgspec.structs import replace

from kschedctl.errors import InputError, InputErrors
from kschedctl.objects.apps import Deployment
from kschedctl.objects.cluster_autoscaler import (
    PRIORITY_CONFIG_MAP,
    STATUS_CONFIG_MAP,
    AutoscalerCommand,
    AutoscalerConfigMap,
    AutoscalerStatus,
    GroupPriority,
    NodeGroupStatus,
)
from kschedctl.objects.containers import Container
from kschedctl.objects.karpenter import PREFERENCE_POLICIES, UNREAD_SETTING
from kschedctl.objects.karpenter_controller import controller_container_index
from kschedctl.objects.meta import Int32, KubeObject, TopLevel
from kschedctl.sources.files.content import Input
from kschedctl.sources.parsing.document import read_documents
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.sources.parsing.typed_decoding import FieldMismatch, SchemaMismatchError, decode
from kschedctl.sources.recorded.evidence import bounded, stored_message

_T = TypeVar("_T", bound=TopLevel)
CONFIG_MAP_MARKER: Final = re.compile(b"cluster-autoscaler|kschedctl")
"""A ConfigMap whose JSON lacks this can be skipped without decoding it."""
_PROGRAM: Final = "cluster-autoscaler"
_LAST_UPDATED: Final = "cluster-autoscaler.kubernetes.io/last-updated"
"""Identifies a status ConfigMap that `--status-config-map-name` has renamed."""
_TEXT_STATUS_PREFIX: Final = "Cluster-autoscaler status at"
"""Starts the status up to 1.29, which is not YAML."""
_STATUS_TIME: Final = re.compile(r"(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)[.\d]* \+0000")
"""In both layouts, the first time is that of the last update."""
_INITIALIZING: Final = re.compile(r"(?m)^(?:autoscalerStatus: )?Initializing$")
"""Both layouts have this from the start until the first pass has ended."""


class _Registered(KubeObject, frozen=True):
    total: Int32 | None = None


class _NodeCounts(KubeObject, frozen=True):
    registered: _Registered = _Registered()
    long_unregistered: Int32 = 0


class _GroupHealth(KubeObject, frozen=True):
    max_size: Int32
    min_size: Int32 = 0
    cloud_provider_target: Int32 | None = None
    status: str = ""
    node_counts: _NodeCounts = _NodeCounts()


class _BackoffInfo(KubeObject, frozen=True):
    error_code: str | int = ""
    error_message: str = ""


class _GroupScaleUp(KubeObject, frozen=True):
    status: str = ""
    backoff_info: _BackoffInfo = _BackoffInfo()


class _StatusGroup(KubeObject, frozen=True):
    name: str
    health: _GroupHealth
    scale_up: _GroupScaleUp = _GroupScaleUp()


class _StatusDocument(KubeObject, frozen=True):
    node_groups: tuple[_StatusGroup, ...] = ()


def is_autoscaler_config_map(raw_config_map: Mapping[str, Any]) -> bool:
    """Return whether a ConfigMap is one of Cluster Autoscaler's."""
    match raw_config_map:
        case {"kschedctlStatus": _} | {"kschedctlPriorities": _}:
            return True
        case {"metadata": {"name": name}} if name in (STATUS_CONFIG_MAP, PRIORITY_CONFIG_MAP):
            return True
        case {"metadata": {"annotations": dict(annotations)}}:
            return _LAST_UPDATED in annotations
    return False


def with_parsed_data(config_map: AutoscalerConfigMap, raw_object: Mapping[str, Any]) -> AutoscalerConfigMap:
    """Return a ConfigMap with the status or the priorities in its source data.

    Raises:
        SchemaMismatchError: The status is malformed.
    """
    if config_map.kschedctl_status is not None or config_map.kschedctl_priorities is not None:
        return config_map
    config_map_data = raw_object["data"] if isinstance(raw_object.get("data"), Mapping) else {}
    if config_map.name == PRIORITY_CONFIG_MAP:
        return replace(config_map, kschedctl_priorities=parse_priorities(str(config_map_data.get("priorities"))))
    try:
        return replace(config_map, kschedctl_status=_parse_status(str(config_map_data.get("status") or "{}")))
    except SchemaMismatchError as error:
        first_mismatch = error.mismatches[0]
        mismatch = (
            FieldMismatch(("data", "status"), f"{path_text(first_mismatch.path)}: {first_mismatch.message}")
            if first_mismatch.path
            else FieldMismatch.of_rule(("data", "status"), "expected a YAML mapping")
        )
        raise SchemaMismatchError([mismatch]) from None


def parse_priorities(priorities_yaml: str) -> tuple[GroupPriority, ...]:
    """Parse the priority expander's configuration. As upstream, treat an invalid one as empty."""
    try:
        priorities = msgspec.convert(_parse_yaml(priorities_yaml), dict[Int32, tuple[str, ...] | None], strict=False)
    except msgspec.ValidationError:
        return ()
    return tuple(GroupPriority(priority, patterns or ()) for priority, patterns in priorities.items())


def _parse_yaml(yaml_text: str) -> Any:
    try:
        documents = read_documents(Input.from_bytes("data", yaml_text.encode(errors="replace")))
    except (InputError, InputErrors):
        return None
    return documents[0].data if documents else None


def _parse_status(status_text: str) -> AutoscalerStatus:
    is_text = status_text.startswith(_TEXT_STATUS_PREFIX)
    raw_status = {"nodeGroups": list(_parse_text_status(status_text))} if is_text else _parse_yaml(status_text)
    return AutoscalerStatus(
        tuple(
            NodeGroupStatus(
                name=group.name,
                min_size=group.health.min_size,
                max_size=group.health.max_size,
                target=group.health.cloud_provider_target,
                registered=group.health.node_counts.registered.total,
                long_unregistered=group.health.node_counts.long_unregistered,
                unhealthy=group.health.status == "Unhealthy",
                backoff=group.scale_up.status == "Backoff",
                backoff_code=bounded(str(group.scale_up.backoff_info.error_code)),
                backoff_message=stored_message(group.scale_up.backoff_info.error_message),
            )
            for group in decode(raw_status, _StatusDocument).node_groups
        ),
        time="{}T{}Z".format(*time.groups()) if (time := _STATUS_TIME.search(status_text)) else "",
        initializing=bool(_INITIALIZING.search(status_text)),
    )


def _parse_text_status(status_text: str) -> Iterator[dict[str, Any]]:
    """Convert the groups of a text status to the YAML layout."""
    for node_group_section in re.split(r"(?m)^ *(?=Name:)", status_text)[1:]:
        values = dict(re.findall(r"(?m)^ *(\w+): +(\S+)", node_group_section))
        counts_by_name = {name: int(count) for name, count in re.findall(r"\b(\w+)=([0-9]{1,9})", node_group_section)}
        node_counts = {**counts_by_name, "registered": {"total": counts_by_name.get("registered")}}
        health = {**counts_by_name, "status": values.get("Health"), "nodeCounts": node_counts}
        yield {"name": values.get("Name"), "health": health, "scaleUp": {"status": values.get("ScaleUp")}}


def with_autoscaler_command(obj: _T, raw_object: Mapping[str, Any] | msgspec.Raw | memoryview) -> _T:
    """Return an autoscaler's Deployment with the settings in its source data, and any other object unchanged."""
    if not isinstance(obj, Deployment) or obj.kschedctl_autoscaler is not None:
        return obj
    if (karpenter_index := controller_container_index(obj)) is not None:
        return _with_karpenter_settings(obj, container_data_of(raw_object, karpenter_index))
    for index, container in enumerate(obj.spec.template.spec.containers):
        if _runs_cluster_autoscaler(obj, container):
            command_words = command_words_of(container_data_of(raw_object, index))
            return replace(obj, kschedctl_autoscaler=_parse_command(container, command_words))
    return obj


def _runs_cluster_autoscaler(deployment: Deployment, container: Container) -> bool:
    """OpenShift's image has a generic name, and so may one in a mirror.

    The Helm chart gives the label and the container one name, such as `aws-cluster-autoscaler`.
    """
    if _PROGRAM not in container.name + container.image:
        return False
    if _PROGRAM in (container.name, re.split("[:@]", container.image.rpartition("/")[2])[0]):
        return True
    chart_name = deployment.spec.template.metadata.labels.get("app.kubernetes.io/name", "")
    return container.name == chart_name and chart_name.endswith(f"-{_PROGRAM}")


def container_data_of(raw_object: Mapping[str, Any] | msgspec.Raw | memoryview, index: int) -> Mapping[str, Any]:
    """Return a container of a workload's source data."""
    raw_deployment = raw_object if isinstance(raw_object, Mapping) else msgspec.json.decode(raw_object)
    return raw_deployment["spec"]["template"]["spec"]["containers"][index] or {}


def _with_karpenter_settings(deployment: _T, container_data: Mapping[str, Any]) -> _T:
    """Keep three settings of the environment, which may also hold secrets. A flag overrides its variable."""
    variables = container_data.get("env")
    for variable in variables if isinstance(variables, list) else ():
        if not isinstance(variable, Mapping):
            continue
        name = variable.get("name")
        value = str(variable.get("value"))
        if name == "VM_MEMORY_OVERHEAD_PERCENT" and re.fullmatch(r"0|0?\.[0-9]{1,9}", value):
            deployment = replace(deployment, kschedctl_vm_memory_overhead=float(value))
        elif name == "RESERVED_ENIS" and re.fullmatch("[0-9]{1,3}", value):
            deployment = replace(deployment, kschedctl_reserved_enis=int(value))
        elif name == "PREFERENCE_POLICY":
            deployment = _with_preference_policy(deployment, value)
    for value in re.findall(r"(?:^| )--?reserved-enis[= ]([0-9]{1,3})\b", " ".join(command_words_of(container_data))):
        deployment = replace(deployment, kschedctl_reserved_enis=int(value))
    for value in re.findall(r"(?:^| )--?preference-policy[= ](\S+)", " ".join(command_words_of(container_data))):
        deployment = _with_preference_policy(deployment, value)
    return deployment


def _with_preference_policy(deployment: _T, value: str) -> _T:
    return replace(deployment, kschedctl_preference_policy=value if value in PREFERENCE_POLICIES else UNREAD_SETTING)


def command_words_of(container_data: Mapping[str, Any]) -> list[str]:
    """Return a container's command and arguments."""
    word_lists = (container_data.get(key) for key in ("command", "args"))
    return [str(word) for word_list in word_lists if isinstance(word_list, list) for word in word_list]


def _parse_command(container: Container, command_words: Sequence[str]) -> AutoscalerCommand:
    from kschedctl.objects.autoscaler_flags import FLAG_FIELDS, split_flags

    flags = []
    node_groups = []
    for flag_name, flag_value in split_flags(command_words):
        if flag_name in FLAG_FIELDS:
            flags.append(f"--{flag_name}={flag_value}")
        elif flag_name == "nodes" and (bounds := re.fullmatch("([0-9]{1,9}):([0-9]{1,9}):(.+)", flag_value)):
            node_groups.append(NodeGroupStatus(bounds[3], int(bounds[1]), int(bounds[2])))
    version_tag_match = re.search(r":v?1\.([0-9]{1,3})\b", container.image)
    return AutoscalerCommand(int(version_tag_match[1]) if version_tag_match else 0, tuple(flags), tuple(node_groups))
