"""Run the rules for one custom resource in their order."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.products.operator_behavior import COUNT_FIELDS
from kschedctl.sources.operators.custom_workloads import TemplateSource
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.whatif.operator_edits.additions import with_additions
from kschedctl.whatif.operator_edits.edit import ResourceEdit
from kschedctl.whatif.operator_edits.fields import check_fields, check_new_secrets
from kschedctl.whatif.operator_edits.members import check_dropped_pods, check_roles_and_version, with_known_scaling
from kschedctl.whatif.operator_edits.pods import with_running_pod
from kschedctl.whatif.operator_edits.storage import with_live_claims
from kschedctl.whatif.operator_edits.validation import validate


def edited_templates(
    edit: ResourceEdit, templates: Sequence[EmbeddedTemplate], sources: Sequence[TemplateSource]
) -> list[EmbeddedTemplate]:
    """Return the templates as the operator would apply them, and record the objections in `edit`."""
    validate(edit, templates)
    replicas = Counter[str]()
    for template in templates:
        replicas[template.group] += template.replicas
    result = [_edited(edit, template, replicas[template.group]) for template in with_additions(edit, templates)]
    running = edit.running
    has_pods = any(running.peers_of(template) or running.with_labels(template.affects) for template in templates)
    if has_pods or edit.live or running.has_created(edit.key):
        check_dropped_pods(edit, templates)
        check_fields(edit, result, sources)
        check_new_secrets(edit, result)
    return result


def _edited(edit: ResourceEdit, template: EmbeddedTemplate, replicas: int) -> EmbeddedTemplate:
    pods = [*edit.running.replaced_by(template), *edit.running.peers_of(template)]
    if (pod := next((pod for pod in pods if pod.spec.node_name), None)) is not None:
        check_roles_and_version(edit, template, pod)
        if template.is_synthesized:
            template = with_running_pod(edit, template, pod)
    template = with_live_claims(edit, with_known_scaling(edit, template, replicas))
    if template.running is None or not template.running.names:
        return template
    is_current = edit.running.is_current(template)
    if template.replicas:
        _check_restart(edit, template, is_current=is_current)
    only_scales = all(re.search(f"{COUNT_FIELDS}|^/metadata/labels/", field) for field in edit.changed_fields)
    running = replace(template.running, is_current=is_current, is_compared=bool(edit.base) and only_scales)
    return replace(template, running=running)


def _check_restart(edit: ResourceEdit, template: EmbeddedTemplate, *, is_current: bool) -> None:
    """Object if the operator may leave running pods on their earlier template."""
    behavior = edit.behavior
    if behavior.is_job and not is_current:
        edit.object_to((), "Its running pods differ from the manifest, and a job that has started may keep them.")
    elif behavior.restarts_only_if and not any(edit.settings(behavior.restarts_only_if)):
        paths = (leaf.path for leaf in edit.changed_fields.values())
        path = next((path for path in paths if path[: len(template.path)] == template.path), ())
        if path or not is_current:
            evidence = f"The template of its {template.name} pods changes, but by default running pods are kept."
            edit.object_to(path or template.path, evidence)
