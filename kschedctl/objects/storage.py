"""Storage kinds: PersistentVolumeClaim, PersistentVolume, StorageClass and the CSI objects."""

from msgspec import field

from kschedctl.objects.meta import (
    Int32,
    KubeObject,
    LabelSelector,
    NodeSelector,
    OpaqueField,
    RawQuantity,
    ResourceList,
    TimedCondition,
    TopLevel,
)
from kschedctl.objects.pod_volumes import (
    AwsElasticBlockStore,
    AzureDisk,
    AzureFile,
    Cinder,
    GcePersistentDisk,
    Iscsi,
    PortworxVolume,
    Rbd,
    VsphereVolume,
)


class VolumeResourceRequirements(KubeObject, frozen=True):
    """The storage requests and limits of a PersistentVolumeClaim."""

    requests: ResourceList = {}
    limits: ResourceList = {}


class DataSource(KubeObject, frozen=True):
    """What a PVC is populated from."""

    api_group: str | None = None
    kind: str = ""
    name: str = ""

    @property
    def restored_name(self) -> str:
        """The name of the PVC or VolumeSnapshot, or an empty string. The API server may drop any other source."""
        sources = (("", "PersistentVolumeClaim"), ("snapshot.storage.k8s.io", "VolumeSnapshot"))
        return self.name if (self.api_group or "", self.kind) in sources else ""


class PersistentVolumeClaimSpec(KubeObject, frozen=True):
    """`spec` of a PersistentVolumeClaim."""

    access_modes: tuple[str, ...] = ()
    selector: LabelSelector | None = None
    resources: VolumeResourceRequirements = VolumeResourceRequirements()
    volume_name: str = ""
    storage_class_name: str | None = None
    volume_mode: str | None = None
    volume_attributes_class_name: str | None = None
    data_source: DataSource | None = None

    unread_fields = "dataSourceRef"


class PersistentVolumeClaimStatus(KubeObject, frozen=True):
    """`status` of a PersistentVolumeClaim."""

    phase: str = ""
    capacity: ResourceList = {}
    conditions: tuple[TimedCondition, ...] = ()


class PersistentVolumeClaim(TopLevel, frozen=True):
    """v1 PersistentVolumeClaim."""

    spec: PersistentVolumeClaimSpec = PersistentVolumeClaimSpec()
    status: PersistentVolumeClaimStatus = PersistentVolumeClaimStatus()


class ObjectReference(KubeObject, frozen=True):
    """A reference to another object."""

    kind: str = ""
    namespace: str = ""
    name: str = ""
    uid: str = ""

    unread_fields = "apiVersion fieldPath resourceVersion"


class VolumeNodeAffinity(KubeObject, frozen=True):
    """The nodes from which a volume is accessible."""

    required: NodeSelector | None = None


class CsiPersistentVolumeSource(KubeObject, frozen=True):
    """A CSI volume."""

    driver: str = ""
    volume_handle: str = ""
    read_only: bool = False
    volume_attributes: dict[str, str] = {}

    unread_fields = (
        "controllerExpandSecretRef controllerPublishSecretRef fsType nodeExpandSecretRef "
        "nodePublishSecretRef nodeStageSecretRef"
    )


class LocalVolumeSource(KubeObject, frozen=True):
    """A local volume."""

    path: str = ""

    unread_fields = "fsType"


class HostPathVolumeSource(KubeObject, frozen=True):
    """A hostPath volume."""

    path: str = ""

    unread_fields = "type"


class NfsVolumeSource(KubeObject, frozen=True):
    """An NFS share. Only its presence is read."""

    unread_fields = "path readOnly server"


class PersistentVolumeSpec(KubeObject, frozen=True):
    """`spec` of a PersistentVolume."""

    capacity: ResourceList = {}
    access_modes: tuple[str, ...] = ()
    claim_ref: ObjectReference | None = None
    storage_class_name: str = ""
    volume_mode: str | None = None
    volume_attributes_class_name: str | None = None
    node_affinity: VolumeNodeAffinity | None = None
    csi: CsiPersistentVolumeSource | None = None
    local: LocalVolumeSource | None = None
    host_path: HostPathVolumeSource | None = None
    nfs: NfsVolumeSource | None = None
    gce_persistent_disk: GcePersistentDisk | None = None
    aws_elastic_block_store: AwsElasticBlockStore | None = None
    azure_disk: AzureDisk | None = None
    azure_file: AzureFile | None = None
    cinder: Cinder | None = None
    iscsi: Iscsi | None = None
    rbd: Rbd | None = None
    vsphere_volume: VsphereVolume | None = None
    portworx_volume: PortworxVolume | None = None
    persistent_volume_reclaim_policy: str = ""

    unread_fields = (
        "cephfs fc flexVolume flocker glusterfs mountOptions photonPersistentDisk quobyte scaleIO storageos"
    )


class PersistentVolumeStatus(KubeObject, frozen=True):
    """`status` of a PersistentVolume."""

    phase: str = ""


class PersistentVolume(TopLevel, frozen=True):
    """v1 PersistentVolume."""

    spec: PersistentVolumeSpec = PersistentVolumeSpec()
    status: PersistentVolumeStatus = PersistentVolumeStatus()


class TopologySelectorLabelRequirement(KubeObject, frozen=True):
    """A label and the values it may have."""

    key: str = ""
    values: tuple[str, ...] = ()


class TopologySelectorTerm(KubeObject, frozen=True):
    """Labels that are ANDed."""

    match_label_expressions: tuple[TopologySelectorLabelRequirement, ...] = ()


class StorageClass(TopLevel, frozen=True):
    """storage.k8s.io/v1 StorageClass."""

    provisioner: str = ""
    volume_binding_mode: str | None = None
    allowed_topologies: tuple[TopologySelectorTerm, ...] = ()
    parameters: dict[str, str] = {}
    allow_volume_expansion: bool | None = None

    unread_fields = "mountOptions reclaimPolicy"


class VolumeNodeResources(KubeObject, frozen=True):
    """How many volumes of a driver a node can attach."""

    count: Int32 | None = None


class CsiNodeDriver(KubeObject, frozen=True):
    """A driver that runs on a node."""

    name: str = ""
    node_id: str = field(default="", name="nodeID")
    topology_keys: tuple[str, ...] = ()
    allocatable: VolumeNodeResources | None = None


class CsiNodeSpec(KubeObject, frozen=True):
    """`spec` of a CSINode."""

    drivers: tuple[CsiNodeDriver, ...] = ()
    driver_registrations: tuple[OpaqueField, ...] = ()


class CsiNode(TopLevel, frozen=True):
    """storage.k8s.io/v1 CSINode."""

    spec: CsiNodeSpec = CsiNodeSpec()


class CsiDriverSpec(KubeObject, frozen=True):
    """`spec` of a CSIDriver."""

    storage_capacity: bool | None = None
    attach_required: bool | None = None
    prevent_pod_scheduling_if_missing: bool | None = None

    unread_fields = (
        "fsGroupPolicy nodeAllocatableUpdatePeriodSeconds podInfoOnMount requiresRepublish "
        "seLinuxMount serviceAccountTokenInSecrets tokenRequests volumeLifecycleModes"
    )


class CsiDriver(TopLevel, frozen=True):
    """storage.k8s.io/v1 CSIDriver."""

    spec: CsiDriverSpec = CsiDriverSpec()


class CsiStorageCapacity(TopLevel, frozen=True):
    """storage.k8s.io/v1 CSIStorageCapacity."""

    node_topology: LabelSelector | None = None
    storage_class_name: str = ""
    capacity: RawQuantity | None = None
    maximum_volume_size: RawQuantity | None = None


class VolumeAttachmentSource(KubeObject, frozen=True):
    """The volume to attach."""

    persistent_volume_name: str | None = None
    inline_volume_spec: PersistentVolumeSpec | None = None


class VolumeAttachmentSpec(KubeObject, frozen=True):
    """`spec` of an attachment."""

    attacher: str = ""
    node_name: str = ""
    source: VolumeAttachmentSource = VolumeAttachmentSource()


class VolumeAttachmentStatus(KubeObject, frozen=True):
    """`status` of an attachment."""

    attached: bool = False


class VolumeAttachment(TopLevel, frozen=True):
    """storage.k8s.io/v1 VolumeAttachment."""

    spec: VolumeAttachmentSpec = VolumeAttachmentSpec()
    status: VolumeAttachmentStatus = VolumeAttachmentStatus()


class VolumeAttributesClass(TopLevel, frozen=True):
    """storage.k8s.io VolumeAttributesClass."""

    driver_name: str = ""
    parameters: dict[str, str] = {}
