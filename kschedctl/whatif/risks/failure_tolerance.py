"""Check that all replacement pods can be scheduled after nodes or zones fail."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import combinations
from math import comb, inf

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.phrases import plural
from kschedctl.observer import SILENT, Observer
from kschedctl.parallel import IN_PROCESS, Workers, parallel_map
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.framework.rejection_cause import Cause
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.nodes import UNREACHABLE_NO_EXECUTE, tolerates_forever
from kschedctl.simulation.scheduler.loop import ReportingOptions
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.tracked_pod import TrackedPod, pod_count
from kschedctl.whatif.beyond_help import is_pinned_to_lost
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.orders import Course, Question, describe_failure, describe_unscheduled, slack_of, tightest
from kschedctl.whatif.risks.disruption import Disruption, FailureUnit, failure_domains, pending_first
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.room import shortages_by_pod
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads.workload import WorkloadKey

_MAX_TRIALS = 20_000
_PROGRESS_INTERVAL = 16


class FatalFailure(Struct, frozen=True):
    """A failure that the cluster does not survive.

    Attributes:
        failed: The names of the failed nodes or zones.
        pending: The pods that end up without a node, including those that are preempted.
        skip_reason: Why the failure could not be simulated, if it could not.
        autoscaler_assumptions: What autoscalers assumed, which a worker process must pass back.
        nodes: The failed nodes.
        slack: How far the pods were from not fitting, if that was measured.
        course: What the trial shows about other orders, if the slack was measured and the failure survived.
        shortages: What the `pending` pods lack, by name, for those that a spare node would help.
    """

    failed: tuple[str, ...]
    pending: tuple[TrackedPod, ...]
    skip_reason: str = ""
    autoscaler_assumptions: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()
    slack: float = inf
    course: Course | None = None
    shortages: Mapping[str, Sequence[Cause]] = field(default_factory=dict)

    @property
    def zones(self) -> tuple[str, ...]:
        """The failed zones, if it is a zone failure."""
        return () if self.failed == self.nodes else self.failed

    def pins(self, pod: TrackedPod, store: ApiState) -> bool:
        """Return whether a pod is pinned to what has failed."""
        return is_pinned_to_lost(pod, self.nodes, store, self.zones)

    def disruption(self, fail_mode: FailMode) -> Disruption:
        """Return the disruption, to try it."""
        return Disruption(
            DisruptionKind.ZONE_LOSS if self.zones else DisruptionKind.NODE_LOSS, self.failed, fail_mode=fail_mode
        )


class FailureTolerance(Struct, frozen=True):
    """How many nodes or zones may fail at once, and how.

    Attributes:
        nodes: The number of nodes.
        zones: The number of zones.
        mode: What happens to the nodes that fail.
        is_mode_assumed: Whether the user left the mode open.
        accepted: How many pods a workload may lose in one kind of failure, because it already does so today.
        accepts_placeholders: Whether placeholder pods may stay pending, as they are meant to.
        except_pinned: Whether pods that are pinned to what is lost may stay pending.
        elsewhere: The workloads of other pools, whose pods do not count when nodes are lost.
        unreached: Nodes or zones whose loss is not tried, because a change cannot alter what it does.
    """

    nodes: int = 0
    zones: int = 0
    mode: FailMode = FailMode.GONE
    is_mode_assumed: bool = False
    accepted: Mapping[tuple[FailureUnit, WorkloadKey], int] = {}
    accepts_placeholders: bool = True
    except_pinned: bool = False
    elsewhere: frozenset[WorkloadKey] = frozenset()
    unreached: frozenset[str] = frozenset()

    @property
    def is_required(self) -> bool:
        """Whether any failure must be simulated."""
        return bool(self.nodes or self.zones)

    def fatal_failures(
        self,
        simulator: Simulator,
        observer: Observer = SILENT,
        workers: Workers = IN_PROCESS,
        on_survived: Callable[[FatalFailure], None] | None = None,
    ) -> Iterator[FatalFailure]:
        """Yield the zone failures that a settled cluster does not survive, or if there are none the node failures.

        `on_survived` receives the other failures, with their slack.

        Raises:
            UsageError: There are too many combinations to try.
        """
        simulator.api_state.commit_claims()  # once, not in every fork
        simulator.sync()
        has_fatal_failure = False
        for failure_unit, count in ((FailureUnit.ZONES, self.zones), (FailureUnit.NODES, self.nodes)):
            if count and not has_fatal_failure:
                for failure in self._simulate_failures(simulator, failure_unit, count, observer, workers, on_survived):
                    has_fatal_failure = True
                    yield failure

    def unaccepted(
        self, failure: FatalFailure, pods: tuple[TrackedPod, ...], store: ApiState | None = None
    ) -> tuple[TrackedPod, ...]:
        """Return those unscheduled pods of a failure whose workloads lose more than is `accepted`."""
        unit = FailureUnit.ZONES if failure.zones else FailureUnit.NODES
        if unit is FailureUnit.NODES:
            pods = tuple(pod for pod in pods if pod.workload not in self.elsewhere)
        if self.except_pinned and store is not None:
            pods = tuple(pod for pod in pods if not failure.pins(pod, store))
        if self.accepts_placeholders:
            pods = tuple(pod for pod in pods if not (pod.record and is_placeholder(pod.record.pod.spec)))
        lost = {key: pod_count(own) for key, own in group_pairs((pod.workload, pod) for pod in pods).items()}
        return tuple(pod for pod in pods if lost[pod.workload] > self.accepted.get((unit, pod.workload), -1))

    def fatal_again(self, failure: FatalFailure, simulator: Simulator) -> FatalFailure | None:
        """Repeat a failure that was found in another state of the cluster. Return it if it is fatal here too."""
        pending = self.unaccepted(
            failure, failure.disruption(self.mode).unscheduled_pods(simulator), simulator.api_state
        )
        return replace(failure, pending=pending) if pending else None

    def explain_failure(self, simulator: Simulator, failure: FatalFailure) -> FatalFailure:
        """Repeat a failure to record its pods' reasons, which the search skips for speed."""
        if failure.skip_reason or simulator.reporting.inspect is None:
            return failure
        pending_pods = failure.disruption(self.mode).unscheduled_pods(simulator, simulator.reporting.inspect)
        return replace(failure, pending=self.unaccepted(failure, pending_pods, simulator.api_state) or failure.pending)

    def tight_trials(self, survived: Iterable[FatalFailure]) -> tuple[Question, ...]:
        """Return the failures that were survived most narrowly, to repeat in other orders."""
        trials = []
        for failure in survived:
            title = f"the loss of {' and '.join(failure.failed)}"
            run = failure.disruption(self.mode).after_changes
            problem = partial(self._problem_after, failure)
            trials.append((failure.slack, Question(run, problem, title, failure.course, failed=failure.failed)))
        return tightest(trials)

    def _problem_after(self, failure: FatalFailure, result: SimulationResult) -> str:
        """Describe what a repeat of a failure does beyond what is `accepted`."""
        if not result.unscheduled:
            return describe_failure(result)
        pods = self.unaccepted(failure, tuple(result.unscheduled), result.api_state)
        return describe_unscheduled(pods) if pods else ""

    def fatal_only_if_unreachable(
        self, simulator: Simulator, *, is_survived: bool = False, workloads: Container[WorkloadKey] | None = None
    ) -> FatalFailure | None:
        """Return a failure that the cluster survives if the Node objects are deleted, but not if they stay.

        A failure is tried only if it displaces a kind of pod for which the modes can differ, and which no earlier
        trial has displaced. Pass `is_survived` if every failure is known to be survived with the Node objects deleted.
        With `workloads`, only those count, each by itself.
        """
        cluster = simulator.session.cluster
        label_counts = Counter(label for node in simulator.api_state.nodes for label in node.metadata.labels.items())
        for failure_unit, count in ((FailureUnit.ZONES, self.zones), (FailureUnit.NODES, self.nodes)):
            nodes_by_domain = failure_domains(simulator, failure_unit)
            tried = set[object]()
            for failed in combinations(sorted(nodes_by_domain), count) if count else ():
                if self.unreached.issuperset(failed):
                    continue
                nodes = tuple(node for domain in failed for node in nodes_by_domain[domain])
                rows = [cluster.nodes.row_of[node] for node in nodes]
                pods = (cluster.pods.records[pod_id] for row in rows for pod_id in cluster.usage.pods[row])
                lost_labels = Counter(
                    label for row in rows for label in cluster.nodes.objects[row].metadata.labels.items()
                )
                lost_domains = {label[0] for label, lost in lost_labels.items() if lost == label_counts[label]}
                sensitive = {
                    pod.pod_class.index
                    for pod in pods
                    if _may_depend_on_mode(simulator, pod, lost_domains)
                    if workloads is None or root_owner(pod.pod, cluster.objects) in workloads
                }
                if not sensitive or (failure_unit is FailureUnit.NODES and sensitive <= tried):
                    continue
                tried |= sensitive
                failure = FatalFailure(failed, (), nodes=nodes)
                with simulator.fork() as fork:
                    fork.reporting = ReportingOptions(simulator.reporting.inspect)
                    pending = pending_first(failure.disruption(FailMode.UNREACHABLE).simulate(fork).unscheduled)
                    pending = tuple(pod for pod in pending if workloads is None or pod.workload in workloads)
                    pending = self.unaccepted(failure, pending, fork.api_state)
                    fork.explain(pending[:1] if workloads is None else pending)
                if pending and not is_survived:
                    in_both = self.unaccepted(
                        failure, failure.disruption(FailMode.GONE).unscheduled_pods(simulator), simulator.api_state
                    )
                    if in_both and workloads is None:
                        return None  # the answer is no in any case
                    pending = tuple(pod for pod in pending if all(pod.workload != other.workload for other in in_both))
                if pending:
                    return replace(failure, pending=pending)
        return None

    def _simulate_failures(
        self,
        simulator: Simulator,
        failure_unit: FailureUnit,
        simultaneous_failures: int,
        observer: Observer,
        workers: Workers,
        on_survived: Callable[[FatalFailure], None] | None,
    ) -> Iterator[FatalFailure]:
        nodes_by_domain = failure_domains(simulator, failure_unit)
        if not (combination_count := comb(len(nodes_by_domain), simultaneous_failures)):
            lacks_zone_labels = failure_unit is FailureUnit.ZONES and not nodes_by_domain
            skip_reason = (
                f"no node has the label {ZONE_KEYS[0]}; label them with their real zones, "
                "or test the loss of nodes instead"
                if lacks_zone_labels
                else f"the cluster has only {len(nodes_by_domain)}"
            )
            loss_text = plural(simultaneous_failures, failure_unit.singular)
            yield FatalFailure((), (), f"cannot simulate the loss of {loss_text}: {skip_reason}")
            return
        if combination_count > _MAX_TRIALS:
            raise UsageError(
                (
                    f"too many failures to simulate: {combination_count} combinations of "
                    f"{simultaneous_failures} out of {len(nodes_by_domain)} {failure_unit}"
                ),
                hint=f"The limit is {_MAX_TRIALS}. Lower the number of simultaneous failures.",
            )
        if workers.forks and not simulator.session.is_self_contained:
            workers = Workers(workers.jobs or 1, folder=workers.folder)
        failures = list(combinations(sorted(nodes_by_domain), simultaneous_failures))
        failures = [failed for failed in failures if not self.unreached.issuperset(failed)]
        spare_nodes = SpareNodes(simulator, needs_slack=on_survived is not None)
        # Proofs share what they learn about each workload, so each process would repeat that work.
        for failed in () if workers.is_this_process else failures:
            spare_nodes.covers_failure(tuple(node for domain in failed for node in nodes_by_domain[domain]))
        shared_args = simulator, spare_nodes, nodes_by_domain, self.mode, failure_unit, on_survived is not None
        failure_results = parallel_map(_simulate_failure, shared_args, failures, workers)
        worker_failures = []
        for done_count, trial in enumerate(failure_results):
            failure = replace(trial, pending=self.unaccepted(trial, trial.pending, simulator.api_state))
            simulator.api_state.scale_up.add_assumptions(failure.autoscaler_assumptions)
            if done_count % _PROGRESS_INTERVAL == 0:
                observer.progress("failures", done_count, combination_count)
            if failure.pending and (workers.is_this_process or workers.forks):
                yield failure
            elif failure.pending:
                worker_failures.append(failure)
            elif on_survived is not None:
                on_survived(failure)
        yield from sorted(worker_failures, key=lambda failure: failure.failed)


def _may_depend_on_mode(simulator: Simulator, pod: PodRecord, lost_domains: Container[str]) -> bool:
    """Return whether a pod that stays terminating, or a node that stays, can keep this pod from being replaced.

    `lost_domains` are the label keys of which the failed nodes have a value that no other node has.
    """
    spec = pod.pod_class.spec
    controller = pod.pod_class.controller
    if controller is None or controller.kind in ("DaemonSet", "Node"):
        return False
    affinities = (spec.affinity.pod_affinity, spec.affinity.pod_anti_affinity) if spec.affinity else ()
    return bool(
        controller.kind != "ReplicaSet"
        or tolerates_forever(spec, UNREACHABLE_NO_EXECUTE)
        or spec.resource_claims
        or spec.pod_group
        or bool(spec.claim_names)
        or any(affinity and affinity.required for affinity in affinities)
        or any(
            constraint.when_unsatisfiable == "DoNotSchedule" and constraint.topology_key in lost_domains
            for constraint in spec.topology_spread_constraints
        )
        or simulator.session.autoscaling.enabled
    )


def _simulate_failure(
    shared_args: tuple[Simulator, SpareNodes, Mapping[str, Sequence[str]], FailMode, FailureUnit, bool],
    failed_domains: tuple[str, ...],
) -> FatalFailure:
    simulator, spare_nodes, nodes_by_domain, fail_mode, failure_unit, measures_slack = shared_args
    kind = DisruptionKind.ZONE_LOSS if failure_unit is FailureUnit.ZONES else DisruptionKind.NODE_LOSS
    nodes = tuple(node for domain_name in failed_domains for node in nodes_by_domain[domain_name])
    unscheduled_pods: tuple[TrackedPod, ...] = ()
    slack = inf
    course = None
    shortages = {}
    if not spare_nodes.covers_failure(nodes, fail_mode):
        loss = Disruption(kind, failed_domains, fail_mode=fail_mode)
        with loss.trial(simulator, measures_slack=measures_slack, without=spare_nodes.inert_pods) as result:
            unscheduled_pods = pending_first(result.unscheduled)
            shortages = shortages_by_pod(unscheduled_pods, result.session)
            if measures_slack and (result.succeeds or unscheduled_pods):  # the caller may accept those pods
                course = Course.of(result, passes=True)
        slack = slack_of(result.simulator)
    return FatalFailure(
        failed_domains,
        unscheduled_pods,
        autoscaler_assumptions=tuple(simulator.api_state.scale_up.unmodeled),
        nodes=nodes,
        slack=slack,
        course=course,
        shortages=shortages,
    )
