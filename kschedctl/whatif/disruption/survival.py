"""Check that all replacement pods can be scheduled after nodes or zones fail."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import StrEnum
from itertools import combinations
from math import comb

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import UsageError
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import plural
from kschedctl.observer import SILENT, Observer
from kschedctl.parallel import ALONE, Workers, each
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.nodes import remove_nodes
from kschedctl.simulation.scheduler.loop import Reporting
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Task
from kschedctl.whatif.changes.utilization import ZONE_KEYS

_MOST_TRIALS = 20_000
_PROGRESS_INTERVAL = 16


class FailureUnit(StrEnum):
    """The unit of a failure."""

    NODES = "nodes"
    ZONES = "zones"

    @property
    def one(self) -> str:
        """The singular form."""
        return self.value.removesuffix("s")


class FatalFailure(Struct, frozen=True):
    """A failure that the cluster does not survive.

    Attributes:
        failed: The names of the failed nodes or zones.
        pending: The pods that end up without a node, including those that are preempted.
        untested: Why the failure could not be simulated, if it could not.
        unmodeled: What autoscalers assumed, which a worker process must pass back.
        nodes: The failed nodes.
    """

    failed: tuple[str, ...]
    pending: tuple[Task, ...]
    untested: str = ""
    unmodeled: tuple[str, ...] = ()
    nodes: tuple[str, ...] = ()


class Survival(Struct, frozen=True):
    """How many nodes or zones may fail at once, and how."""

    nodes: int = 0
    zones: int = 0
    mode: FailMode = FailMode.GONE

    @property
    def asked(self) -> bool:
        """Whether any failure must be simulated."""
        return bool(self.nodes or self.zones)

    def failures(
        self, simulator: Simulator, observer: Observer = SILENT, workers: Workers = ALONE
    ) -> Iterator[FatalFailure]:
        """Yield the zone failures that a settled cluster does not survive, or if there are none the node failures.

        Raises:
            UsageError: There are too many combinations to try.
        """
        simulator.world.commit_claims()  # once, not in every fork
        simulator.sync()
        fatal = False
        for unit, at_once in ((FailureUnit.ZONES, self.zones), (FailureUnit.NODES, self.nodes)):
            for failure in (
                self._try(simulator, unit, at_once, observer, workers) if at_once and not fatal else ()
            ):
                fatal = True
                yield failure

    def explained(self, simulator: Simulator, failure: FatalFailure) -> FatalFailure:
        """Repeat a failure to record its pods' reasons, which the search skips for speed."""
        if failure.untested or simulator.reporting.inspect is None:
            return failure
        zones = () if failure.failed == failure.nodes else failure.failed
        pending = stranded_without(simulator, failure.nodes, self.mode, zones, explain=True)
        return replace(failure, pending=pending or failure.pending)

    def _try(
        self, simulator: Simulator, unit: FailureUnit, at_once: int, observer: Observer, workers: Workers
    ) -> Iterator[FatalFailure]:
        domains: dict[str, list[str]] = {}
        for node in simulator.world.nodes:
            name = node.name if unit is FailureUnit.NODES else node.metadata.first_label(ZONE_KEYS)
            if name is not None:
                domains.setdefault(name, []).append(node.name)
        if not (count := comb(len(domains), at_once)):
            unlabeled = unit is FailureUnit.ZONES and not domains
            why = (
                f"no node has the label {ZONE_KEYS[0]}; label them with their real zones, "
                "or test the loss of nodes instead"
                if unlabeled
                else f"the cluster has only {len(domains)}"
            )
            yield FatalFailure((), (), f"cannot simulate the loss of {plural(at_once, unit.one)}: {why}")
            return
        if count > _MOST_TRIALS:
            raise UsageError(
                f"too many failures to simulate: {count} combinations of {at_once} out of {len(domains)} {unit}",
                hint=f"The limit is {_MOST_TRIALS}. Lower the number of simultaneous failures.",
            )
        results = each(
            _fail,
            (simulator, domains, self.mode, unit),
            list(combinations(sorted(domains), at_once)),
            workers,
        )
        unordered = []
        for done, failure in enumerate(results):
            simulator.world.scale_up.assume(failure.unmodeled)
            if done % _PROGRESS_INTERVAL == 0:
                observer.progress("failures", done, count)
            if failure.pending and workers.is_this_process:
                yield failure
            elif failure.pending:
                unordered.append(failure)
        yield from sorted(unordered, key=lambda failure: failure.failed)


def stranded_without(
    simulator: Simulator,
    nodes: Iterable[str],
    mode: FailMode,
    zones: Iterable[str] = (),
    *,
    explain: bool = False,
) -> tuple[Task, ...]:
    """Return the pods that have no node after some nodes fail. The simulator is left unchanged.

    Autoscalers add no nodes in the failed `zones`. With `explain`, the pods have their reasons.
    """
    with simulator.fork() as fork:
        fork.reporting = Reporting(simulator.reporting.inspect if explain else None)
        fork.world.fail_domains((key, zone) for zone in zones for key in ZONE_KEYS)
        remove_nodes(fork.world, [node for name in nodes if (node := fork.world.find(Node, name))], mode)
        fork.settle()
        if explain:
            fork.explain(fork.stranded)
        return tuple(sorted(fork.stranded, key=lambda task: not task.pending))


def _fail(
    shared: tuple[Simulator, Mapping[str, Sequence[str]], FailMode, FailureUnit], failed: tuple[str, ...]
) -> FatalFailure:
    simulator, domains, mode, unit = shared
    zones = failed if unit is FailureUnit.ZONES else ()
    nodes = tuple(node for name in failed for node in domains[name])
    stranded = stranded_without(simulator, nodes, mode, zones)
    return FatalFailure(failed, stranded, unmodeled=tuple(simulator.world.scale_up.unmodeled), nodes=nodes)
