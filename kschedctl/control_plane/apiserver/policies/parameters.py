"""Find the parameter objects of a binding, in the release and in the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from kschedctl.control_plane.admission.policies import UNKNOWN_PARAMETERS, Document
from kschedctl.control_plane.admission.stored_form import stored_form
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.admission.webhook_rules import selects
from kschedctl.control_plane.apiserver.policies.bindings import BoundPolicy
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Verb
from kschedctl.control_plane.apiserver.state import AdmissionState
from kschedctl.objects.kinds import KIND_BY_GVK, is_upstream_group
from kschedctl.objects.references import IN_EVERY_NAMESPACE, ObjectNames


class Parameters(Struct, frozen=True):
    """The argument for `policies.refusals`, and whether the release writes or prunes one of those objects."""

    objects: Sequence[Document | None]
    is_changed: bool = False


def parameters_of(state: AdmissionState, bound: BoundPolicy, namespace: str) -> Parameters:
    """Return the parameters for the requests in a namespace."""
    kind = bound.policy.spec.param_kind
    reference = bound.binding.spec.param_ref
    if kind is None or reference is None:
        return Parameters([None])
    if bound.reads.is_redacted or not bound.binding.name:
        return Parameters([UNKNOWN_PARAMETERS])
    namespace = reference.namespace or namespace
    release = state.inputs.release
    manifests = (document.data for document in (release.raw_input.documents if release.raw_input else ()))
    applied = dict(_selected(bound, namespace, manifests, release.namespace))
    base = ({**obj.data, "apiVersion": obj.api_version, "kind": obj.kind} for obj in release.base_objects or ())
    is_pruned = any(name not in applied for name, _ in _selected(bound, namespace, base, release.namespace))
    if is_pruned or kind.kind == "Secret":
        return Parameters([UNKNOWN_PARAMETERS], is_pruned or bool(applied))
    if applied and reference.name:
        return Parameters([*applied.values()], True)
    full_objects = state.inputs.cluster.full_objects
    objects = dict(_selected(bound, namespace, full_objects.parameters if full_objects else (), "default")) | applied
    is_complete = bool(
        full_objects and (objects or (bound.binding.name in full_objects.listed_bindings and not bound.is_changed))
    )
    is_changed = bool(applied)
    if reference.name:
        title = f"{kind.kind}/{reference.name}"
        names = _names_in(state, namespace)
        if (title in names) != (title in _names_in(state.inputs.original, namespace)):
            objects = {}
            is_changed = True
        if not objects:
            is_complete = (is_complete or IN_EVERY_NAMESPACE.get(kind.kind) in names) and title not in names
    return Parameters([*objects.values(), *(() if is_complete else [UNKNOWN_PARAMETERS])], is_changed)


def overwrites_parameter(bound: BoundPolicy, request: AdmissionRequest) -> bool:
    """Return whether a change updates a parameter object of which the simulation keeps only the name."""
    if request.verb is not Verb.UPDATE or request.object is not None or request.document is None:
        return False
    binding = bound.binding.spec
    if not (bound.policy.spec.param_kind and binding.param_ref and "Deny" in binding.validation_actions):
        return False
    namespace = request.key.namespace
    return any(_selected(bound, binding.param_ref.namespace or namespace, [request.document], namespace))


def _names_in(state: AdmissionState, namespace: str) -> set[str]:
    records = state.objects.all(ObjectNames).values()
    return {name for record in records if record.namespace == namespace for name in record.names}


def _selected(
    bound: BoundPolicy, namespace: str, documents: Iterable[Document], default_namespace: str
) -> Iterator[tuple[str, Document]]:
    """Yield the objects that a binding selects, by name. A custom resource without a namespace may need none."""
    object_type = (bound.policy.spec.param_kind.api_version, bound.policy.spec.param_kind.kind)
    reference = bound.binding.spec.param_ref
    known_kind = KIND_BY_GVK.get(object_type)
    is_namespaced = known_kind.namespaced if known_kind else is_upstream_group(object_type[0])
    for document in documents:
        if (document["apiVersion"], document["kind"]) != object_type:
            continue
        metadata = Field("", document)["metadata"]
        own_namespace = metadata["namespace"].text or (default_namespace if is_namespaced else "")
        labels = {key: label.text for key, label in metadata["labels"].entries.items()}
        name = metadata["name"].text
        if own_namespace in ("", namespace) and reference.name in ("", name) and selects(reference.selector, labels):
            yield name, stored_form({**document, "metadata": {**metadata.mapping, "namespace": own_namespace}})
