"""Build the request with which a change creates or updates an object."""

from __future__ import annotations

from typing import Any

from kschedctl.control_plane.admission.object_quota import ObjectUsage
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.simulation.state.api_state import ApiState


def write_request(api_state: ApiState, obj: TopLevel, old: TopLevel | None, **fields: Any) -> AdmissionRequest:
    """Like `AdmissionRequest.write`, with the quota usage that the manifests and earlier changes leave."""
    kind = type(obj)
    if kind is not Pod and any(quota.namespace == obj.namespace for quota in api_state.all(ResourceQuota)):
        loaded, current = (
            {other.name: other for other in store.all(kind) if other.namespace == obj.namespace}
            for store in (api_state.loaded, api_state)
        )
        usage = ObjectUsage(loaded.values())
        for name in loaded.keys() | current.keys():
            usage.put(kind, name, current.get(name))
        fields["usage"] = {obj.namespace: usage}.__getitem__
    return AdmissionRequest.write(obj, old, **fields)
