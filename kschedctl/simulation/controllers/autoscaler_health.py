"""Whether a node autoscaler that runs inside the cluster still has a pod."""

from __future__ import annotations

from kschedctl.autoscaling.results import AutoscalerName
from kschedctl.objects.apps import Deployment
from kschedctl.objects.karpenter import CONTROLLER_IMAGE, NodePool
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.store import Store
from kschedctl.workloads import workload_key


def outage_reason(api_state: ApiState, autoscaler: AutoscalerName) -> str:
    """Explain why an autoscaler cannot act, or return "". One whose Deployment is not in the input always can."""
    deployments = api_state.autoscaling.loaded.cached(
        (_autoscaler_deployments, autoscaler), lambda: _autoscaler_deployments(api_state.original, autoscaler)
    )
    if not deployments or any(_is_running(api_state, deployment) for deployment in deployments):
        return ""
    return f"its Deployment {deployments[0].namespace}/{deployments[0].name} has no running pod"


def _autoscaler_deployments(store: Store, autoscaler: AutoscalerName) -> list[Deployment]:
    deployments = store.all(Deployment)
    if autoscaler is AutoscalerName.CLUSTER_AUTOSCALER:
        # One that was loaded without replicas is simulated only if `--node-groups` asks for it.
        return [d for d in deployments if d.kschedctl_autoscaler is not None and d.spec.replicas != 0]
    if any(pool.spec.template.spec.node_class_ref.group == "eks.amazonaws.com" for pool in store.all(NodePool)):
        return []  # EKS Auto Mode runs its own Karpenter outside the cluster
    return [d for d in deployments if any(CONTROLLER_IMAGE in c.image for c in d.spec.template.spec.containers)]


def _is_running(api_state: ApiState, loaded_deployment: Deployment) -> bool:
    deployment = api_state.find(Deployment, loaded_deployment.name, loaded_deployment.namespace)
    if deployment is None or deployment.spec.replicas == 0:
        return False
    pods = api_state.descendant_pods(workload_key(deployment))  # a partial input may have none
    return not pods or any(pod.spec.node_name and not pod.is_terminating for pod in pods)
