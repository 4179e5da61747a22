"""What a bound pod's volumes show about why it has not started. They say more than its Events."""

from __future__ import annotations

from kschedctl.objects.wording import Wording
from kschedctl.reports.explain.model import NotStarted


def volume_wording(state: NotStarted) -> Wording | None:
    """Word the cause if the pod waits for a PVC."""
    if state.unbound_pvc:
        return Wording(
            f"PVC {state.unbound_pvc} waits for the scheduler to select a node, but nodeName bypasses the scheduler",
            ("Its StorageClass has volumeBindingMode: WaitForFirstConsumer.",),
            f"Replace nodeName with the nodeSelector kubernetes.io/hostname={state.node}",
        )
    if state.pvc is None:
        return None
    other_node = state.pvc_node or "another node"
    conflict = f"{state.pvc_user} uses the volume, so {state.node} cannot attach it (Multi-Attach)."
    if not state.replaces_pvc_user:
        return Wording(
            f"its ReadWriteOnce PVC {state.pvc} is in use on {other_node}",
            (conflict,),
            "Give each pod its own PVC, use a ReadWriteMany volume, or keep both pods on one node with pod affinity",
        )
    return Wording(
        f"the new pod needs ReadWriteOnce PVC {state.pvc}, which the old pod uses on {other_node}",
        (conflict, "The old pod stays until the new one is ready."),
        "At the cost of an outage, set the Deployment's strategy to Recreate, so that the old pod stops first",
    )
