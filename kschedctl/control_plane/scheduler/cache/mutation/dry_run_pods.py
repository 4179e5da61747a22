"""Give new pods what the API server did to one pod of their template in a dry run.

Replicas, and trials of fixes, differ from the pod that was sent. So they get the difference between the server's
pod and what built-in admission makes of the sent one.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import msgspec
from msgspec.structs import asdict, replace

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import (
    PodDraft,
    container_requests,
    containers_by_name,
    format_requests,
)
from kschedctl.objects.manifest_spec import DryRunPod
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.quantity import QuantityError, parse_quantity

_NOTED_FIELDS: Final = (
    *("nodeSelector", "affinity", "tolerations", "topologySpreadConstraints", "schedulerName", "schedulingGates"),
    *("priorityClassName", "runtimeClassName"),
)


class DryRunChanges:
    """The changes that the API server made to one template's pod.

    Args:
        dry_run: The pod that was sent, and the one that came back.
        admission: Completes pods.
        built_in_spec: Returns what the built-in plugins make of a pod, or None if they find it invalid.
    """

    def __init__(
        self, dry_run: DryRunPod, admission: ExistingPodAdmission, built_in_spec: Callable[[Pod], PodSpec | None]
    ) -> None:
        self.dry_run = dry_run
        self._admission = admission
        self._built_in_spec = built_in_spec
        expected = built_in_spec(dry_run.sent)
        self._overrules_admission = expected is None
        before = admission.shared_spec(expected or admission.admit_existing(dry_run.sent).spec)
        after = admission.admit_existing(dry_run.returned).spec
        self._before = _document(before)
        self._after = _document(after)
        sent_labels = dry_run.sent.metadata.labels
        self._labels = {k: v for k, v in dry_run.returned.metadata.labels.items() if k not in sent_labels}
        self._last_merge: tuple[PodSpec, PodSpec] | None = None
        known = containers_by_name(before)
        changes = [
            f"{'set the requests of' if name in known else 'added'} container {name} ({format_requests(requests)})"
            for name, container in containers_by_name(after).items()
            for requests in [container_requests(container)]
            if name not in known or not _is_equal(requests, container_requests(known[name]))
        ]
        changes += (
            f"set {key}" for key in _NOTED_FIELDS if not _is_equal(self._before.get(key), self._after.get(key))
        )
        self._note = f"the API server {', '.join(changes)} in a dry run" if changes else ""

    def draft(self, pod: Pod, workload: str) -> PodDraft:
        """Return a pod as the server would admit it, or as it is if an edit has made it invalid."""
        spec = self._admission.admit_existing(pod).spec if self._overrules_admission else self._built_in_spec(pod)
        if spec is None:
            return PodDraft(pod, workload, pod.spec)
        spec = self._admission.shared_spec(spec)
        if self._last_merge is None or self._last_merge[0] is not spec:  # replicas share their spec
            merged = _merge(self._before, self._after, _document(spec))
            self._last_merge = spec, msgspec.convert(merged, PodSpec)
        metadata = replace(pod.metadata, labels=self._labels | pod.metadata.labels)
        spec = replace(pod.spec, **asdict(self._last_merge[1]) | {"node_name": pod.spec.node_name})
        draft = PodDraft(replace(pod, metadata=metadata), workload, spec, is_final=True)
        if self._note:
            draft.note(self._note)
        return draft


def _document(spec: PodSpec) -> Any:
    return msgspec.json.decode(msgspec.json.encode(spec))


def _merge(before: Any, after: Any, own: Any) -> Any:
    """Apply the change from `before` to `after` to a third value. None is an absent field."""
    if own == before:
        return after
    if _is_equal(before, after):
        return own
    if all(isinstance(value, dict | None) for value in (before, after, own)):
        before = before or {}
        after = after or {}
        own = own or {}
        merged = {key: _merge(before.get(key), after.get(key), own.get(key)) for key in (*after, *own)}
        return {key: value for key, value in merged.items() if value is not None} or None
    if all(isinstance(value, list | None) for value in (before, after, own)):
        before = before or []
        after = after or []
        own = own or []
        if all(isinstance(item, dict) and "name" in item for item in (*before, *after, *own)):
            by_name = ({item["name"]: item for item in items} for items in (before, after, own))
            return list((_merge(*by_name) or {}).values())
        if len(before) == len(after) == len(own):
            return [_merge(*items) for items in zip(before, after, own, strict=True)]
        kept = [item for item in own if item in after or item not in before]
        return kept + [item for item in after if item not in before and item not in own]
    # The server filled in a default, which yields to a value, or else it overrides what the pod asks for.
    return own if before is None else after


def _is_equal(first: Any, second: Any) -> bool:
    """Compare values, ignoring how quantities are written."""
    if isinstance(first, dict) and isinstance(second, dict):
        return first.keys() == second.keys() and all(_is_equal(value, second[key]) for key, value in first.items())
    if isinstance(first, list) and isinstance(second, list):
        return len(first) == len(second) and all(map(_is_equal, first, second))
    if first != second and isinstance(first, str | int | float) and isinstance(second, str):
        with suppress(QuantityError):
            return parse_quantity(first) == parse_quantity(second)
    return bool(first == second)
