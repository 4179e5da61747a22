# Each row classifies entries of one list in recorded.yaml. The classes are model-labelled, from both source trees.
#
#   simulated   `by` names the functions or classes, as MODULE:NAME under kschedctl, that do what Kubernetes does.
#   checked     `by` names the caveat ids that report it.
#   no effect   It cannot change whether a workload gets its pods.
#   assumed     A yes rests on `reason`, which docs/limitations.md repeats under `subject`. `by` names any caveat ids
#               that report evidence to the contrary.

admission plugins:
- entries: NamespaceLifecycle NamespaceExists
  class: simulated
  by: [control_plane.apiserver.plugins.namespace_lifecycle:NamespaceLifecycle]
  reason: They refuse objects in a namespace that does not exist or is being deleted.
- entries: LimitRanger
  class: simulated
  by: [control_plane.admission.limit_range:apply_limit_ranges, control_plane.admission.limit_range:limit_range_problems]
  reason: It sets default requests and enforces bounds.
- entries: ServiceAccount
  class: simulated
  by: [control_plane.apiserver.plugins.service_account:ServiceAccountAdmission]
  reason: It refuses a pod whose ServiceAccount does not exist. The token volume that it adds needs no resources.
- entries: PodSecurity
  class: simulated
  by: [control_plane.apiserver.plugins.pod_security:PodSecurity]
  reason: It enforces the level in the namespace's labels.
- entries: Priority
  class: simulated
  by: [control_plane.admission.priority:resolve_priority, control_plane.admission.priority:priority_problems]
  reason: It sets the priority and the preemption policy.
- entries: DefaultTolerationSeconds
  class: simulated
  by: [control_plane.admission.tolerations:with_default_tolerations]
  reason: It adds the tolerations for nodes that are not ready or unreachable.
- entries: DefaultStorageClass
  class: simulated
  by: [simulation.volumes.pvc_binding:resolve_storage_class]
  reason: It gives the default class to a PVC that names none.
- entries: PersistentVolumeClaimResize
  class: simulated
  by: [control_plane.admission.update_validation:expansion_problem]
  reason: It refuses to grow a PVC whose class forbids that.
- entries: RuntimeClass
  class: simulated
  by: [control_plane.admission.runtime_class:apply_runtime_class]
  reason: It adds the class's overhead, node selector and tolerations.
- entries: PodTopologyLabels
  class: simulated
  by: [control_plane.scheduler.cache.state:ClusterState.bound_metadata]
  reason: It copies the node's zone and region to a pod when that is bound.
- entries: ResourceQuota
  class: simulated
  by: [control_plane.admission.quota:first_exceeded_entry]
  reason: It refuses objects beyond a quota.
- entries: ValidatingAdmissionPolicy
  class: checked
  by: [admission-policy]
  reason: Policies are evaluated on the release and its pods. What needs the user or the authorizer is an unknown.
- entries: MutatingAdmissionPolicy
  class: checked
  by: [mutation-unknown]
  reason: Its patches are not applied, so a policy that can change scheduling is an unknown.
- entries: MutatingAdmissionWebhook ValidatingAdmissionWebhook
  class: assumed
  by: [webhook-unavailable, eviction-webhook, mutation-unknown, recorded-create-failure, dry-run-rejected]
  subject: Admission webhooks
  reason: They accept the release, and change new pods as they changed existing ones. `--server-dry-run` asks them.
- entries: AuthorizationConditionsEnforcer OwnerReferencesPermissionEnforcement
  class: assumed
  by: [dry-run-rejected]
  subject: Authorization
  reason: Whoever applies the release or drains the node is allowed to.
- entries: TaintNodesByCondition
  class: assumed
  subject: Added nodes
  reason: They become ready, and so lose the taint `node.kubernetes.io/not-ready`.
- entries: >-
    AlwaysDeny DenyServiceExternalIPs ImagePolicyWebhook LimitPodHardAntiAffinityTopology NamespaceAutoProvision
  class: assumed
  by: [recorded-create-failure, dry-run-rejected]
  subject: Optional admission plugins
  reason: Those that are off by default, such as ImagePolicyWebhook, are off.
- entries: PodTolerationRestriction
  class: checked
  by: [admission-denied]
  reason: A toleration whose key the namespace does not allow is an unknown.
- entries: PodNodeSelector
  class: checked
  by: [namespace-node-selector]
  reason: It is off by default, but the namespace's annotation shows that someone expects it.
- entries: ExtendedResourceToleration
  class: simulated
  by: [control_plane.admission.tolerations:extended_resource_tolerations]
  reason: It is off by default, and is applied if the platform or existing pods show it.
- entries: NodeRestriction
  class: checked
  by: [upgrade-loses-labels]
  reason: It keeps a new node's kubelet from setting roles and restricted labels.
- entries: StorageObjectInUseProtection PodGroupProtection
  class: no effect
  reason: They add finalizers, which only delay the deletion of an object that pods still use.
- entries: NodeDeclaredFeatureValidator PodResizeValidator
  class: no effect
  reason: They validate updates and resizes of running pods. A workload's release creates new pods instead.
- entries: >-
    CertificateApproval CertificateSigning CertificateSubjectRestriction ClusterTrustBundleAttest DefaultIngressClass
    EventRateLimit
  class: no effect
  reason: They handle only certificates, trust bundles, Ingresses and Events.
- entries: AlwaysAdmit AlwaysPullImages
  class: no effect
  reason: They refuse no new pod, and the scheduler does not read imagePullPolicy.

kubelet handlers:
- entries: lifecycle.NewPredicateAdmitHandler
  class: simulated
  by: [simulation.kubelet:Kubelet.rejection]
  reason: It repeats scheduler filters, so it is run only for pods that set nodeName. See its rejection reasons.
- entries: evictionAdmitHandler
  class: checked
  by: [node-pressure]
  reason: It rejects pods under disk or PID pressure. Under memory pressure it agrees with the node's taint.
- entries: sysctlsAllowlist lifecycle.NewAppArmorAdmitHandler lifecycle.NewSecurityProfileOCIAdmitHandler
  <<: &node-security
    class: assumed
    by: [kubelet-support, recorded-start-failure]
    subject: Node configuration
    reason: The nodes of a pool allow the same sysctls and security profiles, and support a pod's SELinux settings and AppArmor annotations.
- entries: GetAllocateResourcesPodAdmitHandler
  <<: &resource-managers
    class: assumed
    by: [recorded-start-failure]
    subject: CPU, memory, device and topology managers
    reason: The kubelet can allocate and align whatever fits the node's allocatable resources.
- entries: lifecycle.NewPodFeaturesAdmitHandler lifecycle.NewDeclaredFeaturesAdmitHandler
  <<: &kubelet-features
    class: assumed
    by: [recorded-start-failure]
    subject: Kubelet features
    reason: The kubelet supports the pod's fields, unless the scheduler's NodeDeclaredFeatures plugin rejects the node.
- entries: shutdownManager
  <<: &healthy-node
    class: assumed
    subject: Ready nodes
    reason: They do not shut down, and their kubelets have no internal error.
- entries: allocation.NewPodResizesAdmitHandler
  class: no effect
  reason: It admits every new pod, and refuses only resizes.

kubelet rejection reasons:
- entries: OutOf{cpu,memory,ephemeral-storage,pods} NodeAffinity NodeName NodePorts TaintToleration
  class: simulated
  by: [simulation.kubelet:Kubelet.rejection]
  reason: These come from the filters that the kubelet shares with the scheduler.
- entries: PodOSNotSupported PodOSSelectorNodeLabelDoesNotMatch
  class: checked
  by: [pod-os-mismatch]
  reason: The scheduler ignores a pod's operating system.
- entries: Evicted
  class: checked
  by: [node-pressure]
  reason: This is the eviction manager's reason.
- entries: >-
    AppArmor SysctlForbidden SupplementalGroupsPolicyNotSupported SecurityProfileOCIUnsupported
    SecurityProfileRejected
  <<: *node-security
- entries: TopologyAffinityError SMTAlignmentError EmptyPodSharedPoolError UnexpectedAdmissionError
  <<: *resource-managers
- entries: PodFeatureUnsupported PodLevelResourcesNotSupported PerPodPIDLimitNotSupported
  <<: *kubelet-features
- entries: NodeShutdown InvalidNodeInfo UnknownReason UnexpectedPredicateFailureType
  <<: *healthy-node
- entries: VolumeAttachmentLimitExceeded
  class: assumed
  by: [recorded-start-failure, volume-limits-unknown]
  subject: Attachment limits
  reason: A node can attach as many volumes as its CSINode says.
- entries: InitContainerRestartPolicyForbidden
  class: no effect
  reason: The constant remains, but no handler returns it since sidecar containers are always on.

drain filters:
- entries: daemonSetFilter localStorageFilter
  class: checked
  by: [drain-needs-flag]
  reason: They refuse DaemonSet pods and pods with emptyDir without a flag, and need --force if a DaemonSet is gone.
- entries: mirrorPodFilter unreplicatedFilter
  class: simulated
  by: [simulation.controllers.node_drainer:drain_action]
  reason: Static pods stay, and a pod without a controller needs --force.
- entries: skipDeletedFilter
  class: checked
  by: [drain-stuck-terminating]
  reason: Without it, kubectl waits for pods that never finish terminating.

drain flags:
- entries: --force --pod-selector --disable-eviction --grace-period
  class: simulated
  by: [simulation.controllers.node_drainer:NodeDrainer]
  reason: They decide which pods are evicted, and how.
- entries: --selector
  class: simulated
  by: [objects.nodes.node_selection:select_nodes]
  reason: It selects the nodes.
- entries: --ignore-daemonsets --delete-emptydir-data
  class: checked
  by: [drain-needs-flag]
  reason: They are on by default. If one is off, the pods that kubectl refuses are blockers.
- entries: --timeout --skip-wait-for-delete-timeout
  class: checked
  by: [drain-timeout, drain-stuck-terminating]
  reason: They limit how long kubectl waits.
- entries: --chunk-size --dry-run
  class: no effect
  reason: One pages kubectl's lists, and kschedctl always behaves as with the other.

pod fields:
- entries: PodSpec.{serviceAccountName,serviceAccount}
  class: checked
  by: [service-account-missing]
  reason: The API server refuses the pod without its ServiceAccount.
- entries: >-
    ConfigMapEnvSource.name ConfigMapKeySelector.name ConfigMapProjection.name ConfigMapVolumeSource.name
    SecretEnvSource.name SecretKeySelector.name SecretProjection.name SecretVolumeSource.secretName
  class: checked
  by: [config-missing]
  reason: The kubelet does not start the pod without them, unless they are optional.
- entries: ConfigMapKeySelector.key SecretKeySelector.key KeyToPath.key
  class: assumed
  by: [config-missing, recorded-start-failure]
  subject: ConfigMaps and Secrets
  reason: They have the keys that a pod reads, unless their manifest in the release or an export lacks one.
- entries: PodSpec.priorityClassName
  class: checked
  by: [priority-class-missing]
  reason: The API server refuses the pod without its PriorityClass.
- entries: PodSpec.runtimeClassName
  class: checked
  by: [runtime-class-missing]
  reason: The API server refuses the pod without its RuntimeClass.
- entries: PodSpec.nodeName
  class: simulated
  by: [simulation.kubelet:Kubelet.rejection]
  reason: The pod bypasses the scheduler, and fails if the node is not found.
- entries: PodSpec.schedulerName
  class: checked
  by: [unknown-scheduler]
  reason: A pod that no profile matches is left to another scheduler.
- entries: PodSchedulingGate.name
  class: checked
  by: [foreign-gate]
  reason: A controller must remove the gate.
- entries: PodSchedulingGroup.podGroupName
  class: simulated
  by: [control_plane.scheduler.plugins.gang_scheduling:GangScheduling]
  reason: The pod waits for its group.
- entries: PodResourceClaim.{resourceClaimName,resourceClaimTemplateName}
  class: simulated
  by: [control_plane.scheduler.plugins.dynamic_resources:DynamicResources, control_plane.workloads.generated_claims:with_generated_claims]
  reason: The scheduler waits for the ResourceClaim, and allocates its devices.
- entries: >-
    PersistentVolumeClaimVolumeSource.claimName PersistentVolumeClaimSpec.{storageClassName,volumeName,selector}
  class: simulated
  by: [control_plane.scheduler.volumes.binding:VolumeBinder.find_pod_volumes, simulation.volumes.pvc_binding:sync_unbound_claim]
  reason: The scheduler waits for the PVC, and for a volume to bind or provision.
- entries: >-
    PodAffinityTerm.{labelSelector,namespaces,namespaceSelector} TopologySpreadConstraint.labelSelector
  class: simulated
  by: [control_plane.scheduler.plugins.inter_pod_affinity:InterPodAffinity, control_plane.scheduler.plugins.pod_topology_spread:PodTopologySpread]
  reason: They select other pods.
- entries: PodSpec.nodeSelector NodeSelector.nodeSelectorTerms PreferredSchedulingTerm.preference
  class: simulated
  by: [control_plane.scheduler.plugins.node_affinity:NodeAffinity]
  reason: They select nodes.
- entries: PersistentVolumeClaimSpec.{dataSource,dataSourceRef,volumeAttributesClassName}
  class: assumed
  subject: New PVCs
  reason: Provisioning succeeds. Their VolumeSnapshot exists, unless an export shows otherwise.
- entries: Container.image ImageVolumeSource.reference SecurityProfileOCI.ref PodSpec.imagePullSecrets
  class: assumed
  by: [pod-cannot-start, recorded-start-failure]
  subject: Images
  reason: An image with a valid name exists, and the node can pull it with the pod's `imagePullSecrets`.
- entries: >-
    CSIVolumeSource.{driver,nodePublishSecretRef,volumeAttributes} FlexVolumeSource.{driver,secretRef}
    AzureFileVolumeSource.{secretName,shareName} CephFSVolumeSource.secretRef CinderVolumeSource.{secretRef,volumeID}
    ISCSIVolumeSource.{secretRef,iqn} RBDVolumeSource.{secretRef,image} ScaleIOVolumeSource.{secretRef,volumeName}
    StorageOSVolumeSource.{secretRef,volumeName} GlusterfsVolumeSource.endpoints HostPathVolumeSource.path
    NFSVolumeSource.{server,path} AWSElasticBlockStoreVolumeSource.volumeID AzureDiskVolumeSource.{diskName,diskURI}
    GCEPersistentDiskVolumeSource.pdName PortworxVolumeSource.volumeID VsphereVirtualDiskVolumeSource.volumePath
    FCVolumeSource.{targetWWNs,wwids} FlockerVolumeSource.{datasetName,datasetUUID} GitRepoVolumeSource.repository
    PhotonPersistentDiskVolumeSource.pdID QuobyteVolumeSource.volume
  class: assumed
  by: [csi-driver-absent, recorded-start-failure]
  subject: Inline volumes
  reason: The node can mount them. Their Secret, disk, share or `hostPath` exists, and a CSI driver that the cluster has runs on that node, unless its CSINode lacks it.
- entries: ClusterTrustBundleProjection.{name,signerName,labelSelector} PodCertificateProjection.signerName
  class: assumed
  by: [recorded-start-failure]
  subject: Projected certificates
  reason: The signer issues them. A ClusterTrustBundle exists, unless an export shows otherwise.
- entries: >-
    AppArmorProfile.localhostProfile SeccompProfile.localhostProfile SecurityProfileOCIBase.localhostProfile
    Sysctl.name
  <<: *node-security
- entries: WindowsSecurityContextOptions.gmsaCredentialSpecName
  class: assumed
  by: [recorded-create-failure]
  subject: Windows gMSA
  reason: The ServiceAccount may use the GMSACredentialSpec. It exists, unless an export shows otherwise.
- entries: PodReadinessGate.conditionType
  class: assumed
  subject: Readiness gates
  reason: Their controller sets the condition, so a new pod becomes ready.
- entries: EvictionResponder.name
  class: no effect
  reason: Responders act on EvictionRequests, and kubectl drain uses the eviction subresource.
- entries: PodSpec.subdomain
  class: no effect
  reason: The pod starts whether or not a Service has this name.
- entries: PodSpec.ephemeralContainers
  class: no effect
  reason: A new pod cannot have any.
- class: no effect
  reason: These are values, or names of parts of the same pod, so no other object has to exist for them.
  entries: >-
    AWSElasticBlockStoreVolumeSource.{fsType, partition, readOnly}
    AppArmorProfile.type
    AzureDiskVolumeSource.{cachingMode, fsType, kind, readOnly}
    AzureFileVolumeSource.readOnly
    CSIVolumeSource.{fsType, readOnly}
    Capabilities.{add, drop}
    CephFSVolumeSource.{monitors, path, readOnly, secretFile, user}
    CgroupOptions.mountMode
    CinderVolumeSource.{fsType, readOnly}
    ClusterTrustBundleProjection.{optional, path, user}
    ConfigMapEnvSource.optional
    ConfigMapKeySelector.optional
    ConfigMapProjection.optional
    ConfigMapVolumeSource.{defaultMode, defaultUser, optional}
    Container.{args, command, hostCgroupNamespace, imagePullPolicy, name, restartPolicy, stdin, stdinOnce,
    terminationMessagePath, terminationMessagePolicy, tty, workingDir}
    ContainerPort.{containerPort, hostIP, hostPort, name, protocol}
    ContainerResizePolicy.{resourceName, restartPolicy}
    ContainerRestartRule.action
    ContainerRestartRuleOnExitCodes.{operator, values}
    DownwardAPIVolumeFile.{mode, path, user}
    DownwardAPIVolumeSource.{defaultMode, defaultUser}
    EmptyDirVolumeSource.{medium, mode, sizeLimit}
    EnvFromSource.prefix
    EnvVar.{name, value}
    EvictionResponder.priority
    ExecAction.command
    FCVolumeSource.{fsType, lun, readOnly}
    FileKeySelector.{key, optional, path, volumeName}
    FlexVolumeSource.{fsType, options, readOnly}
    GCEPersistentDiskVolumeSource.{fsType, partition, readOnly}
    GRPCAction.{mode, port, service}
    GitRepoVolumeSource.{directory, revision}
    GlusterfsVolumeSource.{path, readOnly}
    HTTPGetAction.{host, path, port, protocol, scheme}
    HTTPHeader.{name, value}
    HostAlias.{hostnames, ip}
    HostPathVolumeSource.type
    ISCSIVolumeSource.{chapAuthDiscovery, chapAuthSession, fsType, initiatorName, iscsiInterface, lun, portals,
    readOnly, targetPortal}
    ImageVolumeSource.pullPolicy
    KeyToPath.{mode, path, user}
    Lifecycle.stopSignal
    NFSVolumeSource.readOnly
    ObjectFieldSelector.{apiVersion, fieldPath}
    PersistentVolumeClaimSpec.{accessModes, volumeMode}
    PersistentVolumeClaimTemplate.metadata
    PersistentVolumeClaimVolumeSource.readOnly
    PhotonPersistentDiskVolumeSource.fsType
    PodAffinityTerm.{matchLabelKeys, mismatchLabelKeys, topologyKey}
    PodCertificateProjection.{certificateChainPath, credentialBundlePath, keyPath, keyType, maxExpirationSeconds, user,
    userAnnotations}
    PodDNSConfig.{nameservers, searches}
    PodDNSConfigOption.{name, value}
    PodOS.name
    PodResourceClaim.name
    PodSecurityContext.{fsGroup, fsGroupChangePolicy, runAsGroup, runAsNonRoot, runAsUser, seLinuxChangePolicy,
    supplementalGroups, supplementalGroupsPolicy}
    PodSpec.{activeDeadlineSeconds, automountServiceAccountToken, dnsPolicy, enableServiceLinks, hostIPC, hostNetwork,
    hostPID, hostUsers, hostname, hostnameOverride, overhead, podNetwork, preemptionPolicy, priority, restartPolicy,
    setHostnameAsFQDN, shareProcessNamespace, terminationGracePeriodSeconds}
    PortworxVolumeSource.{fsType, readOnly}
    PreferredSchedulingTerm.weight
    Probe.{failureThreshold, initialDelaySeconds, periodSeconds, successThreshold, terminationGracePeriodSeconds,
    timeoutSeconds}
    ProjectedVolumeSource.{defaultMode, defaultUser}
    QuobyteVolumeSource.{group, readOnly, registry, tenant, user}
    RBDVolumeSource.{fsType, keyring, monitors, pool, readOnly, user}
    ResourceClaim.{name, request}
    ResourceFieldSelector.{containerName, divisor, resource}
    ResourceRequirements.{limits, requests}
    SELinuxOptions.{level, role, type, user}
    ScaleIOVolumeSource.{fsType, gateway, protectionDomain, readOnly, sslEnabled, storageMode, storagePool, system}
    SeccompProfile.type
    SecretEnvSource.optional
    SecretKeySelector.optional
    SecretProjection.optional
    SecretVolumeSource.{defaultMode, defaultUser, optional}
    SecurityContext.{allowPrivilegeEscalation, privileged, procMount, readOnlyRootFilesystem, runAsGroup, runAsNonRoot,
    runAsUser}
    SecurityProfileOCIBase.type
    ServiceAccountTokenProjection.{audience, expirationSeconds, path, user}
    SleepAction.seconds
    StorageOSVolumeSource.{fsType, readOnly, volumeNamespace}
    Sysctl.value
    TCPSocketAction.{host, port}
    Toleration.{effect, key, operator, tolerationSeconds, value}
    TopologySpreadConstraint.{matchLabelKeys, maxSkew, minDomains, nodeAffinityPolicy, nodeTaintsPolicy, topologyKey,
    whenUnsatisfiable}
    Volume.name
    VolumeDevice.{devicePath, name}
    VolumeMount.{bindMountOptions, mountPath, mountPropagation, name, readOnly, recursiveReadOnly, subPath,
    subPathExpr}
    VolumeResourceRequirements.{limits, requests}
    VsphereVirtualDiskVolumeSource.{fsType, storagePolicyID, storagePolicyName}
    WeightedPodAffinityTerm.weight
    WindowsSecurityContextOptions.{gmsaCredentialSpec, hostProcess, runAsUserName}
