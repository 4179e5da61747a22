"""Collect the pod templates in custom resources as built-in workloads."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.sources.loading.collected_objects import CollectedObjects
from kschedctl.sources.operators.embedded_template import BadValueError, EmbeddedTemplate, path_in_custom_resource
from kschedctl.sources.parsing.json import TypeMeta
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode, describe

if TYPE_CHECKING:
    from kschedctl.sources.operators.custom_workloads import TemplateSource


def template_rules(collected_objects: CollectedObjects, type_meta: TypeMeta) -> Sequence[TemplateSource] | None:
    """Return a kind's template sources: empty if it creates no pods, None if it is unknown."""
    api_group = type_meta.api_version.rpartition("/")[0]
    if not collected_objects.check_fields or "." not in api_group:
        return None
    from kschedctl.sources.operators.custom_workloads import built_in_rules  # lazy: custom workloads are rare

    rules_by_kind = built_in_rules() if collected_objects.pod_templates is None else collected_objects.pod_templates
    return rules_by_kind.get((api_group, type_meta.kind))


def add_custom_resource(
    collected_objects: CollectedObjects, raw_object: Mapping[str, Any], object_path: FieldPath, type_meta: TypeMeta
) -> bool:
    """Add a custom resource's pod templates and return whether it has any."""
    rules = template_rules(collected_objects, type_meta)
    if not rules:
        return False
    try:
        embedded_templates = [pod_template for rule in rules for pod_template in rule.pod_templates(raw_object)]
    except BadValueError as error:
        collected_objects.report_problem((*object_path, *error.path), str(error))
        return True
    metadata = raw_object.get("metadata")
    name = (metadata.get("name") or "") if isinstance(metadata, Mapping) else ""
    if embedded_templates and not isinstance(metadata, Mapping):
        collected_objects.report_problem((*object_path, "metadata"), f"expected a mapping, got {describe(metadata)}")
        return True
    if embedded_templates and not isinstance(name, str):
        message = f"expected a string, got {describe(name)}"
        collected_objects.report_problem((*object_path, "metadata", "name"), message)
        return True
    if embedded_templates and not (name or raw_object["metadata"].get("generateName")):
        message = f"{type_meta.kind}: metadata.name: Required value: name or generateName is required"
        collected_objects.report_problem(object_path, message)
        return True
    for pod_template in embedded_templates:
        _add_template(collected_objects, pod_template, raw_object, object_path)
    return bool(embedded_templates)


def derived_objects(pod_template: EmbeddedTemplate, raw_resource: Mapping[str, Any]) -> list[TopLevel]:
    """Return the PVCs and PDBs of a template, and last its workload.

    Raises:
        SchemaMismatchError: A field of the workload has the wrong type.
    """
    raw_workload = pod_template.to_workload(raw_resource)
    workload = decode(raw_workload, KIND_BY_GVK["apps/v1", pod_template.workload_kind].type)
    objects: list[TopLevel] = []
    for name, spec in pod_template.claims.items():
        metadata = {"name": name, "namespace": workload.metadata.namespace}
        raw_pvc = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
        objects.append(decode(raw_pvc, PersistentVolumeClaim))
    objects += [decode(raw_pdb, PodDisruptionBudget) for raw_pdb in pod_template.to_budgets(raw_workload)]
    return [*objects, with_manifest(workload, raw_workload)]


def _add_template(
    collected_objects: CollectedObjects,
    pod_template: EmbeddedTemplate,
    raw_object: Mapping[str, Any],
    object_path: FieldPath,
) -> None:
    try:
        objects = derived_objects(pod_template, raw_object)
    except SchemaMismatchError as error:
        for mismatch in error.mismatches:
            path = path_in_custom_resource(mismatch.path, pod_template.path)
            collected_objects.report_problem((*object_path, *path), mismatch.message)
        return
    first_index = collected_objects.provenance.origins[-1].first_index
    for obj in objects:
        may_be_shared = isinstance(obj, PersistentVolumeClaim) and not pod_template.is_instance
        if not (may_be_shared and obj in collected_objects.objects[first_index:]):
            collected_objects.add_object(obj, object_path)
    template_type = Pod if pod_template.data.get("kind") == "Pod" else PodTemplateSpec
    collected_objects.check_unknown_fields(pod_template.data, (*object_path, *pod_template.path), template_type)
