"""Complete the templates of a custom resource with what rows cannot express."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.objects.references import required_references
from kschedctl.products.operator_behavior import STOCK_MODEL_FORMATS, STOCK_RUNTIMES
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.templates import with_spec
from kschedctl.sources.parsing.untyped_data import mapping_at, value_at
from kschedctl.whatif.operator_edits.edit import ResourceEdit


def with_additions(edit: ResourceEdit, templates: Sequence[EmbeddedTemplate]) -> Iterator[EmbeddedTemplate]:
    """Mount the Secrets and ConfigMaps that the resource names, and correct labels and unmodeled fields."""
    described = {name for template in templates for name in required_references(template.data)}
    sources = {name: source for name, source in sorted(dict(_references(edit)).items()) if name not in described}
    volumes = [{"name": f"operator-{index}", **source} for index, source in enumerate(sources.values())]
    for template in templates:
        if volumes:
            template = with_spec(template, volumes=volumes)
            main, *others = template.data["spec"]["containers"]
            mounts = [{"name": volume["name"], "mountPath": f"/{volume['name']}"} for volume in volumes]
            main = main | {"volumeMounts": [*main.get("volumeMounts", ()), *mounts]}
            template.data["spec"]["containers"] = [main, *others]
        yield replace(_without_dropped_labels(edit, template), unmodeled=tuple(_unmodeled(edit, template)))


def _references(edit: ResourceEdit) -> Iterator[tuple[str, dict[str, Any]]]:
    for field, (_, name, parent) in edit.fields.items():
        volume = re.search("/volumes/([^/]+)/", field)
        if not (name and isinstance(name, str)) or value_at(parent, ("optional",)):
            continue
        if volume and not any(edit.settings(f"/volumeMounts/[^/]+/name/{re.escape(volume[1])}$")):
            continue
        if re.search(edit.behavior.secrets, field):
            yield f"Secret/{name}", {"secret": {"secretName": name}}
        elif re.search(edit.behavior.config_maps, field):
            yield f"ConfigMap/{name}", {"configMap": {"name": name}}


def _without_dropped_labels(edit: ResourceEdit, template: EmbeddedTemplate) -> EmbeddedTemplate:
    dropped = {
        key
        for key in mapping_at(edit.document, "metadata", "labels")
        if re.match(edit.behavior.dropped_labels, key)
        and not any(edit.settings(f"/pod/metadata/labels/{re.escape(key)}/"))
    }
    if not dropped:
        return template
    metadata = mapping_at(template.data, "metadata")
    labels = {key: value for key, value in mapping_at(metadata, "labels").items() if key not in dropped}
    return replace(template, data={**template.data, "metadata": {**metadata, "labels": labels}})


def _unmodeled(edit: ResourceEdit, template: EmbeddedTemplate) -> Iterator[str]:
    """Running pods show the effect of plugins and of a runtime. A change of either is objected to as a field."""
    pods = edit.running.peers_of(template)
    is_shown = bool(pods and (edit.base or edit.live))
    plugins = list(edit.settings("^/spec/plugins/[^/]+/name/"))
    has_sidecars = any(
        sum(container.is_sidecar for container in pod.spec.init_containers) >= len(plugins) for pod in pods
    )
    yield from (field for field in template.unmodeled if field != "spec.plugins" or not (is_shown or has_sidecars))
    model = mapping_at(edit.document, "spec", "predictor", "model")
    if is_shown or not (edit.behavior.has_runtime and model):
        return
    model_format = value_at(model, ("modelFormat", "name"))
    if runtime := model.get("runtime"):
        names = [value_at(other, ("metadata", "name")) for other in edit.related]
        if runtime not in names and not re.fullmatch(STOCK_RUNTIMES, str(runtime)):
            yield f"ServingRuntime {runtime}, which is not in the manifests"
    elif model_format and not re.fullmatch(STOCK_MODEL_FORMATS, str(model_format)):
        yield f"the runtime for the model format {model_format}, which no stock runtime serves"
