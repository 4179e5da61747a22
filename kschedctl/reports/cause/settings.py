"""Name the fields behind the reason for which nodes reject a pod."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from kschedctl.objects.json_patch import pointer
from kschedctl.reports.cause.origins import Origin
from kschedctl.reports.explain.model import ReasonGroup
from kschedctl.reports.model import NamedObject, Setting
from kschedctl.scheduler.framework.rejection_cause import CauseCode

_MAX_NODES: Final = 5
_LEAF_BY_CODE: Final[Mapping[str, tuple[str, ...]]] = {
    CauseCode.SPREAD_LABEL: ("topologyKey",),
    CauseCode.SPREAD_MIN_DOMAINS: ("minDomains",),
    CauseCode.SPREAD_SKEW: ("maxSkew",),
    CauseCode.PVC_UNUSABLE: ("persistentVolumeClaim", "claimName"),
}
"""The field within the entry that a reason points to."""
_NODE_PATH_BY_CODE: Final[Mapping[str, str]] = {
    CauseCode.UNTOLERATED_TAINT: "/spec/taints",
    CauseCode.CORDONED: "/spec/unschedulable",
    CauseCode.TOO_MANY_PODS: "/status/allocatable/pods",
}
_ONE_POD_EACH: Final = (CauseCode.POD_ANTI_AFFINITY, CauseCode.HOST_PORT, CauseCode.SPREAD_MIN_DOMAINS)


def settings_of(reason: ReasonGroup, nodes: Sequence[str], origin: Origin) -> Iterator[Setting]:
    """Yield the field of the object that owns a requirement, that of the pod, and those of the rejecting `nodes`."""
    code = reason.cause.code
    if origin.owner is not None and origin.field:
        yield Setting(object=origin.owner, path=origin.path or pointer(*origin.field.split(".")))
    if reason.field_path and code != CauseCode.CORDONED:
        leaf = _LEAF_BY_CODE.get(code, ()) if isinstance(reason.field_path[-1], int) else ()
        yield Setting(path=pointer(*reason.field_path, *leaf))
    yield from origin.settings
    if path := _NODE_PATH_BY_CODE.get(code):
        yield from (Setting(object=NamedObject(kind="Node", name=node), path=path) for node in nodes[:_MAX_NODES])
    if code in _ONE_POD_EACH:
        yield Setting(path="/spec/replicas")
