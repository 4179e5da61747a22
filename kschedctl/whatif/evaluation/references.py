"""Resolve command-line references to pods and workloads."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from difflib import get_close_matches

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, Workload, workload_key
from kschedctl.control_plane.workloads.references import ResolvedReference, match_reference
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.errors import UsageError
from kschedctl.objects.core import Service
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import join_with_or
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store

_MAX_NAMES = 3


def resolve_reference(objects: Sequence[TopLevel], reference_text: str, namespace: str | None) -> ResolvedReference:
    """Resolve the name of a pod or workload, as `match_reference` does.

    Raises:
        UsageError: The reference is ambiguous, or has no type and no such pod exists.
    """
    namespace = namespace or "default"
    if (reference := match_reference(reference_text, namespace, lambda: objects, prefers_pending=True)) is not None:
        return reference
    *prefix_parts, name = reference_text.split("/", 2)
    if len(prefix_parts) == 2:
        return ResolvedReference(prefix_parts[0], prefix_parts[1], name)
    if prefix_parts and "." in prefix_parts[0]:  # deployment.apps cannot be a namespace
        return ResolvedReference(namespace, prefix_parts[0], name)
    same_name_objects = [obj for obj in objects if obj.name == name and isinstance(obj, (Pod, *WORKLOAD_TYPES))]
    pod_reference = ResolvedReference(prefix_parts[0] if prefix_parts else namespace, "pod", name)
    if same_name_objects:
        matches = sorted(f"{obj.namespace}/{_format_reference(obj)}" for obj in same_name_objects)
        hint: str | None = f"Did you mean {join_with_or(matches[:_MAX_NAMES])}?"
    elif any(type(obj) is Node and name in (obj.name, "node", "nodes") for obj in objects):
        hint = "To ask about nodes, use explain nodes or explain node/NAME."
    elif not prefix_parts and find_kind(name):
        hint = "To ask about one, use TYPE/NAME. To ask about all that are stuck, run explain without an argument."
    else:
        names = [obj.name for obj in objects if isinstance(obj, Pod) and obj.namespace == pod_reference.namespace]
        hint = _similar_names_hint(name, names)
    raise UsageError(
        f"{reference_text}: no such file, and pod {name!r} not found in namespace {pod_reference.namespace!r}",
        hint=hint or "Pass a file, POD, NAMESPACE/POD, TYPE/NAME or NAMESPACE/TYPE/NAME.",
    )


def named_object(store: Store, reference_text: str, namespace: str | None) -> TopLevel | None:
    """Return the namespaced object that a command line names, if it exists."""
    reference = match_reference(reference_text, namespace or "default", lambda: store.objects, prefers_pending=True)
    if reference is None or (kind := find_kind(reference.kind)) is None:
        return None
    return store.find(kind.type, reference.name, reference.namespace)


def find_candidate(session: Session, kind_name: str, name: str, namespace: str) -> PodRecord | Workload:
    """Find a running or pending pod, or a workload. `kind_name` is any kubectl name for its type.

    Raises:
        UsageError: The object does not exist, or its type creates no pods.
    """
    kind = find_kind(kind_name)
    if kind is None:
        raise UsageError(
            f"{kind_name}/{name}: no such file, and {kind_name!r} is not a supported resource type",
            hint="Name a pod or workload, such as pod/NAME or deployment/NAME.",
        )
    if kind.type is Pod:
        if (pod_record := session.find(namespace, name)) is not None:
            return pod_record
        hint = _not_found_hint(
            namespace, name, [(pod_record.namespace, pod_record.name) for pod_record in session.cluster.pods.records]
        )
        raise UsageError(f"pod {namespace}/{name} not found, or already terminated", hint=hint)
    api_object = session.cluster.objects.all(kind.type).get((namespace if kind.namespaced else "", name))
    if isinstance(api_object, WORKLOAD_TYPES):
        return api_object
    if api_object is None and kind.namespaced:
        hint = _not_found_hint(namespace, name, session.cluster.objects.all(kind.type))
        raise UsageError(f"{kind.kind} {namespace}/{name} not found", hint=hint)
    message = f"{kind_name}/{name}: a {kind.kind} has no pods of its own"
    if isinstance(api_object, Service) and (
        selected_workloads := list(_workloads_selected_by(session, api_object))[:_MAX_NAMES]
    ):
        workload_titles = " and ".join(f"{workload_key(owner).kind} {owner.name}" for owner in selected_workloads)
        hint = f"Use {' or '.join(map(_format_reference, selected_workloads))}."
        raise UsageError(f"{message}; it selects those of {workload_titles}", hint=hint)
    raise UsageError(message, hint="Name a pod or workload, such as pod/NAME or deployment/NAME.")


def _not_found_hint(namespace: str, name: str, known_keys: Collection[tuple[str, str]]) -> str | None:
    """Suggest another namespace that has this name, or else similar names."""
    if namespaces := sorted({known_namespace for known_namespace, known_name in known_keys if known_name == name}):
        return f"It exists in {', '.join(namespaces[:_MAX_NAMES])}: use -n {namespaces[0]}."
    names_in_namespace = [known_name for known_namespace, known_name in known_keys if known_namespace == namespace]
    return _similar_names_hint(name, names_in_namespace)


def _similar_names_hint(name: str, known_names: Sequence[str]) -> str | None:
    """Suggest similar names."""
    close_matches = get_close_matches(name, known_names, n=_MAX_NAMES)
    return f"Did you mean {join_with_or(close_matches)}?" if close_matches else None


def _workloads_selected_by(session: Session, service: Service) -> Iterator[Workload]:
    """Yield the top-level workloads whose pods a Service selects."""
    selector_items = (service.spec.selector or {}).items()
    for kind in WORKLOAD_TYPES if selector_items else ():
        for api_object in session.cluster.objects.all(kind).values():
            is_top_level = api_object.namespace == service.namespace and api_object.metadata.controller is None
            if (
                isinstance(api_object, WORKLOAD_TYPES)
                and is_top_level
                and selector_items <= pod_template(api_object).metadata.labels.items()
            ):
                yield api_object


def _format_reference(api_object: TopLevel) -> str:
    return f"{KIND_BY_TYPE[type(api_object)].kind.lower()}/{api_object.name}"
