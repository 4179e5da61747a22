"""The custom resources whose pods no row of a PodTemplates file can describe."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from msgspec import Struct

from kschedctl.sources.operators.cloudnative_pg import postgres_cluster
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.deployments import clone_set, rollout
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.gateway import gateway
from kschedctl.sources.operators.job_set import job_set
from kschedctl.sources.operators.knative import revision
from kschedctl.sources.operators.leader_worker_set import leader_worker_set
from kschedctl.sources.operators.ray import ray_cluster, ray_job, ray_service
from kschedctl.sources.operators.spark import SparkPods


class Operator(Struct, frozen=True):
    """Adapts a function of a custom resource to `TemplateSource`."""

    templates: Callable[[CustomField], Iterator[EmbeddedTemplate]]

    def pod_templates(self, raw_resource: Mapping[str, Any]) -> Iterator[EmbeddedTemplate]:
        """Return an object's pod templates."""
        return self.templates(CustomField(raw_resource))


OPERATORS: Final[Mapping[tuple[str, str], Operator | SparkPods]] = {
    ("apps.kruise.io", "CloneSet"): Operator(clone_set),
    ("argoproj.io", "Rollout"): Operator(rollout),
    ("gateway.networking.k8s.io", "Gateway"): Operator(gateway),
    ("jobset.x-k8s.io", "JobSet"): Operator(job_set),
    ("leaderworkerset.x-k8s.io", "LeaderWorkerSet"): Operator(leader_worker_set),
    ("postgresql.cnpg.io", "Cluster"): Operator(postgres_cluster),
    ("ray.io", "RayCluster"): Operator(ray_cluster),
    ("ray.io", "RayJob"): Operator(ray_job),
    ("ray.io", "RayService"): Operator(ray_service),
    ("serving.knative.dev", "Configuration"): Operator(revision),
    ("serving.knative.dev", "Service"): Operator(revision),
    ("sparkoperator.k8s.io", "ScheduledSparkApplication"): SparkPods(("spec", "template")),
    ("sparkoperator.k8s.io", "SparkApplication"): SparkPods(),
}
