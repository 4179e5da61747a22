"""Whether a node autoscaler that runs inside the cluster still has a pod."""

from __future__ import annotations

from kschedctl.autoscaling.results import AutoscalerName
from kschedctl.objects.apps import Deployment
from kschedctl.objects.karpenter import CONTROLLER_IMAGE, NodePool
from kschedctl.simulation.store import Store
from kschedctl.simulation.world import World
from kschedctl.workloads import key_of


def outage_reason(world: World, autoscaler: AutoscalerName) -> str:
    """Explain why an autoscaler cannot act, or return "". One whose Deployment is not in the input always can."""
    deployments = world.autoscaling.loaded.cached(
        (_deployments, autoscaler), lambda: _deployments(world.original, autoscaler)
    )
    if not deployments or any(_is_running(world, deployment) for deployment in deployments):
        return ""
    return f"its Deployment {deployments[0].namespace}/{deployments[0].name} has no running pod"


def _deployments(store: Store, autoscaler: AutoscalerName) -> list[Deployment]:
    deployments = store.all(Deployment)
    if autoscaler is AutoscalerName.CLUSTER_AUTOSCALER:
        # One that was loaded without replicas is simulated only if `--node-groups` asks for it.
        return [d for d in deployments if d.kschedctl_autoscaler is not None and d.spec.replicas != 0]
    if any(
        pool.spec.template.spec.node_class_ref.group == "eks.amazonaws.com" for pool in store.all(NodePool)
    ):
        return []  # EKS Auto Mode runs its own Karpenter outside the cluster
    return [
        d for d in deployments if any(CONTROLLER_IMAGE in c.image for c in d.spec.template.spec.containers)
    ]


def _is_running(world: World, loaded: Deployment) -> bool:
    deployment = world.find(Deployment, loaded.name, loaded.namespace)
    if deployment is None or deployment.spec.replicas == 0:
        return False
    pods = world.pods_under(key_of(deployment))  # a partial input may have none
    return not pods or any(pod.spec.node_name and not pod.is_terminating for pod in pods)
