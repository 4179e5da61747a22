"""The operators' own validation of the fields that count, size and secure pods. It applies to new resources too."""

from __future__ import annotations

import re
from collections.abc import Sequence

from kschedctl.products.operator_behavior import REFUSED_RABBITMQ_OVERRIDES, STOCK_STORAGE_SCHEMES
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.row_pods import PLACEMENT_FIELDS
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.whatif.operator_edits.edit import ResourceEdit
from kschedctl.whatif.operator_edits.postgres import validate_postgres


def validate(edit: ResourceEdit, templates: Sequence[EmbeddedTemplate]) -> None:
    """Object to settings that contradict each other, or that the operator's webhook refuses."""
    _validate_values(edit)
    for path, minimum, parent in edit.settings(r"/(minReplicas|autoscaling.knative.dev/min-?[sS]cale)/\d{1,9}$"):
        maximum = str(parent.get(str(path[-1]).replace("min", "max")))
        if re.fullmatch(r"\d{1,9}", maximum) and 0 < int(maximum) < int(minimum):
            evidence = f"The field {path_text(path)} is {minimum}, which exceeds the maximum of {maximum}."
            edit.object_to(path, evidence, is_refused=edit.key.kind == "InferenceService")
    for path, *_ in (
        edit.settings(f"/storageUri/(?!{STOCK_STORAGE_SCHEMES})[a-z0-9]+://") if edit.behavior.has_runtime else ()
    ):
        if not (edit.base or edit.live) or path in (leaf.path for leaf in edit.changed_fields.values()):
            edit.object_to(path, f"The scheme of {path_text(path)} needs a storage container that is not a stock one.")
    match edit.behavior.kinds if templates else None:
        case "rabbitmq.com/RabbitmqCluster":
            _validate_rabbitmq(edit, templates[0])
        case "postgresql.cnpg.io/Cluster":
            validate_postgres(edit, templates)
        case "serving.knative.dev/(Service|Configuration)":
            _validate_revision(edit)


def _validate_values(edit: ResourceEdit) -> None:
    for rule in edit.behavior.value_rules:
        for field, (path, value, _) in edit.fields.items():
            if not re.search(rule.fields, field):
                continue
            if not (isinstance(value, str) and re.fullmatch(rule.pattern, value, re.DOTALL)):
                edit.object_to(path, f"The field {path_text(path)} must be {rule.description}.", is_refused=True)


def _validate_revision(edit: ResourceEdit) -> None:
    changed = {field: leaf for field, leaf in edit.changed_fields.items() if field.startswith("/spec/template/spec/")}
    name = "/spec/template/metadata/name/"
    if changed and name in edit.fields and name not in edit.changed_fields:
        edit.object_to(edit.fields[name].path, "The template changes, but the name of its revision does not.")
    in_use = {leaf.path[:4] for leaf in edit.earlier_fields.values()}
    for path in (leaf.path[:4] for leaf in changed.values()):
        if path[-1] in PLACEMENT_FIELDS and path not in in_use:
            edit.object_to(path, f"Knative may accept {path[-1]} only with a feature flag.")


def _validate_rabbitmq(edit: ResourceEdit, server: EmbeddedTemplate) -> None:
    next_claim = f"persistence-{server.full_name}-{server.replicas}"
    is_stopped = edit.running.has_created(edit.key) and not edit.running.peers_of(server)
    if is_stopped and server.replicas and next_claim in edit.running.claims:
        edit.object_to(("spec", "replicas"), f"PVC {next_claim} shows that it had more replicas before it stopped.")
    for path, *_ in edit.settings(REFUSED_RABBITMQ_OVERRIDES):
        edit.object_to(path, f"Its webhook, if that is installed, may refuse {path_text(path[5:])} in the override.")
    claims = list(edit.settings("/volumeClaimTemplates/[^/]+/metadata/name/"))
    has_volume = any(
        edit.settings("/metadata/name/persistence$|/volumes/persistence/|^/spec/persistence/storage/0[a-z]*$")
    )
    if claims and not has_volume:
        evidence = "The overridden volumeClaimTemplates lack the volume persistence, which the containers mount."
        edit.object_to(claims[0].path, evidence, is_refused=True)
