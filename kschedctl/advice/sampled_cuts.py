"""Compare the requests that a step lowers with what the pods use. A low sample never improves a rating."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from typing import Final, NamedTuple

from kschedctl.advice.definitions import Definitions, change_target
from kschedctl.causes.steps.step import ChangeStep, changes_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import MEMORY
from kschedctl.objects.units import format_distinct_amounts
from kschedctl.objects.usage import SAMPLED_RESOURCES, sampled_at
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import JsonPatch, manifest_index, with_patches
from kschedctl.whatif.changes.patching import patched_object
from kschedctl.whatif.usage import (
    WHOLE_POD,
    SampledPod,
    input_store,
    pod_or_template,
    request_of,
    resources_by_container,
    sampled_pods,
)
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.workload import user_facing_key

MAX_USAGE_NOTES: Final = 3


class SampledCut(NamedTuple):
    """A lowered request.

    Attributes:
        sentence: States the highest sample.
        is_disruptive: Whether pods would newly exceed their memory request, and so be the first to be evicted.
    """

    sentence: str
    is_disruptive: bool


def cuts_below_usage(earlier: Iterable[ChangeStep], changes: Sequence[Change], definitions: Definitions) -> bool:
    """Return whether one of the `sampled_cuts` is disruptive."""
    return any(cut.is_disruptive for cut in sampled_cuts(earlier, changes, definitions))


def sampled_cuts(
    earlier: Iterable[ChangeStep], changes: Sequence[Change], definitions: Definitions
) -> list[SampledCut]:
    """Return the requests of sampled pods that some changes lower after the `earlier` steps."""
    if definitions.admission is None or not (session := definitions.admission.session).samples:
        return []
    edits = _edited_objects(changes_of(earlier), changes, definitions)
    return [cut for old, new in edits for cut in cuts_between(session, old, new)]


def usage_notes(cuts: Iterable[SampledCut]) -> tuple[str, ...]:
    """Return the sentences of the first few cuts, starting with the disruptive ones."""
    return tuple(cut.sentence for cut in sorted(cuts, key=lambda cut: not cut.is_disruptive)[:MAX_USAGE_NOTES])


def _edited_objects(
    earlier: Sequence[Change], changes: Sequence[Change], definitions: Definitions
) -> Iterator[tuple[TopLevel, TopLevel]]:
    """Yield each manifest or live workload that the changes patch, before and after them."""
    made, patches = ([change for change in each if isinstance(change, JsonPatch)] for each in (earlier, changes))
    if not patches:
        return
    pod_templates = definitions.admission.pod_templates if definitions.admission else None
    before = with_patches(definitions.release, made, pod_templates)
    after = with_patches(before, patches, pod_templates)
    yield from ((old, new) for old, new in zip(before.objects, after.objects, strict=True) if old is not new)
    for target in filter(None, dict.fromkeys(map(change_target, patches))):
        live = definitions.live_object(target) if manifest_index(before.objects, target.path) is None else None
        if isinstance(live, (Pod, *WORKLOAD_TYPES)):
            old = _patched(live, [patch for patch in made if change_target(patch) == target])
            yield old, _patched(old, [patch for patch in patches if change_target(patch) == target])


def _patched(obj: TopLevel, patches: Iterable[JsonPatch]) -> TopLevel:
    for patch in patches:
        obj = patched_object(obj, patch.edit, f"cannot patch {patch.reference}", {})[0]
    return obj


def cuts_between(session: Session, old: TopLevel, new: TopLevel) -> Iterator[SampledCut]:
    """Yield the requests that are lower in the new version of a pod or a workload, if its pods have samples."""
    if not (isinstance(old, (Pod, *WORKLOAD_TYPES)) and isinstance(new, (Pod, *WORKLOAD_TYPES))):
        return
    template = pod_or_template(new)
    old_resources = resources_by_container(pod_or_template(old).spec)
    new_resources = resources_by_container(template.spec)
    if new_resources == old_resources:
        return
    workload = input_store(session).workload_of(new) if isinstance(new, Pod) else user_facing_key(new)
    pods = sampled_pods(session, workload, template.metadata.labels)
    for container, resource in product(new_resources, SAMPLED_RESOURCES):
        request = request_of(new_resources[container], resource)
        running = [
            (usage, sample.time, request_of(resources_by_container(pod.spec).get(container), resource) or 0)
            for pod, sample in pods
            if (usage := SampledPod(pod, sample).uses(container, resource)) is not None
        ]
        if request is None or not running:
            continue
        old_request = request_of(old_resources.get(container), resource)
        running_request = max(amount for _, _, amount in running)
        if request >= (running_request if old_request is None else old_request):  # admission may have set it
            continue
        usage, time, _ = max(running)
        subject = f"{workload.full_name} uses"
        if container != WHOLE_POD and len(new_resources) > 1:
            subject = f"Container {container} of {subject}"
        amount = f"{format_distinct_amounts(resource, (usage, request))[0]} {resource}"
        sentence = f"{subject} {'up to ' if running[1:] else ''}{amount} ({sampled_at(time)})"
        if is_disruptive := resource == MEMORY and request < min(usage, running_request):
            sentence += ", so it would be evicted first under memory pressure"
        yield SampledCut(f"{sentence}.", is_disruptive)
