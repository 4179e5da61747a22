"""Collect the pod templates in custom resources as ReplicaSets and StatefulSets."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from kschedctl.objects.apps import ReplicaSet, StatefulSet
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.sources.collected_objects import CollectedObjects
from kschedctl.sources.embedded_template import BadValueError, EmbeddedTemplate, path_in_custom_resource
from kschedctl.sources.json import TypeMeta
from kschedctl.sources.line_map import FieldPath
from kschedctl.sources.typed_decoding import SchemaMismatchError, decode, describe

if TYPE_CHECKING:
    from kschedctl.sources.custom_workloads import TemplateSource


def template_rules(collected: CollectedObjects, type_meta: TypeMeta) -> Sequence[TemplateSource] | None:
    """Return a kind's template sources: empty if it creates no pods, None if it is unknown."""
    group = type_meta.api_version.rpartition("/")[0]
    if not collected.check_fields or "." not in group:
        return None
    from kschedctl.sources.custom_workloads import built_in_rules  # lazy: custom workloads are rare

    rules_by_kind = built_in_rules() if collected.pod_templates is None else collected.pod_templates
    return rules_by_kind.get((group, type_meta.kind))


def add_custom_resource(
    collected: CollectedObjects, data: Mapping[str, Any], path: FieldPath, type_meta: TypeMeta
) -> bool:
    """Add a custom resource's pod templates and return whether it has any."""
    rules = template_rules(collected, type_meta)
    if not rules:
        return False
    try:
        templates = [pod_template for rule in rules for pod_template in rule.pod_templates(data)]
    except BadValueError as error:
        collected.report_problem((*path, *error.path), str(error))
        return True
    metadata = data.get("metadata")
    name = (metadata.get("name") or "") if isinstance(metadata, Mapping) else ""
    if templates and not isinstance(metadata, Mapping):
        collected.report_problem((*path, "metadata"), f"expected a mapping, got {describe(metadata)}")
        return True
    if templates and not isinstance(name, str):
        collected.report_problem((*path, "metadata", "name"), f"expected a string, got {describe(name)}")
        return True
    for pod_template in templates:
        _add_template(collected, pod_template, pod_template.to_workload(data), path)
    return bool(templates)


def _add_template(
    collected: CollectedObjects, pod_template: EmbeddedTemplate, data: Mapping[str, Any], path: FieldPath
) -> None:
    try:
        workload: TopLevel = decode(
            data, ReplicaSet if pod_template.stateful_set_spec is None else StatefulSet
        )
    except SchemaMismatchError as error:
        for mismatch in error.mismatches:
            collected.report_problem(
                (*path, *path_in_custom_resource(mismatch.path, pod_template.path)), mismatch.message
            )
        return
    for name, spec in pod_template.claims.items():
        metadata = {"name": name, "namespace": workload.metadata.namespace}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
        if (pvc := decode(claim, PersistentVolumeClaim)) not in collected.objects[
            collected.provenance.origins[-1].first_index :
        ]:
            collected.add_object(pvc, path)
    collected.add_object(with_manifest(workload, data), path)
    type_ = Pod if pod_template.data.get("kind") == "Pod" else PodTemplateSpec
    collected.check_unknown_fields(pod_template.data, (*path, *pod_template.path), type_)
