"""KubeRay: RayCluster, RayJob and RayService."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.templates import container, resource_name, template_at, with_labels, with_spec

_AUTOSCALER: Final = {side: {"cpu": "500m", "memory": "512Mi"} for side in ("requests", "limits")}
_WAIT_FOR_HEAD: Final = container(
    "wait-gcs-ready", {side: {"cpu": "200m", "memory": "256Mi"} for side in ("requests", "limits")}
)
"""The init container that DefaultWorkerPodTemplate adds."""
_SUBMITTER: Final = container(
    "ray-job-submitter", {"requests": {"cpu": "500m", "memory": "200Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}
)


def ray_cluster(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the head and the worker groups."""
    return _cluster_templates(resource, resource["spec"])


def ray_service(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the pods of the service's cluster."""
    return _cluster_templates(resource, resource["spec"]["rayClusterConfig"])


def ray_job(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the pods of the job's own cluster, if it has one, and its submitter."""
    spec = resource["spec"]
    submission_mode = spec["submissionMode"].text("K8sJobMode")
    if not spec["clusterSelector"].mapping():
        sidecars = [_SUBMITTER] if submission_mode == "SidecarMode" else []
        yield from _cluster_templates(resource, spec["rayClusterSpec"], sidecars)
    if submission_mode == "K8sJobMode" and spec["submitterPodTemplate"]:
        yield template_at(spec["submitterPodTemplate"], 1, "submitter")
    elif submission_mode == "K8sJobMode":
        yield EmbeddedTemplate({"spec": {"containers": [_SUBMITTER]}}, spec.path, 1, "submitter", is_synthesized=True)


def _cluster_templates(
    resource: CustomField, spec: CustomField, sidecars: Sequence[Mapping[str, Any]] = ()
) -> Iterator[EmbeddedTemplate]:
    def labels(node_type: str, group: str) -> dict[str, str]:
        values = {"is-ray-node": "yes", "cluster": resource_name(resource), "node-type": node_type, "group": group}
        return {f"ray.io/{key}": value for key, value in values.items()}

    if is_autoscaled := spec["enableInTreeAutoscaling"].flag():
        resources = spec["autoscalerOptions"]["resources"]
        sidecars = [*sidecars, container("autoscaler", resources.resources() if resources else _AUTOSCALER)]
    head_template = with_spec(template_at(spec["headGroupSpec"]["template"], 1, "head"), containers=list(sidecars))
    unmodeled = (
        *spec.paths_in_use("historyServerOptions"),
        *spec["gcsFaultToleranceOptions"].paths_in_use("storage"),
        *resource["metadata"]["labels"].paths_in_use("ray.io/scheduler-name", "ray.io/gang-scheduling-enabled"),
    )
    yield replace(with_labels(head_template, labels("head", "headgroup")), unmodeled=unmodeled, elastic=is_autoscaled)
    for index, group in enumerate(spec["workerGroupSpecs"].entries()):
        group_name = group["groupName"].text(str(index))
        worker_template = template_at(group["template"], _desired_replicas(group), f"{group_name}-worker")
        main = next(iter(group["template"]["spec"]["containers"].entries()), CustomField(None))
        wait_for_head = _WAIT_FOR_HEAD | main.pick("securityContext")
        # The container comes last, so the paths of suggested fixes still match the manifest.
        worker_template = replace(with_spec(worker_template, initContainers=[wait_for_head]), is_synthesized=False)
        yield with_labels(worker_template, labels("worker", group_name))


def _desired_replicas(group: CustomField) -> int:
    """Follow GetWorkerGroupDesiredReplicas."""
    replicas = group["replicas"].count(0)
    clamped_replicas = max(group["minReplicas"].count(0), min(replicas, group["maxReplicas"].count(replicas)))
    return 0 if group["suspend"].flag() else clamped_replicas * group["numOfHosts"].count()
