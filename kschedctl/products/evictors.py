"""The components that evict pods, and the reasons under which they record that."""

from __future__ import annotations

from typing import Final

from kschedctl.objects.events import PREEMPTED, CoreEvent
from kschedctl.products.fact import ProductFact

_CONDITIONS: Final = "https://kubernetes.io/docs/concepts/workloads/pods/disruptions/#pod-disruption-conditions"


class Evictor(ProductFact, frozen=True, kw_only=True):
    """One way in which a running pod is ended.

    Attributes:
        outcome: What happened to the pod, as it follows `was`.
        status_reasons: The values of `status.reason`, or of the reason of the DisruptionTarget condition.
        event_reasons: The reasons of its Events. If there are none, every Normal Event of `component` counts.
        component: The component that reports those Events, if the reason alone does not tell.
        retraction: How the message of such an Event starts if the pod may stay after all.
    """

    outcome: str
    status_reasons: tuple[str, ...] = ()
    event_reasons: tuple[str, ...] = ()
    component: str = ""
    retraction: str = ""

    def reports(self, event: CoreEvent) -> bool:
        """Return whether an Event of a pod records such an eviction."""
        if self.component and self.component != event.component:
            return False
        if self.retraction and event.message.startswith(self.retraction):
            return False
        if self.event_reasons:
            return event.reason in self.event_reasons
        return bool(self.component) and event.type == "Normal"


SCHEDULER: Final = Evictor(
    outcome="preempted", status_reasons=("PreemptionByScheduler",), event_reasons=(PREEMPTED,), source=_CONDITIONS
)
EVICTORS: Final = (
    SCHEDULER,
    Evictor(
        outcome="evicted by Karpenter, which was removing its node",
        event_reasons=("Evicted",),
        component="karpenter",
        source="https://github.com/kubernetes-sigs/karpenter/tree/main/pkg/controllers/node/termination/terminator",
    ),
    Evictor(
        outcome="evicted by Cluster Autoscaler, which was removing its node",
        event_reasons=("ScaleDown",),
        source="kubernetes-sigs/cluster-autoscaler 574b491bb5: pkg/core/scaledown/actuation/drain.go",
    ),
    Evictor(
        outcome="evicted by its VerticalPodAutoscaler, to apply new requests",
        event_reasons=("EvictedByVPA",),
        source="https://github.com/kubernetes/autoscaler/tree/master/vertical-pod-autoscaler/pkg/updater",
    ),
    Evictor(
        outcome="evicted by the descheduler",
        component="sigs.k8s.io.descheduler",
        source="https://github.com/kubernetes-sigs/descheduler/tree/master/pkg/descheduler/evictions",
    ),
    Evictor(
        outcome="evicted",
        status_reasons=("Evicted",),
        event_reasons=("Evicted",),
        source="https://github.com/kubernetes/kubernetes/blob/master/pkg/kubelet/eviction/helpers.go",
    ),
    Evictor(
        outcome="rejected because its node was shutting down",
        status_reasons=("NodeShutdown",),
        source="kubernetes/kubernetes v1.37.3: pkg/kubelet/kubelet.go",
    ),
    Evictor(outcome="stopped by the kubelet", status_reasons=("TerminationByKubelet",), source=_CONDITIONS),
    Evictor(
        outcome="evicted because its node was down or had another NoExecute taint",
        status_reasons=("DeletionByTaintManager",),
        event_reasons=("TaintManagerEviction",),
        retraction="Cancelling",
        source=_CONDITIONS,
    ),
    Evictor(outcome="deleted because its node is gone", status_reasons=("DeletionByPodGC",), source=_CONDITIONS),
    Evictor(
        outcome="evicted through the Eviction API, as in a drain",
        status_reasons=("EvictionByEvictionAPI",),
        source=_CONDITIONS,
    ),
)
"""The first row that matches applies."""


def evictor_of_event(event: CoreEvent) -> Evictor | None:
    """Return what has evicted a pod, if an Event records an eviction."""
    if event.involved_object.kind != "Pod":
        return None
    return next((evictor for evictor in EVICTORS if evictor.reports(event)), None)
