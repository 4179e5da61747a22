"""One scheduling cycle, which turns a pod and a cluster into a decision (upstream `schedulePod`)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from msgspec import structs

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.evaluation import Evaluation, evaluate_filters
from kschedctl.control_plane.scheduler.cycle.failure_cache import FailureCache
from kschedctl.control_plane.scheduler.cycle.node_selection import finish_cycle
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions
from kschedctl.control_plane.scheduler.cycle.policy import SchedulingPolicy
from kschedctl.control_plane.scheduler.cycle.post_filter import RUN_POST_FILTER, PostFilterMode
from kschedctl.control_plane.scheduler.cycle.unknown_nodes import fail_if_unknown_node
from kschedctl.control_plane.scheduler.extenders.chain import Extenders
from kschedctl.control_plane.scheduler.extenders.transport import Transport
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.fit_error import ERR_NO_NODES_AVAILABLE
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cycle.evaluation_cache import EvaluationCache
    from kschedctl.control_plane.scheduler.cycle.ordinary_pods import OrdinaryPods


class Scheduler:
    """Makes scheduling decisions with the profiles of one configuration.

    Args:
        configuration: Profiles, plugin arguments, version, feature gates and plugins.
        options: Tie-breaking, sampling and other simulation options.
        transport: Sends extender requests. If None, extenders are not called.
    """

    def __init__(
        self,
        configuration: SchedulerConfiguration,
        options: SchedulingOptions | None = None,
        transport: Transport | None = None,
    ) -> None:
        self.configuration = configuration
        self.options = options or SchedulingOptions()
        self.transport = transport
        self.extenders = Extenders(configuration.extenders, transport)
        self._policy = SchedulingPolicy(configuration, self.options, self.extenders)
        self._cached_cluster: ClusterState | None = None
        self._evaluation_cache: EvaluationCache | None = None
        self._failure_cache = FailureCache()
        self._ordinary_pods: dict[Framework, OrdinaryPods | None] = {}
        self._frameworks = {
            profile.scheduler_name: Framework(
                profile, configuration.registry, configuration.version, configuration.gates
            )
            for profile in configuration.profiles
        }

    def __reduce__(self) -> tuple[type[Scheduler], tuple[object, ...]]:
        """Pickle only the constructor arguments. Caches are rebuilt on demand."""
        return type(self), (self.configuration, self.options, self.transport)

    def framework(self, scheduler_name: str) -> Framework | None:
        """Return the profile for a `schedulerName`, if there is one."""
        return self._frameworks.get(scheduler_name)

    @property
    def frameworks(self) -> Mapping[str, Framework]:
        """The framework of each profile, by scheduler name."""
        return self._frameworks

    def queue_order(self, pod: PodRecord, cluster: ClusterState) -> tuple[Any, ...]:
        """Return the pod's queue sort key, smallest first. All profiles share one QueueSort plugin."""
        framework = next(iter(self._frameworks.values()))
        (plugin,) = framework.plugins_at(ExtensionPoint.QUEUE_SORT)
        return plugin.queue_order(pod, cluster)

    def decide(
        self,
        pod: PodRecord,
        cluster: ClusterState,
        *,
        nominated: str | None = None,
        queued: bool = False,
        hint: str | None = None,
        scope: Ints | None = None,
        post_filter: PostFilterMode = RUN_POST_FILTER,
    ) -> Decision:
        """Return kube-scheduler's decision for the pod. Only the cluster's search start index changes.

        Args:
            pod: A pending pod in the cluster's pod table.
            cluster: The cluster to schedule in.
            nominated: The node nominated by an earlier preemption, or None to look it up in the cluster.
            queued: Skip PreEnqueue because the pod passed it when it entered the queue.
            hint: The node to try first if none is nominated. Any string, even an empty one, makes the
                decision keep all scores. None means that the caller does not need them.
            scope: int64 (n,), the only rows to consider, in snapshot order, or None for all.
            post_filter: How to run PostFilter if no node is feasible.
        """
        framework = self._frameworks.get(pod.pod.spec.scheduler_name)
        if framework is None:
            outcome_message = f"no profile handles schedulerName {pod.pod.spec.scheduler_name}"
            return Decision(pod, cluster, Outcome.NO_PROFILE, outcome_message)
        if not queued and (gate_message := framework.pre_enqueue(pod, cluster)) is not None:
            return Decision(pod, cluster, Outcome.GATED, gate_message, framework)
        if pod.pod.is_terminating:
            outcome_message = f"skip schedule deleting pod: {pod.full_name}"
            return Decision(pod, cluster, Outcome.TERMINATING, outcome_message, framework)
        if not (cluster.present.count if scope is None else len(scope)):
            return Decision(pod, cluster, Outcome.UNSCHEDULABLE, framework=framework, event=ERR_NO_NODES_AVAILABLE)
        if pod.pod.node_name and framework.is_resize(pod):
            policy = structs.replace(self._policy, extenders=Extenders((), None))
            evaluation = evaluate_filters(framework, pod, cluster, None, run_all=self._runs_all_filters)
            return finish_cycle(policy, framework, pod, cluster, evaluation, post_filter=post_filter)
        nominated_node = cluster.node_to_try_first(pod) if nominated is None else nominated
        first_node = nominated_node or hint
        has_extenders = bool(self.extenders.interested_clients(pod.pod))
        if first_node or hint is not None or scope is not None or has_extenders or not self.options.reuse:
            row = cluster.row_of(first_node or "")
            evaluation = evaluate_filters(framework, pod, cluster, row, run_all=self._runs_all_filters, scope=scope)
            if hint and not nominated_node:
                evaluation = structs.replace(evaluation, is_batch_hint=True)
            return finish_cycle(self._policy, framework, pod, cluster, evaluation, post_filter=post_filter)
        return self._schedule_with_caches(framework, pod, cluster, post_filter)

    def _schedule_with_caches(
        self, framework: Framework, pod: PodRecord, cluster: ClusterState, post_filter: PostFilterMode
    ) -> Decision:
        """Decide for a pod without a nomination, reusing results from equivalent pods if possible."""
        self._cache_for(cluster)
        is_cacheable = post_filter is RUN_POST_FILTER
        failure = self._failure_cache.find_by_class(framework, pod, cluster) if is_cacheable else None
        if failure is not None and failure.evaluation is not None:
            return finish_cycle(self._policy, framework, pod, cluster, failure.evaluation, failure)
        equivalent_failure: Decision | None = None
        evaluation: Evaluation | PreFilterPhase | None = None
        if (ordinary := self._ordinary(framework, cluster)) and (fit := ordinary.fit(pod)):
            if decision := ordinary.select(pod, fit):
                return decision
        elif not (self._runs_all_filters or self.options.score_single):
            if is_daemon_set_pod(pod.pod):
                shortcut = ordinary.evaluate if ordinary else None
                evaluation = self._evaluations.evaluate_pinned(framework, pod, cluster, shortcut)
            else:
                evaluation = self._evaluations.lookup(framework, pod, cluster)
        if not isinstance(evaluation, Evaluation):
            pre_filter_phase = evaluation or framework.run_pre_filter_plugins(pod, cluster)
            if is_cacheable:
                equivalent_failure = self._failure_cache.find_by_filter_state(
                    framework, pod, pre_filter_phase, cluster
                )
            evaluation = None if equivalent_failure is None else equivalent_failure.evaluation
            if evaluation is None:
                evaluation = evaluate_filters(
                    framework, pod, cluster, None, run_all=self._runs_all_filters, pre_filter_phase=pre_filter_phase
                )
        decision = finish_cycle(self._policy, framework, pod, cluster, evaluation, equivalent_failure, post_filter)
        if is_cacheable:
            self._failure_cache.store(framework, decision)
        return decision

    def _cache_for(self, cluster: ClusterState) -> None:
        if self._cached_cluster is not cluster:
            self._cached_cluster = cluster
            self.free_caches()

    def free_caches(self) -> None:
        """Drop the results of earlier decisions."""
        self._evaluation_cache = None
        self._failure_cache = FailureCache()
        self._ordinary_pods = {}

    def filter_if_ordinary(self, pod: PodRecord, cluster: ClusterState) -> Evaluation | None:
        """See `OrdinaryPods.evaluate`. One of the profiles must handle the pod."""
        self._cache_for(cluster)
        ordinary = self._ordinary(self._frameworks[pod.pod.spec.scheduler_name], cluster)
        return ordinary.evaluate(pod) if ordinary else None

    def is_known_unschedulable(self, pod: PodRecord, cluster: ClusterState) -> bool:
        """Return whether cached results show that a queued pod fits on no node and has no pod to preempt."""
        if self._cached_cluster is not cluster or pod.pod.spec.pod_group or cluster.node_to_try_first(pod):
            return False
        if cluster.pods.classes.has_priority_below(pod.priority):
            return False
        framework = self._frameworks[pod.pod.spec.scheduler_name]
        if not cluster.nodes.count:
            return True
        if framework.preempts_pod_groups:
            return False
        if evaluation := self.filter_if_ordinary(pod, cluster):
            return not evaluation.feasible_mask.any()
        return self._evaluations.fits_nowhere(framework, pod, cluster)

    def _ordinary(self, framework: Framework, cluster: ClusterState) -> OrdinaryPods | None:
        """Return the shortcut for ordinary pods, unless the options or the profile rule it out."""
        if framework not in self._ordinary_pods:
            self._ordinary_pods[framework] = None
            options = self.options
            if not (options.every_failure or options.score_single or options.sampling is Sampling.UPSTREAM):
                from kschedctl.control_plane.scheduler.cycle.ordinary_pods import (
                    OrdinaryPods,  # `explain` does not need it
                )
                from kschedctl.control_plane.scheduler.cycle.ordinary_rules import is_modeled_profile

                if is_modeled_profile(framework) and not self.extenders.is_enabled:
                    self._ordinary_pods[framework] = OrdinaryPods(self._policy, framework, cluster, self._evaluations)
        return self._ordinary_pods[framework]

    def schedule_group_member(
        self,
        pod: PodRecord,
        cluster: ClusterState,
        *,
        scope: Ints | None = None,
        post_filter: PostFilterMode = RUN_POST_FILTER,
        ranks: Ints | None = None,
    ) -> Decision:
        """Decide for one member within a pod group's cycle, skipping PreEnqueue.

        Args:
            pod: A pending pod that one of the profiles handles.
            cluster: The cluster, including the members placed so far.
            scope: int64 (n,), the only rows to consider, in snapshot order, or None for all.
            post_filter: How to run PostFilter if no node is feasible.
            ranks: int64 (N,). If given, only the feasible nodes of the lowest rank are scored.
        """
        framework = self._frameworks[pod.pod.spec.scheduler_name]
        if not (cluster.present.count if scope is None else len(scope)):
            return Decision(pod, cluster, Outcome.UNSCHEDULABLE, framework=framework, event=ERR_NO_NODES_AVAILABLE)
        nominated = cluster.row_of(cluster.node_to_try_first(pod))
        evaluation = evaluate_filters(framework, pod, cluster, nominated, run_all=self._runs_all_filters, scope=scope)
        decision = finish_cycle(
            self._policy, framework, pod, cluster, evaluation, post_filter=post_filter, ranks=ranks
        )
        return fail_if_unknown_node(decision)

    @property
    def _evaluations(self) -> EvaluationCache:
        if self._evaluation_cache is None:
            from kschedctl.control_plane.scheduler.cycle.evaluation_cache import (
                EvaluationCache,  # `explain` does not need it
            )

            self._evaluation_cache = EvaluationCache()
        return self._evaluation_cache

    @property
    def _runs_all_filters(self) -> bool:
        return self.options.every_failure


def with_every_failure(decision: Decision) -> Decision:
    """Return the decision with every filter's result on every node, for use in reports.

    Raises:
        StaleDecisionError: The cluster has changed since the decision.
    """
    decision.raise_if_stale()
    if (evaluation := decision.evaluation) is None or decision.framework is None:
        return decision
    is_plain = evaluation.scope is None and decision.group is None and not evaluation.is_batch_hint
    if is_plain and evaluation.filters is not None and evaluation.filters.has_every_failure:
        return decision
    pod = decision.pod
    cluster = decision.cluster
    nominated = evaluation.nominated
    evaluation = evaluate_filters(decision.framework, pod, cluster, nominated, run_all=True)
    return decision.updated(evaluation=evaluation)
