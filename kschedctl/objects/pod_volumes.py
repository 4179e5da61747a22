"""The pod volume sources that affect scheduling."""

from msgspec import field

from kschedctl.objects.meta import Int32, KubeObject

MLDSA_KEY_TYPES = ("MLDSA44", "MLDSA65", "MLDSA87")


class PersistentVolumeClaimVolumeSource(KubeObject, frozen=True):
    """A volume backed by a PersistentVolumeClaim."""

    claim_name: str = ""
    read_only: bool = False


class GcePersistentDisk(KubeObject, frozen=True):
    """Legacy in-tree disk."""

    pd_name: str = ""
    read_only: bool = False

    unread_fields = "fsType partition"


class AwsElasticBlockStore(KubeObject, frozen=True):
    """Legacy in-tree disk."""

    volume_id: str = field(default="", name="volumeID")
    read_only: bool = False

    unread_fields = "fsType partition"


class AzureDisk(KubeObject, frozen=True):
    """Legacy in-tree disk."""

    disk_name: str = ""
    disk_uri: str = field(default="", name="diskURI")
    kind: str = ""
    """`Shared`, `Dedicated` or `Managed`. The API server defaults it to `Shared`."""

    unread_fields = "cachingMode fsType readOnly"


class Cinder(KubeObject, frozen=True):
    """Legacy in-tree disk."""

    volume_id: str = field(default="", name="volumeID")

    unread_fields = "fsType readOnly secretRef"


class Iscsi(KubeObject, frozen=True):
    """Legacy in-tree disk."""

    target_portal: str = ""
    iqn: str = ""
    lun: Int32 = 0
    read_only: bool = False

    unread_fields = "chapAuthDiscovery chapAuthSession fsType initiatorName iscsiInterface portals secretRef"


class Rbd(KubeObject, frozen=True):
    """Legacy in-tree disk."""

    monitors: tuple[str, ...] = ()
    pool: str = ""
    image: str = ""
    read_only: bool = False

    unread_fields = "fsType keyring secretRef user"


class CsiVolumeSource(KubeObject, frozen=True):
    """An inline CSI volume."""

    driver: str = ""
    read_only: bool = False

    unread_fields = "fsType nodePublishSecretRef volumeAttributes"


class ImageVolumeSource(KubeObject, frozen=True):
    """A volume backed by an OCI image."""

    reference: str = ""

    unread_fields = "pullPolicy"


class EphemeralVolumeSource(KubeObject, frozen=True):
    """A generic ephemeral volume, whose PVC is named `<pod>-<volume>`. The scheduler ignores the template."""

    volume_claim_template: dict[str, object] = {}


class VsphereVolume(KubeObject, frozen=True):
    """Legacy in-tree disk."""

    volume_path: str = ""

    unread_fields = "fsType storagePolicyID storagePolicyName"


class PortworxVolume(KubeObject, frozen=True):
    """Legacy in-tree disk."""

    volume_id: str = field(default="", name="volumeID")

    unread_fields = "fsType readOnly"


class AzureFile(KubeObject, frozen=True):
    """Legacy in-tree share."""

    secret_name: str = ""
    share_name: str = ""

    unread_fields = "readOnly secretNamespace"


class ConfigurationVolume(KubeObject, frozen=True):
    """A ConfigMap or Secret volume source. Only its presence is read."""

    unread_fields = "defaultMode defaultUser items name optional secretName"


class EmptyDirVolume(KubeObject, frozen=True):
    """A scratch directory on the node."""

    medium: str = ""

    unread_fields = "mode sizeLimit"


class HostPathVolume(KubeObject, frozen=True):
    """A path on the node. Only its presence is read."""

    unread_fields = "path type"


class PodCertificateProjection(KubeObject, frozen=True):
    """A projected pod certificate."""

    key_type: str = ""

    unread_fields = (
        "certificateChainPath credentialBundlePath keyPath maxExpirationSeconds signerName user userAnnotations"
    )


class VolumeProjection(KubeObject, frozen=True):
    """One source of a projected volume."""

    pod_certificate: PodCertificateProjection | None = None

    unread_fields = "clusterTrustBundle configMap downwardAPI secret serviceAccountToken"


class ProjectedVolumeSource(KubeObject, frozen=True):
    """A projected volume."""

    sources: tuple[VolumeProjection, ...] = ()

    unread_fields = "defaultMode defaultUser"


class Volume(KubeObject, frozen=True):
    """An entry of `spec.volumes`. For volume types that do not affect scheduling, all sources are None."""

    name: str = ""
    persistent_volume_claim: PersistentVolumeClaimVolumeSource | None = None
    ephemeral: EphemeralVolumeSource | None = None
    csi: CsiVolumeSource | None = None
    image: ImageVolumeSource | None = None
    gce_persistent_disk: GcePersistentDisk | None = None
    aws_elastic_block_store: AwsElasticBlockStore | None = None
    azure_disk: AzureDisk | None = None
    azure_file: AzureFile | None = None
    cinder: Cinder | None = None
    iscsi: Iscsi | None = None
    rbd: Rbd | None = None
    vsphere_volume: VsphereVolume | None = None
    portworx_volume: PortworxVolume | None = None
    config_map: ConfigurationVolume | None = None
    secret: ConfigurationVolume | None = None
    projected: ProjectedVolumeSource | None = None

    @property
    def has_mldsa_certificate(self) -> bool:
        """Whether it projects a pod certificate with an ML-DSA key, which only some kubelets support."""
        for source in () if self.projected is None else self.projected.sources:
            if source.pod_certificate is not None and source.pod_certificate.key_type in MLDSA_KEY_TYPES:
                return True
        return False

    empty_dir: EmptyDirVolume | None = None
    host_path: HostPathVolume | None = None

    unread_fields = (
        "cephfs downwardAPI fc flexVolume flocker gitRepo glusterfs nfs photonPersistentDisk quobyte scaleIO storageos"
    )

    @property
    def has_source(self) -> bool:
        """Whether the volume has a source that affects scheduling."""
        if self.projected is not None:
            return self.has_mldsa_certificate
        return self != Volume(
            name=self.name,
            config_map=self.config_map,
            secret=self.secret,
            empty_dir=self.empty_dir,
            host_path=self.host_path,
        )

    @property
    def is_local_storage(self) -> bool:
        """Whether it is on the node's disk, which can keep Cluster Autoscaler from removing the node."""
        return self.host_path is not None or (self.empty_dir is not None and self.empty_dir.medium != "Memory")

    @property
    def is_configuration(self) -> bool:
        """Whether the volume is a ConfigMap or a Secret."""
        return self.config_map is not None or self.secret is not None
