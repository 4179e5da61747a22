"""Propose a container's own limit, if a quota is too low only for the default that a LimitRange gives it."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.admission.refused_fields import containers_by_path
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.sources.question_steps import MAX_WORKLOADS
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import patch_changes
from kschedctl.diagnosis.causes.stages.default_limits import ExplicitLimit, containers_phrase, explicit_limit
from kschedctl.diagnosis.causes.stages.quota_demand import quota_demand
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.apps import DaemonSet, Deployment, StatefulSet
from kschedctl.objects.core import LimitRange
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import Operation, add_op, fitted_patch, pointer_tokens
from kschedctl.objects.pod import PodSpec
from kschedctl.simulation.pods.tracked_pod import pod_count
from kschedctl.simulation.store import Store
from kschedctl.whatif.template_proposals import in_template


def own_limit_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Yield a step for each of the first workloads that such a limit gets past the quota."""
    definitions = failures.definitions
    for simulation, result in failures.failing[:1]:
        state = result.api_state
        namespaces = {limit_range.namespace for limit_range in state.all(LimitRange)}
        refused = (pod for pod in result.unscheduled if pod.blocked_by_quota and pod.workload.namespace in namespaces)
        pods_by_workload = group_pairs((pod.workload, pod) for pod in refused if simulation.counts(pod))
        if not pods_by_workload:
            return
        existing = Store(state.objects_except(state.uncreated_pods))
        for key, pods in list(pods_by_workload.items())[:MAX_WORKLOADS]:
            workload = existing.ownership.workload(key)
            document = definitions.document(Reference(*key))
            if not (document and isinstance(workload, Deployment | StatefulSet | DaemonSet)):
                continue
            demand = quota_demand(workload, pods[0].pod, pod_count(pods), (), existing, result.session)
            if not (demand and (limit := explicit_limit(workload, demand, result.session))):
                continue
            spec = pod_template(workload).spec
            operations = fitted_patch(document, in_template(key, _operations(limit, spec)))
            containers = containers_phrase([container.name for container in limit.containers], spec)
            step = ChangeStep(
                FixKind.SETTING,
                f"Set a {limit.resource} limit of {limit.advised} on {containers}",
                changes=tuple(patch_changes(Reference(*key), operations, definitions)),
                places=(str(key),),
                risk=Risk.TRADE_OFF,
                consequence="Check that this covers its peak usage.",
                workloads=frozenset([key]),
            )
            yield (step,)


def _operations(limit: ExplicitLimit, spec: PodSpec) -> Iterator[Operation]:
    """Repeat a default request too, because an unset one would rise to the limit."""
    admitted = {container.name: container for container in limit.containers}
    for path, container in containers_by_path(spec).items():
        if container.name in admitted:
            resources = (*pointer_tokens(path), "resources")
            yield add_op(limit.advised, *resources, "limits", limit.resource)
            if limit.resource not in container.resources.requests:
                request = admitted[container.name].resources.requests.get(limit.resource, "0")
                yield add_op(request, *resources, "requests", limit.resource)
