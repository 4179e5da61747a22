"""Check that the node of a new pod can mount its volumes, as far as the scheduler does not see to that."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.volumes.pod_drivers import csi_drivers
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.diagnosis.findings.checks.csi_drivers import CSI_DRIVER_ABSENT
from kschedctl.diagnosis.findings.checks.unstartable_pods import POD_CANNOT_START
from kschedctl.diagnosis.findings.finding import Finding, Weight
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.diagnosis.findings.wording import listed, title_of, titles_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.selectors import lenient_node_terms, matches_any_term
from kschedctl.objects.storage import CsiNode, PersistentVolume, PersistentVolumeClaim
from kschedctl.simulation.recorded.records import Records, loaded_records

_REGISTRATION_SECONDS: Final = 600
"""On a younger node, a plugin may still be starting."""


@runs_on(CreatedPods)
def unregistered_drivers(created: CreatedPods) -> Iterator[Finding]:
    """Report the pods on a node that lacks their CSI driver, although other nodes have it."""
    cluster = created.session.cluster
    uses = {
        (driver, node, created.workload_of(record.pod)): None
        for record in (created.pods if cluster.objects.all(CsiNode) else ())
        if record.pod.spec.volumes and (node := _node_of(record, created))
        for driver in csi_drivers(record.pod, cluster.objects.find)
    }
    if not uses:
        return
    records = loaded_records(created.session.autoscaling.loaded)
    registered = {driver.name for csi_node in records.store.all(CsiNode) for driver in csi_node.spec.drivers}
    lacking = group_pairs(
        (driver, (node, workload))
        for driver, node, workload in uses
        if driver in registered and _lacks_driver(node, driver, records) and not _may_get_plugin(node, created)
    )
    for driver, pairs in lacking.items():
        nodes = sorted({node for node, _ in pairs})
        workloads = list(dict.fromkeys(workload for _, workload in pairs))
        yield CSI_DRIVER_ABSENT.finding(
            f"{titles_of(workloads)} may not start on {listed(nodes)}, where the CSI driver {driver} is not "
            "registered",
            workloads,
            evidence=["The scheduler does not check that, and the volume cannot be mounted there."],
            weight=Weight.UNKNOWN,
            next_step="Let the driver's DaemonSet run there, or keep these pods on the nodes that have it",
            commands=[f"kubectl describe csinode {nodes[0]}"],
            can_change="yes",
        )


def _node_of(record: PodRecord, created: CreatedPods) -> str | None:
    cluster = created.session.cluster
    row = int(cluster.pods.node[record.id])
    return cluster.nodes.names[row] if row >= 0 else created.chosen_node


def _lacks_driver(name: str, driver: str, records: Records) -> bool:
    """Return whether a real node has had time to register a driver. A handwritten CSINode may omit some."""
    store = records.store
    node, csi_node = store.find(Node, name), store.find(CsiNode, name)
    if node is None or csi_node is None or csi_node.metadata.is_handwritten:
        return False
    age = records.age(node.metadata.creation_timestamp)
    if any(each.name == driver for each in csi_node.spec.drivers) or (age is not None and age < _REGISTRATION_SECONDS):
        return False
    # A plugin that restarts, as in its rollout, leaves the CSINode for a moment.
    return not any(is_ready(pod) and driver in csi_drivers(pod, store.find) for pod in store.pods_on([name]))


def _may_get_plugin(node: str, created: CreatedPods) -> bool:
    """Return whether a DaemonSet gets a new pod on a node, which may be the driver's."""
    if created.simulator is None:
        return any(isinstance(obj, DaemonSet) for obj in created.session.admission_inputs.release.objects)
    tasks = (task for task in created.simulator.tasks if task.node == node and is_daemon_set_pod(task.pod))
    return any(any(volume.host_path for volume in task.pod.spec.volumes) for task in tasks)


@runs_on(CreatedPods)
def volumes_of_pinned_pods(created: CreatedPods) -> Iterator[Finding]:
    """Follow the kubelet's checkNodeAffinity for the pods that set `nodeName`, and so bypass the scheduler."""
    cluster = created.session.cluster
    objects = cluster.objects
    findings: dict[WorkloadKey, Finding] = {}
    for record in created.pods:
        pod = record.pod
        if not pod.spec.volumes or pod.metadata.creation_timestamp or (row := cluster.row_of(pod.node_name)) is None:
            continue
        node = cluster.nodes.objects[row]
        for name in pod.spec.claim_names:
            claim = objects.find(PersistentVolumeClaim, name, record.namespace)
            volume = objects.find(PersistentVolume, claim.spec.volume_name) if claim else None
            required = volume.spec.node_affinity.required if volume and volume.spec.node_affinity else None
            if required and not matches_any_term(lenient_node_terms(required), node):
                key = created.workload_of(record.pod)
                findings[key] = POD_CANNOT_START.finding(
                    f"{title_of(key)} sets nodeName to {node.name}, which cannot mount the volume of PVC {name}",
                    [key],
                    evidence=["The node affinity of that volume excludes the node."],
                    next_step="Remove nodeName, so that the scheduler picks a node that can reach the volume",
                    blocks=[key],
                    settings=[Setting(path="/spec/nodeName", value=node.name)],
                )
    yield from findings.values()
