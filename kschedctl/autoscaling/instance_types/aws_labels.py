"""The labels that Karpenter's AWS provider gives an instance type."""

from __future__ import annotations

import re
from collections.abc import Container
from typing import TYPE_CHECKING, Final

from kschedctl.objects.meta import NodeSelectorRequirement

if TYPE_CHECKING:
    from kschedctl.autoscaling.instance_types.ec2 import Ec2InstanceType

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
    parts = _INSTANCE_NAME_PATTERN.fullmatch(name)
    return {PREFIX + key: value for key, value in parts.groupdict().items()} if parts else {}


def absent_label_requirements(labels: Container[str]) -> tuple[NodeSelectorRequirement, ...]:
    """Return a `DoesNotExist` requirement for each optional label that a type lacks."""
    return tuple(requirement for requirement in _OPTIONAL_LABELS if requirement.key not in labels)


def labels_from_ec2_type(info: Ec2InstanceType) -> dict[str, str]:
    """Return the provider's own labels for an instance type."""
    network, store, ebs = info.network_info, info.instance_storage_info, info.ebs_info
    values: dict[str, object] = {
        "cpu": info.v_cpu_info.default_v_cpus,
        "memory": info.memory_info.mib,
        "cpu-sustained-clock-speed-mhz": round(info.processor_info.sustained_clock_speed_in_ghz * 1000),
        "hypervisor": info.hypervisor,
        "capability-flex": "-flex" in info.instance_type,
        "encryption-in-transit-supported": network.encryption_in_transit_supported,
    }
    optional = {
        "cpu-manufacturer": info.processor_info.manufacturer,
        "local-nvme": store.nvme_support != "unsupported" and store.gb,
        "ebs-bandwidth": ebs.ebs_optimized_support == "default"
        and ebs.ebs_optimized_info.maximum_bandwidth_in_mbps,
        # The provider uses its own table, which this sum matches for most types.
        "network-bandwidth": round(
            sum(card.baseline_bandwidth_in_gbps for card in network.network_cards) * 1000
        ),
    }
    values |= {key: value for key, value in optional.items() if value}
    accelerators = info.neuron_info.neuron_devices or info.inference_accelerator_info.accelerators
    for kind, devices in (("gpu", info.gpu_info.gpus), ("accelerator", accelerators)):
        if len(devices) == 1:
            values[f"{kind}-name"] = devices[0].name
            values[f"{kind}-manufacturer"] = devices[0].manufacturer
            values[f"{kind}-count"] = devices[0].count
            if kind == "gpu":
                values["gpu-memory"] = devices[0].memory_info.mib
    return {
        **labels_from_name(info.instance_type),
        **{PREFIX + key: str(value).lower().replace(" ", "-") for key, value in values.items()},
        NITRO_SANDBOX: str(info.nitro_enclaves_support == "supported").lower(),
    }
