"""Check that the cluster has the CSI drivers of the volumes that a release adds."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.admission.validation.field import Field
from kschedctl.findings.checks.failed_lists import failed_list_findings
from kschedctl.findings.finding import Finding, Weight, blocker_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.requested_pods import requested_pods
from kschedctl.findings.subjects import ClusterInput, CreatedPods, SettledCluster
from kschedctl.findings.wording import title_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE, is_upstream_group
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import CsiDriver, CsiNode, PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.volumes.claims import claim_class_name, claim_uses
from kschedctl.scheduler.volumes.csi_migration import in_tree_plugin
from kschedctl.simulation.records import loaded_records
from kschedctl.simulation.stages import Stage
from kschedctl.workloads.manifest_set import ManifestSet

CSI_DRIVER_ABSENT = register(
    "csi-driver-absent",
    Stage.START,
    Weight.BLOCKER,
    "A manifest's pod has a volume whose CSI driver has no CSIDriver, no CSINode entry and no bound PV. Uncertain if "
    "the release has a DaemonSet or a custom resource, which may install the driver.",
    "the pods of {} need a CSI driver that is not installed",
    "Install the driver before the release, or correct its name",
)


@runs_on(CreatedPods)
def absent_csi_drivers(created: CreatedPods) -> Iterator[Finding]:
    """Report each driver that the pods of the manifests need, and of which the cluster shows no trace."""
    objects = created.session.cluster.objects
    workloads_by_driver = group_pairs(
        (driver, requested.workload)
        for requested in created.cached(requested_pods)
        if requested.is_needed and requested.pod.spec.volumes
        for driver in _drivers_of(requested.pod, objects)
    )
    if not workloads_by_driver:
        return
    if not _shows_drivers(created.cluster):
        yield from failed_list_findings(created.cluster.headers, [KIND_BY_TYPE[CsiNode], KIND_BY_TYPE[CsiDriver]])
        return
    installed = _installed_drivers(created)
    may_be_installed = _may_install_driver(created.session.admission_inputs.release)
    for driver, workloads in workloads_by_driver.items():
        if driver in installed:
            continue
        workload = workloads[0]
        yield CSI_DRIVER_ABSENT.finding(
            f"{title_of(workload)} needs the CSI driver {driver}, which is not installed in the cluster",
            [workload],
            evidence=[
                "No node has registered that driver, so no pod can get its volume.",
                "The release may install it." if may_be_installed else "",
            ],
            commands=["kubectl get csidrivers"],
            weight=blocker_if(not may_be_installed),
            blocks=() if may_be_installed else dict.fromkeys(workloads),
        )


@runs_on(SettledCluster)
def arriving_csi_drivers(settled: SettledCluster) -> Iterator[Finding]:
    """Report the pending pods whose in-tree volume waits for the node label of a driver that the changes install."""
    store = settled.result.api_state
    uses = {use.key: pod.workload for pod in settled.result.pending for use in claim_uses(pod.pod)}
    for key, workload in uses.items():
        claim = store.find(PersistentVolumeClaim, key.name, key.namespace)
        volume = store.find(PersistentVolume, claim.spec.volume_name) if claim else None
        plugin = in_tree_plugin(volume.spec) if volume else None
        if plugin and store.find(CsiDriver, plugin.driver) and not store.loaded.find(CsiDriver, plugin.driver):
            yield CSI_DRIVER_ABSENT.finding(
                f"{title_of(workload)} may be scheduled once the new CSI driver {plugin.driver} has labeled the nodes",
                [workload],
                weight=Weight.UNKNOWN,
                next_step="Check again once the driver's pods are ready",
            )


def _drivers_of(pod: Pod, objects: ObjectStore) -> Iterator[str]:
    """Yield the CSI drivers of the inline volumes and PVCs of a manifest's pod."""
    if not isinstance(pod.spec, ManifestPodSpec):
        return
    for volume in Field("", pod.spec.written).at("spec.volumes").items:
        if driver := volume.at("csi.driver").text:
            yield driver
    for use in claim_uses(pod):
        claim = objects.find(PersistentVolumeClaim, use.key.name, use.key.namespace)
        if claim is not None and (driver := _driver_of_claim(claim, objects)):
            yield driver


def _driver_of_claim(claim: PersistentVolumeClaim, objects: ObjectStore) -> str:
    """Return the CSI driver of a PVC's volume, or an empty string if it is not known to have one."""
    storage_class = objects.find(StorageClass, claim_class_name(claim))
    volume = objects.find(PersistentVolume, claim.spec.volume_name)
    driver = storage_class.provisioner if storage_class else ""
    volume_driver = volume.spec.csi.driver if volume is not None and volume.spec.csi else ""
    if volume is not None and volume_driver != driver:
        return volume_driver
    # A provisioner need not be a CSI driver, although its simulated PVs name it as one. Only its name can tell.
    return driver if "csi" in driver and "/" not in driver else ""


def _shows_drivers(cluster: ClusterInput) -> bool:
    """Return whether the input lists all drivers under their real names. A handwritten CSINode may omit some."""
    unread_kinds = {*cluster.absent, *cluster.gaps, *cluster.unstored}
    if not unread_kinds.isdisjoint({CsiNode, CsiDriver}) or any(header.redacted for header in cluster.headers):
        return False
    return any(type(obj) is CsiNode and not obj.metadata.is_handwritten for obj in cluster.objects)


def _installed_drivers(created: CreatedPods) -> set[str]:
    """Return the drivers that the cluster or the release declares, that nodes have registered, or that serve a PV."""
    objects = created.session.cluster.objects
    loaded = loaded_records(created.session.autoscaling.loaded).store
    bound_volumes = (volume for volume in loaded.all(PersistentVolume) if volume.status.phase == "Bound")
    return {
        *(driver.name for driver in objects.all(CsiDriver).values()),
        *(driver.name for node in loaded.all(CsiNode) for driver in node.spec.drivers),
        *(volume.spec.csi.driver for volume in bound_volumes if volume.spec.csi),
    }


def _may_install_driver(release: ManifestSet) -> bool:
    """Return whether a release has a DaemonSet, which a driver runs as, or a custom resource such as a HelmRelease."""
    has_daemon_set = any(isinstance(obj, DaemonSet) for obj in release.objects)
    return has_daemon_set or not all(is_upstream_group(obj.api_version) for obj in release.skipped_objects)
