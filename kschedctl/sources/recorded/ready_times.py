"""Read since when a pod has been ready, if that is not since its start. A ReplicaSet deletes by that time."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.pod import Pod
from kschedctl.objects.times import epoch_seconds


class _Condition(Struct, rename="camel", gc=False):
    type: str = ""
    status: str = ""
    last_transition_time: str | None = None


class _Status(Struct):
    conditions: list[_Condition] = []


class _Document(Struct):
    status: _Status


_decode: Final = msgspec.json.Decoder(_Document).decode


def with_ready_time(pod: Pod, source: Mapping[str, Any] | msgspec.Raw | memoryview) -> Pod:
    """Return a ReplicaSet's pod with the time at which it last became ready."""
    owner = pod.metadata.controller
    if owner is None or owner.kind != "ReplicaSet" or not (pod.status.start_time and pod.status.conditions):
        return pod
    try:
        document = msgspec.convert(source, _Document) if isinstance(source, Mapping) else _decode(source)
    except (msgspec.MsgspecError, UnicodeError, RecursionError):
        return pod
    ready = (each for each in document.status.conditions if each.type == "Ready" and each.status == "True")
    ready_time = next((each.last_transition_time for each in ready), None)
    ready_at, started_at = epoch_seconds(ready_time), epoch_seconds(pod.status.start_time)
    if ready_at is None or started_at is None or ready_at <= started_at:
        return pod
    return replace(pod, status=replace(pod.status, kschedctl_ready_time=ready_time))
