"""Check changes of the number, the roles and the version of an operator's running pods."""

from __future__ import annotations

import re
from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads.running_resources import main_container
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names
from kschedctl.products.operator_behavior import COUNT_FIELDS
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.parsing.untyped_data import mapping_at, scalars_in
from kschedctl.whatif.operator_edits.edit import ResourceEdit


def with_known_scaling(edit: ResourceEdit, template: EmbeddedTemplate, replicas: int) -> EmbeddedTemplate:
    """Keep the pods that the operator is not known to remove. `replicas` includes the peers of an instance."""
    pods = [pod for pod in edit.running.peers_of(template) if not pod.is_terminating]
    if template.running is None or template.daemon_set_spec is not None or len(pods) in (0, replicas):
        return template
    behavior = edit.behavior
    path = edit.path_of(COUNT_FIELDS, replicas)
    change = f"The number of pods changes from {len(pods)} to {replicas}"
    # A missing pod whose PVC exists is no new member.
    if replicas > len(pods):
        is_new = not template.running.names and edit.running.claims.keys().isdisjoint(template.claims)
        if is_new and pods[0].metadata.labels.get(behavior.quorum_label) == "true":
            edit.object_to(path, f"{change}, but they form a quorum with fixed members.")
        for setting, evidence in edit.pauses.items():
            edit.object_to(setting, evidence)
        return template
    removes_pods = behavior.scales_down or (not replicas and (behavior.scales_only_to_zero or behavior.is_job))
    is_held = edit.pauses or (replicas and any(edit.settings(behavior.keeps_replicas_if)))
    if removes_pods and not is_held:
        return template
    if behavior.scales_only_to_zero and replicas:
        edit.object_to(path, f"{change}, but the operator scales down only to zero.", is_refused=True)
    else:
        edit.object_to(path, f"{change}. The operator may keep them, so all are still counted.")
    kept = 1 if template.is_instance else len(pods)
    return replace(template, replicas=kept, running=replace(template.running, surplus=()))


def check_dropped_pods(edit: ResourceEdit, templates: Sequence[EmbeddedTemplate]) -> None:
    """Object if pods run that no template describes any more, such as those of a removed group."""
    pods = [pod for pod in edit.running.owned_by(edit.key) if not pod.is_terminating]
    if all(template.running for template in templates):
        pods += (pod for old in edit.base_templates for pod in edit.running.peers_of(old))
        # An operator also runs Jobs and helper pods, which no template ever describes.
        names = {pod.name for pod in pods if (owner := pod.metadata.controller) and owner.kind.endswith("Set")}
        if names := names - {pod.name for template in templates for pod in edit.running.peers_of(template)}:
            edit.object_to((), f"It no longer describes {format_names(sorted(names))}, which stay in this result.")
    elif not (edit.behavior.scales_down or any(template.elastic for template in templates)):
        replicas = sum(template.replicas for template in templates)
        if 0 < replicas < len(pods):
            edit.object_to((), f"The number of pods changes from {len(pods)} to {replicas}.")


def check_roles_and_version(edit: ResourceEdit, template: EmbeddedTemplate, pod: Pod) -> None:
    """Object to what needs a migration of the pod's data: another role, a downgrade or a long upgrade."""
    behavior = edit.behavior
    labels = mapping_at(template.data, "metadata", "labels")
    for label in behavior.role_labels:
        if pod.metadata.labels.get(label, labels.get(label)) != labels.get(label):
            edit.object_to(edit.path_of("roles/", ""), f"The role {label} of pod {pod.name} changes.")
    if not behavior.version_parts:
        return
    image = template.data["spec"]["containers"][0].get("image", "")
    changes = [(edit.path_of("/(version|image|imageName)/$", image), main_container(template, pod).image, image)]
    for field, leaf in edit.changed_fields.items():
        if field == "/spec/version/" and field in edit.earlier_fields:
            changes.append((leaf.path, f":{edit.earlier_fields[field].value}", f":{leaf.value}"))
    for path, *images in changes:
        old, new = map(_version, images)
        if old and not new and _hides_version(edit, images[1]):
            edit.object_to(path, "The image's tag does not show whether the new version can follow the running one.")
        parts = min(behavior.version_parts, len(old), len(new))
        if parts < min(behavior.version_parts, 2):
            continue
        if new[:parts] < old[:parts] or new[0] > old[0] or (parts > 1 and new[1] - old[1] > behavior.max_minor_step):
            versions = " to ".join(".".join(map(str, version)) for version in (old, new))
            edit.object_to(path, f"The version changes from {versions}, which may be no supported upgrade path.")


def _hides_version(edit: ResourceEdit, image: str) -> bool:
    """Return whether the manifests name an image, and no version beside it. An omitted image is the operator's."""
    values = list(scalars_in([document.get("spec") for document in (edit.document, *edit.related)]))
    is_written = any(path[-1] in ("image", "imageName") and value == image for path, value in values)
    has_version = any(path[-1] == "version" and "labels" not in path for path, _ in values)
    return image.endswith(":latest") or (is_written and not has_version)


def _version(image: str) -> list[int]:
    """Read an image tag. In `1.2.0-kafka-4.1.0`, the application's version follows its name."""
    name, _, tag = image.partition("@")[0].rpartition("/")[2].partition(":")
    match = re.match(r"v?(\d{1,4}(\.\d{1,4})*)\b", tag.rpartition(f"-{name}-")[2])
    return [int(part) for part in match[1].split(".")] if match else []
