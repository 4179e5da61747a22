"""Run all mutation rules on a new pod, and then the admission chain."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from msgspec.msgpack import encode
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.chain import AdmissionChain
from kschedctl.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.objects.manifest_spec import DryRunPod, dry_run_of, without_manifest
from kschedctl.objects.meta import TopLevel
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
from kschedctl.scheduler.cache.mutation.existing_pods import ExistingPodIndex, owner_chain
from kschedctl.scheduler.cache.mutation.learned_mutations import MutationLearner, missing_injectors
from kschedctl.scheduler.cache.mutation.platform_admission import merge_namespace_selector, tolerate_extended_resources
from kschedctl.scheduler.cache.mutation.pod_draft import PodDraft
from kschedctl.scheduler.cache.mutation.request_policy import RequestPolicy, detect_request_policy
from kschedctl.scheduler.cache.mutation.vertical_autoscaler import apply_vpa, recommendations, vpas_by_target
from kschedctl.scheduler.cache.mutation.workload_sample import applied_namespace, uses_default_scheduler
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.workloads import WorkloadKey

if TYPE_CHECKING:
    from kschedctl.scheduler.cache.mutation.dry_run_pods import DryRunChanges

_MAX_UNCHANGED = 10_000
_VpasByTarget = dict[WorkloadKey, VerticalPodAutoscaler]


class PodMutator:
    """Predicts what a cluster's webhooks and optional admission plugins do to new pods.

    Args:
        objects: The cluster as loaded.
        platform: Its platform.
        learn: Whether to use existing pods and VPA recommendations.
    """

    def __init__(self, objects: Sequence[TopLevel], platform: Platform, *, learn: bool = True) -> None:
        self.platform, self._learns_mutations = platform, learn
        self._objects, self._existing_pods = objects, ExistingPodIndex(objects)
        self._mutation_learner = MutationLearner(self._existing_pods)
        self._cached_vpas: tuple[ObjectStore | None, _VpasByTarget] = None, {}
        self._unmutated_pods: tuple[object, set[bytes]] = None, set()
        self._last_mutation: tuple[object, PodDraft | AdmissionRejection] | None = None
        self._last_dry_run: DryRunChanges | None = None

    @property
    def has_fargate(self) -> bool:
        """Whether pods can be assumed to run on Fargate if they name its scheduler."""
        return self.platform in (EKS, UNDETECTED)

    def admit(
        self, pod: Pod, admission: AdmissionChain, store: ObjectStore, profiles: Collection[str], *, existing: bool
    ) -> AdmittedPod | AdmissionRejection:
        """Mutate and admit a pod.

        Args:
            pod: The pod as its controller submits it.
            admission: The built-in admission chain.
            store: The cluster's current objects.
            profiles: The configured scheduler names.
            existing: Whether its spec comes from an admitted pod, so that only a VPA can change it.
        """
        if existing and not store.all(VerticalPodAutoscaler):
            return admission.admit_existing(pod)
        if not existing and (dry_run := dry_run_of(pod.spec)) is not None:
            return self._admit_as_in_dry_run(pod, dry_run, admission, store, profiles)
        bare_pod_key = None
        if not (pod.metadata.owner_references or store.all(VerticalPodAutoscaler)):
            # Notes name a pod without a controller, so equivalent pods share only a result that has none.
            if self._unmutated_pods[0] != (admission_inputs := (store, admission, profiles)):
                self._unmutated_pods = admission_inputs, set()
            bare_pod_key = encode((replace(pod.metadata, name=""), without_manifest(pod.spec)))
            if bare_pod_key in self._unmutated_pods[1]:
                return admission.admit_candidate(pod)
        # Replicas are created one after another and differ only in name.
        metadata = replace(pod.metadata, name="") if pod.metadata.owner_references else pod.metadata
        mutation_key = store, admission, profiles, existing, metadata, pod.spec
        if self._last_mutation is None or self._last_mutation[0] != mutation_key:
            self._last_mutation = (mutation_key, self._mutate(pod, admission, store, profiles, existing=existing))
        draft = self._last_mutation[1]
        if isinstance(draft, AdmissionRejection):
            return draft
        admit = admission.admit_existing if existing else admission.admit_candidate
        if not draft.notes:
            if bare_pod_key is not None and len(self._unmutated_pods[1]) < _MAX_UNCHANGED:
                self._unmutated_pods[1].add(bare_pod_key)
            return admit(pod)
        admitted_pod = admit(replace(pod, spec=draft.spec))
        if isinstance(admitted_pod, AdmissionRejection):
            return admitted_pod
        return replace(admitted_pod, source=pod, mutations=tuple(draft.notes))

    def _admit_as_in_dry_run(
        self, pod: Pod, dry_run: DryRunPod, admission: AdmissionChain, store: ObjectStore, profiles: Collection[str]
    ) -> AdmittedPod | AdmissionRejection:
        """Use the server's changes instead of predicted ones. A VPA's webhook skips a pod whose owner is new."""
        from kschedctl.scheduler.cache.mutation.dry_run_pods import DryRunChanges

        changes = self._last_dry_run
        if changes is None or changes.dry_run is not dry_run or changes.admission is not admission:
            changes = self._last_dry_run = DryRunChanges(dry_run, admission)
        owners = owner_chain(pod, store)
        if isinstance(draft := changes.draft(pod, str(owners[-1])), AdmissionRejection):
            return draft
        if self.platform == UNDETECTED and draft.spec.scheduler_name not in profiles:
            _assume_platform(draft)
        if vpa := _find_vpa(owners, self._current_vpas(store)):
            apply_vpa(draft, vpa, admission.context.limit_ranges.get(pod.namespace, ()))
        admitted_pod = admission.admit_existing(replace(draft.pod, spec=draft.spec))
        return replace(admitted_pod, source=pod, mutations=tuple(draft.notes))

    def find_vpa(self, pod: Pod, store: ObjectStore) -> VerticalPodAutoscaler | None:
        """Return the active VPA of a pod."""
        return _find_vpa(owner_chain(pod, store), self._current_vpas(store))

    def _mutate(
        self, pod: Pod, admission: AdmissionChain, store: ObjectStore, profiles: Collection[str], *, existing: bool
    ) -> PodDraft | AdmissionRejection:
        owners, platform = owner_chain(pod, store), self.platform
        draft = PodDraft(pod, str(owners[-1]), pod.spec)
        vpa = _find_vpa(owners, self._current_vpas(store))
        if not existing:
            if platform.selector_annotation and (
                selector_rejection := merge_namespace_selector(draft, platform, store, self._existing_pods.store)
            ):
                return selector_rejection
            # A pod that the API server returned, even from a dry run, has been through the webhooks.
            if not pod.metadata.creation_timestamp:
                self._run_webhooks(draft, owners, store, vpa)
            if platform.tolerates_extended_resources:
                tolerate_extended_resources(draft, platform)
            if platform == UNDETECTED and draft.spec.scheduler_name not in profiles:
                _assume_platform(draft)
        if vpa is not None:
            apply_vpa(draft, vpa, admission.context.limit_ranges.get(pod.namespace, ()))
        return draft

    def _run_webhooks(
        self, draft: PodDraft, owners: Sequence[WorkloadKey], store: ObjectStore, vpa: VerticalPodAutoscaler | None
    ) -> None:
        namespace = applied_namespace(draft.pod, store, self._existing_pods.store)
        if self._learns_mutations:
            own_sample = self._existing_pods.sample_for(owners)
            # Requests that an earlier VPA set end with that VPA.
            vpas = filter(None, (vpa, _find_vpa(owners, self._loaded_vpas) if own_sample else None))
            vpa_managed = {(name, resource) for each in vpas for name, resource, _ in recommendations(each)}
            self._mutation_learner.apply(draft, own_sample, namespace, vpa_managed)
            if (
                self.platform == GKE
                and own_sample is None
                and uses_default_scheduler(draft.spec)
                and GKE_BIN_PACKING in self._existing_pods.scheduler_names
            ):
                draft.spec = replace(draft.spec, scheduler_name=GKE_BIN_PACKING)
                draft.note(f"added schedulerName {GKE_BIN_PACKING}, as on the cluster's other pods")
        reason = (
            "the namespace has no injected pod to learn from" if self._learns_mutations else "learning is turned off"
        )
        for injector in missing_injectors(draft, namespace):
            draft.warn(f"{injector.name} injects {injector.containers[0]}, which is not counted because {reason}")
        if self._request_policy is not None:
            self._request_policy.check(draft, self._existing_pods.sample_for(owners))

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


def _assume_platform(draft: PodDraft) -> None:
    """Evaluate a pod that names a platform's scheduler although the input does not show that platform."""
    scheduler_name = draft.spec.scheduler_name
    if (platform := PLATFORM_BY_SCHEDULER.get(scheduler_name)) is not None:
        draft.warn(f"assuming that {scheduler_name} runs in this cluster; confirm with --platform {platform.name}")
        if scheduler_name != FARGATE_SCHEDULER:
            draft.spec = replace(draft.spec, scheduler_name=DEFAULT_SCHEDULER)
