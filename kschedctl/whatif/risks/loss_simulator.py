"""List the losses of a cluster, and try one in a single order of events. `LossJudge` draws the conclusions."""

from __future__ import annotations

from itertools import combinations
from math import comb, inf
from typing import TYPE_CHECKING, Final, NamedTuple

from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.volumes.attachments import blocked_by_volumes
from kschedctl.whatif.disruption.lessons import Lessons
from kschedctl.whatif.disruption.spare_nodes import SpareNodes
from kschedctl.whatif.orders import (
    ENOUGH_SLACK,
    Course,
    slack_of,
)
from kschedctl.whatif.risks.disruption import FailureUnit, failure_domains
from kschedctl.whatif.risks.failure_tolerance import FatalFailure
from kschedctl.whatif.risks.rivalry import may_differ_in_other_orders
from kschedctl.whatif.room import shortages_by_pod
from kschedctl.whatif.simulate import SimulationResult

if TYPE_CHECKING:
    from kschedctl.control_plane.admission.admitted_pod import AdmittedPod

MAX_LOSSES: Final = 20_000


def possible_losses(
    settled: Simulator, unit: FailureUnit, count: int, unreached: frozenset[str] = frozenset()
) -> list[FatalFailure]:
    """Return each way to lose `count` nodes or zones at once, before it is tried.

    Raises:
        UsageError: There are too many combinations to try.
    """
    nodes_by_domain = failure_domains(settled, unit)
    if (total := comb(len(nodes_by_domain), count)) > MAX_LOSSES:
        raise UsageError(
            f"too many failures to simulate: {total} combinations of {count} out of {len(nodes_by_domain)} {unit}",
            hint=f"The limit is {MAX_LOSSES}. Lower the number of simultaneous failures.",
        )
    return [
        FatalFailure(failed, nodes=tuple(node for domain in failed for node in nodes_by_domain[domain]))
        for failed in combinations(sorted(nodes_by_domain), count)
        if not unreached.issuperset(failed)
    ]


class LossOutcome(NamedTuple):
    """One trial. It has a `course` if other orders could give another result."""

    failure: FatalFailure
    course: Course | None = None
    slack: float = inf


class LossSimulator:
    """Simulates losses in forks of one settled cluster. It can be sent to a worker process.

    Args:
        settled: The cluster, which must not change while this object is in use.
        mode: What happens to the nodes that fail.
        repeats: Whether to measure if other orders could give another result.
        varies: Whether those would also start from other placements.
        lessons: See `SpareNodes`.
    """

    def __init__(
        self,
        settled: Simulator,
        mode: FailMode,
        *,
        repeats: bool = False,
        varies: bool = False,
        lessons: Lessons | None = None,
    ) -> None:
        settled.api_state.commit_claims()  # once, not in every fork
        settled.sync()
        self.settled = settled
        self.mode = mode
        self.proofs = SpareNodes(settled, needs_slack=varies, lessons=lessons)
        self._repeats = repeats
        self._varies = varies
        self._daemon_pods: dict[tuple[str, str], list[AdmittedPod]] = {}

    def outcome(self, loss: FatalFailure) -> LossOutcome:
        """Return what a loss does in the order of the input."""
        if self.proofs.covers_failure(loss.nodes, self.mode):
            return LossOutcome(loss)
        with self.settled.fork(without=self.proofs.inert_pods) as fork:
            earlier_reads = fork.api_state.order.read_count
            if self._repeats:
                fork.measure_slack().skips_hopeless_pods = True
            result = self.simulate(loss, fork)
            failure = outcome_of(loss, result)
            if not self._repeats or (slack := slack_of(fork)) >= ENOUGH_SLACK:
                return LossOutcome(failure)
            is_tight = self._varies or may_differ_in_other_orders(result, earlier_reads)
            return LossOutcome(failure, Course.of(result, passes=True) if is_tight else None, slack)

    def simulate(self, loss: FatalFailure, fork: Simulator) -> SimulationResult:
        """Let a loss happen in a fork. All trials share the DaemonSet pods of the autoscalers' node templates."""
        if fork.api_state.template_daemon_pods is None:
            fork.api_state.template_daemon_pods = self._daemon_pods
        return loss.disruption(self.mode).simulate(fork)


def outcome_of(loss: FatalFailure, result: SimulationResult) -> FatalFailure:
    """Sum up the trial of a loss, whose fork must still be open."""
    failure = loss.with_pending(result.unscheduled, result.api_state)
    scale_up = result.api_state.scale_up
    return replace(
        failure,
        shortages=shortages_by_pod(failure.pending, result.session),
        unattached=tuple(blocked_by_volumes(result.session, result.tasks)),
        new_nodes=tuple(node.autoscaler.value for node in scale_up.nodes),
        autoscaler_assumptions=tuple(scale_up.unmodeled),
    )
