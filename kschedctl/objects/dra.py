"""Dynamic Resource Allocation (DRA) kinds: ResourceClaim, its template, DeviceClass and ResourceSlice."""

from __future__ import annotations

from msgspec import field

from kschedctl.objects.constraints import Toleration
from kschedctl.objects.meta import (
    Condition,
    Int64,
    KubeObject,
    NodeSelector,
    ObjectMeta,
    OpaqueField,
    RawQuantity,
    TopLevel,
)


class CelSelector(KubeObject, frozen=True):
    """A selector in the Common Expression Language."""

    expression: str = ""


class DeviceSelector(KubeObject, frozen=True):
    """A device selector of a request or DeviceClass. `cel` is the only selector type."""

    cel: CelSelector | None = None


class OpaqueConfiguration(KubeObject, frozen=True):
    """Driver-specific parameters. They never affect scheduling."""

    driver: str = ""

    unread_fields = "parameters"


class DeviceConfiguration(KubeObject, frozen=True):
    """Device parameters for some of a claim's requests, or for a DeviceClass."""

    requests: tuple[str, ...] = ()
    opaque: OpaqueConfiguration | None = None


class DeviceClassSpec(KubeObject, frozen=True):
    """`spec` of a DeviceClass."""

    selectors: tuple[DeviceSelector, ...] = ()
    config: tuple[DeviceConfiguration, ...] = ()
    extended_resource_name: str | None = None
    extended_resource_request: OpaqueField | None = None


class DeviceClass(TopLevel, frozen=True):
    """resource.k8s.io DeviceClass."""

    spec: DeviceClassSpec = DeviceClassSpec()


class CapacityRequirements(KubeObject, frozen=True):
    """The device capacity that a request consumes."""

    requests: dict[str, RawQuantity] = {}


class DerivedAttribute(KubeObject, frozen=True):
    """An attribute that a request computes from a device, for use in constraints."""

    name: str = ""
    expression: str = ""


class ExactDeviceRequest(KubeObject, frozen=True):
    """A request for devices of one class. An empty mode means ExactCount, and a count of 0 means 1."""

    device_class_name: str = ""
    selectors: tuple[DeviceSelector, ...] = ()
    allocation_mode: str = ""
    count: Int64 = 0
    admin_access: bool | None = None
    tolerations: tuple[Toleration, ...] = ()
    capacity: CapacityRequirements | None = None
    derived_attributes: tuple[DerivedAttribute, ...] = ()


class DeviceSubRequest(KubeObject, frozen=True):
    """One alternative of `firstAvailable`."""

    name: str = ""
    device_class_name: str = ""
    selectors: tuple[DeviceSelector, ...] = ()
    allocation_mode: str = ""
    count: Int64 = 0
    tolerations: tuple[Toleration, ...] = ()
    capacity: CapacityRequirements | None = None
    derived_attributes: tuple[DerivedAttribute, ...] = ()


class DeviceRequest(KubeObject, frozen=True):
    """One request of a ResourceClaim: either an exact request or a prioritized list of alternatives."""

    name: str = ""
    exactly: ExactDeviceRequest | None = None
    first_available: tuple[DeviceSubRequest, ...] = ()


class DeviceConstraint(KubeObject, frozen=True):
    """An attribute that must match or differ across the devices of the named requests (by default, all)."""

    requests: tuple[str, ...] = ()
    match_attribute: str | None = None
    distinct_attribute: str | None = None


class DeviceClaim(KubeObject, frozen=True):
    """`spec.devices` of a claim."""

    requests: tuple[DeviceRequest, ...] = ()
    constraints: tuple[DeviceConstraint, ...] = ()
    config: tuple[DeviceConfiguration, ...] = ()


class ResourceClaimSpec(KubeObject, frozen=True):
    """`spec` of a ResourceClaim."""

    devices: DeviceClaim = DeviceClaim()


class DeviceAllocationResult(KubeObject, frozen=True):
    """One allocated device; `request` is `request` or `request/subrequest`."""

    request: str = ""
    driver: str = ""
    pool: str = ""
    device: str = ""
    admin_access: bool = False
    tolerations: tuple[Toleration, ...] = ()
    binding_conditions: tuple[str, ...] = ()
    binding_failure_conditions: tuple[str, ...] = ()
    share_id: str | None = field(default=None, name="shareID")
    consumed_capacity: dict[str, RawQuantity] | None = None
    skip_node_operations: tuple[str, ...] = ()


class DeviceAllocation(KubeObject, frozen=True):
    """`status.allocation.devices`."""

    results: tuple[DeviceAllocationResult, ...] = ()


class AllocationResult(KubeObject, frozen=True):
    """The allocated devices and the nodes that can use them. No selector means all nodes."""

    devices: DeviceAllocation = DeviceAllocation()
    node_selector: NodeSelector | None = None
    allocation_timestamp: str | None = None


class ResourceClaimConsumer(KubeObject, frozen=True):
    """An entry of `status.reservedFor`."""

    api_group: str = ""
    resource: str = ""
    name: str = ""
    uid: str = ""


class AllocatedDeviceStatus(KubeObject, frozen=True):
    """The driver's status for an allocated device."""

    driver: str = ""
    pool: str = ""
    device: str = ""
    share_id: str | None = field(default=None, name="shareID")
    conditions: tuple[Condition, ...] = ()


class ResourceClaimStatus(KubeObject, frozen=True):
    """`status` of a ResourceClaim."""

    allocation: AllocationResult | None = None
    reserved_for: tuple[ResourceClaimConsumer, ...] = ()
    devices: tuple[AllocatedDeviceStatus, ...] = ()


class ResourceClaim(TopLevel, frozen=True):
    """resource.k8s.io ResourceClaim."""

    spec: ResourceClaimSpec = ResourceClaimSpec()
    status: ResourceClaimStatus = ResourceClaimStatus()


class ResourceClaimTemplateSpec(KubeObject, frozen=True):
    """The ResourceClaim to create for each pod."""

    metadata: ObjectMeta = ObjectMeta()
    spec: ResourceClaimSpec = ResourceClaimSpec()


class ResourceClaimTemplate(TopLevel, frozen=True):
    """resource.k8s.io ResourceClaimTemplate."""

    spec: ResourceClaimTemplateSpec = ResourceClaimTemplateSpec()


class ResourcePool(KubeObject, frozen=True):
    """The pool that a slice belongs to. The highest generation is the current one."""

    name: str = ""
    generation: Int64 = 0
    resource_slice_count: Int64 = 0


class DeviceAttribute(KubeObject, frozen=True):
    """An attribute value, of exactly one type. The list types are alpha."""

    int_value: Int64 | None = field(default=None, name="int")
    bool_value: bool | None = field(default=None, name="bool")
    string_value: str | None = field(default=None, name="string")
    version_value: str | None = field(default=None, name="version")
    int_values: tuple[Int64, ...] | None = field(default=None, name="ints")
    bool_values: tuple[bool, ...] | None = field(default=None, name="bools")
    string_values: tuple[str, ...] | None = field(default=None, name="strings")
    version_values: tuple[str, ...] | None = field(default=None, name="versions")


class CapacityRequestPolicyRange(KubeObject, frozen=True):
    """Amounts from `min` to `max`, in steps."""

    min: RawQuantity | None = None
    max: RawQuantity | None = None
    step: RawQuantity | None = None


class CapacityRequestPolicy(KubeObject, frozen=True):
    """The rules for rounding up a capacity request, and the valid amounts."""

    default: RawQuantity | None = None
    valid_values: tuple[RawQuantity, ...] = ()
    valid_range: CapacityRequestPolicyRange | None = None


class DeviceCapacity(KubeObject, frozen=True):
    """A capacity of a device."""

    value: RawQuantity = "0"
    request_policy: CapacityRequestPolicy | None = None


class Counter(KubeObject, frozen=True):
    """The amount of a resource that devices share."""

    value: RawQuantity = "0"
    consumption_policy: OpaqueField | None = None
    value_from: OpaqueField | None = None


class CounterSet(KubeObject, frozen=True):
    """Counters that the devices of a pool share."""

    name: str = ""
    counters: dict[str, Counter] = {}


class DeviceCounterConsumption(KubeObject, frozen=True):
    """The counters that a device consumes from a counter set while it is allocated."""

    counter_set: str = ""
    counters: dict[str, Counter] = {}
    compatibility_groups: tuple[str, ...] = ()


class DeviceTaint(KubeObject, frozen=True):
    """A taint of a device."""

    key: str = ""
    value: str = ""
    effect: str = ""

    unread_fields = "timeAdded"

    def __str__(self) -> str:
        """Return the way kubectl prints it: `key=value:Effect`."""
        return f"{self.key}={self.value}:{self.effect}" if self.value else f"{self.key}:{self.effect}"


class NodeAllocatableMapping(KubeObject, frozen=True):
    """The amount of a node resource that a device represents, per consumed capacity unit or per device."""

    capacity_key: str | None = None
    allocation_multiplier: RawQuantity | None = None
    """Used for both cases in 1.36. Split into the next two fields in 1.37."""
    capacity_multiplier: RawQuantity | None = None
    device_multiplier: RawQuantity | None = None


class NodeAllocatableOverhead(KubeObject, frozen=True):
    """The additional node resource overhead of a device."""

    per_pod: RawQuantity | None = None
    per_container: RawQuantity | None = None


class NodeAllocatableResource(KubeObject, frozen=True):
    """A device's consumption of one node resource."""

    mapping: NodeAllocatableMapping | None = None
    overhead: NodeAllocatableOverhead | None = None


class Device(KubeObject, frozen=True):
    """One device of a slice."""

    name: str = ""
    attributes: dict[str, DeviceAttribute] = {}
    capacity: dict[str, DeviceCapacity] = {}
    consumes_counters: tuple[DeviceCounterConsumption, ...] = ()
    node_name: str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: bool | None = None
    taints: tuple[DeviceTaint, ...] = ()
    binds_to_node: bool = False
    binding_conditions: tuple[str, ...] = ()
    binding_failure_conditions: tuple[str, ...] = ()
    allow_multiple_allocations: bool = False
    node_allocatable_resource_mappings: dict[str, NodeAllocatableMapping] = {}
    node_allocatable_resources: dict[str, NodeAllocatableResource] = {}
    """Replaces `node_allocatable_resource_mappings` in 1.37."""


class ResourceSliceSpec(KubeObject, frozen=True):
    """`spec` of a slice: devices or shared counters, and the nodes they belong to."""

    driver: str = ""
    pool: ResourcePool = ResourcePool()
    node_name: str | None = None
    node_selector: NodeSelector | None = None
    all_nodes: bool | None = None
    per_device_node_selection: bool | None = None
    devices: tuple[Device, ...] = ()
    shared_counters: tuple[CounterSet, ...] = ()
    skip_node_operations: tuple[str, ...] = ()

    unread_fields = "partitionTypeAttribute"


class ResourceSlice(TopLevel, frozen=True):
    """resource.k8s.io ResourceSlice."""

    spec: ResourceSliceSpec = ResourceSliceSpec()


class DeviceTaintSelector(KubeObject, frozen=True):
    """The devices that a rule taints. An unset field matches all devices."""

    driver: str | None = None
    pool: str | None = None
    device: str | None = None

    unread_fields = "all"


class DeviceTaintRuleSpec(KubeObject, frozen=True):
    """`spec` of a rule."""

    device_selector: DeviceTaintSelector | None = None
    taint: DeviceTaint = DeviceTaint()


class DeviceTaintRule(TopLevel, frozen=True):
    """resource.k8s.io DeviceTaintRule."""

    spec: DeviceTaintRuleSpec = DeviceTaintRuleSpec()
