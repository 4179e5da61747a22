"""Check the cluster after a pool's replacement for what the move alone does not show, as for a plan to shrink it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace as replace_change
from functools import cached_property, partial
from itertools import chain, compress, takewhile

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.instance_types.estimates import Bound
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads import Workload, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.controllers import is_static_pod
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.control_plane.workloads.uneven_labels import required_labels, selected_label_keys
from kschedctl.control_plane.workloads.workload import is_scaled_to_zero, pod_template
from kschedctl.errors import UsageError
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, StatefulSet
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.text.phrases import format_names
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.modes import ReplicaMode
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.pool_move import PoolMove
from kschedctl.simulation.volumes.attachments import local_volumes_by_node
from kschedctl.simulation.workloads.replicas import scale
from kschedctl.whatif.beyond_help import is_pinned_to_lost
from kschedctl.whatif.changes.changes import DrainNodes, FailDomain, RemoveNode
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.node_planning.estimated_risk import EstimatedRisk
from kschedctl.whatif.node_planning.plan_orders import PlanOrders
from kschedctl.whatif.node_planning.swaps import runs_same_pods
from kschedctl.whatif.node_planning.unremovable_nodes import local_data_reasons
from kschedctl.whatif.orders import Attempt, Question, attempts, describe_unscheduled
from kschedctl.whatif.risks.new_risks import BrokenRestart, RestartCheck
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate


class PoolProblem(Struct, frozen=True):
    """Why a replacement fails: `pods` without a node, also after the loss of `failed`, or a `restart`.

    `drain_finding` is the id of what refuses a drain, and `scarce` has the resources that the pool lacks. A problem
    that only the packing model has found has an `estimate`.
    """

    text: str
    pods: Sequence[TrackedPod] = ()
    restart: BrokenRestart | None = None
    failed: tuple[str, ...] = ()
    drain_finding: str = ""
    scarce: tuple[str, ...] = ()
    estimate: EstimatedRisk | None = None


class ReplacementCheck:
    """The trials for a simulation that replaces pools. Each runs when its result is first read.

    Args:
        session: The cluster before all changes.
        options: The scheduler options.
        spec: What to simulate. Pods that were already pending do not count.
        before: The cluster with all changes except the replacements, if it is known.

    Attributes:
        observer: Receives the progress of the verification. Set it before any trial is read.
    """

    observer: Observer = SILENT

    def __init__(
        self,
        session: Session,
        options: SchedulingOptions,
        spec: SimulationSpec,
        before: Simulator | None = None,
    ) -> None:
        self._session = session
        self._options = replace(options, every_failure=False, score_single=False, reuse=True, timings=None)
        self._problem_by_seed: dict[int, PoolProblem | None] = {}
        self._at_bound: dict[Bound, ReplacementCheck] = {}
        self.spec = replace(spec, record_events=False, measures_slack=False)
        if before is not None:
            self.before = before

    @classmethod
    def of(cls, result: SimulationResult) -> ReplacementCheck:
        """Return the check for a command's result."""
        return cls(result.base_session, result.session.scheduler.options, result.spec)

    @cached_property
    def result(self) -> SimulationResult:
        """The simulation in the order of the input."""
        return simulate(self._session, self._options, self.spec)

    @cached_property
    def before(self) -> Simulator:
        """The cluster with all changes except the replacements."""
        changes = [change for change in self.spec.changes if not isinstance(change, ReplacePool)]
        try:
            return simulate(self._session, self._options, replace(self.spec, changes=changes)).simulator
        except UsageError:  # a later change names a new node
            changes = list(takewhile(lambda change: not isinstance(change, ReplacePool), self.spec.changes))
            return simulate(self._session, self._options, replace(self.spec, changes=changes)).simulator

    @cached_property
    def is_estimated(self) -> bool:
        """Whether the size of some new nodes is an estimate."""
        return any(move.estimates and move.added for move in self.result.api_state.pool_moves)

    def before_outages(self) -> ReplacementCheck:
        """Return the check without the node failures and drains after the last move. The pool is not their cause."""
        changes = self.spec.changes
        end = 1 + max(index for index, change in enumerate(changes) if isinstance(change, ReplacePool))
        later = [change for change in changes[end:] if not isinstance(change, DrainNodes | FailDomain | RemoveNode)]
        if end + len(later) == len(changes):
            return self
        spec = replace(self.spec, changes=[*changes[:end], *later])
        return ReplacementCheck(self._session, self._options, spec)

    def at(self, bound: Bound) -> ReplacementCheck:
        """Return the check with all estimates at one end of their range."""
        if not self.is_estimated:
            return self
        if bound not in self._at_bound:
            changes = [
                replace_change(change, bound=bound) if isinstance(change, ReplacePool) else change
                for change in self.spec.changes
            ]
            spec = replace(self.spec, changes=changes)
            self._at_bound[bound] = ReplacementCheck(self._session, self._options, spec, self.before)
            self._at_bound[bound].observer = self.observer
        return self._at_bound[bound]

    @cached_property
    def move_problem(self) -> PoolProblem | None:
        """What the move itself leaves undone."""
        return unfinished_move(self.result)

    @cached_property
    def problem(self) -> PoolProblem | None:
        """What fails in the order of the input, during the move or later."""
        return self.move_problem or self.later_problem(self.result.simulator, self.spec.order)

    @cached_property
    def is_beyond_help(self) -> bool:
        """Whether the move deletes every node and strands only pinned pods, which no other count would change."""
        api_state = self.result.api_state
        if not (self.move_problem and self.move_problem.pods) or any(move.kept for move in api_state.pool_moves):
            return False
        return all(is_pinned_to_lost(pod, self._removed_names, api_state) for pod in self.move_problem.pods)

    @property
    def fits_only_if_larger(self) -> bool:
        """Whether the move fails, but not at the high end of the estimates."""
        return self.move_problem is not None and self.at("high").move_problem is None

    @cached_property
    def problem_in_any_order(self) -> PoolProblem | None:
        """The first problem in any order of events."""
        return self.problem or next(filter(None, map(self.problem_in, self.orders.all)), None)

    @cached_property
    def fails_in_every_order(self) -> bool:
        """Whether no order of events is free of problems."""
        return self.problem is not None and all(map(self.problem_in, self.orders.all))

    @cached_property
    def orders(self) -> PlanOrders:
        """The further orders of events, and what is tried in each. A real move shifts the gaps that a pod needs."""
        options = self._options if self._affected_nodes else replace(self._options, orders=1)
        return PlanOrders(self.result, sorted(self._removed_names), options, self._restarts, self.observer)

    def record_all_passed(self) -> None:
        """Take note that no order has a problem, which other processes may have found."""
        self._problem_by_seed = dict.fromkeys(order.seed for order in self.orders.all)

    def has_passed(self, order: EventOrder) -> bool:
        """Return whether an order is known to have no problem."""
        return order.seed in self._problem_by_seed and self._problem_by_seed[order.seed] is None

    def move_in(self, order: EventOrder) -> Attempt:
        """Simulate the move in another order."""
        return next(attempts(Question(), self._session, self._options, self.spec, [order]))

    def problem_in(self, order: EventOrder, attempt: Attempt | None = None) -> PoolProblem | None:
        """Return what fails in another order. Pass the result of `move_in` if it is known."""
        if order.seed not in self._problem_by_seed:
            holds = attempt is None and self.orders.holds_in_arrays(order, partial(self.later_problem, order=order))
            self._problem_by_seed[order.seed] = None if holds else self._problem_of(attempt or self.move_in(order))
        return self._problem_by_seed[order.seed]

    def _problem_of(self, attempt: Attempt) -> PoolProblem | None:
        if attempt.result is None:
            return PoolProblem(attempt.problem)
        if problem := unfinished_move(attempt.result):
            return problem
        return self.later_problem(attempt.result.simulator, attempt.order)

    def later_problem(self, moved: Simulator, order: EventOrder) -> PoolProblem | None:
        """Return a restart that fails after the move of one order."""
        with moved.fork() as fork:
            for move in self._moves_without_autoscaler:
                labels = move.members[0].metadata.labels.items()
                fork.api_state.fail_domains((key, value) for key, value in labels if value == move.pool)
            self.orders.let_time_pass(fork, order)
            restart = self.orders.broken_restart(fork, order)
        return None if restart is None else PoolProblem(restart.text, restart=restart)

    @cached_property
    def _moves_without_autoscaler(self) -> list[PoolMove]:
        """An autoscaler copies the old nodes. They stand for the new type only if that runs the same pods."""
        api_state = self.result.api_state
        workloads = filter(None, map(api_state.ownership.workload, self._restarts.workloads))
        specs = [pod_template(workload).spec for workload in workloads if not isinstance(workload, DaemonSet)]
        return [
            move for move in api_state.pool_moves if move.changes_type and not runs_same_pods(move, specs, api_state)
        ]

    @cached_property
    def _affected_nodes(self) -> list[Node]:
        """The nodes that are deleted, and those that take their pods."""
        api_state = self.result.api_state
        targets = sorted({task.node for task in self.result.tasks if task.running_on and task.node})
        removed = [node for move in api_state.pool_moves for node in move.removed]
        return [*removed, *filter(None, (api_state.find(Node, name) for name in targets))]

    @cached_property
    def _restarts(self) -> RestartCheck:
        return RestartCheck(self.before, self._affected_nodes)

    @cached_property
    def _removed_names(self) -> set[str]:
        return {node.name for move in self.result.api_state.pool_moves for node in move.removed}

    @cached_property
    def lost_volumes(self) -> list[str]:
        """The bound local volumes on deleted nodes that no pod uses now."""
        volumes_by_node = local_volumes_by_node(self.before.api_state)
        return sorted(volume for node in self._removed_names for volume in volumes_by_node.get(node, ()))

    @cached_property
    def lost_host_data(self) -> list[WorkloadKey]:
        """The workloads that may have hostPath data on deleted nodes."""
        before = self.before.api_state
        names = {name for _, reason in local_data_reasons(before) for name in reason.pods}
        pods = before.pods_on(sorted(self._removed_names), finished=True)
        hosts = {node.name for node in before.nodes if not CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)}
        # The move of the control plane has its own finding.
        pods = [pod for pod in pods if not (is_static_pod(pod) and pod.spec.node_name in hosts)]
        return sorted({before.workload_of(pod) for pod in pods if pod.full_name in names})

    @cached_property
    def drain_problem(self) -> PoolProblem | None:
        """What keeps an old node whatever replaces it, unless the user accepts that finding."""
        moves = self.result.api_state.pool_moves
        pdbs = [refusal.pdbs[0].name for move in moves for refusal in move.refused if refusal.status]
        bare = [pod.full_name for move in moves for pod in move.bare_pods]
        text_by_finding = {
            "drain-blocked-by-pdb": pdbs and f"PDB {pdbs[0]} keeps a node",
            "drain-needs-flag": bare and f"no controller would recreate pod {format_names(bare, 1)} after a drain",
            "tied-to-deleted-node": self.lost_volumes and f"local volume {self.lost_volumes[0]} keeps a node",
        }
        for check_id, text in text_by_finding.items():
            if text and check_id not in self._session.admission_inputs.accepted:
                return PoolProblem(str(text), drain_finding=check_id)
        return None

    @cached_property
    def doubt(self) -> PoolProblem | None:
        """What may suffer although nothing fails."""
        if self.lost_host_data and "host-path-data" not in self._session.admission_inputs.accepted:
            return PoolProblem(f"{self.lost_host_data[0].name} loses hostPath data")
        labels = [*self.on_assumed_labels, *self.on_kubectl_labels]
        if labels and "upgrade-loses-labels" not in self._session.admission_inputs.accepted:
            return PoolProblem(f"needs the label {min(labels)}")
        return PoolProblem(f"{self.stranded_at_zero[0].name} cannot scale up") if self.stranded_at_zero else None

    @cached_property
    def on_assumed_labels(self) -> dict[str, list[WorkloadKey]]:
        """By label key, the workloads that select the new nodes by a value that is only assumed."""
        api_state = self.result.api_state
        workloads: list[Workload] = [*api_state.all(Deployment), *api_state.all(StatefulSet), *api_state.all(CronJob)]
        pairs = set()
        for move in api_state.pool_moves:
            if not (move.assumed_labels and move.added):
                continue
            specs = {workload_key(workload): pod_template(workload).spec for workload in workloads}
            specs |= {api_state.workload_of(pod): replace(pod.spec, node_name="") for pod in move.pods}
            for workload, spec in specs.items():
                keys = move.assumed_labels & selected_label_keys(spec)
                if keys and any(matches_node(spec, node) for node in move.added):
                    pairs |= {(key, workload) for key in keys}
        return group_pairs(sorted(pairs))

    @cached_property
    def on_kubectl_labels(self) -> dict[str, list[WorkloadKey]]:
        """By label key, the workloads that need a label on the new nodes which only kubectl has set on the old."""
        api_state = self.result.api_state
        pairs = {
            (key, api_state.workload_of(pod))
            for move in api_state.pool_moves
            if move.kubectl_labels and move.added
            for pod in move.pods
            for node in move.members
            if node.name == pod.spec.node_name
            for key in required_labels(pod.spec, node, set(move.kubectl_labels & move.added[0].metadata.labels.keys()))
        }
        return group_pairs(sorted(pairs))

    @cached_property
    def stranded_at_zero(self) -> list[WorkloadKey]:
        """The workloads without replicas whose first one has a node only today."""
        api_state = self.result.api_state
        workloads: Iterator[Workload] = chain(api_state.all(Deployment), api_state.all(StatefulSet))
        return [
            workload_key(workload)
            for workload in filter(is_scaled_to_zero, workloads)
            if not _can_start(self.result.simulator, workload) and _can_start(self.before, workload)
        ]

    @cached_property
    def short_at_maximum(self) -> list[WorkloadKey]:
        """The workloads that get all their pods only today, if every HPA scales to its maximum."""
        short = _short_at_maximum(self.result.simulator)
        short_today = _short_at_maximum(self.before) if short else set()
        # If the pool is already too small for the maxima, chance decides which of its workloads go short.
        return sorted(short - short_today) if short_today.isdisjoint(self._restarts.workloads) else []


def unfinished_move(result: SimulationResult) -> PoolProblem | None:
    """Return what a simulated move leaves undone."""
    if pods := [*result.simulator.newly_unscheduled, *result.still_awaited]:
        return PoolProblem(describe_unscheduled(pods), pods, scarce=tuple(_scarce_resources(result, pods)))
    return PoolProblem(result.obstacle) if result.stuck_rollouts else None


def _scarce_resources(result: SimulationResult, pods: Sequence[TrackedPod]) -> Iterator[str]:
    """The scheduler's message about the first pod also has what the nodes of other pools lack."""
    cluster = result.session.cluster
    names = {node.name for move in result.api_state.pool_moves for node in move.nodes}
    rows = [row for name, row in cluster.nodes.row_of.items() if name in names]
    if record := next((pod.record for pod in pods if pod.event_reasons), None):
        most_free = (cluster.nodes.allocatable[rows] - cluster.usage.requested[rows]).max(axis=0, initial=0)
        yield from compress(cluster.resources.names, cluster.pods.classes.requests[record.pod_class.index] > most_free)


def _can_start(simulator: Simulator, workload: Workload) -> bool:
    with simulator.fork() as fork:
        scale(fork.api_state, workload, 1, None)
        fork.settle()
        return not fork.newly_unscheduled


def _short_at_maximum(simulator: Simulator) -> set[WorkloadKey]:
    with simulator.fork() as fork:
        fork.api_state.replica_mode = ReplicaMode.MAX
        fork.settle()
        return {pod.workload for pod in fork.newly_unscheduled}
