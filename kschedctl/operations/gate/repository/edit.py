"""Make the changes of `--edit` a part of a pull request, and report what became of each workload."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.diagnosis.findings.checks.edits import EDIT_SIDE_EFFECT, NOT_EDITED
from kschedctl.diagnosis.findings.checks.saved_resizes import RESIZE_OUTDATED, unnamed_resize
from kschedctl.diagnosis.findings.finding import Finding, Weight
from kschedctl.errors import InputError, Place
from kschedctl.gitops.omissions.other_clusters import LiveWorkloads, owned_workloads
from kschedctl.gitops.pull_request import Objects, PullRequest, objects_of
from kschedctl.gitops.resizing.resizer import resize
from kschedctl.gitops.tracing.amounts import container_of, is_same_amount
from kschedctl.gitops.tracing.fields import Field, NamedEntry
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.text.phrases import as_sentence, format_names
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.gate.repository.saved_amounts import Versions, amount_text, asked_amounts
from kschedctl.reports.gate.model import RepositoryEdit
from kschedctl.whatif.changes.object_changes import JsonPatch

_DATA_KINDS: Final = ("ConfigMap", "Secret")
_NOT_DEFINED: Final = "the repository does not define one of its containers"


class MadeEdit(NamedTuple):
    """What the report says about an edit."""

    report: RepositoryEdit
    findings: list[Finding]


def make_edit(
    pull_request: PullRequest,
    file: str,
    patches: Mapping[WorkloadKey, Sequence[JsonPatch]],
    cluster: Cluster,
    live: LiveWorkloads,
) -> MadeEdit:
    """Edit the copy of the working tree, so that the gate tests exactly the patch.

    Raises:
        InputError: The repository deploys none of the workloads, or a patch does not fit its workload.
    """
    head = pull_request.rendering.head
    objects = objects_of(head)
    rendered_keys = {key: found for key in patches if (found := _rendered_key(key, objects))}
    incomplete = [each for each in head.selected_applications().values() if each.error or each.withheld_keys]
    unrendered = (patches.keys() - rendered_keys.keys()) & owned_workloads(live, incomplete)
    if not (rendered_keys or unrendered):
        hint = "Pass the paths that deploy them, and the -n or --destination of their cluster."
        raise InputError("these paths deploy none of its workloads", place=Place(file), hint=hint)
    running = {workload_key(obj): obj for obj in cluster.objects if isinstance(obj, WORKLOAD_TYPES)}
    base_objects = objects_of(pull_request.rendering.base)
    amounts: dict[Field, str | None] = {}
    reasons: dict[Field, str] = {}
    doubts: list[Finding] = []
    for key, rendered_key in rendered_keys.items():
        live_document = to_document(running[key]) if key in running else None
        versions = Versions(objects[rendered_key], base_objects.get(rendered_key), live_document)
        asked = asked_amounts(rendered_key, versions, patches[key])
        changed = {field: value for field, value in asked.amounts.items() if not _has_amount(objects, field, value)}
        amounts |= {field: None if value is None else amount_text(field, value) for field, value in changed.items()}
        reasons |= asked.outdated
        doubts += (unnamed_resize(replace(remark, workload=key), Weight.UNKNOWN) for remark in asked.unnamed)
    outdated = set(reasons)
    containers = list(dict.fromkeys([*reasons, *map(container_of, amounts)]))
    reasons = {each: _NOT_DEFINED for each in containers if each.value_in(objects) is None} | reasons
    resizing = resize(
        pull_request, {each: value for each, value in amounts.items() if container_of(each) not in reasons}
    )
    if resizing.texts:
        pull_request.include(resizing.texts)
    reasons |= resizing.reasons
    resized = {container.key for container in containers if container not in reasons}
    left = group_pairs((container.key, container) for container in containers if container in reasons)
    findings = {key: _not_edited(key, [], ["its application cannot be rendered"]) for key in unrendered}
    for key, found in rendered_keys.items():
        if found in left:
            step = RESIZE_OUTDATED.next_step if outdated.issuperset(left[found]) else ""
            explained = dict.fromkeys([left[found][0], *filter(outdated.__contains__, left[found])])
            findings[key] = _not_edited(
                key, left[found] if found in resized else [], map(reasons.__getitem__, explained), step
            )
    report = RepositoryEdit(
        file=file,
        patch=resizing.patch,
        edited=_named([key for key, found in rendered_keys.items() if found in resized]),
        unchanged=_named(
            [key for key, found in rendered_keys.items() if found not in resized and key not in findings]
        ),
        not_edited=_named(list(findings)),
        not_deployed=_named([key for key in patches if key not in rendered_keys and key not in findings]),
    )
    return MadeEdit(
        report, [*map(findings.__getitem__, sorted(findings)), *doubts, *_side_effects(resizing.side_effects, resized)]
    )


def _not_edited(key: WorkloadKey, containers: Sequence[Field], reasons: Iterable[str], step: str = "") -> Finding:
    """`containers` are those that the patch leaves out, if it resizes others."""
    names = [_step_text(container.steps[-1]) for container in containers]
    subject = f"{'containers' if names[1:] else 'container'} {format_names(names)} of " if names else ""
    return NOT_EDITED.finding(
        f"{subject}{key.in_words} cannot be edited", [key], evidence=list(map(as_sentence, reasons)), next_step=step
    )


def _rendered_key(key: WorkloadKey, objects: Objects) -> WorkloadKey | None:
    """A manifest without a namespace goes to `default`."""
    keys = [key, key._replace(namespace="")] if key.namespace == "default" else [key]
    return next((each for each in keys if each in objects), None)


def _has_amount(objects: Objects, field: Field, value: object) -> bool:
    """An earlier run may have rounded it."""
    current = field.value_in(objects)
    return is_same_amount(current, value) or (value is not None and is_same_amount(current, amount_text(field, value)))


def _named(keys: Sequence[WorkloadKey]) -> list[NamedObject]:
    return [NamedObject(kind=kind, namespace=namespace, name=name) for kind, namespace, name in sorted(keys)]


def _side_effects(fields: Sequence[Field], resized: set[WorkloadKey]) -> Iterator[Finding]:
    """An annotation such as a checksum only restarts pods, which those of a resized workload do anyway."""
    for key, own in sorted(group_pairs((field.key, field) for field in fields).items()):
        is_harmless = key in resized and all("annotations" in field.steps for field in own)
        paths = list(dict.fromkeys(map(_path_text, own)))
        yield EDIT_SIDE_EFFECT.finding(
            f"the patch also changes other fields of {key.in_words}",
            [key],
            evidence=[f"It changes {format_names(paths)}."],
            weight=Weight.NOTE if is_harmless else None,
        )


def _path_text(field: Field) -> str:
    """The keys of a ConfigMap or a Secret are a user's data."""
    steps = field.steps[:1] if field.key.kind in _DATA_KINDS else field.steps
    return ".".join(map(_step_text, steps))


def _step_text(step: str | int | NamedEntry) -> str:
    return step.name if isinstance(step, NamedEntry) else str(step)
