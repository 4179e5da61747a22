"""Run one scenario of a sweep, and compute the key that identifies it on resume."""

from __future__ import annotations

import hashlib
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl._version import __version__
from kschedctl.admission.invalid import Invalid
from kschedctl.errors import InputErrors, KschedError
from kschedctl.extenders.call import Call, ExtenderVerb, Reply, Transport
from kschedctl.extenders.client import ExtenderClient
from kschedctl.findings.required_kinds import Effects
from kschedctl.findings.subjects import (
    CheckedScenario,
)
from kschedctl.framework.configuration import Extender
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.prepared import PreparedSimulation
from kschedctl.questions.simulate import SimulationQuestion, options_of, plan_of, run_of
from kschedctl.reports.sweep.model import SweepTrial
from kschedctl.scheduling.decision import Outcome
from kschedctl.scheduling.options import TieBreak
from kschedctl.simulation.task import pod_count
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scenarios.expectations import check_all
from kschedctl.whatif.scenarios.purchases import Basis
from kschedctl.whatif.scenarios.scenario import Expectations
from kschedctl.whatif.simulate import SimulationResult, start

_MOST_FINDINGS: Final = 5
_encode: Final = msgspec.json.Encoder(order="deterministic", enc_hook=repr).encode


class Trial(Struct, frozen=True):
    """A scenario that is ready to run.

    Attributes:
        place: Its index in the grid.
        values: Its value on each axis.
        cluster: An index into `SharedInputs.clusters`.
        release: An index into `SharedInputs.releases`.
        question: The simulation options.
        expectations: The expectations to check.
        seed: The seed for random tie-breaking, or None to keep the cluster's tie-breaking.
        key: Identifies identical scenarios across sweeps.
        allowed_caveats: The ids of the caveats that its own scenario file accepts. Its cluster accepts them too.
    """

    place: int
    values: tuple[str, ...]
    cluster: int
    release: int
    question: SimulationQuestion
    expectations: Expectations
    seed: int | None = None
    key: str = ""
    allowed_caveats: Sequence[str] = ()


class SharedInputs(Struct, frozen=True):
    """The clusters and loaded manifests that scenarios share."""

    clusters: list[Cluster]
    releases: list[Release]


class Found(Struct, frozen=True):
    """A scenario's result, with its grid index and key."""

    place: int
    key: str
    trial: SweepTrial


def run_trial(shared: SharedInputs, trial: Trial) -> Found:
    """Run a scenario, and return any error as its result."""
    try:
        result = _run(shared.clusters[trial.cluster], shared.releases[trial.release], trial)
    except KschedError as error:
        result = broken(trial.values, error)
    except Exception as error:  # the other scenarios must still run
        result = _broken(trial.values, f"internal error: {type(error).__name__}: {error}")
    return Found(trial.place, trial.key, result)


def broken(values: Sequence[str], error: KschedError) -> SweepTrial:
    """Return the result of a scenario that failed with an error."""
    problems = error.problems if isinstance(error, InputErrors) else (error,)
    return _broken(values, "; ".join(map(str, problems)))


def _broken(values: Sequence[str], why: str) -> SweepTrial:
    return SweepTrial(values=list(values), passed=False, error=why, load={}, findings=[], caveats=[])


def _run(cluster: Cluster, release: Release, trial: Trial) -> SweepTrial:
    before = _sent(cluster)
    decided = cluster
    if trial.seed is not None:
        decided = cluster.with_options(replace(cluster.options, tie_break=TieBreak.RANDOM, seed=trial.seed))
    found = run_of(decided, trial.question, release)
    basis = Basis(decided.session, options_of(decided, trial.question), plan_of(trial.question, release))
    checks = check_all(trial.expectations, found, release, basis)
    prepared = PreparedSimulation(cluster, trial.question, release)
    settled = prepared.settled(found, Effects(drains=trial.expectations.drains))
    scenario = CheckedScenario(cluster.input, found, trial.expectations, checks)
    caveats = prepared.checked(settled, scenario).cluster.caveats
    blockers = [caveat.message for caveat in caveats if caveat.blocks]
    is_met = all(check.passed for check in checks)
    failed = any(task.outcome in (Outcome.INVALID, Outcome.ERROR) for task in found.unscheduled)
    return SweepTrial(
        values=list(trial.values),
        passed=is_met and not blockers,
        error=None,
        undecided=failed or (bool(settled.unevaluated) and not is_met),
        nodes=found.session.cluster.nodes.count,
        wanted=pod_count(found.relevant),
        placed=sum(task.placed for task in found.tasks),
        evictions=len(found.evictions),
        lost=len(found.lost),
        seconds=found.seconds,
        load={name: round(use.share, 6) for name, use in found.after.total().items()},
        placements=_placements(found),
        requests=_sent(cluster) - before,
        findings=_first([*blockers, *(finding.message for check in checks for finding in check.findings)]),
        only_already_pending=not blockers
        and {f.already_pending for check in checks for f in check.findings} == {True},
        caveats=caveats,
        new_nodes=len(found.world.scale_up.nodes) if cluster.autoscales else None,
    )


class CountedTransport:
    """Wraps an extender transport and counts its requests in `sent`."""

    def __init__(self, inner: Transport) -> None:
        self._inner = inner
        self.sent = 0

    def send(self, call: Call) -> Reply:
        """Count and forward a request."""
        self.sent += 1
        return self._inner.send(call)


def _sent(cluster: Cluster) -> int:
    return cluster.transport.sent if isinstance(cluster.transport, CountedTransport) else 0


def _first(texts: Sequence[str]) -> list[str]:
    left = len(texts) - _MOST_FINDINGS
    return [*texts[:_MOST_FINDINGS], f"and {left} more"] if left > 0 else list(texts)


def _placements(found: SimulationResult) -> str:
    """Return a digest of the placements and of each workload's number of pending pods."""
    pairs = sorted((task.name, task.node) for task in found.tasks if task.node is not None)
    waiting: Counter[str] = Counter()
    for task in found.tasks:
        if not task.placed:
            waiting[str(task.workload)] += pod_count([task])
    return hashlib.sha256(repr((pairs, sorted(waiting.items()))).encode()).hexdigest()[:16]


def costs(cluster: Cluster, release: Release, trial: Trial) -> Iterator[tuple[Extender, int]]:
    """Yield each extender with an estimate of the requests that a scenario sends to it.

    The estimate is one request per verb for each pod that the extender handles. Preemption and retries add
    more.

    Raises:
        KschedError: The scenario is invalid.
    """
    if cluster.transport is None or not cluster.scheduler.extenders:
        return
    world = start(cluster.session, cluster.options, plan_of(trial.question, release)).world
    waiting = [pod for pod in world.all(Pod) if not pod.spec.node_name and not pod.is_terminating]
    admitted = map(cluster.session.admission.admit_candidate, waiting)
    pods = [pod for pod in admitted if not isinstance(pod, Invalid)]
    for extender in cluster.scheduler.extenders:
        client = ExtenderClient(extender, cluster.transport)
        verbs = sum(map(client.has, (ExtenderVerb.FILTER, ExtenderVerb.PRIORITIZE)))
        yield extender, verbs * sum(map(client.is_interested, pods))


class Keys:
    """Computes scenario keys, which stay the same across sweeps as long as the inputs do.

    Out-of-tree plugins and extenders are assumed to behave the same in every run.
    """

    def __init__(self, shared: SharedInputs) -> None:
        objects: dict[int, str] = {}  # clusters from the same input share their objects
        self._clusters = []
        for cluster in shared.clusters:
            if id(cluster.objects) not in objects:
                absent = sorted(kind.__name__ for kind in cluster.absent)
                objects[id(cluster.objects)] = _digest(_typed(cluster.objects), cluster.headers, absent)
            self._clusters.append(_digest(objects[id(cluster.objects)], *_rules(cluster)))
        self._releases = [
            _digest(_typed(release.objects), release.at, release.unknown, sorted(release.skipped.items()))
            for release in shared.releases
        ]

    def key(self, trial: Trial) -> str:
        """Return a scenario's key, or "" if it reads a catalogue, whose content the key does not cover."""
        if trial.expectations.cost is not None or trial.expectations.nodes_needed is not None:
            return ""
        return _digest(
            self._clusters[trial.cluster],
            self._releases[trial.release],
            replace(trial.question, manifests=(), changes=()),
            [(type(change).__name__, change) for change in trial.question.changes],
            trial.expectations,
            trial.seed,
        )


def _rules(cluster: Cluster) -> Iterator[object]:
    """Yield the versions and scheduler settings that affect a result."""
    scheduler = cluster.scheduler
    version = scheduler.version
    yield from (__version__, version.minor, version.patch, version.emulated)
    yield from (scheduler.gates.changed, scheduler.profiles)
    yield from (scheduler.percentage_of_nodes_to_score, scheduler.extenders, cluster.transport is not None)
    yield from (scheduler.pod_initial_backoff_seconds, scheduler.pod_max_backoff_seconds)
    yield replace(cluster.options, timings=None)
    yield sorted(cluster.allowed_caveats), sorted(kind.__name__ for kind in cluster.unstored)
    if (settings := cluster.autoscaling) is not None:
        yield settings.enabled, settings.instance_types, settings.node_groups


def _typed(objects: Sequence[TopLevel]) -> Iterator[tuple[str, TopLevel]]:
    return ((type(obj).__name__, obj) for obj in objects)


def _digest(*parts: object) -> str:
    found = hashlib.sha256()
    for part in parts:
        for one in part if isinstance(part, Iterator) else (part,):
            found.update(_encode(one))
            found.update(b"\n")
    return found.hexdigest()
