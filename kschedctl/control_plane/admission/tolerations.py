"""Tolerations that admission adds or merges."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.constraints import Toleration
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import is_extended_resource
from kschedctl.objects.well_known import NOT_READY_TAINT, UNREACHABLE_TAINT

_DEFAULT_TOLERATION_SECONDS = 300
_NO_EXECUTE = "NoExecute"
_DEFAULT_TOLERATED_KEYS = (NOT_READY_TAINT, UNREACHABLE_TAINT)


def with_default_tolerations(tolerations: Sequence[Toleration]) -> tuple[Toleration, ...]:
    """Add the default 300-second tolerations for not-ready and unreachable nodes.

    A default is skipped if the pod already tolerates NoExecute for that key or for all keys, whatever the
    operator and value.
    """
    tolerated_keys = {toleration.key for toleration in tolerations if toleration.effect in ("", _NO_EXECUTE)}
    default_tolerations = [
        Toleration(key=key, operator="Exists", effect=_NO_EXECUTE, toleration_seconds=_DEFAULT_TOLERATION_SECONDS)
        for key in _DEFAULT_TOLERATED_KEYS
        if key not in tolerated_keys and "" not in tolerated_keys
    ]
    return (*tolerations, *default_tolerations)


def extended_resource_tolerations(spec: PodSpec) -> list[Toleration]:
    """Return the tolerations that the ExtendedResourceToleration admission plugin gives a pod."""
    containers = (*spec.containers, *spec.init_containers)
    resource_names = {
        name for container in containers for name in (*container.resources.requests, *container.resources.limits)
    }
    return [
        Toleration(key=name, operator="Exists", effect="NoSchedule")
        for name in sorted(resource_names)
        if is_extended_resource(name)
    ]


def merge_tolerations(
    first_tolerations: Sequence[Toleration], second_tolerations: Sequence[Toleration]
) -> tuple[Toleration, ...]:
    """Concatenate two lists, dropping tolerations that another one covers."""
    all_tolerations = (*first_tolerations, *second_tolerations)
    kept_tolerations: list[Toleration] = []
    for i, toleration in enumerate(all_tolerations):
        if any(_is_superset(kept, toleration) for kept in kept_tolerations):
            continue
        if any(later != toleration and _is_superset(later, toleration) for later in all_tolerations[i + 1 :]):
            continue
        kept_tolerations.append(toleration)
    return tuple(kept_tolerations)


def _is_superset(superset: Toleration, subset: Toleration) -> bool:
    """Return whether everything that `subset` tolerates is tolerated by `superset` too."""
    if superset == subset:
        return True
    if superset.key != subset.key and not (superset.key == "" and superset.operator == "Exists"):
        return False
    if superset.effect not in ("", subset.effect):
        return False
    if superset.effect == _NO_EXECUTE and not _lasts_as_long(superset, subset):
        return False
    if superset.operator == "Exists":
        return True
    return superset.operator in ("", "Equal") and subset.operator in ("", "Equal") and superset.value == subset.value


def _lasts_as_long(superset: Toleration, subset: Toleration) -> bool:
    if superset.toleration_seconds is None:
        return True
    return subset.toleration_seconds is not None and superset.toleration_seconds >= subset.toleration_seconds
