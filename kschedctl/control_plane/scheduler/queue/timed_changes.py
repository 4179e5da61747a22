"""Timed external changes that create, update or delete objects during a run."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace as with_fields

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.queue.api_server import ApiServer


class TimedChange(Struct, frozen=True):
    """An external change.

    Attributes:
        at: Seconds since the start of the run.
        apply: Makes the change.
    """

    at: float
    apply: Callable[[ApiServer], None]


def find_object(api: ApiServer, kind: type[TopLevel], name: str, namespace: str = "default") -> TopLevel | None:
    """Return an API object, or None."""
    if kind is Pod:
        pod = api.pods.get(f"{namespace}/{name}")
        return None if pod is None else to_api_pod(pod)
    if kind is Node:
        return api.nodes.get(name)
    return api.objects.find(kind, name, namespace) or api.objects.find(kind, name)


def to_api_pod(pod: AdmittedPod) -> Pod:
    """Convert an admitted pod back to an API object."""
    spec = with_fields(pod.spec, node_name=pod.node_name)
    return Pod(api_version="v1", kind="Pod", metadata=pod.metadata, spec=spec, status=pod.status)


def create_object(api: ApiServer, api_object: TopLevel, admission: ExistingPodAdmission) -> None:
    """Create an object. A pod gets the API server's defaults."""
    if isinstance(api_object, Pod):
        api.create_pod(admission.admit_existing(api_object))
    else:
        put_object(api, api_object, admission)


def put_object(api: ApiServer, api_object: TopLevel, admission: ExistingPodAdmission) -> None:
    """Create or replace an object. An existing pod keeps its UID."""
    if isinstance(api_object, Pod):
        existing_pod = api.pods.get(api_object.full_name)
        metadata = with_fields(api_object.metadata, uid="" if existing_pod is None else existing_pod.uid)
        api.put_pod(admission.admit_update(with_fields(api_object, metadata=metadata)))
    elif isinstance(api_object, Node):
        api.put_node(api_object)
    else:
        api.put_object(api_object, find_object(api, type(api_object), api_object.name, api_object.namespace))


def delete_object(
    api: ApiServer, kind: type[TopLevel], name: str, namespace: str = "default", grace: int | None = None
) -> None:
    """Delete an object if it exists. `grace` overrides a pod's grace period, in seconds."""
    if kind is Pod:
        api.delete_pod(f"{namespace}/{name}", grace)
    elif kind is Node:
        api.remove_node(name)
    elif (existing_object := find_object(api, kind, name, namespace)) is not None:
        api.remove_object(existing_object)
