"""Valid API fields that kschedctl ignores, listed so that typos can be distinguished from them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.objects import (
    apps,
    autoscaling,
    containers,
    core,
    groups,
    karpenter,
    meta,
    node,
    platforms,
    pod,
    pod_volumes,
    resource,
    storage,
)
from kschedctl.objects.meta import KubeObject

_NAMES: Final[Mapping[type[KubeObject], str]] = {
    meta.ObjectMeta: "clusterName deletionGracePeriodSeconds finalizers managedFields selfLink",
    meta.OwnerReference: "blockOwnerDeletion",
    node.NodeSpec: "configSource externalID podCIDR podCIDRs",
    node.Taint: "timeAdded",
    pod.PodSpec: (
        "automountServiceAccountToken dnsConfig dnsPolicy enableServiceLinks ephemeralContainers "
        "evictionResponders hostAliases hostIPC hostPID hostnameOverride "
        "imagePullSecrets os podNetwork readinessGates securityContext serviceAccount "
        "serviceAccountName setHostnameAsFQDN shareProcessNamespace"
    ),
    containers.Container: (
        "args command env envFrom imagePullPolicy lifecycle livenessProbe readinessProbe resizePolicy "
        "securityContext startupProbe stdin stdinOnce terminationMessagePath terminationMessagePolicy "
        "tty volumeDevices workingDir hostCgroupNamespace"
    ),
    containers.VolumeMount: "mountPath mountPropagation name readOnly recursiveReadOnly subPath subPathExpr",
    containers.ContainerRestartRule: "exitCodes",
    pod_volumes.Volume: (
        "cephfs downwardAPI fc flexVolume flocker gitRepo glusterfs nfs "
        "photonPersistentDisk quobyte scaleIO storageos"
    ),
    pod_volumes.ProjectedVolumeSource: "defaultMode defaultUser",
    pod_volumes.VolumeProjection: "clusterTrustBundle configMap downwardAPI secret serviceAccountToken",
    pod_volumes.PodCertificateProjection: (
        "certificateChainPath credentialBundlePath keyPath maxExpirationSeconds signerName user userAnnotations"
    ),
    pod_volumes.EmptyDirVolume: "mode sizeLimit",
    pod_volumes.HostPathVolume: "path type",
    pod_volumes.CsiVolumeSource: "fsType nodePublishSecretRef volumeAttributes",
    pod_volumes.ImageVolumeSource: "pullPolicy",
    pod_volumes.GcePersistentDisk: "fsType partition",
    pod_volumes.AwsElasticBlockStore: "fsType partition",
    pod_volumes.AzureDisk: "cachingMode fsType readOnly",
    pod_volumes.AzureFile: "readOnly secretNamespace",
    pod_volumes.ConfigurationVolume: "defaultMode defaultUser items name optional secretName",
    pod_volumes.Cinder: "fsType readOnly secretRef",
    pod_volumes.Iscsi: "chapAuthDiscovery chapAuthSession fsType initiatorName iscsiInterface portals secretRef",
    pod_volumes.Rbd: "fsType keyring secretRef user",
    pod_volumes.VsphereVolume: "fsType storagePolicyID storagePolicyName",
    pod_volumes.PortworxVolume: "fsType readOnly",
    core.Namespace: "spec",
    core.ServiceSpec: (
        "allocateLoadBalancerNodePorts clusterIP clusterIPs externalIPs externalName "
        "externalTrafficPolicy healthCheckNodePort internalTrafficPolicy ipFamilies ipFamilyPolicy "
        "loadBalancerClass loadBalancerIP loadBalancerSourceRanges ports publishNotReadyAddresses "
        "sessionAffinity sessionAffinityConfig trafficDistribution type"
    ),
    core.PriorityClass: "description",
    core.RuntimeClass: "handler",
    apps.ReplicationControllerSpec: "minReadySeconds",
    apps.ReplicaSetSpec: "minReadySeconds",
    apps.DeploymentSpec: "minReadySeconds progressDeadlineSeconds revisionHistoryLimit",
    apps.StatefulSetSpec: "minReadySeconds persistentVolumeClaimRetentionPolicy revisionHistoryLimit",
    apps.DaemonSetSpec: "minReadySeconds revisionHistoryLimit",
    apps.JobSpec: (
        "activeDeadlineSeconds managedBy maxFailedIndexes scheduling selector successPolicy ttlSecondsAfterFinished"
    ),
    apps.PodFailureRule: "onExitCodes",
    apps.CronJobSpec: (
        "concurrencyPolicy failedJobsHistoryLimit schedule startingDeadlineSeconds "
        "successfulJobsHistoryLimit timeZone"
    ),
    storage.PersistentVolumeClaimSpec: "dataSource dataSourceRef",
    storage.PersistentVolumeSpec: (
        "cephfs fc flexVolume flocker glusterfs mountOptions nfs persistentVolumeReclaimPolicy "
        "photonPersistentDisk quobyte scaleIO storageos"
    ),
    storage.ObjectReference: "apiVersion fieldPath resourceVersion",
    storage.CsiPersistentVolumeSource: (
        "controllerExpandSecretRef controllerPublishSecretRef fsType nodeExpandSecretRef "
        "nodePublishSecretRef nodeStageSecretRef"
    ),
    storage.LocalVolumeSource: "fsType",
    storage.HostPathVolumeSource: "type",
    storage.StorageClass: "allowVolumeExpansion mountOptions reclaimPolicy",
    storage.CsiDriverSpec: (
        "fsGroupPolicy nodeAllocatableUpdatePeriodSeconds podInfoOnMount requiresRepublish "
        "seLinuxMount serviceAccountTokenInSecrets tokenRequests volumeLifecycleModes"
    ),
    resource.OpaqueConfiguration: "parameters",
    resource.ResourceSliceSpec: "partitionTypeAttribute",
    resource.DeviceTaint: "timeAdded",
    resource.DeviceTaintSelector: "all",
    groups.WorkloadSpec: "controllerRef",
    autoscaling.AutoscalerTarget: "apiVersion envSourceContainerName",
    autoscaling.HorizontalPodAutoscalerSpec: "behavior metrics targetCPUUtilizationPercentage",
    autoscaling.ScaledObjectSpec: "advanced cooldownPeriod initialCooldownPeriod pollingInterval triggers",
    autoscaling.KedaFallback: "failureThreshold",
    autoscaling.VpaSpec: "recommenders",
    autoscaling.VpaUpdatePolicy: "evictAfterOOMSeconds evictionRequirements minReplicas",
    autoscaling.VpaContainerPolicy: (
        "memoryAggregationIntervalCount memoryAggregationIntervalSeconds oomBumpUpRatio oomMinBumpUp"
    ),
    autoscaling.VpaStartupBoost: "cpu",
    platforms.OpenShiftSchedulerSpec: "mastersSchedulable policy profileCustomizations",
    karpenter.NodeClaimSpec: "resources",
    karpenter.NodeOverlay: "spec",
    karpenter.CapacityBuffer: "spec",
    karpenter.Ec2NodeClassSpec: (
        "associatePublicIPAddress connectionTracking context cpuOptions detailedMonitoring enclaveOptions "
        "instanceProfile ipPrefixCount metadataOptions role securityGroupSelectorTerms subnetSelectorTerms "
        "tags userData"
    ),
    karpenter.Ec2Kubelet: (
        "clusterDNS cpuCFSQuota evictionMaxPodGracePeriod evictionSoft evictionSoftGracePeriod "
        "imageGCHighThresholdPercent imageGCLowThresholdPercent"
    ),
    karpenter.Ec2AmiSelectorTerm: "id name owner ssmParameter tags",
    karpenter.Ec2BlockDevice: (
        "deleteOnTermination encrypted iops kmsKeyID snapshotID throughput volumeInitializationRate volumeType"
    ),
    karpenter.Ec2Selector: "id instanceMatchCriteria name ownerID tags",
    karpenter.Ec2NetworkInterface: "deviceIndex interfaceType networkCardIndex",
}

UNREAD: Final = {type_: frozenset(names.split()) for type_, names in _NAMES.items()}
"""The ignored field names of each type, across all versions, including deprecated and alpha fields.

Types that are not listed are read in full. Fields nested under an ignored field or under `status` are not
covered.
"""
