"""Rules for PodGroup, CompositePodGroup and Workload objects."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import msgspec

from kschedctl.control_plane.admission.feature_gates import AdmissionGates
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.field import Field, Problems, validate_enum, validate_required
from kschedctl.control_plane.admission.validation.labels import label_key_errors
from kschedctl.control_plane.admission.validation.syntax import validate_dns_label, validate_dns_subdomain
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.name_validation import dns_label_problems, dns_subdomain_problems
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup, Workload

_MAX_PRIORITY = 1_000_000_000
_LENGTH_UNIT = "bytes"
"""The unit in name length errors, except for the group's own name."""
_PREEMPTION_POLICIES = ("Never", "PreemptLowerPriority")
_DISRUPTION_MODES = ("Pod", "PodGroup")
_MAX_CLAIMS = 4
_MAX_TEMPLATES = 8
_MAX_TEMPLATE_DEPTH = 4
"""The maximum template nesting depth, including the PodGroup level."""
_LEAF_TEMPLATES_FIELD = "podGroupTemplates"
_COMPOSITE_TEMPLATES_FIELD = "compositePodGroupTemplates"


def group_problems(group: PodGroup | CompositePodGroup | Workload, gates: AdmissionGates) -> Problems:
    """Validate a new PodGroup, CompositePodGroup or Workload."""
    yield from _validate_name(group)
    spec = Field("spec", msgspec.to_builtins(group).get("spec"))
    match group:
        case Workload() if gates.facts.uses_workload_ref:
            yield from _validate_embedded_groups(spec["podGroups"])
        case Workload():
            yield from _validate_workload(spec, gates)
        case PodGroup():
            if spec["parentCompositePodGroupName"].is_set and not spec["workloadRef"].is_set:
                yield spec["workloadRef"].required("must be set when parentCompositePodGroupName is set")
            yield from _validate_references(spec)
            yield from _validate_group(spec, "minCount", gates)
        case CompositePodGroup():
            yield from _validate_references(spec, required=True)
            yield from _validate_group(spec, "minGroupCount", gates)


def _validate_name(obj: TopLevel) -> Problems:
    name = Field("metadata.name", obj.name)
    if name.text:
        yield from validate_dns_subdomain(name)
    elif not obj.metadata.generate_name:
        yield name.required("name or generateName is required")


def _validate_references(spec: Field, *, required: bool = False) -> Problems:
    """Validate the references to the parent group and the Workload template."""
    parent_field = spec["parentCompositePodGroupName"]
    workload = spec["workloadRef"]
    if parent_field.is_set:
        yield from _validate_dns_subdomain(parent_field)
    if required and not workload.is_set:
        yield workload.required()
    if workload.is_set:
        yield from validate_required(workload["workloadName"], _validate_dns_subdomain)
        yield from validate_required(workload["templateName"], _validate_dns_label)


def _validate_group(group: Field, min_count_field: str, gates: AdmissionGates) -> Problems:
    """Validate the fields that groups and templates share. `min_count_field` names the gang's minimum field."""
    yield from _validate_union(group["schedulingPolicy"], ("basic", "gang"))
    gang = group["schedulingPolicy"]["gang"]
    if gang.is_set and not group["schedulingPolicy"]["basic"].is_set:
        yield from _validate_minimum(gang[min_count_field])
    yield from _validate_topology(group["schedulingConstraints"]["topology"], gates)
    yield from _validate_claims(group["resourceClaims"])
    yield from _validate_disruption_mode(group["disruptionMode"])
    if group["priorityClassName"].text:
        yield from _validate_dns_subdomain(group["priorityClassName"])
    if group["priority"].number > _MAX_PRIORITY:
        yield group["priority"].must_be(f"less than or equal to {_MAX_PRIORITY}")
    yield from validate_enum(group["preemptionPolicy"], _PREEMPTION_POLICIES)


def _validate_minimum(min_count: Field) -> Problems:
    if min_count.number == 0:
        yield min_count.required()
    elif min_count.number < 0:
        yield min_count.must_be("greater than or equal to 1")


def _validate_topology(topology: Field, gates: AdmissionGates) -> Problems:
    if len(topology.items) > 1:
        yield FieldProblem(topology.path, f"Too many: {len(topology.items)}: must have at most 1 item")
        return
    for list_entry in topology.items:
        yield from validate_required(list_entry["key"], lambda key: label_key_errors(key, gates))


def _validate_claims(claims: Field) -> Problems:
    if len(claims.items) > _MAX_CLAIMS:
        yield claims.too_many(_MAX_CLAIMS)
        return
    yield from _validate_unique_names(claims)
    for claim in claims.items:
        yield from _validate_union(claim, ("resourceClaimName", "resourceClaimTemplateName"))
        yield from validate_required(claim["name"], _validate_dns_label)
        for name in (claim["resourceClaimName"], claim["resourceClaimTemplateName"]):
            if name.is_set:
                yield from _validate_dns_subdomain(name)


def _validate_disruption_mode(disruption_mode: Field) -> Problems:
    """Validate `disruptionMode`, which is a string in 1.36 and a union in later versions."""
    if isinstance(disruption_mode.value, str):
        yield from validate_enum(disruption_mode, _DISRUPTION_MODES)
    elif disruption_mode.is_set:
        yield from _validate_union(disruption_mode, ("single", "all"))


def _validate_embedded_groups(groups: Field) -> Problems:
    """Validate the groups embedded in a 1.35 Workload."""
    if not groups.items:
        yield groups.required("must have at least one item")
    if len(groups.items) > _MAX_TEMPLATES:
        yield groups.too_many(_MAX_TEMPLATES)
        return
    seen_names: set[str] = set()
    for group in groups.items:
        yield from validate_dns_label(group["name"])
        yield from _duplicate_name_errors([group], seen_names)
        yield from _validate_gang_policy(group["policy"])


def _validate_gang_policy(policy: Field) -> Problems:
    set_members = [f"`{name}`" for name in ("basic", "gang") if policy[name].is_set]
    choices_text = "exactly one of `basic`, `gang` is required"
    if not set_members:
        yield policy.required(choices_text)
    elif len(set_members) > 1:
        yield policy.invalid_value(f"{{{', '.join(set_members)}}}", f"{choices_text}, but multiple fields are set")
    elif policy["gang"].is_set and policy["gang"]["minCount"].number <= 0:
        yield policy["gang"]["minCount"].must_be("greater than zero")


def _validate_workload(spec: Field, gates: AdmissionGates) -> Problems:
    leaf_templates = spec[_LEAF_TEMPLATES_FIELD]
    composite_templates = spec[_COMPOSITE_TEMPLATES_FIELD]
    yield from _validate_globally_unique_names(spec, {leaf["name"].text for leaf in leaf_templates.items})
    for template in composite_templates.items:
        if _template_depth(template) >= _MAX_TEMPLATE_DEPTH:
            children = template.with_value_of(template[_COMPOSITE_TEMPLATES_FIELD])
            yield children.invalid(f"maximum template hierarchy depth is {_MAX_TEMPLATE_DEPTH}")
    yield from _validate_priorities(spec)
    for template in _walk_composite_templates(composite_templates):
        if not template[_LEAF_TEMPLATES_FIELD].items and not template[_COMPOSITE_TEMPLATES_FIELD].items:
            error_detail = "must have at least one child PodGroupTemplate or CompositePodGroupTemplate"
            yield template.invalid_value(template["name"].text, error_detail)
    yield from _validate_union(spec, (_LEAF_TEMPLATES_FIELD, _COMPOSITE_TEMPLATES_FIELD))
    yield from _validate_templates(leaf_templates, composite_templates, gates)


def _validate_templates(leaf_templates: Field, composite_templates: Field, gates: AdmissionGates) -> Problems:
    for templates, min_count_field in ((leaf_templates, "minCount"), (composite_templates, "minGroupCount")):
        if len(templates.items) > _MAX_TEMPLATES:
            yield templates.too_many(_MAX_TEMPLATES)
            continue
        yield from _validate_unique_names(templates)
        for template in templates.items:
            yield from validate_required(template["name"], _validate_dns_label)
            yield from _validate_group(template, min_count_field, gates)
            yield from _validate_templates(
                template[_LEAF_TEMPLATES_FIELD], template[_COMPOSITE_TEMPLATES_FIELD], gates
            )


def _validate_globally_unique_names(parent_field: Field, seen_names: set[str]) -> Problems:
    """Report template names that are reused across lists. Duplicates within a list are checked separately."""
    composite_templates = parent_field[_COMPOSITE_TEMPLATES_FIELD].items
    yield from _duplicate_name_errors(composite_templates, seen_names)
    for template in composite_templates:
        yield from _duplicate_name_errors(template[_LEAF_TEMPLATES_FIELD].items, seen_names)
        yield from _validate_globally_unique_names(template, seen_names)


def _duplicate_name_errors(templates: Sequence[Field], seen_names: set[str]) -> Problems:
    for template in templates:
        if template["name"].text in seen_names:
            yield template["name"].duplicate()
    seen_names.update(template["name"].text for template in templates)


def _template_depth(template: Field) -> int:
    return 1 + max((_template_depth(child) for child in template[_COMPOSITE_TEMPLATES_FIELD].items), default=0)


def _walk_composite_templates(templates: Field) -> Iterator[Field]:
    for template in templates.items:
        yield template
        yield from _walk_composite_templates(template[_COMPOSITE_TEMPLATES_FIELD])


def _validate_priorities(spec: Field) -> Problems:
    """Check that all templates of a Workload have the same priority."""
    priorities = [_priority(leaf) for leaf in spec[_LEAF_TEMPLATES_FIELD].items]
    if len(set(priorities)) > 1:
        yield FieldProblem("spec", "Invalid value: null: detected multiple priority configurations")
        return
    for template in _walk_composite_templates(spec[_COMPOSITE_TEMPLATES_FIELD]):
        priorities += map(_priority, (template, *template[_LEAF_TEMPLATES_FIELD].items))
    if len(set(priorities)) > 1:
        error_detail = "all priority and priorityClassName values must be identical, detected multiple values"
        yield FieldProblem("spec", f"Invalid value: null: {error_detail}")


def _priority(template: Field) -> tuple[str, object]:
    return template["priorityClassName"].text, template["priority"].value


def _validate_union(union: Field, member_names: Sequence[str]) -> Problems:
    """Check that exactly one member of a union is set."""
    set_members = [name for name in member_names if union[name].is_set and union[name].value != []]
    choices_text = ", ".join(f"`{name}`" for name in member_names)
    if not set_members:
        yield union.invalid_value("", f"must specify one of: {choices_text}")
    elif len(set_members) > 1:
        yield union.invalid_value(f"{{{', '.join(set_members)}}}", f"must specify exactly one of: {choices_text}")


def _validate_dns_label(name: Field) -> Problems:
    yield from name.invalid_each(dns_label_problems(name.text, length_unit=_LENGTH_UNIT))


def _validate_dns_subdomain(name: Field) -> Problems:
    yield from name.invalid_each(dns_subdomain_problems(name.text, length_unit=_LENGTH_UNIT))


def _validate_unique_names(named_entries: Field) -> Problems:
    seen_names: set[str] = set()
    for list_entry in named_entries.items:
        if list_entry["name"].text in seen_names:
            entry_json = msgspec.json.encode(list_entry.value).decode()
            yield FieldProblem(list_entry.path, f"Duplicate value: {entry_json}")
        seen_names.add(list_entry["name"].text)
