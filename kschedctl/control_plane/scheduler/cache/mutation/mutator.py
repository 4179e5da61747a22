"""Predict what a cluster's webhooks do to new pods, from its platform, its existing pods and its VPAs."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import ExistingPodIndex, owner_chain
from kschedctl.control_plane.scheduler.cache.mutation.learned_mutations import (
    MutationLearner,
    injection_settings,
    missing_injectors,
)
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import PodDraft
from kschedctl.control_plane.scheduler.cache.mutation.refused_sizes import Refusals, add_refused_size
from kschedctl.control_plane.scheduler.cache.mutation.request_policy import RequestPolicy, detect_request_policy
from kschedctl.control_plane.scheduler.cache.mutation.vertical_autoscaler import recommendations, vpas_by_target
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import namespace_metadata, uses_default_scheduler
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.workload_autoscalers import VerticalPodAutoscaler
from kschedctl.products.platforms import (
    EKS,
    FARGATE_SCHEDULER,
    GKE,
    GKE_BIN_PACKING,
    PLATFORM_BY_SCHEDULER,
    UNDETECTED,
    Platform,
)

_VpasByTarget = dict[WorkloadKey, VerticalPodAutoscaler]


class PodMutator:
    """The evidence about a cluster's webhooks.

    Args:
        objects: The cluster as loaded.
        platform: Its platform.
        learn: Whether to use existing pods, refused ones and VPA recommendations.
        refusals: The pods that admission has refused.
    """

    def __init__(
        self, objects: Sequence[TopLevel], platform: Platform, *, learn: bool = True, refusals: Refusals | None = None
    ) -> None:
        self.platform = platform
        self._learns_mutations = learn
        self._objects = objects
        self._refusals = refusals
        self._existing_pods = ExistingPodIndex(objects, platform)
        self._mutation_learner = MutationLearner(self._existing_pods)
        self._cached_vpas: tuple[ObjectStore | None, _VpasByTarget] = None, {}

    @property
    def has_fargate(self) -> bool:
        """Whether pods can be assumed to run on Fargate if they name its scheduler."""
        return self.platform in (EKS, UNDETECTED)

    @property
    def loaded_objects(self) -> ObjectStore:
        """The cluster as loaded, without its nodes and pods."""
        return self._existing_pods.store

    def find_vpa(self, pod: Pod, store: ObjectStore) -> VerticalPodAutoscaler | None:
        """Return the active VPA of a pod."""
        return self.vpa_of(owner_chain(pod, store), store)

    def vpa_of(self, owners: Sequence[WorkloadKey], store: ObjectStore) -> VerticalPodAutoscaler | None:
        """Return the active VPA of the pods that have these owners."""
        return _find_vpa(owners, self._current_vpas(store))

    def replicas_differ(self, owners: Sequence[WorkloadKey]) -> bool:
        """Return whether the existing pods of one template have different requests."""
        sample = self._existing_pods.sample_for(owners)
        return sample is not None and any(len(change.actual) > 1 for change in sample.changed_requests)

    def run_webhooks(
        self, draft: PodDraft, owners: Sequence[WorkloadKey], namespace: ObjectMeta, vpa: VerticalPodAutoscaler | None
    ) -> None:
        """Give a new pod what existing pods got, except the requests that its VPA sets."""
        if self._learns_mutations:
            own_sample = self._existing_pods.sample_for(owners)
            # Requests that an earlier VPA set end with that VPA.
            vpas = filter(None, (vpa, _find_vpa(owners, self._loaded_vpas) if own_sample else None))
            vpa_managed = {(name, resource) for vpa in vpas for name, resource, _ in recommendations(vpa)}
            self._mutation_learner.apply(draft, own_sample, namespace, vpa_managed)
            if (
                self.platform == GKE
                and own_sample is None
                and uses_default_scheduler(draft.spec)
                and GKE_BIN_PACKING in self._existing_pods.scheduler_names
            ):
                draft.spec = replace(draft.spec, scheduler_name=GKE_BIN_PACKING)
                draft.note(f"admission added schedulerName {GKE_BIN_PACKING}, as on the cluster's other pods")
        reason = (
            "the namespace has no injected pod to learn from" if self._learns_mutations else "learning is turned off"
        )
        for injector in missing_injectors(draft, namespace):
            draft.warn(f"{injector.name} injects {injector.containers[0]}, which is not counted because {reason}")
        if self._request_policy is not None:
            self._request_policy.check(draft, self._existing_pods.sample_for(owners))

    def add_refused_size(self, draft: PodDraft, sent: Pod, owners: Sequence[WorkloadKey], store: ObjectStore) -> None:
        """Give a new pod what a refused one got, unless that came from a VPA or from other injection settings."""
        refused = self._refusals.refused_pod(owners) if self._refusals and self._learns_mutations else None
        if refused is None or _find_vpa(owners, self._loaded_vpas) or not draft.spec.containers:
            return
        loaded = self.loaded_objects
        old_settings = injection_settings(refused.pod, namespace_metadata(refused.pod, loaded))
        if old_settings == injection_settings(sent, namespace_metadata(sent, store)):
            add_refused_size(draft, sent, refused, loaded, store)

    @cached_property
    def _request_policy(self) -> RequestPolicy | None:
        return detect_request_policy(self._objects, self.platform)

    def _current_vpas(self, store: ObjectStore) -> _VpasByTarget:
        if not self._learns_mutations or not store.all(VerticalPodAutoscaler):
            return {}
        if self._cached_vpas[0] is not store:
            self._cached_vpas = store, vpas_by_target(store, self._existing_pods.store)
        return self._cached_vpas[1]

    @cached_property
    def _loaded_vpas(self) -> _VpasByTarget:
        return vpas_by_target(self._existing_pods.store, self._existing_pods.store)


def _find_vpa(owners: Sequence[WorkloadKey], vpas: _VpasByTarget) -> VerticalPodAutoscaler | None:
    return next((vpas[owner_key] for owner_key in reversed(owners) if owner_key in vpas), None)


def assume_platform(draft: PodDraft) -> None:
    """Evaluate a pod that names a platform's scheduler although the input does not show that platform."""
    scheduler_name = draft.spec.scheduler_name
    if (platform := PLATFORM_BY_SCHEDULER.get(scheduler_name)) is not None:
        draft.warn(f"assuming that {scheduler_name} runs in this cluster; confirm with --platform {platform.name}")
        if scheduler_name != FARGATE_SCHEDULER:
            draft.spec = replace(draft.spec, scheduler_name=DEFAULT_SCHEDULER)
