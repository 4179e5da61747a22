"""The labels that Karpenter's AWS provider gives an instance type."""

from __future__ import annotations

import re
from collections.abc import Container
from typing import TYPE_CHECKING, Final

from kschedctl.objects.meta import NodeSelectorRequirement

if TYPE_CHECKING:
    from kschedctl.control_plane.autoscaling.instance_types.ec2 import Ec2InstanceType

PREFIX: Final = "karpenter.k8s.aws/instance-"
NITRO_SANDBOX: Final = "karpenter.k8s.aws/nitro-sandbox"
_INSTANCE_NAME_PATTERN: Final = re.compile(
    r"(?P<family>(?P<category>[a-z]+)(-[0-9]+tb)?(?P<generation>[0-9]+)[-a-z0-9]*)\.(?P<size>[-a-z0-9]+)"
)
_OPTIONAL_LABELS: Final = tuple(
    NodeSelectorRequirement(key=key, operator="DoesNotExist")
    for key in (
        "node.kubernetes.io/windows-build",
        *(PREFIX + name for name in ("local-nvme", "ebs-bandwidth", "network-bandwidth", "cpu-manufacturer")),
        *(f"{PREFIX}gpu-{name}" for name in ("name", "manufacturer", "count", "memory")),
        *(f"{PREFIX}accelerator-{name}" for name in ("name", "manufacturer", "count")),
    )
)


def labels_from_name(name: str) -> dict[str, str]:
    """Return the labels that follow from a name such as `m5.large`. Other names give none."""
    name_match = _INSTANCE_NAME_PATTERN.fullmatch(name)
    return {PREFIX + key: value for key, value in name_match.groupdict().items()} if name_match else {}


def absent_label_requirements(labels: Container[str]) -> tuple[NodeSelectorRequirement, ...]:
    """Return a `DoesNotExist` requirement for each optional label that a type lacks."""
    return tuple(requirement for requirement in _OPTIONAL_LABELS if requirement.key not in labels)


def labels_from_ec2_type(ec2_type: Ec2InstanceType) -> dict[str, str]:
    """Return the provider's own labels for an instance type."""
    network_info = ec2_type.network_info
    instance_store = ec2_type.instance_storage_info
    ebs_info = ec2_type.ebs_info
    label_values: dict[str, object] = {
        "cpu": ec2_type.v_cpu_info.default_v_cpus,
        "memory": ec2_type.memory_info.mib,
        "cpu-sustained-clock-speed-mhz": round(ec2_type.processor_info.sustained_clock_speed_in_ghz * 1000),
        "hypervisor": ec2_type.hypervisor,
        "capability-flex": "-flex" in ec2_type.instance_type,
        "encryption-in-transit-supported": network_info.encryption_in_transit_supported,
    }
    optional_labels = {
        "cpu-manufacturer": ec2_type.processor_info.manufacturer,
        "local-nvme": instance_store.nvme_support != "unsupported" and instance_store.gb,
        "ebs-bandwidth": ebs_info.ebs_optimized_support == "default"
        and ebs_info.ebs_optimized_info.maximum_bandwidth_in_mbps,
        # The provider uses its own table, which this sum matches for most types.
        "network-bandwidth": round(sum(card.baseline_bandwidth_in_gbps for card in network_info.network_cards) * 1000),
    }
    label_values |= {key: value for key, value in optional_labels.items() if value}
    accelerators = ec2_type.neuron_info.neuron_devices or ec2_type.inference_accelerator_info.accelerators
    for device_kind, devices in (("gpu", ec2_type.gpu_info.gpus), ("accelerator", accelerators)):
        if len(devices) == 1:
            label_values[f"{device_kind}-name"] = devices[0].name
            label_values[f"{device_kind}-manufacturer"] = devices[0].manufacturer
            label_values[f"{device_kind}-count"] = devices[0].count
            if device_kind == "gpu":
                label_values["gpu-memory"] = devices[0].memory_info.mib
    return {
        **labels_from_name(ec2_type.instance_type),
        **{PREFIX + key: str(value).lower().replace(" ", "-") for key, value in label_values.items()},
        NITRO_SANDBOX: str(ec2_type.nitro_enclaves_support == "supported").lower(),
    }
