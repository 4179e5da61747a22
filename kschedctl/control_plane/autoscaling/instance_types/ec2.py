"""The fields of `aws ec2 describe-instance-types` that affect scheduling."""

from __future__ import annotations

from typing import Annotated, Final

from msgspec import Meta, Struct, field

from kschedctl.errors import InputError, KschedError
from kschedctl.sources.parsing.document import Document, raise_all
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode

_Count = Annotated[int, Meta(ge=0, le=2**31 - 1)]
_Rate = Annotated[float, Meta(ge=0, le=2**31 - 1)]
_ARCHITECTURES: Final = {"x86_64": "amd64", "arm64": "arm64"}
_HINT: Final = "Save the complete output: aws ec2 describe-instance-types --output json"


class _Ec2Object(Struct, frozen=True, rename="pascal"):
    pass


class _Memory(_Ec2Object, frozen=True):
    mib: _Count = field(default=0, name="SizeInMiB")


class _VCpus(_Ec2Object, frozen=True):
    default_v_cpus: _Count = 0


class _Processor(_Ec2Object, frozen=True):
    supported_architectures: tuple[str, ...] = ()
    manufacturer: str = ""
    sustained_clock_speed_in_ghz: _Rate = 0


class _NetworkCard(_Ec2Object, frozen=True):
    network_card_index: _Count = 0
    maximum_network_interfaces: _Count = 0
    baseline_bandwidth_in_gbps: _Rate = 0


class _Efa(_Ec2Object, frozen=True):
    maximum_efa_interfaces: _Count = 0


class _Network(_Ec2Object, frozen=True):
    maximum_network_interfaces: _Count = 0
    default_network_card_index: _Count = 0
    network_cards: tuple[_NetworkCard, ...] = ()
    ipv4_addresses_per_interface: _Count = field(default=0, name="Ipv4AddressesPerInterface")
    encryption_in_transit_supported: bool = False
    efa_info: _Efa = _Efa()

    @property
    def interfaces(self) -> int:
        """The interfaces of the default network card, the only one that the VPC CNI uses."""
        default_cards = (
            card for card in self.network_cards if card.network_card_index == self.default_network_card_index
        )
        return next((card.maximum_network_interfaces for card in default_cards), self.maximum_network_interfaces)


class _InstanceStore(_Ec2Object, frozen=True):
    gb: _Count = field(default=0, name="TotalSizeInGB")
    nvme_support: str = ""


class _EbsOptimized(_Ec2Object, frozen=True):
    maximum_bandwidth_in_mbps: _Count = 0


class _Ebs(_Ec2Object, frozen=True):
    maximum_ebs_attachments: _Count = 0
    attachment_limit_type: str = ""
    ebs_optimized_support: str = ""
    ebs_optimized_info: _EbsOptimized = _EbsOptimized()


class _Cores(_Ec2Object, frozen=True):
    count: _Count = 0


class _Accelerator(_Ec2Object, frozen=True):
    name: str = ""
    manufacturer: str = "AWS"
    count: _Count = 0
    memory_info: _Memory = _Memory()
    core_info: _Cores = _Cores()


class _Accelerators(_Ec2Object, frozen=True):
    gpus: tuple[_Accelerator, ...] = ()
    neuron_devices: tuple[_Accelerator, ...] = ()
    accelerators: tuple[_Accelerator, ...] = ()


class Ec2InstanceType(_Ec2Object, frozen=True):
    """One entry of `InstanceTypes`."""

    instance_type: str = ""
    supported_usage_classes: tuple[str, ...] = ("on-demand",)
    supported_virtualization_types: tuple[str, ...] = ("hvm",)
    hypervisor: str = ""
    nitro_enclaves_support: str = ""
    processor_info: _Processor = _Processor()
    v_cpu_info: _VCpus = _VCpus()
    memory_info: _Memory = _Memory()
    network_info: _Network = _Network()
    instance_storage_info: _InstanceStore = _InstanceStore()
    ebs_info: _Ebs = _Ebs()
    gpu_info: _Accelerators = _Accelerators()
    neuron_info: _Accelerators = _Accelerators()
    inference_accelerator_info: _Accelerators = _Accelerators()

    @property
    def arch(self) -> str:
        """The value of `kubernetes.io/arch`, or "" if the type cannot be a node."""
        names = self.processor_info.supported_architectures if "hvm" in self.supported_virtualization_types else ()
        return next((_ARCHITECTURES[name] for name in names if name in _ARCHITECTURES), "")


class _Ec2Response(_Ec2Object, frozen=True):
    instance_types: tuple[Ec2InstanceType, ...] = ()


def read_ec2_types(document: Document) -> tuple[Ec2InstanceType, ...]:
    """Return the instance types that can be nodes, sorted by name because the API's order varies.

    Raises:
        InputError: The input has one problem.
        InputErrors: The input has several problems.
    """
    ec2_types: tuple[Ec2InstanceType, ...] = ()
    try:
        ec2_types = decode(document.data, _Ec2Response).instance_types
    except SchemaMismatchError as error:
        raise_all(
            [InputError(mismatch.message, place=document.place(*mismatch.path)) for mismatch in error.mismatches]
        )
    for index, ec2_type in enumerate(ec2_types):
        required_fields = {
            "InstanceType": ec2_type.instance_type,
            "ProcessorInfo.SupportedArchitectures": ec2_type.processor_info.supported_architectures,
            "VCpuInfo.DefaultVCpus": ec2_type.v_cpu_info.default_v_cpus,
            "MemoryInfo.SizeInMiB": ec2_type.memory_info.mib,
            "NetworkInfo.MaximumNetworkInterfaces": ec2_type.network_info.interfaces,
            "NetworkInfo.Ipv4AddressesPerInterface": ec2_type.network_info.ipv4_addresses_per_interface,
        }
        problems: list[KschedError] = [
            InputError("missing or empty", place=document.place("InstanceTypes", index, *path.split(".")), hint=_HINT)
            for path, value in required_fields.items()
            if not value
        ]
        raise_all(problems)
    usable_types = {ec2_type.instance_type: ec2_type for ec2_type in ec2_types if ec2_type.arch}
    if not usable_types:
        raise InputError("no x86_64 or arm64 instance type", place=document.place("InstanceTypes"), hint=_HINT)
    return tuple(usable_types[name] for name in sorted(usable_types))
