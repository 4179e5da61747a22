"""One scheduling cycle, which turns a pod and a cluster into a decision (upstream `schedulePod`)."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import numpy as np
import numpy.typing as npt
from msgspec import structs

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.extenders.call import Transport
from kschedctl.extenders.chain import Extenders
from kschedctl.framework.configuration import SchedulerConfiguration
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.fit_error import NO_NODES
from kschedctl.framework.runtime import Framework, PreFilterPhase
from kschedctl.scheduling.conclusion import conclude
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.scheduling.evaluation import Evaluation, evaluate
from kschedctl.scheduling.known_failures import KnownFailures
from kschedctl.scheduling.made_up import unless_made_up
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.scheduling.policy import SchedulingPolicy
from kschedctl.scheduling.post_filter import ASK_ALL, PostFilterRule

if TYPE_CHECKING:
    from kschedctl.scheduling.class_cache import ClassCache

Ints = npt.NDArray[np.int64]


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
        self._known_of: ClusterState | None = None
        self._class_cache: ClassCache | None = None
        self._failures = KnownFailures()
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
        (plugin,) = framework.at(ExtensionPoint.QUEUE_SORT)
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
        post_filter: PostFilterRule = ASK_ALL,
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
            text = f"no profile handles schedulerName {pod.pod.spec.scheduler_name}"
            return Decision(pod, cluster, Outcome.NO_PROFILE, text)
        if not queued and (gate := framework.pre_enqueue(pod, cluster)) is not None:
            return Decision(pod, cluster, Outcome.GATED, gate, framework)
        if pod.pod.is_terminating:
            text = f"skip schedule deleting pod: {pod.full_name}"
            return Decision(pod, cluster, Outcome.TERMINATING, text, framework)
        if not (cluster.present.count if scope is None else len(scope)):
            return Decision(pod, cluster, Outcome.UNSCHEDULABLE, framework=framework, event=NO_NODES)
        if pod.pod.node_name and framework.is_resize(pod):
            policy = structs.replace(self._policy, extenders=Extenders((), None))
            evaluation = evaluate(framework, pod, cluster, None, every=self._every)
            return conclude(policy, framework, pod, cluster, evaluation, post_filter=post_filter)
        wanted = cluster.node_to_try_first(pod) if nominated is None else nominated
        first = wanted or hint
        extended = bool(self.extenders.interested(pod.pod))
        if first or hint is not None or scope is not None or extended or not self.options.reuse:
            row = cluster.row_of(first or "")
            evaluation = evaluate(framework, pod, cluster, row, every=self._every, scope=scope)
            if hint and not wanted:
                evaluation = structs.replace(evaluation, hinted=True)
            return conclude(self._policy, framework, pod, cluster, evaluation, post_filter=post_filter)
        return self._reusing(framework, pod, cluster, post_filter)

    def _reusing(
        self, framework: Framework, pod: PodRecord, cluster: ClusterState, post_filter: PostFilterRule
    ) -> Decision:
        """Decide for a pod without a nomination, reusing results from equivalent pods if possible."""
        if self._known_of is not cluster:
            self._known_of, self._class_cache, self._failures = cluster, None, KnownFailures()
        asks_all = post_filter is ASK_ALL
        known = self._failures.find(framework, pod, cluster) if asks_all else None
        if known is not None and known.evaluation is not None:
            return conclude(self._policy, framework, pod, cluster, known.evaluation, known)
        alike: Decision | None = None
        needs_all_results = self._every or self.options.score_single
        evaluation = None if needs_all_results else self._classes.lookup(framework, pod, cluster)
        if not isinstance(evaluation, Evaluation):
            phase = evaluation or framework.run_pre_filter(pod, cluster)
            alike = self._failures.find_alike(framework, pod, phase, cluster) if asks_all else None
            evaluation = None if alike is None else alike.evaluation
            if evaluation is None:
                evaluation = evaluate(framework, pod, cluster, None, every=self._every, phase=phase)
        decision = conclude(self._policy, framework, pod, cluster, evaluation, alike, post_filter)
        if asks_all:
            self._failures.keep(framework, decision)
        return decision

    def cannot_succeed(self, pod: PodRecord, cluster: ClusterState) -> bool:
        """Return whether cached results show that a queued pod fits on no node and has no pod to preempt."""
        if self._known_of is not cluster or pod.pod.spec.pod_group or cluster.node_to_try_first(pod):
            return False
        if cluster.pods.classes.has_priority_below(pod.priority):
            return False
        framework = self._frameworks[pod.pod.spec.scheduler_name]
        return not framework.takes_groups and isinstance(
            self._classes.lookup(framework, pod, cluster), PreFilterPhase
        )

    def attempt(
        self,
        pod: PodRecord,
        cluster: ClusterState,
        *,
        scope: Ints | None = None,
        post_filter: PostFilterRule = ASK_ALL,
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
            return Decision(pod, cluster, Outcome.UNSCHEDULABLE, framework=framework, event=NO_NODES)
        nominated = cluster.row_of(cluster.node_to_try_first(pod))
        evaluation = evaluate(framework, pod, cluster, nominated, every=self._every, scope=scope)
        return unless_made_up(
            conclude(self._policy, framework, pod, cluster, evaluation, post_filter=post_filter, ranks=ranks)
        )

    @property
    def _classes(self) -> ClassCache:
        if self._class_cache is None:
            from kschedctl.scheduling.class_cache import ClassCache  # `explain` does not need it

            self._class_cache = ClassCache()
        return self._class_cache

    @property
    def _every(self) -> bool:
        return self.options.every_failure


def with_every_failure(decision: Decision) -> Decision:
    """Return the decision with every filter's result on every node, for use in reports.

    Raises:
        StaleDecisionError: The cluster has changed since the decision.
    """
    decision.check_readable()
    if decision.evaluation is None or decision.framework is None:
        return decision
    pod, cluster, nominated = decision.pod, decision.cluster, decision.evaluation.nominated
    evaluation = evaluate(decision.framework, pod, cluster, nominated, every=True)
    return decision.with_(evaluation=evaluation)
