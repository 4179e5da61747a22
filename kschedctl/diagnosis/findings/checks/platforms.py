"""Checks for pods that a managed platform refuses although Kubernetes would run them."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod, awaits_admission
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cache.mutation.fargate import UnmetNeed, is_pinned_to_fargate, unmet_needs
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.daemon_set import pinned_node
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import pod_template, setting_of
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.diagnosis.findings.wording import listed, title_of
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.text.phrases import format_names
from kschedctl.products.platforms import EKS_FARGATE
from kschedctl.products.service_load_balancers import HOST_PORT_BALANCERS
from kschedctl.simulation.pods.replacement import running_pod
from kschedctl.simulation.stages import Stage
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.untyped_data import mapping_at

PLATFORM_UNSUPPORTED = register(
    "platform-unsupported",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "A pod uses a feature, resource or node label that its serverless platform lacks.",
    "the platform cannot run {}",
    "Remove that from the pod template, or run the workload on ordinary nodes",
    excuse=Excuse.SHARED,
)
LOAD_BALANCER_PORT = register(
    "load-balancer-port",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "A host port that a LoadBalancer Service needs is taken on every node. A note if its pods already exist.",
    "{} gets no load balancer",
    "Choose another port in the Service, or use type ClusterIP and an Ingress",
    excuse=Excuse.SHARED,
)


@runs_on(CreatedPods)
def serverless_pods(created: CreatedPods) -> Iterator[Finding]:
    """Report the pods that get their own node, but use what such a node lacks."""
    row = EKS_FARGATE
    cluster = created.session.cluster
    reported = set[tuple[WorkloadKey, bool]]()
    if row.scheduler in created.session.scheduler_names:
        return
    manifest_by_key = {workload_key(obj): obj for obj in created.manifests}
    for record in created.pods:
        if (pod := record.pod).spec.scheduler_name != row.scheduler and not is_pinned_to_fargate(pod):
            continue
        workload = root_owner(pod, cluster.objects)
        drivers = _storage_drivers(pod, cluster.objects)
        manifest = manifest_by_key.get(workload, pod.source)
        fields = dict(_fields_in_use(pod, manifest))
        needs = [
            *unmet_needs(pod),
            *(
                UnmetNeed(name, f"remove {name}", fields[name], (fields[name],))
                for name in sorted(fields)
                if name in row.unsupported_fields
            ),
            *(
                UnmetNeed(f"volumes of {driver}", f"replace the volumes of {driver}", ("volumes",))
                for driver in sorted(set(drivers).intersection(row.unsupported_drivers))
            ),
        ]
        features = [need.text for need in needs]
        # A pod that was pending and stays so counts as such, unless the user ignores those.
        stays_pending = bool(created.simulator and cluster.pods.node[record.id] < 0 and not awaits_admission(pod))
        if features and (workload, stays_pending) not in reported:
            reported.add((workload, stays_pending))
            yield PLATFORM_UNSUPPORTED.finding(
                f"{title_of(workload)} runs on {row.name}, which does not support {format_names(features)}",
                [workload],
                weight=Weight.NOTE if stays_pending else None,
                blocks=[workload],
                settings=[Setting(path=pointer("spec", *path)) for need in needs for path in need.removals],
                place=created.session.admission_inputs.release.locate_field(
                    workload, (*template_path(workload.kind), "spec", *needs[0].path)
                ),
                next_step=f"If the pods can do without, {' and '.join(need.edit for need in needs)}. "
                f"Otherwise, run them on ordinary nodes, outside the {row.name} profile",
            )


def _fields_in_use(pod: AdmittedPod, manifest: TopLevel | None) -> Iterator[tuple[str, FieldPath]]:
    """Yield the name of each field that a platform may refuse, and its path in the pod's spec."""
    if pod.spec.host_network:
        yield "hostNetwork", ("hostNetwork",)
    else:
        yield from (("hostPort", path) for path in _host_port_paths(pod))
    template = pod_template(manifest) if isinstance(manifest, WORKLOAD_TYPES) else manifest
    if isinstance(spec := getattr(template, "spec", None), ManifestPodSpec):
        written = mapping_at(spec.written, "spec")
        for group in ("initContainers", "containers"):
            for index, container in enumerate(written.get(group) or ()):
                enabled = (field for field, value in mapping_at(container, "securityContext").items() if value is True)
                yield from ((field, (group, index, "securityContext", field)) for field in enabled)


def _host_port_paths(pod: AdmittedPod) -> Iterator[FieldPath]:
    for group, containers in (("initContainers", pod.spec.init_containers), ("containers", pod.spec.containers)):
        for index, container in enumerate(containers):
            for port_index, port in enumerate(container.ports):
                if port.host_port:
                    yield group, index, "ports", port_index, "hostPort"


def _storage_drivers(pod: AdmittedPod, objects: ObjectStore) -> Iterator[str]:
    for claim_name in pod.spec.claim_names:
        if (claim := objects.find(PersistentVolumeClaim, claim_name, pod.namespace)) is None:
            continue
        if (volume := objects.find(PersistentVolume, claim.spec.volume_name)) and volume.spec.csi:
            yield volume.spec.csi.driver
        elif storage_class := objects.find(StorageClass, claim.spec.storage_class_name or ""):
            yield storage_class.provisioner


@runs_on(CreatedPods)
def load_balancer_pods(created: CreatedPods) -> Iterator[Finding]:
    """Name the Service behind load balancer pods that find their host port taken."""
    cluster = created.session.cluster
    for row in HOST_PORT_BALANCERS:
        records_by_service: dict[WorkloadKey, list[PodRecord]] = {}
        for record in created.pods:
            if name := record.pod.labels.get(row.name_label):
                service = WorkloadKey("Service", record.pod.labels.get(row.namespace_label, ""), name)
                records_by_service.setdefault(service, []).append(record)
        for service, records in records_by_service.items():
            if any(cluster.pods.node[record.id] >= 0 for record in records):
                continue
            # One node with a free port is enough to serve the Service.
            nodes = (pinned_node(running_pod(record.pod, "")) for record in records)
            rows = [cluster.nodes.row_of[node] for node in nodes if node in cluster.nodes.row_of]
            if not rows:
                continue
            ports = records[0].pod_class.ports
            taken_ports = (port for port in ports if Rows(cluster).port_conflicts(port)[rows].all())
            if taken := sorted(f"{port[2]}/{port[1]}" for port in taken_ports):
                pod = records[0].pod
                daemon_set = root_owner(pod, cluster.objects)
                yield LOAD_BALANCER_PORT.finding(
                    f"LoadBalancer {title_of(service)} needs host port {listed(taken)}, which is taken on every node",
                    [service],
                    evidence=[f"{row.name} runs {title_of(daemon_set)} for it, whose pods stay pending."],
                    next_step=f"Choose another port in spec.ports of {title_of(service)}, or use type ClusterIP "
                    "and an Ingress",
                    place=created.session.admission_inputs.release.locate_field(service, ("spec", "ports")),
                    settings=[
                        setting_of(daemon_set, "spec", "template", "spec", "containers", index, "ports")
                        for index in range(len(pod.spec.containers))
                    ],
                    weight=Weight.NOTE if created.simulator is None or pod.metadata.creation_timestamp else None,
                )
