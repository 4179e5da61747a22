"""The reasons in kube-scheduler's messages, each with words and advice for a user who cannot see the nodes.

For example, `3 Too many pods` in a FailedScheduling Event matches the row with the prefix "Too many pods". The report
then says "3 of 4 nodes are at the pod limit", and advises asking an administrator for another node.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.simulation.stages import BlockCode


class ReasonKind(NamedTuple):
    """One reason for which a filter rejects nodes. `rejection.py` fills in the templates.

    Attributes:
        prefix: How kube-scheduler's text begins. A template names the remainder as `rest`.
        code: The code that a simulation gives the same cause.
        field: The field of the pod that is involved, if any.
        predicate: The template for what follows a number of nodes.
        advice: The template for the next step.
        is_routine: Whether healthy pods get this reason too, from the nodes that are not meant for them.
        points_elsewhere: Whether the reason only says that the pod belongs on other nodes.
        pinned_advice: Replaces `advice` for a DaemonSet's pod, which can run only on its `node`.
    """

    prefix: str
    code: str
    field: str
    predicate: str
    advice: str
    is_routine: bool = False
    points_elsewhere: bool = False
    pinned_advice: str = ""


REASON_KINDS: Final = (
    ReasonKind(
        prefix="node(s) were unschedulable",
        code=CauseCode.CORDONED,
        field="",
        predicate="{are} cordoned",
        advice="Ask an administrator when the cordoned nodes come back",
    ),
    ReasonKind(
        prefix="node(s) didn't satisfy plugin",
        code=CauseCode.NODE_AFFINITY,
        field="spec.affinity.nodeAffinity",
        predicate="{are} not among those that it names",
        advice="Check the node names in the node affinity of {owner}",
        is_routine=True,
    ),
    ReasonKind(
        prefix="node(s) had untolerated taint",
        code=CauseCode.UNTOLERATED_TAINT,
        field="spec.tolerations",
        predicate="{have} a taint that it does not tolerate",
        advice="Ask an administrator whether those nodes are healthy, and which toleration {owner} may use",
        is_routine=True,
    ),
    ReasonKind(
        prefix="node(s) didn't match Pod's node affinity",
        code=CauseCode.NODE_SELECTOR,
        field="spec.nodeSelector",
        predicate="{fail} to match its {selection}",
        advice="Correct the {selection} of {owner}, or ask an administrator for a node that matches",
        pinned_advice="Ask an administrator whether {node} still exists and matches the {selection} of {owner}",
        is_routine=True,
        points_elsewhere=True,
    ),
    ReasonKind(
        prefix="node(s) didn't have free ports",
        code=CauseCode.HOST_PORT,
        field="spec.containers",
        predicate="already {have} host port {ports} in use",
        advice="Remove or change the hostPort of {owner}, or ask an administrator for another node",
        pinned_advice="Remove or change the hostPort of {owner}, or ask an administrator which pod uses it on {node}",
    ),
    ReasonKind(
        prefix="Too many pods",
        code=CauseCode.TOO_MANY_PODS,
        field="",
        predicate="{are} at the pod limit",
        advice="Ask an administrator for another node or a higher maxPods",
        pinned_advice="Ask an administrator to move a pod off {node}, or for a higher maxPods",
    ),
    ReasonKind(
        prefix="Insufficient ",
        code=CauseCode.INSUFFICIENT_RESOURCE,
        field="spec.containers",
        predicate="{have} too little free {rest} for its request of {request}",
        advice="Ask an administrator for a node with {request} {rest} free, "
        "or lower that request if {owner} needs less",
        pinned_advice="Ask an administrator to free {request} {rest} on {node}, "
        "or lower that request if {owner} needs less",
    ),
    ReasonKind(
        prefix="node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod",
        code=CauseCode.VOLUME_IN_USE,
        field="spec.volumes",
        predicate="{are} ruled out while another pod uses its ReadWriteOncePod PVC",
        advice="Give each pod its own PVC, or stop the other pod that uses {claims}",
    ),
    ReasonKind(
        prefix="node has pod using PersistentVolumeClaim",
        code=CauseCode.VOLUME_IN_USE,
        field="spec.volumes",
        predicate="{are} ruled out while another pod uses its ReadWriteOncePod PVC",
        advice="Give each pod its own PVC, or stop the other pod that uses {claims}",
    ),
    ReasonKind(
        prefix="node(s) exceed max volume count",
        code=CauseCode.VOLUME_ATTACH_LIMIT,
        field="spec.volumes",
        predicate="cannot attach another volume",
        pinned_advice="Ask an administrator to move a pod with volumes off {node}",
        advice="Ask an administrator for another node",
    ),
    ReasonKind(
        prefix="node(s) didn't match PersistentVolume's node affinity",
        code=CauseCode.VOLUME_TOPOLOGY,
        field="spec.volumes",
        predicate="cannot reach the volume of PVC {claims}",
        advice="Ask an administrator for a node that can reach the volume of PVC {claims}",
        pinned_advice="Give {owner} a volume that {node} can reach, in place of PVC {claims}",
        points_elsewhere=True,
    ),
    ReasonKind(
        prefix="node(s) had volume node affinity conflict",
        code=CauseCode.VOLUME_TOPOLOGY,
        field="spec.volumes",
        predicate="cannot reach the volume of PVC {claims}",
        advice="Ask an administrator for a node that can reach the volume of PVC {claims}",
        pinned_advice="Give {owner} a volume that {node} can reach, in place of PVC {claims}",
        points_elsewhere=True,
    ),
    ReasonKind(
        prefix="node(s) had no available volume zone",
        code=CauseCode.VOLUME_TOPOLOGY,
        field="spec.volumes",
        predicate="cannot reach the volume of PVC {claims}",
        advice="Ask an administrator for a node that can reach the volume of PVC {claims}",
        pinned_advice="Give {owner} a volume that {node} can reach, in place of PVC {claims}",
        points_elsewhere=True,
    ),
    ReasonKind(
        prefix="node(s) didn't find available persistent volumes",
        code=CauseCode.NO_MATCHING_VOLUME,
        field="spec.volumes",
        predicate="{have} no volume for PVC {claims}",
        advice="Ask an administrator for a PersistentVolume that matches PVC {claims}",
    ),
    ReasonKind(
        prefix="node(s) did not have enough free storage",
        code=CauseCode.STORAGE_CAPACITY,
        field="spec.volumes",
        predicate="{have} too little free storage for PVC {claims}",
        advice="Ask an administrator for more storage, or recreate PVC {claims} with a smaller size",
    ),
    ReasonKind(
        prefix="node(s) didn't match pod topology spread constraints",
        code=CauseCode.SPREAD_SKEW,
        field="spec.topologySpreadConstraints",
        predicate="would break its spread over {spread_keys}",
        advice="Set whenUnsatisfiable: ScheduleAnyway in {owner}, if its pods may be spread less evenly",
        points_elsewhere=True,
    ),
    ReasonKind(
        prefix="node(s) didn't match pod topology spread constraints (missing",
        code=CauseCode.SPREAD_LABEL,
        field="spec.topologySpreadConstraints",
        predicate="{have} no label for its spread over {spread_keys}",
        advice="Correct the topologyKey of {owner}, or ask an administrator to label the nodes",
        points_elsewhere=True,
    ),
    ReasonKind(
        prefix="node(s) didn't match pod affinity",
        code=CauseCode.POD_AFFINITY,
        field="spec.affinity.podAffinity",
        predicate="{have} no pod that its pod affinity requires",
        advice="Start the pods that {owner} must run beside, or correct the labelSelector of its pod affinity",
        points_elsewhere=True,
    ),
    ReasonKind(
        prefix="node(s) didn't match pod anti-affinity",
        code=CauseCode.POD_ANTI_AFFINITY,
        field="spec.affinity.podAntiAffinity",
        predicate="{are} ruled out by its pod anti-affinity",
        advice="Ask an administrator for another node, or make the anti-affinity of {owner} preferred",
        pinned_advice="Make the anti-affinity of {owner} preferred, or have the conflicting pod moved off {node}",
    ),
    ReasonKind(
        prefix="node(s) didn't satisfy existing pods anti-affinity",
        code=CauseCode.EXISTING_POD_ANTI_AFFINITY,
        field="metadata.labels",
        predicate="{are} ruled out by the anti-affinity of running pods",
        pinned_advice="Ask an administrator to move the pod with that anti-affinity off {node}",
        advice="Ask an administrator for another node",
    ),
    ReasonKind(
        prefix="cannot allocate all claims",
        code=CauseCode.DEVICES,
        field="spec.resourceClaims",
        predicate="{have} no free devices for its ResourceClaims",
        advice="Ask an administrator whether devices exist that match the ResourceClaims of {owner}",
    ),
)
"""The rows follow the order of the default profile's filters, so a node with a later reason has passed more."""
UNFAMILIAR_REASON: Final = ReasonKind(
    prefix="",
    code=BlockCode.UNSCHEDULABLE,
    field="",
    predicate='{are} rejected with "{rest}"',
    advice="Show that message to an administrator",
)
