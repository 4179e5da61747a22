"""Version differences and feature gates that affect the API server's validation and its messages."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct


class AdmissionFacts(Struct, frozen=True, kw_only=True):
    """Validation rules and messages that differ between Kubernetes versions."""

    label_limits_in_bytes: bool
    """Label length errors say "bytes", and "label key" replaces "qualified name"."""
    ordered_operators_exist: bool
    """The toleration operators Lt and Gt appear in errors even if their feature gate is off."""
    missing_driver_is_told_twice: bool
    """A missing CSI driver name is also reported as an invalid subdomain."""
    restart_policy_is_of_the_pod: bool
    """Resize policy errors refer explicitly to the pod's restartPolicy."""
    plain_init_containers_resize_in_place: bool
    """Non-sidecar init containers must not use the RestartContainer resize policy."""
    restart_actions_are_all_told: bool
    """Restart rule errors list every supported action, and report the count if there are too many rules."""
    group_is_a_label: bool
    """Pods reference a group through `workloadRef`, and group names are RFC 1123 labels."""
    owners_are_told_by_position: bool
    """Owner reference errors include the list index, and report empty fields as required."""
    projected_files_have_a_user: bool
    """Projected volume sources have a `user` field."""
    shared_processes_are_told_at_spec: bool
    """shareProcessNamespace errors use the path under `spec` instead of `spec.securityContext`."""
    integers_are_exact: bool = False
    """The check for whole quantities does not overflow on very large ones."""
    pod_network_exists: bool = False
    """`spec.podNetwork` exists, even if its feature gate is off."""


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
    facts: AdmissionFacts
    init_container_limits: bool = False
    """PodLevelResourcesFixInitContainerLimits: init container limits must be within the pod-level limits."""
    mldsa_certificates: bool = False
    """PodCertificateMLDSA: pod certificates may have ML-DSA keys."""
    isolated_pods: bool = False
    """NetworkIsolatedPods."""

    @classmethod
    def of(
        cls, enabled: Callable[[str], bool], facts: AdmissionFacts, groups: GroupGates | None = None
    ) -> AdmissionGates:
        """Build the gates from `enabled`, a lookup by gate name. Without `groups`, all group gates are off."""
        return cls(
            pod_level_resources=enabled("PodLevelResources"),
            pod_level_limits=enabled("PodLevelResourcesFixDefaulting"),
            toleration_comparison_operators=enabled("TaintTolerationComparisonOperators"),
            user_namespaces_host_network=enabled("UserNamespacesHostNetworkSupport"),
            merge_spread_selectors=enabled("MatchLabelKeysInPodTopologySpread")
            and enabled("MatchLabelKeysInPodTopologySpreadSelectorMerge"),
            spread_label_keys=enabled("MatchLabelKeysInPodTopologySpread"),
            container_restart_rules=enabled("ContainerRestartRules"),
            restart_all_containers=enabled("RestartAllContainersOnContainerExits"),
            env_files=enabled("EnvFiles"),
            hostname_override=enabled("HostnameOverride"),
            image_volumes=enabled("ImageVolume"),
            bind_mount_options=enabled("VolumeBindMountOptions"),
            pod_groups=enabled("GenericWorkload"),
            cluster_trust_bundles=enabled("ClusterTrustBundleProjection"),
            pod_certificates=enabled("PodCertificateRequest"),
            stop_signals=enabled("ContainerStopSignals"),
            selinux_mount=enabled("SELinuxMount"),
            pod_deletion_cost=enabled("PodDeletionCost"),
            dynamic_resources=enabled("DynamicResourceAllocation"),
            strict_addresses=enabled("StrictIPCIDRValidation"),
            groups=groups or GroupGates(),
            facts=facts,
            isolated_pods=enabled("NetworkIsolatedPods"),
            init_container_limits=enabled("PodLevelResourcesFixInitContainerLimits"),
            mldsa_certificates=enabled("PodCertificateMLDSA"),
        )
