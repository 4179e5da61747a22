"""Compare the requests that a step lowers with what the pods use. A low sample never improves a rating."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import product
from math import inf
from typing import Final, NamedTuple

from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.causes.steps.step import ChangeStep, changes_of
from kschedctl.objects.containers import ResourceRequirements
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import MEMORY
from kschedctl.objects.text.units import format_distinct_amounts
from kschedctl.objects.usage import SAMPLED_RESOURCES, sampled_at
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import JsonPatch, manifest_index, with_patches
from kschedctl.whatif.changes.patching import patched_object
from kschedctl.whatif.usage import (
    WHOLE_POD,
    input_store,
    limit_of,
    pod_or_template,
    request_of,
    resources_by_container,
    sampled_pods,
)

MAX_USAGE_NOTES: Final = 3


class SampledCut(NamedTuple):
    """A lowered request, or a memory limit that is lowered below the sample.

    Attributes:
        sentence: States the highest sample.
        is_disruptive: Whether pods would newly exceed their memory request or limit.
    """

    sentence: str
    is_disruptive: bool


class _Running(NamedTuple):
    """One container of a sampled pod."""

    usage: int
    time: int
    resources: ResourceRequirements | None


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
    for (container, resources), resource in product(new_resources.items(), SAMPLED_RESOURCES):
        running = [
            _Running(usage, entry.sample.time, resources_by_container(entry.pod.spec).get(container))
            for entry in pods
            if (usage := entry.uses(container, resource)) is not None
        ]
        is_named = container != WHOLE_POD and len(new_resources) > 1
        subject = f"Container {container} of {workload.full_name}" if is_named else workload.full_name
        if running and (cut := _cut(subject, resource, old_resources.get(container), resources, running)):
            yield cut


def _cut(
    subject: str,
    resource: str,
    old: ResourceRequirements | None,
    new: ResourceRequirements,
    running: Sequence[_Running],
) -> SampledCut | None:
    """Compare one container's resource, before and after a step, with its `running` copies."""
    usage, time = max((each.usage, each.time) for each in running)
    running_request = max(request_of(each.resources, resource) or 0 for each in running)
    running_limit = max(limit_of(each.resources, resource) or inf for each in running)
    request, old_request = request_of(new, resource), request_of(old, resource)
    limit = limit_of(new, resource) or inf
    # Admission may have given the running pods a request that their template lacks.
    lowers_request = request is not None and request < (running_request if old_request is None else old_request)
    if resource == MEMORY and limit < min(usage, running_limit, limit_of(old, resource) or inf):
        risk = ", so it may be OOM-killed"
    elif not lowers_request:
        return None
    elif resource == MEMORY and (request or 0) < min(usage, running_request):
        risk = ", so it would be evicted first under memory pressure"
    else:
        risk = ""
    amount, _ = format_distinct_amounts(resource, (usage, request or 0))
    sentence = f"{subject} uses {'up to ' if len(running) > 1 else ''}{amount} {resource} ({sampled_at(time)}){risk}."
    return SampledCut(sentence, is_disruptive=bool(risk))
