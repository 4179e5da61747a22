"""What a client-side apply gets wrong: repeated entries, and manifests that are too large for its annotation.

Its patch puts the variables of one name next to each other. If a variable between them is in the patch too,
the API server rejects the patch, because its order differs from that of the manifest. It also identifies a port by
its number alone, and so confuses TCP with UDP.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.admission.validation.metadata import MAX_ANNOTATION_BYTES
from kschedctl.control_plane.apiserver.earlier_versions import EarlierVersions
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.digests.template_digest import CONTAINER_LISTS, compute_digest
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.products.appliers import KUBECTL
from kschedctl.sources.applied.kept_annotations import LAST_APPLIED
from kschedctl.sources.parsing.untyped_data import overlay


def patch_order_doubts(
    document: Mapping[str, Any], live: TopLevel | None, release: ManifestSet
) -> Iterator[RuleViolation]:
    """Yield the repeated variables between which another one may change. A handwritten object shows no change."""
    if not isinstance(live, WORKLOAD_TYPES) or live.metadata.is_handwritten:
        return
    path = ".".join(template_path(type(live).__name__))
    template = Field("", document).at(path)
    for container_name, variables in _variables_by_container(template).items():
        for repeat, between in _separated_repeats(variables):
            if base := release.base_document(document):
                earlier = _variables_by_container(Field("", base).at(path)).get(container_name, [])
                may_fail = _is_patched(repeat, earlier) and any(_is_patched(other, earlier) for other in between)
            else:
                may_fail = not _adds_only_repeats(template, pod_template(live).kschedctl_digest)
            if may_fail:
                yield RuleViolation(
                    repeat.path,
                    "the order in patch list doesn't match $setElementOrder list",
                    rule="apply-may-fail",
                    is_certain=False,
                    flaw=f"lists {repeat['name'].text} twice in env",
                    origin="a client-side apply fails on that if a variable between the two changes as well",
                    next_step=f"Keep only one entry for {repeat['name'].text} in container {container_name}",
                )


def is_too_large(document: Mapping[str, Any]) -> bool:
    """Return whether a manifest does not fit the last-applied configuration."""
    return len(json.dumps(document, separators=(",", ":"), ensure_ascii=False, default=str)) > MAX_ANNOTATION_BYTES


def size_doubts(live: Mapping[str, Any]) -> Iterator[RuleViolation]:
    """Yield the refusal of a manifest that `is_too_large`, if an export shows a client-side apply by kubectl."""
    managers = {manager.text for manager in Field("", live).each("metadata.managedFields[].manager")}
    is_annotated = LAST_APPLIED in Field("", live).at("metadata.annotations").mapping
    if KUBECTL.manager not in managers and (is_annotated or KUBECTL.client_side_manager in managers):
        yield RuleViolation.of(
            Field("metadata.annotations").too_long(MAX_ANNOTATION_BYTES),
            rule="apply-may-fail",
            is_certain=False,
            flaw="is larger than 256 KiB",
            origin="a client-side apply, such as the last one, copies the manifest into an annotation",
            next_step="Deploy it with a server-side apply",
        )


def repeated_port_doubts(document: Mapping[str, Any], earlier: EarlierVersions) -> Iterator[RuleViolation]:
    """Yield the port numbers that either revision repeats, and whose entries the change edits."""
    after = _ports_by_number(document)
    before = _ports_by_number(earlier.manifest or earlier.live)
    for (list_name, number), ports in after.items():
        old_ports = before.get((list_name, number), [])
        written, old_values = ([port.value for port in each] for each in (ports, old_ports))
        # A live Service has defaults that no manifest needs to set.
        is_edited = (written if earlier.manifest else overlay(old_values, written)) != old_values
        if old_ports and is_edited and max(len(ports), len(old_ports)) > 1:
            yield RuleViolation(
                ports[-1].path,
                "the patch cannot tell entries with one port number apart",
                rule="apply-may-fail",
                is_certain=False,
                flaw=f"changes one of several ports with the number {number}",
                origin="a client-side apply may edit or remove the wrong one",
                next_step="Deploy this change with a server-side apply, or with kubectl replace",
            )


def _ports_by_number(document: Mapping[str, Any]) -> dict[tuple[str, str], list[Field]]:
    """Group the ports of a Service, or of each container of a workload."""
    spec = Field("", document)["spec"]
    ports = [
        (("", str(port["port"].value)), port) for port in spec["ports"].items if document.get("kind") == "Service"
    ]
    for container in _containers(spec["template"]):
        name = container["name"].text
        ports += (((name, str(port["containerPort"].value)), port) for port in container["ports"].items)
    return group_pairs(ports)


def _containers(template: Field) -> list[Field]:
    return [container for name in CONTAINER_LISTS for container in template["spec"][name].items]


def _variables_by_container(template: Field) -> dict[str, list[Field]]:
    return {container["name"].text: list(container["env"].items) for container in _containers(template)}


def _separated_repeats(variables: list[Field]) -> Iterator[tuple[Field, list[Field]]]:
    """Yield each variable that repeats an earlier one, with the others between them, if there are any."""
    last_index: dict[str, int] = {}
    for index, variable in enumerate(variables):
        name = variable["name"].text
        if between := variables[last_index.get(name, index) + 1 : index]:
            yield variable, between
        last_index[name] = index


def _is_patched(variable: Field, earlier: list[Field]) -> bool:
    """Return whether a patch has its own entry for a variable. A list that is new is sent as a whole."""
    return bool(earlier) and all(variable.value != other.value for other in earlier)


def _adds_only_repeats(template: Field, live_digest: str) -> bool:
    """Return whether the digest proves that the live template has the same variables, apart from repeats."""
    distinct = Field("", deepcopy(template.value))
    for container in _containers(distinct):
        first_by_name: dict[str, Any] = {}
        for variable in container["env"].items:
            first_by_name.setdefault(variable["name"].text, variable.value)
        container.value["env"] = list(first_by_name.values())
    return live_digest in (compute_digest(template.value), compute_digest(distinct.value))
