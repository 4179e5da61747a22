"""Check that the cluster has the CSI drivers and provisioners of the volumes that a release adds."""

from __future__ import annotations

import re
from collections.abc import Iterator

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.volumes.claims import claim_class_name, claim_uses
from kschedctl.control_plane.scheduler.volumes.csi_migration import PLUGIN_BY_PROVISIONER, in_tree_plugin
from kschedctl.control_plane.scheduler.volumes.provisioning import NO_PROVISIONER
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.diagnosis.findings.checks.failed_lists import failed_list_findings
from kschedctl.diagnosis.findings.checks.volumes import PVC_NOT_PROVISIONED
from kschedctl.diagnosis.findings.claim_references import reference_flaw
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.requested_pods import requested_pods
from kschedctl.diagnosis.findings.subjects import ClusterInput, CreatedPods, SettledCluster
from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE, is_upstream_group
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.storage import CsiDriver, CsiNode, PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.store import Store
from kschedctl.simulation.volumes.provisioner_refusals import simulated_volume_name

CSI_DRIVER_ABSENT = register(
    "csi-driver-absent",
    Stage.START,
    Weight.BLOCKER,
    "A manifest's pod has a volume whose CSI driver has no CSIDriver, no CSINode entry and no bound PV. Uncertain if "
    "the release has a DaemonSet or a custom resource, which may install the driver. Also uncertain if only a new "
    "pod's node lacks it.",
    "the pods of {} need a CSI driver that is not installed",
    "Install the driver before the release, or correct its name",
    excuse=Excuse.SHARED,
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


@runs_on(CreatedPods)
def doubtful_provisioners(created: CreatedPods) -> Iterator[Finding]:
    """Report the PVCs of the manifests' pods that need a new volume, and whose provisioner may create none."""
    objects = created.session.cluster.objects
    claims = group_pairs(
        ((claim_class_name(claim), _is_shared(claim)), (requested.workload, claim))
        for requested in created.cached(requested_pods)
        if requested.is_needed and isinstance(requested.pod.spec, ManifestPodSpec)
        for use in claim_uses(requested.pod)
        if (claim := objects.find(PersistentVolumeClaim, use.key.name, use.key.namespace))
        and claim.spec.volume_name in ("", simulated_volume_name(claim))
    )
    for (class_name, is_shared), uses in claims.items():
        storage_class = objects.find(StorageClass, class_name)
        if storage_class is None or not (doubt := _provisioner_doubt(storage_class, created, is_shared=is_shared)):
            continue
        from kschedctl.diagnosis.causes.volumes.refused_claims import has_matching_volume  # few PVCs need it

        if workloads := [
            key for key, claim in uses if claim.spec.volume_name or not has_matching_volume(claim, objects)
        ]:
            yield PVC_NOT_PROVISIONED.finding(
                doubt, [*dict.fromkeys(workloads), key_of(storage_class)], weight=Weight.UNKNOWN
            )


@runs_on(CreatedPods)
def unusable_references(created: CreatedPods) -> Iterator[Finding]:
    """Report the new PVCs for which a CSI provisioner creates no volume, because of another object that they name."""
    objects = created.session.cluster.objects
    uses = {
        use.key: requested.workload
        for requested in created.cached(requested_pods)
        if requested.is_needed
        for use in claim_uses(requested.pod)
    }
    for key, workload in uses.items():
        claim = objects.find(PersistentVolumeClaim, key.name, key.namespace)
        if claim is None or claim.spec.volume_name not in ("", simulated_volume_name(claim)):
            continue
        if (driver := _driver_of_claim(claim, objects)) and (flaw := reference_flaw(claim, driver, created)):
            yield PVC_NOT_PROVISIONED.finding(flaw, [key_of(claim), workload], weight=Weight.UNKNOWN)


def _is_shared(claim: PersistentVolumeClaim) -> bool:
    return claim.spec.volume_mode != "Block" and any(mode.endswith("Many") for mode in claim.spec.access_modes)


def _provisioner_doubt(storage_class: StorageClass, created: CreatedPods, *, is_shared: bool) -> Wording | None:
    from kschedctl.products.provisioners import USUALLY_ON_ONE_NODE  # few pods need a new volume

    name = storage_class.provisioner
    loaded = loaded_records(created.session.autoscaling.loaded).store
    if _is_unseen(name, created, loaded):
        plugin = PLUGIN_BY_PROVISIONER.get(name)
        return Wording(
            f"nothing shows that {name}, the provisioner of StorageClass {storage_class.name}, is installed",
            (f"It needs the CSI driver {plugin.driver}, which no node has registered.",) if plugin else (),
            "Install the provisioner, or use a StorageClass that works in this cluster",
        )
    if not (is_shared and any(re.search(row.pattern, name) for row in USUALLY_ON_ONE_NODE)):
        return None
    # A provisioner names its volumes after the PVC's UID, which tells them from handwritten ones.
    provisioned = (claim for claim in loaded.all(PersistentVolumeClaim) if claim.spec.volume_name.startswith("pvc-"))
    if any(_is_shared(claim) and claim_class_name(claim) == storage_class.name for claim in provisioned):
        return None
    return Wording(
        f"StorageClass {storage_class.name} probably offers no volume that several nodes can mount",
        (f"A new PVC asks for one, and {name} has created none for this class so far.",),
        "Give the PVC a StorageClass for shared files, such as NFS, or ReadWriteOnce if one node is enough",
    )


def _is_unseen(provisioner: str, created: CreatedPods, loaded: Store) -> bool:
    """Return whether neither the cluster nor the release shows a provisioner that `absent_csi_drivers` leaves out."""
    if (
        provisioner in ("", NO_PROVISIONER)
        or _is_csi_name(provisioner)
        or not created.cluster.cached(_shows_registrations)
    ):
        return False
    if plugin := PLUGIN_BY_PROVISIONER.get(provisioner):  # clouds ship such a class even without its driver
        return plugin.driver not in _installed_drivers(created)
    known = _installed_drivers(created).union(other.provisioner for other in loaded.all(StorageClass))
    if provisioner in known:
        return False
    # One that is no CSI driver is an ordinary workload. It gets its name as a setting, or has it in its image.
    release = created.session.admission_inputs.release
    documents = release.documents_by_id()
    if any(provisioner in str(documents.get(id(obj))) for obj in release.pods_and_workloads):
        return False
    specs = (record.pod.spec for record in created.session.cluster.pods.records)
    images = {container.image for spec in specs for container in spec.containers}
    return not any("provisioner" in image and provisioner.rpartition("/")[2] in image for image in images)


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
    return driver if _is_csi_name(driver) else ""


def _is_csi_name(provisioner: str) -> bool:
    return "csi" in provisioner and "/" not in provisioner


def _shows_drivers(cluster: ClusterInput) -> bool:
    """Return whether the input lists all drivers under their real names. A handwritten CSINode may omit some."""
    unread_kinds = {*cluster.absent, *cluster.gaps, *cluster.unstored}
    return unread_kinds.isdisjoint({CsiNode, CsiDriver}) and _shows_registrations(cluster)


def _shows_registrations(cluster: ClusterInput) -> bool:
    if any(header.redacted for header in cluster.headers):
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
