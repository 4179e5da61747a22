"""Machine-readable causes of a rejection. Code branches on these, never on message text."""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum
from typing import Annotated, Final

from msgspec import Meta, Struct

from kschedctl.objects.well_known import CORDON_TAINT


class CauseCode(StrEnum):
    """The codes that the built-in plugins use. A custom plugin may use any other string."""

    INSUFFICIENT_RESOURCE = "InsufficientResource"
    TOO_MANY_PODS = "TooManyPods"
    CORDONED = "Cordoned"
    UNTOLERATED_TAINT = "UntoleratedTaint"
    NODE_NAME = "NodeName"
    NODE_SELECTOR = "NodeSelector"
    NODE_AFFINITY = "NodeAffinity"
    PROFILE_NODE_AFFINITY = "ProfileNodeAffinity"
    NODE_FEATURE = "NodeFeature"
    HOST_PORT = "HostPort"
    POD_AFFINITY = "PodAffinity"
    POD_ANTI_AFFINITY = "PodAntiAffinity"
    EXISTING_POD_ANTI_AFFINITY = "ExistingPodAntiAffinity"
    SPREAD_SKEW = "SpreadSkew"
    SPREAD_MIN_DOMAINS = "SpreadMinDomains"
    SPREAD_LABEL = "SpreadLabel"
    PVC_UNUSABLE = "PVCUnusable"
    VOLUME_NOT_FOUND = "VolumeNotFound"
    VOLUME_TOPOLOGY = "VolumeTopology"
    NO_MATCHING_VOLUME = "NoMatchingVolume"
    STORAGE_CAPACITY = "StorageCapacity"
    VOLUME_IN_USE = "VolumeInUse"
    VOLUME_ATTACH_LIMIT = "VolumeAttachLimit"
    CSI_DRIVER_MISSING = "CSIDriverMissing"
    DEVICES = "Devices"
    RESIZE = "Resize"


SHORTAGES: Final = (CauseCode.INSUFFICIENT_RESOURCE, CauseCode.TOO_MANY_PODS)
POD_CONFLICTS: Final = (CauseCode.POD_ANTI_AFFINITY, CauseCode.EXISTING_POD_ANTI_AFFINITY, CauseCode.HOST_PORT)
"""The causes that allow only one pod per node or domain."""


class Cause(Struct, frozen=True):
    """Why a plugin rejects a node, as data."""

    code: Annotated[
        str, Meta(description=f"One of {', '.join(CauseCode)}, or a custom plugin's code. Empty if unknown.")
    ] = ""
    key: Annotated[
        str,
        Meta(
            description="The resource, label key, taint key, topology key, port/protocol, node feature, "
            "StorageClass or CSI driver, depending on the code. Empty if none applies."
        ),
    ] = ""
    kind: Annotated[str, Meta(description="Kind of the object involved. Empty if there is no single one.")] = ""
    namespace: Annotated[str, Meta(description="Namespace of that object.")] = ""
    name: Annotated[str, Meta(description="Name of that object.")] = ""

    @classmethod
    def of_pvc(cls, code: str, namespace: str, name: str, key: str = "") -> Cause:
        """Return a cause that involves a PersistentVolumeClaim."""
        return cls(code, key, "PersistentVolumeClaim", namespace, name)


class HeldDevice(Struct, frozen=True):
    """A device (`pool/name`), a ResourceClaim that it is allocated to, and the pods that use that claim."""

    device: str
    namespace: str
    claim: str
    pods: tuple[str, ...]

    @property
    def cause(self) -> Cause:
        """A cause that names the only pod that holds the device, or else the ResourceClaim."""
        kind, name = ("Pod", self.pods[0]) if len(self.pods) == 1 else ("ResourceClaim", self.claim)
        return Cause(CauseCode.DEVICES, "", kind, self.namespace, name)


def is_redundant_cordon_taint(cause: Cause, node_causes: Iterable[Cause]) -> bool:
    """Check whether a cause is the cordon taint on a node that is already reported as cordoned."""
    return (cause.code, cause.key) == (CauseCode.UNTOLERATED_TAINT, CORDON_TAINT) and any(
        other_cause.code == CauseCode.CORDONED for other_cause in node_causes
    )
