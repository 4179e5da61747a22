"""Version differences and feature gates that affect the API server's validation and its messages."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct


class ValidationVersionRules(Struct, frozen=True, kw_only=True):
    """Validation rules and messages that differ between Kubernetes versions."""

    label_limits_in_bytes: bool
    """Label length errors say "bytes", and "label key" replaces "qualified name"."""
    has_comparison_operators: bool
    """The toleration operators Lt and Gt appear in errors even if their feature gate is off."""
    reports_missing_driver_twice: bool
    """A missing CSI driver name is also reported as an invalid subdomain."""
    resize_error_says_pod: bool
    """Resize policy errors refer explicitly to the pod's restartPolicy."""
    forbids_init_restart_on_resize: bool
    """Non-sidecar init containers must not use the RestartContainer resize policy."""
    lists_all_restart_actions: bool
    """Restart rule errors list every supported action, and report the count if there are too many rules."""
    uses_workload_ref: bool
    """Pods reference a group through `workloadRef`, and group names are RFC 1123 labels."""
    owner_errors_have_index: bool
    """Owner reference errors include the list index, and report empty fields as required."""
    projected_sources_have_user: bool
    """Projected volume sources have a `user` field."""
    share_process_error_under_spec: bool
    """shareProcessNamespace errors use the path under `spec` instead of `spec.securityContext`."""
    integers_are_exact: bool = False
    """The check for whole quantities does not overflow on very large ones."""
    pod_network_exists: bool = False
    """`spec.podNetwork` exists, even if its feature gate is off."""
    names_immutable_stateful_set_fields: bool = False
    """A forbidden StatefulSet update names the changed field instead of listing the mutable ones."""


class GroupGates(Struct, frozen=True):
    """The pod group fields that the API server keeps. All are off by default in every version."""

    priority: bool = False
    """Whether groups have a priority and a disruption mode."""
    preemption_policy: bool = False
    """PodGroupPreemptionPolicy."""
    topology: bool = False
    """TopologyAwareWorkloadScheduling."""
    claims: bool = False
    """DRAWorkloadResourceClaims."""
    composite: bool = False
    """CompositePodGroup."""


class AdmissionGates(Struct, frozen=True, kw_only=True):
    """The feature gates and version differences that affect admission.

    The API server drops a field whose feature gate is off.
    """

    pod_level_resources: bool
    """PodLevelResources."""
    pod_level_limits: bool
    """PodLevelResourcesFixDefaulting: pod-level requests and limits are both defaulted if either is set."""
    toleration_comparison_operators: bool
    """TaintTolerationComparisonOperators: tolerations may use Lt and Gt."""
    user_namespaces_host_network: bool
    """UserNamespacesHostNetworkSupport: `hostUsers: false` is allowed with `hostNetwork: true`."""
    merge_spread_selectors: bool
    """MatchLabelKeysInPodTopologySpread and its SelectorMerge gate: `matchLabelKeys` are merged on pod creation."""
    spread_label_keys: bool
    """MatchLabelKeysInPodTopologySpread: topology spread constraints may set `matchLabelKeys`."""
    container_restart_rules: bool
    """ContainerRestartRules: containers may set their own restart policy."""
    restart_all_containers: bool
    """RestartAllContainersOnContainerExits: a rule may restart the whole pod, and sidecars may have rules."""
    env_files: bool
    """EnvFiles: environment variables may be read from files."""
    hostname_override: bool
    """HostnameOverride."""
    image_volumes: bool
    """ImageVolume."""
    bind_mount_options: bool
    """VolumeBindMountOptions: volume mounts may set `bindMountOptions`."""
    pod_groups: bool
    """GenericWorkload: pods may reference a pod group."""
    cluster_trust_bundles: bool
    """ClusterTrustBundleProjection."""
    pod_certificates: bool
    """PodCertificateRequest."""
    stop_signals: bool
    """ContainerStopSignals."""
    selinux_mount: bool
    """SELinuxMount: `seLinuxChangePolicy` may be a value other than Recursive."""
    pod_deletion_cost: bool
    """PodDeletionCost: the pod deletion cost annotation is validated."""
    dynamic_resources: bool
    """DynamicResourceAllocation: pods may reference ResourceClaims."""
    strict_addresses: bool
    """StrictIPCIDRValidation: leading zeros and IPv4-mapped IPv6 addresses are rejected."""
    groups: GroupGates
    """The feature gates for pod groups."""
    facts: ValidationVersionRules
    init_container_limits: bool = False
    """PodLevelResourcesFixInitContainerLimits: init container limits must be within the pod-level limits."""
    mldsa_certificates: bool = False
    """PodCertificateMLDSA: pod certificates may have ML-DSA keys."""
    isolated_pods: bool = False
    """NetworkIsolatedPods."""
    stateful_set_max_unavailable: bool = False
    """MaxUnavailableStatefulSet."""
    stateful_set_recreate: bool = False
    """StatefulSetRecreateStrategy."""
    suspended_job_resources: bool = False
    """MutablePodResourcesForSuspendedJobs."""
    mutable_volume_affinity: bool = False
    """MutablePVNodeAffinity."""

    @classmethod
    def from_gates(
        cls,
        is_gate_enabled: Callable[[str], bool],
        version_rules: ValidationVersionRules,
        groups: GroupGates | None = None,
    ) -> AdmissionGates:
        """Build the gates from `is_gate_enabled`, a lookup by gate name. Without `groups`, all group gates are off."""
        return cls(
            pod_level_resources=is_gate_enabled("PodLevelResources"),
            pod_level_limits=is_gate_enabled("PodLevelResourcesFixDefaulting"),
            toleration_comparison_operators=is_gate_enabled("TaintTolerationComparisonOperators"),
            user_namespaces_host_network=is_gate_enabled("UserNamespacesHostNetworkSupport"),
            merge_spread_selectors=is_gate_enabled("MatchLabelKeysInPodTopologySpread")
            and is_gate_enabled("MatchLabelKeysInPodTopologySpreadSelectorMerge"),
            spread_label_keys=is_gate_enabled("MatchLabelKeysInPodTopologySpread"),
            container_restart_rules=is_gate_enabled("ContainerRestartRules"),
            restart_all_containers=is_gate_enabled("RestartAllContainersOnContainerExits"),
            env_files=is_gate_enabled("EnvFiles"),
            hostname_override=is_gate_enabled("HostnameOverride"),
            image_volumes=is_gate_enabled("ImageVolume"),
            bind_mount_options=is_gate_enabled("VolumeBindMountOptions"),
            pod_groups=is_gate_enabled("GenericWorkload"),
            cluster_trust_bundles=is_gate_enabled("ClusterTrustBundleProjection"),
            pod_certificates=is_gate_enabled("PodCertificateRequest"),
            stop_signals=is_gate_enabled("ContainerStopSignals"),
            selinux_mount=is_gate_enabled("SELinuxMount"),
            pod_deletion_cost=is_gate_enabled("PodDeletionCost"),
            dynamic_resources=is_gate_enabled("DynamicResourceAllocation"),
            strict_addresses=is_gate_enabled("StrictIPCIDRValidation"),
            groups=groups or GroupGates(),
            facts=version_rules,
            isolated_pods=is_gate_enabled("NetworkIsolatedPods"),
            stateful_set_max_unavailable=is_gate_enabled("MaxUnavailableStatefulSet"),
            stateful_set_recreate=is_gate_enabled("StatefulSetRecreateStrategy"),
            suspended_job_resources=is_gate_enabled("MutablePodResourcesForSuspendedJobs"),
            init_container_limits=is_gate_enabled("PodLevelResourcesFixInitContainerLimits"),
            mutable_volume_affinity=is_gate_enabled("MutablePVNodeAffinity"),
            mldsa_certificates=is_gate_enabled("PodCertificateMLDSA"),
        )
