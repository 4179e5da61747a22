"""Karpenter's custom resources: NodePool, NodeClaim and the AWS provider's EC2NodeClass."""

from __future__ import annotations

from typing import Final

from msgspec import field

from kschedctl.objects.meta import (
    Int32,
    Int64,
    KubeObject,
    ObjectMeta,
    RawQuantity,
    ResourceList,
    TimedCondition,
    TopLevel,
)
from kschedctl.objects.node import Taint

CONTROLLER_IMAGE: Final = "karpenter/controller"
PREFERENCE_POLICIES: Final = ("Respect", "Ignore")
UNREAD_SETTING: Final = "Unread"
"""Stands for a value that is not in the Deployment itself, such as one from a ConfigMap."""
DISRUPTION_COST: Final = "karpenter.sh/disruption-cost"
DO_NOT_DISRUPT: Final = "karpenter.sh/do-not-disrupt"
DISRUPTED_TAINT: Final = Taint(key="karpenter.sh/disrupted", effect="NoSchedule")


class NodeClaimRequirement(KubeObject, frozen=True):
    """A node selector requirement that also allows `Gte`, `Lte` and `minValues`."""

    key: str = ""
    operator: str = ""
    values: tuple[str, ...] = ()
    min_values: Int32 | None = None


class NodeClassReference(KubeObject, frozen=True):
    """The cloud provider's settings for a NodePool or NodeClaim."""

    group: str = ""
    kind: str = ""
    name: str = ""

    @property
    def is_ec2(self) -> bool:
        """Whether it refers to an EC2NodeClass."""
        return (self.group, self.kind) == ("karpenter.k8s.aws", "EC2NodeClass")

    @property
    def label(self) -> str:
        """The key of the node label that holds `name`."""
        return f"{self.group}/{self.kind.lower()}"


class NodeClaimSpec(KubeObject, frozen=True):
    """`spec` of a NodeClaim or of a NodePool's template."""

    requirements: tuple[NodeClaimRequirement, ...] = ()
    taints: tuple[Taint, ...] = ()
    startup_taints: tuple[Taint, ...] = ()
    node_class_ref: NodeClassReference = NodeClassReference()
    termination_grace_period: str = ""
    expire_after: str = "720h"

    unread_fields = "resources"


class NodeClaimStatus(KubeObject, frozen=True):
    """`status` of a NodeClaim. Capacity and allocatable are the provider's estimates."""

    node_name: str = ""
    provider_id: str = field(default="", name="providerID")
    capacity: ResourceList = {}
    allocatable: ResourceList = {}
    conditions: tuple[TimedCondition, ...] = ()


class NodeClaim(TopLevel, frozen=True):
    """karpenter.sh/v1 NodeClaim: a request for one node."""

    spec: NodeClaimSpec = NodeClaimSpec()
    status: NodeClaimStatus = NodeClaimStatus()

    @property
    def is_deleting(self) -> bool:
        """Whether the NodeClaim or its instance is being deleted."""
        return self.metadata.deletion_timestamp is not None or any(
            condition.type == "InstanceTerminating" and condition.status == "True"
            for condition in self.status.conditions
        )


class NodeClaimTemplate(KubeObject, frozen=True):
    """`spec.template` of a NodePool."""

    metadata: ObjectMeta = ObjectMeta()
    spec: NodeClaimSpec = NodeClaimSpec()


class NodePoolBudget(KubeObject, frozen=True):
    """How many nodes of a NodePool may be disrupted at once: a count or a percentage."""

    nodes: str = "10%"
    reasons: tuple[str, ...] = ()
    schedule: str = ""
    duration: str = ""


class NodePoolDisruption(KubeObject, frozen=True):
    """`spec.disruption` of a NodePool, with the defaults of its CRD."""

    consolidation_policy: str = "WhenEmptyOrUnderutilized"
    consolidate_after: str = "0s"
    budgets: tuple[NodePoolBudget, ...] = (NodePoolBudget(),)


class NodePoolSpec(KubeObject, frozen=True):
    """`spec` of a NodePool. One with `replicas` is static: pending pods do not make it grow."""

    template: NodeClaimTemplate = NodeClaimTemplate()
    disruption: NodePoolDisruption = NodePoolDisruption()
    limits: ResourceList = {}
    weight: Int32 | None = None
    replicas: Int64 | None = None


class NodePoolStatus(KubeObject, frozen=True):
    """`status` of a NodePool. `kschedctl_changed_at` is when its template or limits were last written."""

    conditions: tuple[TimedCondition, ...] = ()
    kschedctl_changed_at: str | None = None


class NodePool(TopLevel, frozen=True):
    """karpenter.sh/v1 NodePool."""

    spec: NodePoolSpec = NodePoolSpec()
    status: NodePoolStatus = NodePoolStatus()

    @property
    def is_ready(self) -> bool:
        """Whether its Ready condition is true. A manifest has no conditions and is assumed to become ready."""
        conditions = self.status.conditions
        return not conditions or any(
            condition.type == "Ready" and condition.status == "True" for condition in conditions
        )


class NodeOverlaySpec(KubeObject, frozen=True):
    """`spec` of a NodeOverlay."""

    requirements: tuple[NodeClaimRequirement, ...] = ()
    capacity: ResourceList = {}
    weight: Int32 | None = None
    price: str = ""
    price_adjustment: str = ""


class NodeOverlayStatus(KubeObject, frozen=True):
    """`status` of a NodeOverlay."""

    conditions: tuple[TimedCondition, ...] = ()


class NodeOverlay(TopLevel, frozen=True):
    """karpenter.sh/v1alpha1 NodeOverlay. Snapshots of 0.10.0 and earlier lack its `spec`."""

    spec: NodeOverlaySpec | None = None
    status: NodeOverlayStatus = NodeOverlayStatus()

    @property
    def is_rejected(self) -> bool:
        """Whether Karpenter ignores it, because it is invalid or conflicts with another."""
        return any(condition.status == "False" for condition in self.status.conditions)


class CapacityBuffer(TopLevel, frozen=True):
    """autoscaling.x-k8s.io CapacityBuffer. Only its presence is read."""

    unread_fields = "spec"


class Ec2Kubelet(KubeObject, frozen=True):
    """`spec.kubelet` of an EC2NodeClass. `maxPods` and the reserved amounts may be CEL expressions."""

    max_pods: Int32 | str | None = None
    pods_per_core: Int32 | None = None
    kube_reserved: dict[str, str] = {}
    system_reserved: dict[str, str] = {}
    eviction_hard: dict[str, str] = {}

    unread_fields = (
        "clusterDNS cpuCFSQuota evictionMaxPodGracePeriod evictionSoft evictionSoftGracePeriod "
        "imageGCHighThresholdPercent imageGCLowThresholdPercent"
    )


class Ec2AmiSelectorTerm(KubeObject, frozen=True):
    """An entry of `amiSelectorTerms`. An alias such as `bottlerocket@latest` implies the AMI family."""

    alias: str = ""
    id: str = ""

    unread_fields = "name owner ssmParameter tags"


class Ec2BlockDevice(KubeObject, frozen=True):
    """The EBS volume of a block device mapping."""

    volume_size: RawQuantity | None = None

    unread_fields = (
        "deleteOnTermination encrypted iops kmsKeyID snapshotID throughput volumeInitializationRate volumeType"
    )


class Ec2BlockDeviceMapping(KubeObject, frozen=True):
    """An entry of `blockDeviceMappings`."""

    device_name: str = ""
    ebs: Ec2BlockDevice = Ec2BlockDevice()
    root_volume: bool = False


class Ec2Selector(KubeObject, frozen=True):
    """Selects capacity reservations or a placement group. Only its presence is read."""

    unread_fields = "id instanceMatchCriteria name ownerID tags"


class Ec2NetworkInterface(KubeObject, frozen=True):
    """An entry of `networkInterfaces`. Only its presence is read."""

    unread_fields = "deviceIndex interfaceType networkCardIndex"


class Ec2NodeClassSpec(KubeObject, frozen=True):
    """`spec` of an EC2NodeClass. User data, roles and tags are only digested."""

    ami_family: str = ""
    ami_selector_terms: tuple[Ec2AmiSelectorTerm, ...] = ()
    kubelet: Ec2Kubelet = Ec2Kubelet()
    block_device_mappings: tuple[Ec2BlockDeviceMapping, ...] = ()
    instance_store_policy: str = ""
    capacity_reservation_selector_terms: tuple[Ec2Selector, ...] = ()
    placement_group_selector: Ec2Selector | None = None
    network_interfaces: tuple[Ec2NetworkInterface, ...] = ()

    unread_fields = (
        "associatePublicIPAddress connectionTracking context cpuOptions detailedMonitoring enclaveOptions "
        "instanceProfile ipPrefixCount metadataOptions role securityGroupSelectorTerms subnetSelectorTerms "
        "tags userData"
    )


class Ec2Subnet(KubeObject, frozen=True):
    """A subnet that an EC2NodeClass selects."""

    zone: str = ""
    zone_id: str = field(default="", name="zoneID")


class Ec2Ami(KubeObject, frozen=True):
    """An AMI that an EC2NodeClass selects. The name of an EKS AMI ends with its version."""

    id: str = ""
    name: str = ""


class Ec2NodeClassStatus(KubeObject, frozen=True):
    """`status` of an EC2NodeClass."""

    subnets: tuple[Ec2Subnet, ...] = ()
    amis: tuple[Ec2Ami, ...] = ()
    conditions: tuple[TimedCondition, ...] = ()


class Ec2NodeClass(TopLevel, frozen=True):
    """karpenter.k8s.aws/v1 EC2NodeClass."""

    spec: Ec2NodeClassSpec = Ec2NodeClassSpec()
    status: Ec2NodeClassStatus = Ec2NodeClassStatus()
