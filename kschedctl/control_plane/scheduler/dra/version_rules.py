"""Named DRA behaviors that differ between versions. Their values are set in `scheduler.framework.versions`."""

from __future__ import annotations

from enum import Enum, auto
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.reporting.upstream_bug import UpstreamBug


class CounterScope(Enum):
    """The scope in which shared counters are accounted."""

    SLICE = auto()
    """Counter sets are in the same slice as the devices that consume them."""
    POOL_NAME = auto()
    """Pools with the same name share their counters, even across drivers."""
    POOL = auto()


class SharedCounterUse(Enum):
    """When a shared device is considered to have consumed its counters, so that they are not checked again."""

    NEVER = auto()
    BY_CAPACITY = auto()
    """After a share has consumed some of the device's capacity."""
    BY_SHARE = auto()
    """After the device has any share, even one that consumes no capacity."""


class DistinctValues(Enum):
    """The values that a `distinctAttribute` constraint compares a new device against."""

    UNSUPPORTED = auto()
    NOTHING = auto()
    """The attribute only has to exist."""
    LAST_OF_EACH_REQUEST = auto()
    EVERY_DEVICE = auto()


class CapacityRejectionMode(Enum):
    """How a capacity request is rejected while DRAConsumableCapacity is off."""

    IGNORED = auto()
    BY_REQUEST = auto()
    BY_ALTERNATIVE = auto()
    """The message names the alternative that requests capacity."""


class AllocatorRules(Struct, frozen=True, kw_only=True):
    """The pool handling, search behavior and error messages of one allocator implementation."""

    counts_other_nodes_slices: bool
    """Slices for other nodes count when checking that a pool is complete."""
    uses_incomplete_pools: bool
    """Incomplete pools are used, except for `allocationMode: All`."""
    invalid_pools_are_fatal: bool
    """Encountering an invalid pool fails the scheduling cycle."""
    sorts_slices_by_name: bool
    """The slices of a complete pool are tried by name instead of in list order."""
    conditional_slices_last: bool
    """Within a pool, slices with binding conditions are tried last."""
    counter_scope: CounterScope
    counters_reach_every_node: bool
    """Slices with counters are part of their pool on every node, regardless of their node selection."""
    shared_devices_hold_counters: bool
    """A device shared by other claims counts as having consumed its counters."""
    shared_use: SharedCounterUse
    resumes_after_last_device: bool
    """The search for a request's next device continues after the previous one instead of restarting."""
    confuses_all_mode_subrequests: bool
    """A later `allocationMode: All` alternative wrongly uses an earlier one to select and continue."""
    refusals_leave_no_trace: bool
    """Rejecting a device rolls back all its effects, and backtracking releases shared devices' counters."""
    every_taint_blocks: bool
    """Device taints block requests regardless of effect, not only NoSchedule and NoExecute."""
    distinct_values: DistinctValues
    selectors_see_sharing: bool
    """Selectors see the real `allowMultipleAllocations` value instead of always false."""
    selectors_see_lists: bool
    """Selectors can read list attributes even if DRAListTypeAttributes is off."""
    lists_are_sets: bool
    """Constraints compare list attributes by their intersection."""
    capacity_rejection_mode: CapacityRejectionMode
    devices_bind_to_nodes: bool
    """`bindsToNode` of a device restricts its allocation to the node."""
    all_counts_used_up_devices: bool
    """`allocationMode: All` also requires devices whose capacity is already consumed."""
    checks_nth_device_capacity: bool
    """A request's n-th device is checked for capacity, and so is the n-th device in its slice."""
    capacity_is_checked: bool
    """Unrepresentable capacity amounts fail the scheduling cycle."""
    limit_names_the_request: bool
    """The error about too many devices names the request that exceeds the limit."""
    selector_errors_name_the_device: bool
    looks_at_node_operations: bool
    """Devices that skip node operations require a node that declares DRAOptionalNodeOperations."""
    admin_access_holds_devices: bool = True
    """A device picked with admin access is unavailable to the pod's later ordinary claims."""
    admin_access_consumes: bool = True
    """Admin access needs and consumes counters and capacity like any other request."""
    broken_pools_fail_the_cycle: bool = True
    """For `allocationMode: All`, an incomplete or invalid pool is an error instead of rejecting only the node."""
    driver_domain_is_implied: bool = False
    """The capacity or attribute names `x` and `DRIVER/x` are the same."""
    rejects_negative_amounts: bool = False
    """Negative counters make a pool invalid. Negative capacity requests and consumption are errors."""
    shares_block_exclusive_use: bool = False
    """A device that is no longer shareable is in use for as long as it has shares."""
    strict_constraints: bool = False
    """Constraints ignore the build metadata of versions, and fail on anything that needs a disabled feature."""


class AllocatorImplementation(Struct, frozen=True, kw_only=True):
    """One upstream allocator implementation.

    Attributes:
        unsupported_gates: Feature gates that it does not support. It is selected only if all of them are off.
        rules: Its behavior.
    """

    unsupported_gates: frozenset[str]
    rules: AllocatorRules


class ExtendedResourceRules(Struct, frozen=True, kw_only=True):
    """The rules for extended resources that are backed by devices."""

    scores_count_devices: bool
    """Resource scoring counts a node's devices if the resource is not in its allocatable."""
    implicit_names: bool
    """A pod can request a DeviceClass through its implicit resource name."""
    explicit_name_hides_implicit: bool
    """A class with an `extendedResourceName` has no implicit name."""
    zero_allocatable_counts: bool
    """A node provides a resource itself if its allocatable has an entry, even with the amount 0."""
    requests_node_provided_too: bool
    """If any resource needs devices, they are also requested for resources that the node provides itself."""
    ignores_unlisted_scalars: bool
    """If a pod requests no extended resource, NodeResourcesFit ignores scalars that a node does not list."""
    init_containers_reuse_devices: bool
    """Non-sidecar init containers reuse the devices of later containers."""
    losing_class_keeps_implicit_name: bool = False
    """A class keeps its implicit name even if another class has its `extendedResourceName`."""


class DeviceRules(Struct, frozen=True, kw_only=True):
    """All dynamic resource allocation (DRA) rules for one version."""

    allocators: tuple[AllocatorImplementation, ...]
    """The first implementation that supports the enabled features is used."""
    extended: ExtendedResourceRules
    results_are_paired_by_position: UpstreamBug | None
    """The bug in which scoring pairs all claims with only the pending claims' results. None if it is fixed."""
    score_requires_prioritized_list: bool
    """Scoring is skipped if DRAPrioritizedList is disabled."""
    capitalizes_owner_error: bool
    """Selects the capitalization of the error for a claim owned by another pod."""
    taint_rules_gate: str
    """The feature gate that lets DeviceTaintRules taint devices."""
    mapped_claims_have_overhead: bool
    """Devices can add node resource overhead on top of their mapped resources.

    Pods can then share overhead-only claims, previously allocated claims count, and pod limits must cover the
    total. Otherwise, a claim with node resources belongs to a single pod.
    """
    alpha_fields_exist: bool
    """Derived attributes, compatibility groups and `skipNodeOperations` exist, even if their gates are off."""
    taint_rule_requires_selector: bool
    """A DeviceTaintRule without a deviceSelector matches no device instead of all devices."""
    in_flight_results_are_mixed_up: bool = True
    """A group member's own claim may get the devices of a shared claim that an earlier member allocated."""
    node_costs_by_container: bool = False
    """Node resources of devices go to `status.extraNodeAllocatableResources`, and count in resource scores."""
    declared_features_requeue: bool = False
    """A node that starts to declare DRAOptionalNodeOperations requeues the pods that lacked devices."""

    def with_allocator_rules(self, **rules: Any) -> DeviceRules:
        """Return a copy with some `AllocatorRules` changed in every implementation."""
        allocators = (replace(allocator, rules=replace(allocator.rules, **rules)) for allocator in self.allocators)
        return replace(self, allocators=tuple(allocators))
