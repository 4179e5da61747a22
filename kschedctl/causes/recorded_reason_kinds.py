"""The reasons in kube-scheduler's messages, each with words and advice for a user who cannot see the nodes."""

from __future__ import annotations

from typing import Final, NamedTuple

from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.stages import BlockCode


class ReasonKind(NamedTuple):
    """One reason for which a filter rejects nodes. `recorded_rejection.py` fills in the templates.

    Attributes:
        prefix: How kube-scheduler's text begins. A template names the remainder as `rest`.
        code: The code that a simulation gives the same cause.
        field: The field of the pod that is involved, if any.
        predicate: The template for what follows a number of nodes.
        advice: The template for the next step.
        is_routine: Whether healthy pods get it too, from the nodes that are not meant for them.
        points_elsewhere: Whether it only says that the pod belongs on other nodes.
    """

    prefix: str
    code: str
    field: str
    predicate: str
    advice: str
    is_routine: bool = False
    points_elsewhere: bool = False


REASON_KINDS: Final = (
    ReasonKind(
        "node(s) were unschedulable",
        CauseCode.CORDONED,
        "",
        "{are} cordoned",
        "Ask an administrator when the cordoned nodes come back",
    ),
    ReasonKind(
        "node(s) didn't satisfy plugin",
        CauseCode.NODE_AFFINITY,
        "spec.affinity.nodeAffinity",
        "{are} not among those that it names",
        "Check the node names in the node affinity of {owner}",
        is_routine=True,
    ),
    ReasonKind(
        "node(s) had untolerated taint",
        CauseCode.UNTOLERATED_TAINT,
        "spec.tolerations",
        "{have} a taint that it does not tolerate",
        "Ask an administrator whether those nodes are healthy, and which toleration {owner} may use",
        is_routine=True,
    ),
    ReasonKind(
        "node(s) didn't match Pod's node affinity",
        CauseCode.NODE_SELECTOR,
        "spec.nodeSelector",
        "{fail} to match its {selection}",
        "Correct the {selection} of {owner}, or ask an administrator for a node that matches",
        is_routine=True,
        points_elsewhere=True,
    ),
    ReasonKind(
        "node(s) didn't have free ports",
        CauseCode.HOST_PORT,
        "spec.containers",
        "already {have} host port {ports} in use",
        "Remove or change the hostPort of {owner}, or ask an administrator for another node",
    ),
    ReasonKind(
        "Too many pods",
        CauseCode.TOO_MANY_PODS,
        "",
        "{are} at the pod limit",
        "Ask an administrator for another node or a higher maxPods",
    ),
    ReasonKind(
        "Insufficient ",
        CauseCode.INSUFFICIENT_RESOURCE,
        "spec.containers",
        "{have} too little free {rest} for its request of {request}",
        "Ask an administrator for a node with {request} {rest} free, or lower that request if {owner} needs less",
    ),
    ReasonKind(
        "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod",
        CauseCode.VOLUME_IN_USE,
        "spec.volumes",
        "{are} ruled out while another pod uses its ReadWriteOncePod PVC",
        "Give each pod its own PVC, or stop the other pod that uses {claims}",
    ),
    ReasonKind(
        "node has pod using PersistentVolumeClaim",
        CauseCode.VOLUME_IN_USE,
        "spec.volumes",
        "{are} ruled out while another pod uses its ReadWriteOncePod PVC",
        "Give each pod its own PVC, or stop the other pod that uses {claims}",
    ),
    ReasonKind(
        "node(s) exceed max volume count",
        CauseCode.VOLUME_ATTACH_LIMIT,
        "spec.volumes",
        "cannot attach another volume",
        "Ask an administrator for another node",
    ),
    ReasonKind(
        "node(s) didn't match PersistentVolume's node affinity",
        CauseCode.VOLUME_TOPOLOGY,
        "spec.volumes",
        "cannot reach the volume of PVC {claims}",
        "Ask an administrator for a node that can reach the volume of PVC {claims}",
        points_elsewhere=True,
    ),
    ReasonKind(
        "node(s) had volume node affinity conflict",
        CauseCode.VOLUME_TOPOLOGY,
        "spec.volumes",
        "cannot reach the volume of PVC {claims}",
        "Ask an administrator for a node that can reach the volume of PVC {claims}",
        points_elsewhere=True,
    ),
    ReasonKind(
        "node(s) had no available volume zone",
        CauseCode.VOLUME_TOPOLOGY,
        "spec.volumes",
        "cannot reach the volume of PVC {claims}",
        "Ask an administrator for a node that can reach the volume of PVC {claims}",
        points_elsewhere=True,
    ),
    ReasonKind(
        "node(s) didn't find available persistent volumes",
        CauseCode.NO_MATCHING_VOLUME,
        "spec.volumes",
        "{have} no volume for PVC {claims}",
        "Ask an administrator for a PersistentVolume that matches PVC {claims}",
    ),
    ReasonKind(
        "node(s) did not have enough free storage",
        CauseCode.STORAGE_CAPACITY,
        "spec.volumes",
        "{have} too little free storage for PVC {claims}",
        "Ask an administrator for more storage, or recreate PVC {claims} with a smaller size",
    ),
    ReasonKind(
        "node(s) didn't match pod topology spread constraints",
        CauseCode.SPREAD_SKEW,
        "spec.topologySpreadConstraints",
        "would break its spread over {spread_keys}",
        "Set whenUnsatisfiable: ScheduleAnyway in {owner}, if its pods may be spread less evenly",
        points_elsewhere=True,
    ),
    ReasonKind(
        "node(s) didn't match pod topology spread constraints (missing",
        CauseCode.SPREAD_LABEL,
        "spec.topologySpreadConstraints",
        "{have} no label for its spread over {spread_keys}",
        "Correct the topologyKey of {owner}, or ask an administrator to label the nodes",
        points_elsewhere=True,
    ),
    ReasonKind(
        "node(s) didn't match pod affinity",
        CauseCode.POD_AFFINITY,
        "spec.affinity.podAffinity",
        "{have} no pod that its pod affinity requires",
        "Start the pods that {owner} must run beside, or correct the labelSelector of its pod affinity",
        points_elsewhere=True,
    ),
    ReasonKind(
        "node(s) didn't match pod anti-affinity",
        CauseCode.POD_ANTI_AFFINITY,
        "spec.affinity.podAntiAffinity",
        "{are} ruled out by its pod anti-affinity",
        "Ask an administrator for another node, or make the anti-affinity of {owner} preferred",
    ),
    ReasonKind(
        "node(s) didn't satisfy existing pods anti-affinity",
        CauseCode.EXISTING_POD_ANTI_AFFINITY,
        "metadata.labels",
        "{are} ruled out by the anti-affinity of running pods",
        "Ask an administrator for another node",
    ),
    ReasonKind(
        "cannot allocate all claims",
        CauseCode.DEVICES,
        "spec.resourceClaims",
        "{have} no free devices for its ResourceClaims",
        "Ask an administrator whether devices exist that match the ResourceClaims of {owner}",
    ),
)
"""In the order in which the default profile runs its filters."""
UNFAMILIAR_REASON: Final = ReasonKind(
    "", BlockCode.UNSCHEDULABLE, "", '{are} rejected with "{rest}"', "Show that message to an administrator"
)
