"""The requests with which operators create or update the workloads of a release's custom resources."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, TypeAlias

from msgspec.structs import replace

from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads import replica_count
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.objects.apps import DaemonSet, Deployment, DeploymentSpec, ReplicaSet, StatefulSet
from kschedctl.objects.containers import Container
from kschedctl.objects.meta import ObjectMeta
from kschedctl.products.rollout_controllers import ROLLOUT_CONTROLLERS
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.store import Store
from kschedctl.simulation.workloads.operator_updates import replaced_pods
from kschedctl.sources.operators.embedded_template import RECREATED, embedded_template_path, staged_strategy

_StandIn: TypeAlias = ReplicaSet | StatefulSet | DaemonSet
_Managed: TypeAlias = Deployment | StatefulSet | DaemonSet
_ROLLOUT_KINDS: Final = frozenset(row.kind for row in ROLLOUT_CONTROLLERS)


def operator_writes(created: CreatedPods) -> Iterator[AdmissionRequest]:
    """Yield a request for each Deployment, StatefulSet and DaemonSet that is new or changes."""
    for stand_in in created.manifests:
        if not isinstance(stand_in, _StandIn) or embedded_template_path(stand_in) is None:
            continue
        resource = user_facing_key(stand_in)
        if resource.kind in _ROLLOUT_KINDS:
            continue
        live = _live_workload(stand_in, loaded_records(created.session.autoscaling.loaded).store)
        workload = _new_workload(stand_in) if live is None else _updated(live, stand_in)
        if workload is not None and workload != live:
            yield AdmissionRequest.write(workload, live, sender=resource.kind, owners=(resource,))


def _live_workload(stand_in: _StandIn, store: Store) -> _Managed | None:
    keys = (key for pod in replaced_pods(store, stand_in) for key in store.ownership.owner_chain(pod))
    workloads = map(store.ownership.workload, keys)
    return next((workload for workload in workloads if isinstance(workload, _Managed)), None)


def _new_workload(stand_in: _StandIn) -> _Managed | None:
    """Only its strategy shows that a ReplicaSet stands for a Deployment. Operators label it like its pods."""
    metadata = ObjectMeta(
        name=stand_in.name,
        namespace=stand_in.namespace,
        labels=stand_in.spec.template.metadata.labels,
        owner_references=stand_in.metadata.owner_references,
    )
    if not isinstance(stand_in, ReplicaSet):
        return replace(stand_in, metadata=metadata)
    if staged_strategy(stand_in) is None and RECREATED not in stand_in.metadata.annotations:
        return None
    spec = DeploymentSpec(
        replicas=stand_in.spec.replicas, selector=stand_in.spec.selector, template=stand_in.spec.template
    )
    return Deployment(api_version="apps/v1", kind="Deployment", metadata=metadata, spec=spec)


def _updated(live: _Managed, stand_in: _StandIn) -> _Managed:
    """Keep all that the operator has added, and change what a custom resource is known to set."""
    wanted = stand_in.spec.template.spec
    containers = {container.name: container for container in wanted.containers}
    template = live.spec.template
    pod_spec = replace(
        template.spec,
        containers=tuple(_updated_container(each, containers.get(each.name)) for each in template.spec.containers),
        priority_class_name=wanted.priority_class_name or template.spec.priority_class_name,
    )
    spec = replace(live.spec, template=replace(template, spec=pod_spec))
    if not isinstance(live, DaemonSet):
        spec = replace(spec, replicas=replica_count(stand_in))
    return replace(live, spec=spec)


def _updated_container(live: Container, wanted: Container | None) -> Container:
    """An image without a repository only stands for the operator's default one."""
    if wanted is None:
        return live
    has_resources = wanted.resources.requests or wanted.resources.limits
    return replace(
        live,
        image=live.image if wanted.image.partition(":")[0] == wanted.name else wanted.image,
        resources=wanted.resources if has_resources else live.resources,
    )
