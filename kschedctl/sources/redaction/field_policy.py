"""The fields that redaction keeps or replaces with a specific rule.

A new field is redacted by default, and a test fails until it has been classified.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from types import MappingProxyType
from typing import Final

import msgspec
from msgspec import inspect

from kschedctl.objects import (
    apps,
    cluster_autoscaler,
    constraints,
    containers,
    core,
    dra,
    events,
    extensions,
    karpenter,
    kueue,
    platforms,
    pod_groups,
    pod_volumes,
    storage,
    workload_autoscalers,
)
from kschedctl.objects import meta as m
from kschedctl.objects import node as n
from kschedctl.objects import pod as p

TOP_LEVEL: Final = ("api_version", "kind")
"""Fields kept on every object."""

KEPT: Final = MappingProxyType(
    {
        m.ObjectMeta: ("creation_timestamp", "deletion_timestamp"),
        m.OwnerReference: ("api_version", "kind"),
        m.Condition: ("type", "status", "reason"),
        m.TimedCondition: (
            "type",
            "status",
            "reason",
            "last_transition_time",
            "last_update_time",
            "last_heartbeat_time",
        ),
        events.CoreEvent: ("type", "reason", "first_timestamp", "last_timestamp", "event_time"),
        events.EventSeries: ("last_observed_time",),
        events.InvolvedObject: ("api_version", "kind"),
        extensions.Webhook: ("failure_policy", "side_effects"),
        extensions.WebhookRule: ("api_groups", "api_versions", "operations", "resources", "scope"),
        extensions.CustomResourceDefinitionSpec: ("group",),
        extensions.CustomResourceNames: ("kind", "plural"),
        extensions.CustomResourceVersion: ("name",),
        m.NodeSelectorRequirement: ("key", "operator"),
        m.LabelSelectorRequirement: ("key", "operator"),
        n.Taint: ("key", "effect"),
        pod_volumes.EmptyDirVolume: ("medium",),
        n.PodPreemptionPolicy: ("disable_resize_preemption",),
        n.NodeStatus: ("declared_features",),
        n.NodeSystemInfo: ("kubelet_version",),
        p.PodSpec: ("priority_class_name", "preemption_policy", "runtime_class_name", "restart_policy"),
        containers.Container: ("restart_policy",),
        containers.ContainerResourceClaim: ("request",),
        containers.ContainerPort: ("protocol",),
        containers.ContainerRestartRule: ("action",),
        containers.VolumeMount: ("bind_mount_options",),
        constraints.PodAffinityTerm: ("topology_key", "match_label_keys", "mismatch_label_keys"),
        constraints.Toleration: ("key", "operator", "effect"),
        constraints.TopologySpreadConstraint: (
            *("topology_key", "when_unsatisfiable", "node_affinity_policy", "node_taints_policy", "match_label_keys"),
        ),
        pod_volumes.CsiVolumeSource: ("driver",),
        pod_volumes.AzureDisk: ("kind",),
        pod_volumes.PodCertificateProjection: ("key_type",),
        p.ContainerStateWaiting: ("reason",),
        p.PodStatus: ("phase", "start_time", "reason"),
        p.ExtendedResourceMapping: ("resource_name", "request_name"),
        p.NodeAllocatableMapped: ("name",),
        p.NodeAllocatableOverheadOfClaim: ("name",),
        core.LimitRangeItem: ("type",),
        core.PriorityClass: ("preemption_policy",),
        core.ResourceQuotaSpec: ("scopes",),
        core.PodDisruptionBudgetSpec: ("unhealthy_pod_eviction_policy", "min_available", "max_unavailable"),
        apps.DeploymentStrategy: ("type",),
        apps.RollingUpdateDeployment: ("max_unavailable", "max_surge"),
        apps.StatefulSetSpec: ("pod_management_policy",),
        apps.StatefulSetUpdateStrategy: ("type",),
        apps.RollingUpdateStatefulSet: ("max_unavailable",),
        apps.DaemonSetUpdateStrategy: ("type",),
        apps.RollingUpdateDaemonSet: ("max_unavailable", "max_surge"),
        apps.JobSpec: ("completion_mode", "pod_replacement_policy"),
        apps.CronJobSpec: ("concurrency_policy",),
        apps.PodFailureRule: ("action",),
        apps.PodConditionPattern: ("type", "status"),
        apps.JobStatus: ("completed_indexes", "failed_indexes", "start_time"),
        apps.WorkloadStatus: ("kschedctl_changed_at",),
        apps.StatefulSetStatus: ("kschedctl_changed_at",),
        apps.DaemonSetStatus: ("kschedctl_changed_at",),
        storage.PersistentVolumeClaimSpec: (
            *("access_modes", "storage_class_name", "volume_mode", "volume_attributes_class_name"),
        ),
        storage.PersistentVolumeClaimStatus: ("phase",),
        storage.PersistentVolumeSpec: (
            *("access_modes", "storage_class_name", "volume_mode", "volume_attributes_class_name"),
        ),
        storage.PersistentVolumeStatus: ("phase",),
        storage.ObjectReference: ("kind",),
        storage.CsiPersistentVolumeSource: ("driver",),
        storage.StorageClass: ("provisioner", "volume_binding_mode"),
        storage.TopologySelectorLabelRequirement: ("key",),
        storage.CsiNodeDriver: ("name", "topology_keys"),
        storage.CsiStorageCapacity: ("storage_class_name",),
        storage.VolumeAttachmentSpec: ("attacher",),
        storage.VolumeAttributesClass: ("driver_name",),
        dra.DeviceConfiguration: ("requests",),
        dra.OpaqueConfiguration: ("driver",),
        dra.DeviceClassSpec: ("extended_resource_name",),
        dra.DeviceRequest: ("name",),
        dra.ExactDeviceRequest: ("device_class_name", "allocation_mode"),
        dra.DerivedAttribute: ("name",),
        dra.DeviceSubRequest: ("name", "device_class_name", "allocation_mode"),
        dra.DeviceConstraint: ("requests", "match_attribute", "distinct_attribute"),
        dra.DeviceAllocationResult: (
            *("request", "driver", "device", "binding_conditions", "binding_failure_conditions", "share_id"),
            "skip_node_operations",
        ),
        dra.AllocationResult: ("allocation_timestamp",),
        dra.ResourceClaimConsumer: ("api_group", "resource"),
        dra.AllocatedDeviceStatus: ("driver", "device", "share_id"),
        dra.ResourceSliceSpec: ("driver", "skip_node_operations"),
        dra.Device: ("name", "binding_conditions", "binding_failure_conditions"),
        dra.DeviceAttribute: ("version_value", "version_values"),
        dra.DeviceCounterConsumption: ("counter_set", "compatibility_groups"),
        dra.CounterSet: ("name",),
        dra.DeviceTaint: ("key", "effect"),
        dra.NodeAllocatableMapping: ("capacity_key",),
        dra.DeviceTaintSelector: ("driver", "device"),
        cluster_autoscaler.AutoscalerStatus: ("time",),
        workload_autoscalers.AutoscalerTarget: ("kind",),
        workload_autoscalers.KedaFallback: ("behavior",),
        workload_autoscalers.KedaTriggerMetadata: ("desired_replicas",),  # reduced to a number
        core.ServicePort: ("protocol",),
        workload_autoscalers.VpaUpdatePolicy: ("update_mode",),
        workload_autoscalers.VpaContainerPolicy: ("mode", "controlled_resources", "controlled_values"),
        platforms.OpenShiftSchedulerSpec: ("profile",),
        karpenter.NodeClaimRequirement: ("key", "operator"),
        karpenter.NodeClassReference: ("group", "kind"),
        karpenter.NodeClaimSpec: ("termination_grace_period", "expire_after"),
        karpenter.NodePoolBudget: ("nodes", "reasons", "schedule", "duration"),
        karpenter.NodePoolDisruption: ("consolidation_policy", "consolidate_after"),
        karpenter.Ec2NodeClassSpec: ("ami_family", "instance_store_policy"),
        karpenter.Ec2Kubelet: ("max_pods", "kube_reserved", "system_reserved", "eviction_hard"),
        karpenter.Ec2AmiSelectorTerm: ("alias",),
        karpenter.Ec2BlockDeviceMapping: ("device_name",),
        pod_groups.TopologyConstraint: ("key",),
        pod_groups.PodGroupSpec: ("disruption_mode", "priority_class_name", "preemption_policy"),
        pod_groups.CompositePodGroupSpec: ("disruption_mode", "priority_class_name", "preemption_policy"),
        kueue.FlavorResourceQuota: ("name",),
        kueue.QuotaResourceGroup: ("covered_resources",),
        kueue.FlavorFungibility: ("when_can_borrow", "when_can_preempt", "preference"),
        kueue.BorrowWithinCohort: ("policy",),
        kueue.ClusterQueuePreemption: ("reclaim_within_cohort", "within_cluster_queue"),
        kueue.AdmissionScope: ("admission_mode",),
        kueue.ClusterQueueSpec: ("queueing_strategy", "stop_policy"),
        kueue.LocalQueueSpec: ("stop_policy",),
        kueue.AdmissionCheckState: ("state",),
    }
)
"""Fields that are kept, by type. The keys of resource lists are kept too."""

REFERENCES: Final[Mapping[type, Mapping[str, type[m.TopLevel]]]] = MappingProxyType(
    {
        events.CoreEvent: {"kschedctl_controller": apps.ReplicaSet},
        p.PodStatus: {"nominated_node_name": n.Node},
        p.PodSchedulingGroup: {"pod_group_name": pod_groups.PodGroup},
        p.PodResourceClaim: {
            "resource_claim_name": dra.ResourceClaim,
            "resource_claim_template_name": dra.ResourceClaimTemplate,
        },
        p.PodResourceClaimStatus: {"resource_claim_name": dra.ResourceClaim},
        p.ExtendedResourceClaimStatus: {"resource_claim_name": dra.ResourceClaim},
        p.NodeAllocatableClaimStatus: {"resource_claim_name": dra.ResourceClaim},
        pod_volumes.PersistentVolumeClaimVolumeSource: {"claim_name": storage.PersistentVolumeClaim},
        storage.PersistentVolumeClaimSpec: {"volume_name": storage.PersistentVolume},
        storage.VolumeAttachmentSpec: {"node_name": n.Node},
        storage.VolumeAttachmentSource: {"persistent_volume_name": storage.PersistentVolume},
        dra.ResourceSliceSpec: {"node_name": n.Node},
        dra.Device: {"node_name": n.Node},
        pod_groups.PodGroupSpec: {"parent_composite_pod_group_name": pod_groups.CompositePodGroup},
        pod_groups.CompositePodGroupSpec: {"parent_composite_pod_group_name": pod_groups.CompositePodGroup},
        karpenter.NodeClassReference: {"name": karpenter.Ec2NodeClass},
        karpenter.NodeClaimStatus: {"node_name": n.Node},
        kueue.FlavorQuotas: {"name": kueue.ResourceFlavor},
        kueue.ClusterQueueSpec: {"cohort": kueue.Cohort, "cohort_name": kueue.Cohort},
        kueue.CohortSpec: {"parent_name": kueue.Cohort},
        kueue.LocalQueueSpec: {"cluster_queue": kueue.ClusterQueue},
        kueue.KueueWorkloadSpec: {"queue_name": kueue.LocalQueue},
        kueue.KueueAdmission: {"cluster_queue": kueue.ClusterQueue},
    }
)
"""Fields that name an object, and its type. They get the same replacement as the object's name."""

REPLACED_FIELDS: Final = MappingProxyType(
    {
        m.ObjectMeta: ("name", "namespace", "uid", "labels", "annotations"),
        m.OwnerReference: ("name", "uid"),
        m.LabelSelector: ("match_labels",),
        m.LabelSelectorRequirement: ("values",),
        m.NodeSelectorRequirement: ("values",),
        m.Condition: ("message",),
        m.TimedCondition: ("message",),
        events.CoreEvent: ("message", "reporting_component"),
        events.EventSource: ("component",),
        events.InvolvedObject: ("namespace", "name", "uid"),
        extensions.Webhook: ("name",),
        extensions.WebhookService: ("namespace", "name"),
        n.Taint: ("value",),
        n.ContainerImage: ("names",),
        p.PodSpec: ("node_name", "scheduler_name", "node_selector", "hostname", "subdomain"),
        containers.Container: ("image",),
        containers.ContainerPort: ("host_ip",),
        pod_volumes.ImageVolumeSource: ("reference",),
        constraints.Toleration: ("value",),
        constraints.PodAffinityTerm: ("namespaces",),
        p.WorkloadReference: ("name", "pod_group", "pod_group_replica_key"),
        pod_volumes.EphemeralVolumeSource: ("volume_claim_template",),
        pod_volumes.GcePersistentDisk: ("pd_name",),
        pod_volumes.AwsElasticBlockStore: ("volume_id",),
        pod_volumes.AzureDisk: ("disk_uri",),
        pod_volumes.Cinder: ("volume_id",),
        pod_volumes.PortworxVolume: ("volume_id",),
        pod_volumes.Iscsi: ("iqn",),
        pod_volumes.Rbd: ("pool",),
        core.ServiceSpec: ("selector", "type", "load_balancer_class"),
        apps.JobSpec: ("managed_by",),
        core.RuntimeClassScheduling: ("node_selector",),
        core.PodDisruptionBudgetStatus: ("disrupted_pods",),
        apps.ReplicationControllerSpec: ("selector",),
        apps.StatefulSetSpec: ("service_name",),
        storage.ObjectReference: ("namespace", "name", "uid"),
        storage.CsiPersistentVolumeSource: ("volume_handle",),
        storage.TopologySelectorLabelRequirement: ("values",),
        storage.CsiNodeDriver: ("node_id",),
        dra.CelSelector: ("expression",),
        dra.DerivedAttribute: ("expression",),
        dra.DeviceAttribute: ("string_value", "string_values"),
        dra.ResourcePool: ("name",),
        dra.DeviceTaint: ("value",),
        dra.DeviceTaintSelector: ("pool",),
        dra.DeviceAllocationResult: ("pool",),
        dra.AllocatedDeviceStatus: ("pool",),
        dra.ResourceClaimConsumer: ("name", "uid"),
        pod_groups.WorkloadTemplateReference: ("workload_name", "template_name", "pod_group_template_name"),
        pod_groups.WorkloadPodGroup: ("name",),
        apps.StatefulSetStatus: ("update_revision",),
        workload_autoscalers.AutoscalerTarget: ("name",),
        platforms.OpenShiftSchedulerSpec: ("default_node_selector",),
        cluster_autoscaler.AutoscalerCommand: ("flags",),
        platforms.AksSchedulerSpec: ("raw_config",),
        karpenter.NodeClaimRequirement: ("values",),
        karpenter.Ec2Subnet: ("zone", "zone_id"),
        kueue.ResourceFlavorSpec: ("node_labels",),
        kueue.AdmissionCheckRule: ("on_flavors",),
        kueue.PodSetAssignment: ("flavors",),
    }
)
"""Fields that `rules.RULES` replaces, by type."""


@cache
def unclassified_fields(type_: type[msgspec.Struct]) -> frozenset[str]:
    """Return the string fields that no table lists, which get a generic replacement."""
    return string_fields(type_) - kept_fields(type_) - {*REFERENCES.get(type_, ()), *REPLACED_FIELDS.get(type_, ())}


@cache
def string_fields(type_: type[msgspec.Struct]) -> frozenset[str]:
    """Return the fields that hold strings, directly or in a list or map."""
    struct_info = inspect.type_info(type_)
    fields = struct_info.fields if isinstance(struct_info, inspect.StructType) else ()
    return frozenset(field.name for field in fields if _holds_strings(field.type))


def kept_fields(type_: type[msgspec.Struct]) -> frozenset[str]:
    """Return the fields of a type that are known to be safe to keep."""
    return frozenset((*KEPT.get(type_, ()), *(TOP_LEVEL if issubclass(type_, m.TopLevel) else ())))


def _holds_strings(type_: inspect.Type) -> bool:
    match type_:
        case inspect.StrType() | inspect.AnyType() | inspect.CustomType():
            return True
        case inspect.VarTupleType() | inspect.ListType():
            return _holds_strings(type_.item_type)
        case inspect.DictType():
            return _holds_strings(type_.value_type)
        case inspect.UnionType():
            union_member_types = {type(union_member) for union_member in type_.types}
            return inspect.FloatType not in union_member_types and any(
                map(_holds_strings, type_.types)
            )  # quantities are numbers
        case _:
            return False
