"""The causes that lie in how a workload's controller replaces its pods."""

from __future__ import annotations

from kschedctl.causes.stages.base import StageCause


class RolloutStuck(StageCause, frozen=True, kw_only=True):
    """A rollout cannot go on, although no new pod lacks a node."""

    field: str = "spec.strategy"


class MaxReplicas(StageCause, frozen=True, kw_only=True):
    """A HorizontalPodAutoscaler or ScaledObject does not allow the replicas that some growth needs."""


class NeverEvicted(StageCause, frozen=True, kw_only=True):
    """A pod stays on an unreachable node, so it gets no replacement."""

    usual_hint = (
        "In the pod template, tolerate only named taints, and set tolerationSeconds for "
        "node.kubernetes.io/unreachable and node.kubernetes.io/not-ready"
    )

    field: str = "spec.tolerations"


class NoController(StageCause, frozen=True, kw_only=True):
    """Nothing would replace a pod."""

    usual_hint = "Run it in a Deployment or a Job"
    is_fixable = False

    def key(self) -> str:
        """See `BlockCause.key`."""
        return self.code


class SingleReplica(StageCause, frozen=True, kw_only=True):
    """A workload is down until its only pod is replaced."""

    is_fixable = False
    field: str = "spec.replicas"


class ReplicasTogether(StageCause, frozen=True, kw_only=True):
    """All replicas run in one domain of `topology_key`."""

    is_fixable = False
    field: str = "spec.topologySpreadConstraints"
    topology_key: str
