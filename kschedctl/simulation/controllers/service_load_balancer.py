"""Load balancers that run a DaemonSet with host ports for each LoadBalancer Service."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.containers import Container, ContainerPort
from kschedctl.objects.core import Service
from kschedctl.objects.meta import LabelSelector, ObjectMeta
from kschedctl.objects.pod import PodTemplateSpec
from kschedctl.products.service_load_balancers import HOST_PORT_BALANCERS, HostPortBalancer
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.workloads.apply import apply_object, delete_workload


class ServiceLoadBalancer(Controller):
    """Follows applied Services. One of its DaemonSets in the input shows that it runs, and is the model for others."""

    def reconcile(self, api_state: ApiState) -> None:
        """Create, replace or delete the DaemonSet of each changed Service."""
        keys = [key for kind, key in api_state.watch.objects if kind is Service]
        for row in HOST_PORT_BALANCERS if keys else ():
            models = (
                ds for ds in api_state.loaded.all(DaemonSet) if row.name_label in ds.spec.template.metadata.labels
            )
            if (model := next(models, None)) is not None:
                for namespace, name in keys:
                    _sync(api_state, row, model, namespace, name)


def _sync(api_state: ApiState, row: HostPortBalancer, model: DaemonSet, namespace: str, name: str) -> None:
    labels = {row.name_label: name, row.namespace_label: namespace}
    current = next(
        (ds for ds in api_state.all(DaemonSet) if ds.spec.template.metadata.labels.items() >= labels.items()), None
    )
    service = api_state.find(Service, name, namespace)
    ports = set() if service is None else service.spec.load_balancer_ports
    if current is not None:
        containers = current.spec.template.spec.containers
        if ports == {(port.protocol or "TCP", port.host_port) for container in containers for port in container.ports}:
            return
        delete_workload(api_state, current)
    if service is not None and ports:
        apply_object(api_state, _daemon_set(row, model, service, labels))


def _daemon_set(row: HostPortBalancer, model: DaemonSet, service: Service, labels: dict[str, str]) -> DaemonSet:
    spec = model.spec.template.spec
    containers = tuple(
        Container(
            name=f"lb-{protocol.lower()}-{port}",
            image=next((container.image for container in spec.containers), "") or row.name.lower(),
            ports=(ContainerPort(container_port=port, host_port=port, protocol=protocol),),
        )
        for protocol, port in sorted(service.spec.load_balancer_ports)
    )
    node_selector = {key: value for key, value in (spec.node_selector or {}).items() if key != row.pool_label}
    if node_selector and (pool := service.metadata.labels.get(row.pool_label)):
        node_selector[row.pool_label] = pool
    template = PodTemplateSpec(
        metadata=ObjectMeta(labels=labels), spec=replace(spec, containers=containers, node_selector=node_selector)
    )
    return DaemonSet(
        api_version="apps/v1",
        kind="DaemonSet",
        metadata=ObjectMeta(
            name=f"{row.prefix}{service.namespace}-{service.name}", namespace=model.namespace, labels=labels
        ),
        spec=replace(model.spec, selector=LabelSelector(match_labels=labels), template=template),
    )
