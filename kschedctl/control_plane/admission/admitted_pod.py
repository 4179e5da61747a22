"""A pod after admission: the form in which the rest of the engine reads pods."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.objects.manifest_spec import dry_run_of
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.pod import Pod, PodSpec, PodStatus
from kschedctl.objects.pods.pod_requests import RESIZE_EVALUATED, RESIZE_EVALUATED_REASON, RESIZE_PENDING


class MutationNote(Struct, frozen=True):
    """A change that a webhook or platform makes to a workload's pods. If `is_unknown`, it was not simulated."""

    workload: str
    text: str
    is_unknown: bool = False


class AdmittedPod(Struct, frozen=True, eq=False):
    """A pod with everything that the API server adds. Instances compare by identity.

    Equal specs share one object, so data derived from a spec is computed once. The node name is stored
    separately because it differs between replicas.
    """

    metadata: ObjectMeta
    spec: PodSpec
    """Shared with all equivalent pods. Its `node_name` is always empty."""
    status: PodStatus
    node_name: str
    """`spec.nodeName`, or an empty string."""
    source: Pod | None = None
    """The pod before admission, used to locate it in the input."""
    mutations: tuple[MutationNote, ...] = ()
    violations: tuple[RuleViolation, ...] = ()
    """Why admission may refuse it, or would if the user had not accepted that."""

    @property
    def name(self) -> str:
        """`metadata.name`."""
        return self.metadata.name

    @property
    def namespace(self) -> str:
        """`metadata.namespace`, or `default` if unset."""
        return self.metadata.namespace or "default"

    @property
    def full_name(self) -> str:
        """`namespace/name`."""
        return f"{self.metadata.namespace or 'default'}/{self.metadata.name}"

    @property
    def uid(self) -> str:
        """`metadata.uid`, or `namespace/name` if unset."""
        return self.metadata.uid or self.full_name

    @property
    def labels(self) -> dict[str, str]:
        """`metadata.labels`."""
        return self.metadata.labels

    @property
    def priority(self) -> int:
        """`spec.priority`, or 0 if unset."""
        return self.spec.priority or 0

    @property
    def preemption_policy(self) -> str:
        """`spec.preemptionPolicy`, or `PreemptLowerPriority` if unset."""
        return self.spec.preemption_policy or "PreemptLowerPriority"

    @property
    def is_terminating(self) -> bool:
        """Whether the pod is being deleted."""
        return self.metadata.deletion_timestamp is not None

    @property
    def is_resize_deferred(self) -> bool:
        """Whether the pod is bound and its in-place resize is deferred until the node has capacity."""
        if not self.node_name:
            return False
        pending = next((condition for condition in self.status.conditions if condition.type == RESIZE_PENDING), None)
        return pending is not None and pending.reason == "Deferred"

    @property
    def awaits_resize_evaluation(self) -> bool:
        """Whether its resize is deferred and the scheduler has not yet found that this generation fits."""
        return self.is_resize_deferred and not any(
            (condition.type, condition.status, condition.reason, condition.observed_generation)
            == (RESIZE_EVALUATED, "True", RESIZE_EVALUATED_REASON, self.metadata.generation)
            for condition in self.status.conditions
        )

    @property
    def nominated_node_name(self) -> str:
        """`status.nominatedNodeName`, or an empty string."""
        return self.status.nominated_node_name


def awaits_admission(pod: AdmittedPod) -> bool:
    """Return whether the real API server has not admitted a pod yet, not even in a dry run."""
    return not (pod.metadata.creation_timestamp or (pod.source is not None and dry_run_of(pod.source.spec)))
