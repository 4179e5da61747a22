"""The custom resources that Kueue admits in its default configuration."""

from __future__ import annotations

from typing import Final

from kschedctl.products.fact import ProductFact


class QueueIntegration(ProductFact, frozen=True):
    """Kinds of one API group that Kueue manages.

    Attributes:
        group: The API group.
        kinds: The kinds.
        group_label: The pod label that numbers the groups of pods, if each is admitted separately.
    """

    group: str
    kinds: tuple[str, ...]
    group_label: str = ""


_DEFAULTS: Final = "kubernetes-sigs/kueue v0.17.8: config/components/manager/controller_manager_config.yaml"

QUEUE_INTEGRATIONS: Final = (
    QueueIntegration(
        "kubeflow.org", ("JAXJob", "MPIJob", "PaddleJob", "PyTorchJob", "TFJob", "XGBoostJob"), source=_DEFAULTS
    ),
    QueueIntegration("ray.io", ("RayCluster", "RayJob", "RayService"), source=_DEFAULTS),
    QueueIntegration("jobset.x-k8s.io", ("JobSet",), source=_DEFAULTS),
    QueueIntegration(
        "leaderworkerset.x-k8s.io",
        ("LeaderWorkerSet",),
        "leaderworkerset.sigs.k8s.io/group-index",
        source="kubernetes-sigs/kueue v0.17.8: pkg/controller/jobs/leaderworkerset/leaderworkerset_reconciler.go",
    ),
)


def queue_integration(api_version: str, kind: str) -> QueueIntegration | None:
    """Return how Kueue admits a kind of custom resource, if it does."""
    group = api_version.rpartition("/")[0]
    return next((row for row in QUEUE_INTEGRATIONS if row.group == group and kind in row.kinds), None)
