"""The enabled DRA features and the version-specific rules that go with them."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from kschedctl.control_plane.scheduler.dra.version_rules import AllocatorRules, DeviceRules, ExtendedResourceRules


class Features(Struct, frozen=True, kw_only=True):
    """The feature gates that affect allocation, and the version's rules."""

    admin_access: bool
    prioritized_list: bool
    partitionable_devices: bool
    device_taints: bool
    device_taint_rules: bool
    consumable_capacity: bool
    binding_conditions: bool
    """Whether both DRADeviceBindingConditions and DRAResourceClaimDeviceStatus are enabled."""
    extended_resource: bool
    list_attributes: bool
    fractional_capacity: bool
    derived_attributes: bool
    compatibility_groups: bool
    optional_node_operations: bool
    node_allocatable: bool
    workload_claims: bool
    """DRAWorkloadResourceClaims: pod groups may have their own ResourceClaims."""
    rules: DeviceRules
    allocator_rules: AllocatorRules
    """The rules of the allocator implementation that supports all enabled features."""

    @property
    def extended_rules(self) -> ExtendedResourceRules:
        """The rules for extended resources that are backed by devices."""
        return self.rules.extended


def features_from_gates(enabled: Callable[[str], bool], rules: DeviceRules) -> Features:
    """Build the features. `enabled` must return False for gates that the version does not have."""
    return Features(
        admin_access=enabled("DRAAdminAccess"),
        prioritized_list=enabled("DRAPrioritizedList"),
        partitionable_devices=enabled("DRAPartitionableDevices"),
        device_taints=enabled("DRADeviceTaints"),
        device_taint_rules=enabled(rules.taint_rules_gate),
        consumable_capacity=enabled("DRAConsumableCapacity"),
        binding_conditions=enabled("DRADeviceBindingConditions") and enabled("DRAResourceClaimDeviceStatus"),
        extended_resource=enabled("DRAExtendedResource"),
        list_attributes=enabled("DRAListTypeAttributes"),
        fractional_capacity=enabled("DRAFractionalCapacityRange"),
        derived_attributes=enabled("DRADerivedAttributes"),
        compatibility_groups=enabled("DRADeviceCompatibilityGroups"),
        optional_node_operations=enabled("DRAOptionalNodeOperations"),
        node_allocatable=enabled("DRANodeAllocatableResources"),
        workload_claims=enabled("DRAWorkloadResourceClaims"),
        rules=rules,
        allocator_rules=next(
            allocator.rules for allocator in rules.allocators if not any(map(enabled, allocator.unsupported_gates))
        ),
    )
