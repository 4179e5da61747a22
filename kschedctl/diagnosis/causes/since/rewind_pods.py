"""Give existing pods the values of an earlier template, without recreating the pods.

Suppose that a template's cpu request went from 1 to 4, and its pods also have an injected sidecar. Copying the old
template over the pods would lose the sidecar and its requests. So this is a three-way merge of the pod's `actual`
value, the template's value `now`, and the template's value `before`. The request goes back to 1, and the sidecar
stays.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from typing import Any, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.objects.pod import Pod, PodSpec, PodTemplateSpec

_WithSpec = TypeVar("_WithSpec", Pod, PodTemplateSpec)
_Entries = tuple[Any, ...]


def rewind_pods(pods: Sequence[Pod], template: PodTemplateSpec, old_template: PodTemplateSpec) -> Iterator[Pod]:
    """Yield each pod, in order, as if it had been created from `old_template` instead of `template`.

    A pod keeps its node and status, unless that status is about failing to pull images that the pod no longer has.
    """
    # The pods have the API server's defaults, so the templates need them to be comparable.
    template = replace(template, spec=default_pod_spec(template.spec))
    old_template = replace(old_template, spec=default_pod_spec(old_template.spec))
    # Equal replicas are rewound once and share the resulting objects, which makes admission faster.
    for _, group in groupby(pods, key=lambda pod: (replace(pod.spec, node_name=""), pod.metadata.labels)):
        replicas = list(group)
        rewound = with_old_template_values(replicas[0], template, old_template)
        for pod in replicas:
            metadata = replace(pod.metadata, labels=rewound.metadata.labels)
            if _replaces_failing_images(pod, rewound.spec):
                yield replace(pod, metadata=metadata, spec=replace(rewound.spec, node_name=""), status=Pod().status)
            else:
                yield replace(pod, metadata=metadata, spec=replace(rewound.spec, node_name=pod.spec.node_name))


def _replaces_failing_images(pod: Pod, spec: PodSpec) -> bool:
    """Return whether a pod fails to pull some images, and `spec` uses none of those images."""
    statuses = pod.status.all_container_statuses
    failing = {status.name for status in statuses if "Image" in status.waiting_reason}
    images = {container.image for container in pod.spec.all_containers if container.name in failing}
    return bool(images) and images.isdisjoint(container.image for container in spec.all_containers)


def with_old_template_values(obj: _WithSpec, template: PodTemplateSpec, old_template: PodTemplateSpec) -> _WithSpec:
    """Return a pod, or a ReplicaSet's or Job's template, with the labels and spec that `old_template` would give."""
    labels = _rewind_value(obj.metadata.labels, template.metadata.labels, old_template.metadata.labels)
    spec = _rewind_value(obj.spec, template.spec, old_template.spec)
    if spec.priority_class_name != obj.spec.priority_class_name:
        spec = replace(spec, priority=None)  # Admission looks up the priority of the other class.
    if isinstance(obj, PodTemplateSpec):
        obj = replace(obj, kschedctl_security=old_template.kschedctl_security)
    return replace(obj, metadata=replace(obj.metadata, labels=labels), spec=spec)


def _rewind_value(actual: Any, now: Any, before: Any) -> Any:
    """Return a pod's `actual` value with the template's change undone, and with what admission added kept."""
    if now == before:
        return actual
    if isinstance(actual, Struct) and now is not None and before is not None:
        # A subclass of PodSpec has extra fields that the templates may lack.
        struct_type = PodSpec if isinstance(actual, PodSpec) else type(actual)
        rewound_fields = {
            name: _rewind_value(getattr(actual, name), getattr(now, name), getattr(before, name))
            for name in struct_type.__struct_fields__
        }
        return replace(actual, **rewound_fields)
    if actual == now:
        return before
    if isinstance(actual, Mapping):
        injected = {key: value for key, value in actual.items() if key not in (now or ())}
        return injected | dict(before or {})
    if not isinstance(actual, tuple):
        return before
    if all(getattr(entry, "name", "") for entry in (*actual, *now, *before)):
        return _rewind_named_list(actual, now, before)
    return _rewind_unnamed_list(actual, now, before)


def _rewind_named_list(actual: _Entries, now: _Entries, before: _Entries) -> _Entries:
    """Rewind a list such as `containers` by name: the old template's entries, followed by any injected entries."""
    unmatched_by_name = {entry.name: entry for entry in actual}
    now_by_name = {entry.name: entry for entry in now}
    restored = []
    for old_entry in before:
        actual_entry = unmatched_by_name.pop(old_entry.name, old_entry)
        restored.append(_rewind_value(actual_entry, now_by_name.get(old_entry.name), old_entry))
    injected = [entry for name, entry in unmatched_by_name.items() if name not in now_by_name]
    return (*restored, *injected)


def _rewind_unnamed_list(actual: _Entries, now: _Entries, before: _Entries) -> _Entries:
    """Rewind a list such as `tolerations`, whose entries can be paired only if all three lists are equally long."""
    if len(actual) != len(now):
        injected = [entry for entry in actual if entry not in now]
        return (*before, *injected)
    if len(now) == len(before):
        return tuple(map(_rewind_value, actual, now, before))
    return before
