"""The PVCs that volume provisioners refuse, whatever the parameters of their StorageClass."""

from __future__ import annotations

from typing import Final

from kschedctl.products.fact import ProductFact


class ProvisionerPattern(ProductFact, frozen=True):
    """A pattern for the `provisioner` of a StorageClass."""

    pattern: str


REFUSING_SELECTORS: Final = (
    ProvisionerPattern(
        r"\bcsi\b|^kubernetes\.io/(aws-ebs|azure-disk|azure-file|cinder|gce-pd|vsphere-volume)$",
        source="https://github.com/kubernetes-csi/external-provisioner/blob/master/pkg/controller/controller.go",
    ),
    ProvisionerPattern(r"\blocal-path\b", source="rancher/local-path-provisioner 000a2a3dd9: provisioner.go"),
    ProvisionerPattern(
        "nfs-subdir-external-provisioner", source="https://github.com/kubernetes-sigs/nfs-subdir-external-provisioner"
    ),
)
"""These create no volume for a PVC with a selector. Some others ignore a selector, or read a zone from it."""

REFUSING_SHARED_FILE_SYSTEMS: Final = (
    ProvisionerPattern(
        r"^(ebs\.csi\.aws\.com|kubernetes\.io/aws-ebs)$",
        source="https://github.com/kubernetes-sigs/aws-ebs-csi-driver/blob/master/pkg/driver/controller.go",
    ),
    ProvisionerPattern(
        r"^(disk\.csi\.azure\.com|kubernetes\.io/azure-disk)$",
        source="https://github.com/kubernetes-sigs/azuredisk-csi-driver/blob/master/pkg/azureutils/azure_disk_utils.go",
    ),
    ProvisionerPattern(
        r"^(pd\.csi\.storage\.gke\.io|kubernetes\.io/gce-pd)$",
        source="https://github.com/kubernetes-sigs/gcp-compute-persistent-disk-csi-driver",
    ),
)
"""These disks support ReadWriteMany only as raw block devices."""

USUALLY_ON_ONE_NODE: Final = (
    ProvisionerPattern(r"\blocal-path\b", source="rancher/local-path-provisioner 000a2a3dd9: provisioner.go"),
    ProvisionerPattern(
        r"^ebs\.csi\.eks\.amazonaws\.com$", source="https://github.com/kubernetes-sigs/aws-ebs-csi-driver/issues/2331"
    ),
)
"""These probably refuse a file system for several nodes.

local-path accepts one if its ConfigMap has a sharedFileSystemPath. For EKS Auto Mode, it is inferred from EBS.
"""
