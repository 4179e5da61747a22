# Kubernetes' own lists, by source. A later source holds only what it adds. Paths are in kubernetes/kubernetes.
# tests/e2e/test_inventory.py compares the inventory with the installed binaries, and prints what is new.

admission plugins:
  kube-apiserver 1.34.3 --help: >-
    AlwaysAdmit AlwaysDeny AlwaysPullImages CertificateApproval CertificateSigning CertificateSubjectRestriction
    ClusterTrustBundleAttest DefaultIngressClass DefaultStorageClass DefaultTolerationSeconds DenyServiceExternalIPs
    EventRateLimit ExtendedResourceToleration ImagePolicyWebhook LimitPodHardAntiAffinityTopology LimitRanger
    MutatingAdmissionPolicy MutatingAdmissionWebhook NamespaceAutoProvision NamespaceExists NamespaceLifecycle
    NodeRestriction OwnerReferencesPermissionEnforcement PersistentVolumeClaimResize PodNodeSelector PodSecurity
    PodTolerationRestriction PodTopologyLabels Priority ResourceQuota RuntimeClass ServiceAccount
    StorageObjectInUseProtection TaintNodesByCondition ValidatingAdmissionPolicy ValidatingAdmissionWebhook
  v1.38.0-rc.0 pkg/kubeapiserver/options/plugins.go, AllOrderedPlugins: >-
    AuthorizationConditionsEnforcer NodeDeclaredFeatureValidator PodGroupProtection PodResizeValidator

kubelet handlers:
  v1.38.0-rc.0 pkg/kubelet/kubelet.go, NewMainKubelet: >-
    allocation.NewPodResizesAdmitHandler evictionAdmitHandler sysctlsAllowlist GetAllocateResourcesPodAdmitHandler
    lifecycle.NewPredicateAdmitHandler lifecycle.NewAppArmorAdmitHandler lifecycle.NewPodFeaturesAdmitHandler
    lifecycle.NewSecurityProfileOCIAdmitHandler lifecycle.NewDeclaredFeaturesAdmitHandler shutdownManager

kubelet rejection reasons:
  # Its entry tainttoleration.ErrReasonNotMatch is a message. The pod's reason is the plugin's name.
  v1.38.0-rc.0 pkg/kubelet/kubelet.go, admissionRejectionReasons: >-
    AppArmor PodOSSelectorNodeLabelDoesNotMatch PodOSNotSupported InvalidNodeInfo InitContainerRestartPolicyForbidden
    SupplementalGroupsPolicyNotSupported UnexpectedAdmissionError UnknownReason UnexpectedPredicateFailureType OutOfcpu
    OutOfmemory OutOfephemeral-storage OutOfpods PodLevelResourcesNotSupported PodFeatureUnsupported
    SecurityProfileOCIUnsupported SecurityProfileRejected TaintToleration Evicted SysctlForbidden TopologyAffinityError
    NodeShutdown VolumeAttachmentLimitExceeded
  v1.38.0-rc.0 pkg/kubelet/lifecycle/predicate.go, generalFilter: NodeAffinity NodeName NodePorts
  v1.38.0-rc.0 pkg/kubelet/lifecycle/handlers.go: PerPodPIDLimitNotSupported
  v1.38.0-rc.0 pkg/kubelet/cm/admission/errors.go: EmptyPodSharedPoolError
  v1.38.0-rc.0 pkg/kubelet/cm/cpumanager/policy_static.go: SMTAlignmentError

drain filters:
  v1.38.0-rc.0 staging/src/k8s.io/kubectl/pkg/drain/filters.go, makeFilters: >-
    skipDeletedFilter daemonSetFilter mirrorPodFilter localStorageFilter unreplicatedFilter

drain flags:
  kubectl 1.34.3 drain --help: >-
    --chunk-size --delete-emptydir-data --disable-eviction --dry-run --force --grace-period --ignore-daemonsets
    --pod-selector --selector --skip-wait-for-delete-timeout --timeout

pod fields:
  kube-apiserver 1.34.3 /openapi/v3/api/v1: >-
    AWSElasticBlockStoreVolumeSource.{fsType, partition, readOnly, volumeID}
    AppArmorProfile.{localhostProfile, type}
    AzureDiskVolumeSource.{cachingMode, diskName, diskURI, fsType, kind, readOnly}
    AzureFileVolumeSource.{readOnly, secretName, shareName}
    CSIVolumeSource.{driver, fsType, nodePublishSecretRef, readOnly, volumeAttributes}
    Capabilities.{add, drop}
    CephFSVolumeSource.{monitors, path, readOnly, secretFile, secretRef, user}
    CinderVolumeSource.{fsType, readOnly, secretRef, volumeID}
    ClusterTrustBundleProjection.{labelSelector, name, optional, path, signerName}
    ConfigMapEnvSource.{name, optional}
    ConfigMapKeySelector.{key, name, optional}
    ConfigMapProjection.{name, optional}
    ConfigMapVolumeSource.{defaultMode, name, optional}
    Container.{args, command, image, imagePullPolicy, name, restartPolicy, stdin, stdinOnce, terminationMessagePath,
    terminationMessagePolicy, tty, workingDir}
    ContainerPort.{containerPort, hostIP, hostPort, name, protocol}
    ContainerResizePolicy.{resourceName, restartPolicy}
    ContainerRestartRule.action
    ContainerRestartRuleOnExitCodes.{operator, values}
    DownwardAPIVolumeFile.{mode, path}
    DownwardAPIVolumeSource.defaultMode
    EmptyDirVolumeSource.{medium, sizeLimit}
    EnvFromSource.prefix
    EnvVar.{name, value}
    ExecAction.command
    FCVolumeSource.{fsType, lun, readOnly, targetWWNs, wwids}
    FileKeySelector.{key, optional, path, volumeName}
    FlexVolumeSource.{driver, fsType, options, readOnly, secretRef}
    FlockerVolumeSource.{datasetName, datasetUUID}
    GCEPersistentDiskVolumeSource.{fsType, partition, pdName, readOnly}
    GRPCAction.{port, service}
    GitRepoVolumeSource.{directory, repository, revision}
    GlusterfsVolumeSource.{endpoints, path, readOnly}
    HTTPGetAction.{host, path, port, scheme}
    HTTPHeader.{name, value}
    HostAlias.{hostnames, ip}
    HostPathVolumeSource.{path, type}
    ISCSIVolumeSource.{chapAuthDiscovery, chapAuthSession, fsType, initiatorName, iqn, iscsiInterface, lun, portals,
    readOnly, secretRef, targetPortal}
    ImageVolumeSource.{pullPolicy, reference}
    KeyToPath.{key, mode, path}
    Lifecycle.stopSignal
    NFSVolumeSource.{path, readOnly, server}
    NodeSelector.nodeSelectorTerms
    ObjectFieldSelector.{apiVersion, fieldPath}
    PersistentVolumeClaimSpec.{accessModes, dataSource, dataSourceRef, selector, storageClassName,
    volumeAttributesClassName, volumeMode, volumeName}
    PersistentVolumeClaimTemplate.metadata
    PersistentVolumeClaimVolumeSource.{claimName, readOnly}
    PhotonPersistentDiskVolumeSource.{fsType, pdID}
    PodAffinityTerm.{labelSelector, matchLabelKeys, mismatchLabelKeys, namespaceSelector, namespaces, topologyKey}
    PodCertificateProjection.{certificateChainPath, credentialBundlePath, keyPath, keyType, maxExpirationSeconds,
    signerName}
    PodDNSConfig.{nameservers, searches}
    PodDNSConfigOption.{name, value}
    PodOS.name
    PodReadinessGate.conditionType
    PodResourceClaim.{name, resourceClaimName, resourceClaimTemplateName}
    PodSchedulingGate.name
    PodSecurityContext.{fsGroup, fsGroupChangePolicy, runAsGroup, runAsNonRoot, runAsUser, seLinuxChangePolicy,
    supplementalGroups, supplementalGroupsPolicy}
    PodSpec.{activeDeadlineSeconds, automountServiceAccountToken, dnsPolicy, enableServiceLinks, ephemeralContainers,
    hostIPC, hostNetwork, hostPID, hostUsers, hostname, hostnameOverride, imagePullSecrets, nodeName, nodeSelector,
    overhead, preemptionPolicy, priority, priorityClassName, restartPolicy, runtimeClassName, schedulerName,
    serviceAccount, serviceAccountName, setHostnameAsFQDN, shareProcessNamespace, subdomain,
    terminationGracePeriodSeconds}
    PortworxVolumeSource.{fsType, readOnly, volumeID}
    PreferredSchedulingTerm.{preference, weight}
    Probe.{failureThreshold, initialDelaySeconds, periodSeconds, successThreshold, terminationGracePeriodSeconds,
    timeoutSeconds}
    ProjectedVolumeSource.defaultMode
    QuobyteVolumeSource.{group, readOnly, registry, tenant, user, volume}
    RBDVolumeSource.{fsType, image, keyring, monitors, pool, readOnly, secretRef, user}
    ResourceClaim.{name, request}
    ResourceFieldSelector.{containerName, divisor, resource}
    ResourceRequirements.{limits, requests}
    SELinuxOptions.{level, role, type, user}
    ScaleIOVolumeSource.{fsType, gateway, protectionDomain, readOnly, secretRef, sslEnabled, storageMode, storagePool,
    system, volumeName}
    SeccompProfile.{localhostProfile, type}
    SecretEnvSource.{name, optional}
    SecretKeySelector.{key, name, optional}
    SecretProjection.{name, optional}
    SecretVolumeSource.{defaultMode, optional, secretName}
    SecurityContext.{allowPrivilegeEscalation, privileged, procMount, readOnlyRootFilesystem, runAsGroup, runAsNonRoot,
    runAsUser}
    ServiceAccountTokenProjection.{audience, expirationSeconds, path}
    SleepAction.seconds
    StorageOSVolumeSource.{fsType, readOnly, secretRef, volumeName, volumeNamespace}
    Sysctl.{name, value}
    TCPSocketAction.{host, port}
    Toleration.{effect, key, operator, tolerationSeconds, value}
    TopologySpreadConstraint.{labelSelector, matchLabelKeys, maxSkew, minDomains, nodeAffinityPolicy, nodeTaintsPolicy,
    topologyKey, whenUnsatisfiable}
    Volume.name
    VolumeDevice.{devicePath, name}
    VolumeMount.{mountPath, mountPropagation, name, readOnly, recursiveReadOnly, subPath, subPathExpr}
    VolumeResourceRequirements.{limits, requests}
    VsphereVirtualDiskVolumeSource.{fsType, storagePolicyID, storagePolicyName, volumePath}
    WeightedPodAffinityTerm.weight
    WindowsSecurityContextOptions.{gmsaCredentialSpec, gmsaCredentialSpecName, hostProcess, runAsUserName}
  v1.38.0-rc.0 api/openapi-spec/v3/api__v1_openapi.json: >-
    CgroupOptions.mountMode
    ClusterTrustBundleProjection.user
    ConfigMapVolumeSource.defaultUser
    Container.hostCgroupNamespace
    DownwardAPIVolumeFile.user
    DownwardAPIVolumeSource.defaultUser
    EmptyDirVolumeSource.mode
    EvictionResponder.{name, priority}
    GRPCAction.mode
    HTTPGetAction.protocol
    KeyToPath.user
    PodCertificateProjection.{user, userAnnotations}
    PodSchedulingGroup.podGroupName
    PodSpec.podNetwork
    ProjectedVolumeSource.defaultUser
    SecretVolumeSource.defaultUser
    SecurityProfileOCI.ref
    SecurityProfileOCIBase.{localhostProfile, type}
    ServiceAccountTokenProjection.user
    VolumeMount.bindMountOptions
