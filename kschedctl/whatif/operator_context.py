"""Derive the pods of custom resources again, once the whole release and the cluster are known."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.errors import InputError
from kschedctl.objects.manifest_spec import with_dry_run_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.products.deploy_tools import BUNDLE_DEPTH, BUNDLE_OPTIONS
from kschedctl.sources.custom_resources import derived_objects
from kschedctl.sources.custom_workloads import PodTemplates, built_in_rules
from kschedctl.sources.embedded_template import BadValueError, EmbeddedTemplate, has_synthesized_template
from kschedctl.sources.namespacing import with_default_namespace
from kschedctl.sources.operators.rows import KindRows
from kschedctl.sources.provenance import ManifestDocument
from kschedctl.sources.typed_decoding import SchemaMismatchError
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.running_resources import RunningResources

_BUNDLE_MARKS: Final[tuple[str, ...]] = (BUNDLE_DEPTH, BUNDLE_OPTIONS)
_SPEC_DIGEST: Final = "kschedctl.dev/spec-digest"
"""Makes the workloads of two revisions differ if only settings of the application do."""


def with_operator_context(
    release: ManifestSet, cluster_objects: Sequence[TopLevel], pod_templates: PodTemplates | None
) -> ManifestSet:
    """Complete the workloads that rows describe from related resources and from their running pods.

    Raises:
        InputError: A related resource is invalid, or a row lets it change the number of workloads.
    """
    documents: dict[str, list[ManifestDocument]] = defaultdict(list)
    for document in release.raw_input.documents if release.raw_input else ():
        if document.object_indexes and has_synthesized_template(last := release.objects[document.object_indexes[-1]]):
            documents[last.namespace].append(document)
    live: dict[str, list[TopLevel]] = {namespace: [] for namespace in documents}
    for obj in cluster_objects:
        if obj.namespace in live:
            live[obj.namespace].append(obj)
    rules = built_in_rules() if pod_templates is None else pod_templates
    objects = list(release.objects)
    for namespace, resources in documents.items():
        running = RunningResources(live[namespace])
        neighbors = [document.data for document in resources]
        templates = [_templates(document, rules, neighbors, running) for document in resources]
        matches = [template.running for group in templates for template in group if template.running]
        matched_names = {name for pods in matches for name in (*pods.names, *pods.surplus)}
        for document, group in zip(resources, templates, strict=True):
            if group:
                _replace_objects(objects, document, [_with_other_pods(group[0], running, matched_names), *group[1:]])
    live_objects = [obj for group in live.values() for obj in group]
    return replace(release, objects=tuple(objects), operator_objects=live_objects)


def _templates(
    document: ManifestDocument, rules: PodTemplates, neighbors: Sequence[Mapping[str, Any]], running: RunningResources
) -> list[EmbeddedTemplate]:
    """Return a resource's completed templates, or none if they do not depend on anything else."""
    data = document.data
    sources = rules.get((data["apiVersion"].rpartition("/")[0], data["kind"]), ())
    try:
        if sources and isinstance(rows := sources[0], KindRows):
            templates = list(rows.pod_templates(data, neighbors, running.sample_pod))
        else:
            templates = [template for rule in sources for template in rule.pod_templates(data) if template.is_instance]
        matched = running.matched(templates, (data["kind"], data["metadata"].get("name")))
        for template in matched:
            derived_objects(template, data)
    except (BadValueError, SchemaMismatchError) as error:
        problem = error.mismatches[0].message if isinstance(error, SchemaMismatchError) else error
        message = f"a resource that this {data['kind']} depends on is invalid: {problem}"
        raise InputError(message, place=document.place) from None
    return matched


def _with_other_pods(template: EmbeddedTemplate, running: RunningResources, matched: set[str]) -> EmbeddedTemplate:
    """Name the running pods that a resource configures, but that no manifest of the release describes."""
    names = sorted(pod.name for pod in running.with_labels(template.affects) if pod.name not in matched)
    gaps = [f"its effect on {format_names(names)}, which the manifests do not describe"] if names else []
    return replace(template, unmodeled=(*template.unmodeled, *gaps))


def _replace_objects(objects: list[TopLevel], document: ManifestDocument, templates: list[EmbeddedTemplate]) -> None:
    derived = [obj for template in templates for obj in derived_objects(template, document.data)]
    if len(derived) != len(document.object_indexes):
        raise InputError(
            f"the rows for {document.data['kind']} give an ambiguous number of workloads or PVCs",
            place=document.place,
            hint="Give each row its own workloadName, and use $related and $pod only for the fields of pods.",
        )
    digest = sha256(json.dumps(document.data.get("spec"), sort_keys=True).encode()).hexdigest()[:16]
    for index, obj in zip(document.object_indexes, derived, strict=True):
        old = objects[index].metadata
        marks = {key: value for key, value in old.annotations.items() if key in _BUNDLE_MARKS}
        if has_synthesized_template(obj):
            marks[_SPEC_DIGEST] = digest
        obj = replace(obj, metadata=replace(obj.metadata, annotations=obj.metadata.annotations | marks))
        objects[index] = with_dry_run_of(objects[index], with_default_namespace(obj, old.namespace))
