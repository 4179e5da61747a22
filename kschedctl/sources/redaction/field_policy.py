"""The fields that redaction keeps or replaces with a specific rule.

A new field is redacted by default, and a test fails until it has been classified.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import cache, partial
from types import MappingProxyType
from typing import Any, Final

import msgspec
from msgspec import inspect

from kschedctl.objects import (
    admission_policies,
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
    leases,
    platforms,
    pod_groups,
    pod_volumes,
    storage,
    workload_autoscalers,
)
from kschedctl.objects import meta as m
from kschedctl.objects import node as n
from kschedctl.objects import pod as p
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.nodes.karpenter_labels import ZONE_ID
from kschedctl.objects.references import AUTOMATIC_NAMES, ObjectNames
from kschedctl.objects.well_known import ZONE
from kschedctl.products.platforms import OPENSHIFT
from kschedctl.products.pod_controllers import is_catch_all
from kschedctl.sources.redaction.names import NameCategory
from kschedctl.sources.redaction.values import (
    RedactionScope,
    annotation_value,
    label_value,
    labels,
    node_name,
    object_name,
    scheduler_name,
    uid,
)

_PUBLIC_MANAGERS: Final = ("", "kubernetes.io/job-controller", "kueue.x-k8s.io/multikueue")
_DEFAULT_POOL: Final = "rbd"
_IQN: Final = "iqn.2001-01.example:"
"""The prefix that keeps a redacted iSCSI qualified name valid."""

TOP_LEVEL: Final = ("api_version", "kind")
"""Fields kept on every object."""

KEPT: Final = MappingProxyType(
    {
        m.ObjectMeta: ("creation_timestamp", "deletion_timestamp"),
        m.OwnerReference: ("api_version", "kind"),
        m.Condition: ("type", "status", "reason", "last_transition_time"),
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
        leases.LeaseSpec: ("renew_time",),
        extensions.Webhook: ("failure_policy", "side_effects"),
        extensions.WebhookRule: ("api_groups", "api_versions", "operations", "resources", "scope"),
        admission_policies.NamedRule: ("api_groups", "api_versions", "operations", "resources", "scope"),
        admission_policies.MatchResources: ("match_policy",),
        admission_policies.ParamKind: ("api_version", "kind"),
        admission_policies.ParamRef: ("parameter_not_found_action",),
        admission_policies.ValidatingPolicySpec: ("failure_policy",),
        admission_policies.MutatingPolicySpec: ("failure_policy",),
        admission_policies.BindingSpec: ("validation_actions",),
        extensions.CustomResourceDefinitionSpec: ("group",),
        extensions.CustomResourceNames: ("kind", "plural"),
        extensions.CustomResourceVersion: ("name",),
        m.NodeSelectorRequirement: ("key", "operator"),
        m.LabelSelectorRequirement: ("key", "operator"),
        n.Taint: ("key", "effect", "time_added"),
        pod_volumes.EmptyDirVolume: ("medium",),
        n.PodPreemptionPolicy: ("disable_resize_preemption",),
        n.Node: ("kschedctl_kubectl_labels",),
        n.NodeStatus: ("declared_features",),
        n.NodeSystemInfo: ("kubelet_version", "os_image"),
        p.PodSpec: ("priority_class_name", "preemption_policy", "runtime_class_name", "restart_policy"),
        p.PodTemplateSpec: ("kschedctl_security",),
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
        p.PodStatus: ("phase", "start_time", "reason", "kschedctl_ready_time"),
        p.ExtendedResourceMapping: ("resource_name", "request_name"),
        p.NodeAllocatableMapped: ("name",),
        p.NodeAllocatableOverheadOfClaim: ("name",),
        core.LimitRangeItem: ("type",),
        core.PriorityClass: ("preemption_policy",),
        core.ResourceQuotaSpec: ("scopes",),
        core.PodDisruptionBudgetSpec: ("unhealthy_pod_eviction_policy", "min_available", "max_unavailable"),
        apps.DaemonSet: ("kschedctl_csi_driver",),
        apps.Deployment: ("kschedctl_preference_policy", "kschedctl_flags"),
        apps.StatefulSet: ("kschedctl_flags",),
        apps.DeploymentStrategy: ("type",),
        apps.RollingUpdateDeployment: ("max_unavailable", "max_surge"),
        apps.StatefulSetSpec: ("pod_management_policy",),
        apps.ClaimRetentionPolicy: ("when_deleted", "when_scaled"),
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
            "persistent_volume_reclaim_policy",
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
        karpenter.NodePoolStatus: ("kschedctl_changed_at",),
        workload_autoscalers.AutoscalerTarget: ("kind",),
        workload_autoscalers.ResourceMetric: ("name",),
        workload_autoscalers.ScalingRules: ("select_policy",),
        workload_autoscalers.KedaFallback: ("behavior",),
        workload_autoscalers.KedaTrigger: ("type", "metric_type"),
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
        admission_policies.BindingSpec: {"policy_name": admission_policies.ValidatingAdmissionPolicy},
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

FieldRule = Callable[[Any, RedactionScope], Any]
"""Returns the replacement for a field that is not None, or for each member of a tuple."""


def _cleared(_text: str, _scope: RedactionScope) -> str:
    return ""


def _container_reason(reason: str, _scope: RedactionScope) -> str:
    """Keep a reason such as `OOMKilled`. A runtime may also write free text there."""
    return reason if not reason or (reason.isalpha() and reason[0].isupper()) else "Unknown"


def _local_name(name: str, scope: RedactionScope) -> str:
    return scope.names.local(scope.namespace, name)


def _image(image: str, scope: RedactionScope) -> str:
    return scope.names.image(image)


def _volume_handle(handle: str, scope: RedactionScope) -> str:
    return scope.names.volume_handle(handle)


def _pool(pool: str, scope: RedactionScope) -> str:
    return scope.names.cluster_scoped(NameCategory.POOL, pool)


def _expression(expression: str, scope: RedactionScope) -> str:
    return scope.names.selector(expression)


def _device_text(text: str, scope: RedactionScope) -> str:
    return scope.names.device_text(text)


def _reference(reference: str, scope: RedactionScope) -> str:
    kind, _, name = reference.partition("/")
    if reference in AUTOMATIC_NAMES:
        return reference
    is_known_kind = kind in ("ServiceAccount", "ConfigMap", "Secret")
    return f"{kind}/{scope.names.text(name)}" if is_known_kind else scope.names.text(reference)


def _flavor_name(name: str, scope: RedactionScope) -> str:
    return object_name(KIND_BY_TYPE[kueue.ResourceFlavor], name, scope)


FIELD_RULES: Final[Mapping[type, Mapping[str, FieldRule]]] = MappingProxyType(
    {
        m.LabelSelector: {"match_labels": labels},
        m.Condition: {"message": _cleared},
        p.PodStatus: {"message": _cleared},
        p.ContainerStateWaiting: {"reason": _container_reason, "message": _cleared},
        p.ContainerStateTerminated: {"reason": _container_reason},
        cluster_autoscaler.NodeGroupStatus: dict.fromkeys(("backoff_code", "backoff_message"), _cleared),
        m.TimedCondition: {"message": _cleared},
        extensions.Webhook: {"name": lambda name, scope: name if is_catch_all(name) else scope.names.text(name)},
        admission_policies.NamedExpression: {"name": _cleared, "expression": _cleared},
        admission_policies.PolicyValidation: dict.fromkeys(("expression", "message", "message_expression"), _cleared),
        admission_policies.MutationExpression: {"expression": _cleared},
        leases.LeaseSpec: {"holder_identity": lambda identity, _: identity and "redacted"},
        n.ContainerImage: {"names": _image},
        p.PodSpec: {
            "node_name": node_name,
            "node_selector": labels,
            "scheduler_name": scheduler_name,
            "service_account_name": lambda name, scope: scope.names.text(name),
            "hostname": _cleared,
            "subdomain": _cleared,
        },
        p.PodTemplateSpec: {"kschedctl_references": _reference},
        ObjectNames: {"names": _reference},
        p.WorkloadReference: {"name": _local_name, "pod_group": _local_name, "pod_group_replica_key": _cleared},
        containers.Container: {"image": _image},
        containers.ContainerPort: {"host_ip": lambda address, scope: scope.names.address(address)},
        constraints.PodAffinityTerm: {"namespaces": lambda name, scope: scope.names.namespace(name)},
        pod_volumes.ImageVolumeSource: {"reference": _image},
        pod_volumes.GcePersistentDisk: {"pd_name": _volume_handle},
        pod_volumes.AwsElasticBlockStore: {"volume_id": _volume_handle},
        pod_volumes.AzureDisk: {"disk_uri": _volume_handle},
        pod_volumes.Cinder: {"volume_id": _volume_handle},
        pod_volumes.PortworxVolume: {"volume_id": _volume_handle},
        pod_volumes.Iscsi: {"iqn": lambda name, scope: f"{_IQN}{scope.names.text(name)}" if name else ""},
        pod_volumes.Rbd: {"pool": lambda pool, scope: pool if pool == _DEFAULT_POOL else scope.names.text(pool)},
        core.ServiceSpec: {"selector": labels},
        core.RuntimeClassScheduling: {"node_selector": labels},
        apps.ReplicationControllerSpec: {"selector": labels},
        apps.JobSpec: {"managed_by": lambda name, scope: name if name in _PUBLIC_MANAGERS else scope.names.text(name)},
        apps.StatefulSetSpec: {"service_name": _cleared},
        apps.StatefulSetStatus: {"update_revision": partial(label_value, "controller-revision-hash")},
        storage.CsiPersistentVolumeSource: {"volume_handle": _volume_handle},
        storage.CsiNodeDriver: {"node_id": _cleared},
        dra.CelSelector: {"expression": _expression},
        dra.DerivedAttribute: {"expression": _expression},
        dra.DeviceAttribute: {"string_value": _device_text, "string_values": _device_text},
        dra.ResourcePool: {"name": _pool},
        dra.DeviceTaintSelector: {"pool": _pool},
        dra.DeviceAllocationResult: {"pool": _pool},
        dra.AllocatedDeviceStatus: {"pool": _pool},
        dra.ResourceClaimConsumer: {"name": _local_name, "uid": uid},
        pod_groups.WorkloadTemplateReference: {
            "workload_name": _local_name,
            "template_name": _cleared,
            "pod_group_template_name": _cleared,
        },
        pod_groups.WorkloadPodGroup: {"name": _local_name},
        workload_autoscalers.AutoscalerTarget: {"name": _local_name},
        platforms.OpenShiftSchedulerSpec: {
            "default_node_selector": partial(annotation_value, OPENSHIFT.selector_annotation)
        },
        karpenter.Ec2Subnet: {"zone": partial(label_value, ZONE), "zone_id": partial(label_value, ZONE_ID)},
        kueue.ResourceFlavorSpec: {"node_labels": labels},
        kueue.AdmissionCheckRule: {"on_flavors": _flavor_name},
        kueue.PodSetAssignment: {
            "flavors": lambda flavors, scope: {key: _flavor_name(name, scope) for key, name in flavors.items()}
        },
    }
)
"""Fields whose replacement depends on no other field, and the rule for each."""

REPLACED_FIELDS: Final = MappingProxyType(
    {
        m.ObjectMeta: ("name", "namespace", "uid", "labels", "annotations", "kschedctl_digests"),
        m.FieldOwnership: ("manager", "others", "unapplied", "foreign"),
        m.KeptTemplateFields: ("own_digest", "handlers", "mounts"),
        m.ToolFields: ("manager", "others", "unapplied", "foreign"),
        m.VariableSource: ("field", "manager"),
        m.OwnerReference: ("name", "uid"),
        m.LabelSelectorRequirement: ("values",),
        m.NodeSelectorRequirement: ("values",),
        events.CoreEvent: ("message", "reporting_component"),
        events.EventSource: ("component",),
        events.InvolvedObject: ("namespace", "name", "uid"),
        extensions.WebhookService: ("namespace", "name"),
        n.Taint: ("value",),
        constraints.Toleration: ("value",),
        pod_volumes.EphemeralVolumeSource: ("volume_claim_template",),
        core.ServiceSpec: ("type", "load_balancer_class"),
        core.PodDisruptionBudgetStatus: ("disrupted_pods",),
        storage.ObjectReference: ("namespace", "name", "uid"),
        storage.TopologySelectorLabelRequirement: ("values",),
        dra.DeviceTaint: ("value",),
        cluster_autoscaler.AutoscalerCommand: ("flags",),
        platforms.AksSchedulerSpec: ("raw_config",),
        karpenter.NodeClaimRequirement: ("values",),
    }
)
"""Fields that `rules.RULES` replaces, by type."""


@cache
def unclassified_fields(type_: type[msgspec.Struct]) -> frozenset[str]:
    """Return the string fields that no table lists, which get a generic replacement."""
    replaced_fields = (table.get(type_, ()) for table in (REFERENCES, FIELD_RULES, REPLACED_FIELDS))
    return string_fields(type_).difference(kept_fields(type_), *replaced_fields)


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
            is_quantity = inspect.FloatType in union_member_types  # quantities are numbers
            return not is_quantity and any(map(_holds_strings, type_.types))
        case _:
            return False
