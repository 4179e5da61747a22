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
from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.errors import InputErrors, KschedError
from kschedctl.findings.required_kinds import Effects
from kschedctl.findings.subjects import (
    CheckedScenario,
)
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.prepared import PreparedSimulation
from kschedctl.operations.simulate import (
    SimulationQuestion,
    scheduling_options,
    simulate_without_report,
    simulation_spec,
)
from kschedctl.reports.sweep.model import SweepTrial
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.scheduler.cycle.options import TieBreak
from kschedctl.scheduler.extenders.client import ExtenderClient
from kschedctl.scheduler.extenders.transport import ExtenderCall, ExtenderVerb, HttpReply, Transport
from kschedctl.scheduler.framework.configuration import Extender
from kschedctl.simulation.tracked_pod import pod_count
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.whatif.scenarios.expectations import check_expectations
from kschedctl.whatif.scenarios.nodes_needed_and_cost import ScenarioInputs
from kschedctl.whatif.scenarios.scenario import Expectations
from kschedctl.whatif.simulate import SimulationResult, start_simulator

_MAX_FINDINGS: Final = 5
_encode: Final = msgspec.json.Encoder(order="deterministic", enc_hook=repr).encode


class Trial(Struct, frozen=True):
    """A scenario that is ready to run.

    Attributes:
        grid_index: Its index in the grid.
        axis_labels: Its value on each axis.
        cluster: An index into `SharedInputs.clusters`.
        manifest_set_index: An index into `SharedInputs.manifest_sets`.
        question: The simulation options.
        expectations: The expectations to check.
        seed: The seed for random tie-breaking, or None to keep the cluster's tie-breaking.
        key: Identifies identical scenarios across sweeps.
        allowed_caveats: The ids of the caveats that its own scenario file accepts. Its cluster accepts them too.
    """

    grid_index: int
    axis_labels: tuple[str, ...]
    cluster: int
    manifest_set_index: int
    question: SimulationQuestion
    expectations: Expectations
    seed: int | None = None
    key: str = ""
    allowed_caveats: Sequence[str] = ()


class SharedInputs(Struct, frozen=True):
    """The clusters and loaded manifests that scenarios share."""

    clusters: list[Cluster]
    manifest_sets: list[ManifestSet]


class TrialResult(Struct, frozen=True):
    """A scenario's result, with its grid index and key."""

    grid_index: int
    key: str
    trial: SweepTrial


def run_trial(shared: SharedInputs, trial: Trial) -> TrialResult:
    """Run a scenario, and return any error as its result."""
    try:
        result = _run_scenario(
            shared.clusters[trial.cluster], shared.manifest_sets[trial.manifest_set_index], trial
        )
    except KschedError as error:
        result = error_result(trial.axis_labels, error)
    except Exception as error:  # the other scenarios must still run
        result = _error_trial(trial.axis_labels, f"internal error: {type(error).__name__}: {error}")
    return TrialResult(trial.grid_index, trial.key, result)


def error_result(values: Sequence[str], error: KschedError) -> SweepTrial:
    """Return the result of a scenario that failed with an error."""
    problems = error.problems if isinstance(error, InputErrors) else (error,)
    return _error_trial(values, "; ".join(map(str, problems)))


def _error_trial(values: Sequence[str], message: str) -> SweepTrial:
    return SweepTrial(values=list(values), passed=False, error=message, load={}, findings=[], caveats=[])


def _run_scenario(cluster: Cluster, manifest_set: ManifestSet, trial: Trial) -> SweepTrial:
    requests_before = _requests_sent(cluster)
    seeded_cluster = cluster
    if trial.seed is not None:
        seeded_cluster = cluster.with_options(
            replace(cluster.options, tie_break=TieBreak.RANDOM, seed=trial.seed)
        )
    result = simulate_without_report(seeded_cluster, trial.question, manifest_set)
    inputs = ScenarioInputs(
        seeded_cluster.session,
        scheduling_options(seeded_cluster, trial.question),
        simulation_spec(trial.question, manifest_set),
    )
    checks = check_expectations(trial.expectations, result, manifest_set, inputs)
    prepared = PreparedSimulation(cluster, trial.question, manifest_set)
    settled = prepared.settled(result, Effects(drains=trial.expectations.evicts_pods))
    scenario = CheckedScenario(cluster.input, result, trial.expectations, checks)
    caveats = prepared.checked(settled, scenario).cluster.caveats
    blockers = [caveat.message for caveat in caveats if caveat.blocks]
    is_met = all(check.passed for check in checks)
    has_errors = any(
        tracked_pod.outcome in (Outcome.INVALID, Outcome.ERROR) for tracked_pod in result.unscheduled
    )
    return SweepTrial(
        values=list(trial.axis_labels),
        passed=is_met and not blockers,
        error=None,
        undecided=has_errors or (bool(settled.unevaluated) and not is_met),
        nodes=result.session.cluster.nodes.count,
        wanted=pod_count(result.pods_in_verdict),
        placed=sum(tracked_pod.placed for tracked_pod in result.tasks),
        evictions=len(result.evictions),
        lost=len(result.lost_pods),
        seconds=result.seconds,
        load={
            name: round(usage.requested_fraction, 6)
            for name, usage in result.utilization_after.total().items()
        },
        placements=_placements_digest(result),
        requests=_requests_sent(cluster) - requests_before,
        findings=_truncate_findings(
            [*blockers, *(finding.message for check in checks for finding in check.findings)]
        ),
        only_already_pending=not blockers
        and {f.already_pending for check in checks for f in check.findings} == {True},
        caveats=caveats,
        new_nodes=len(result.api_state.scale_up.nodes) if cluster.autoscales else None,
    )


class CountingTransport:
    """Wraps an extender transport and counts its requests in `requests_sent`."""

    def __init__(self, inner: Transport) -> None:
        self._inner = inner
        self.requests_sent = 0

    def send(self, call: ExtenderCall) -> HttpReply:
        """Count and forward a request."""
        self.requests_sent += 1
        return self._inner.send(call)


def _requests_sent(cluster: Cluster) -> int:
    return cluster.transport.requests_sent if isinstance(cluster.transport, CountingTransport) else 0


def _truncate_findings(texts: Sequence[str]) -> list[str]:
    omitted_count = len(texts) - _MAX_FINDINGS
    return [*texts[:_MAX_FINDINGS], f"and {omitted_count} more"] if omitted_count > 0 else list(texts)


def _placements_digest(result: SimulationResult) -> str:
    """Return a digest of the placements and of each workload's number of pending pods."""
    pairs = sorted(
        (tracked_pod.name, tracked_pod.node) for tracked_pod in result.tasks if tracked_pod.node is not None
    )
    pending_counts: Counter[str] = Counter()
    for tracked_pod in result.tasks:
        if not tracked_pod.placed:
            pending_counts[str(tracked_pod.workload)] += pod_count([tracked_pod])
    return hashlib.sha256(repr((pairs, sorted(pending_counts.items()))).encode()).hexdigest()[:16]


def extender_request_estimates(
    cluster: Cluster, manifest_set: ManifestSet, trial: Trial
) -> Iterator[tuple[Extender, int]]:
    """Yield each extender with an estimate of the requests that a scenario sends to it.

    The estimate is one request per verb for each pod that the extender handles. Preemption and retries add
    more.

    Raises:
        KschedError: The scenario is invalid.
    """
    if cluster.transport is None or not cluster.scheduler.extenders:
        return
    api_state = start_simulator(
        cluster.session, cluster.options, simulation_spec(trial.question, manifest_set)
    ).api_state
    pending_pods = [pod for pod in api_state.all(Pod) if not pod.spec.node_name and not pod.is_terminating]
    admitted = map(cluster.session.admission.admit_candidate, pending_pods)
    pods = [pod for pod in admitted if not isinstance(pod, AdmissionRejection)]
    for extender in cluster.scheduler.extenders:
        client = ExtenderClient(extender, cluster.transport)
        verbs = sum(map(client.supports, (ExtenderVerb.FILTER, ExtenderVerb.PRIORITIZE)))
        yield extender, verbs * sum(map(client.is_interested, pods))


class TrialKeys:
    """Computes scenario keys, which stay the same across sweeps as long as the inputs do.

    Out-of-tree plugins and extenders are assumed to behave the same in every run.
    """

    def __init__(self, shared: SharedInputs) -> None:
        objects: dict[int, str] = {}  # clusters from the same input share their objects
        self._cluster_digests = []
        for cluster in shared.clusters:
            if id(cluster.objects) not in objects:
                absent = sorted(kind.__name__ for kind in cluster.absent)
                objects[id(cluster.objects)] = _digest(
                    _with_type_names(cluster.objects), cluster.headers, absent
                )
            self._cluster_digests.append(
                _digest(objects[id(cluster.objects)], *_scheduler_key_parts(cluster))
            )
        self._manifest_digests = [
            _digest(
                _with_type_names(manifest_set.objects),
                manifest_set.source_locations,
                manifest_set.unknown_fields,
                sorted(manifest_set.skipped_counts.items()),
            )
            for manifest_set in shared.manifest_sets
        ]

    def key(self, trial: Trial) -> str:
        """Return a scenario's key, or "" if it reads a catalogue, whose content the key does not cover."""
        if trial.expectations.cost is not None or trial.expectations.nodes_needed is not None:
            return ""
        return _digest(
            self._cluster_digests[trial.cluster],
            self._manifest_digests[trial.manifest_set_index],
            replace(trial.question, manifests=(), changes=()),
            [(type(change).__name__, change) for change in trial.question.changes],
            trial.expectations,
            trial.seed,
        )


def _scheduler_key_parts(cluster: Cluster) -> Iterator[object]:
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


def _with_type_names(objects: Sequence[TopLevel]) -> Iterator[tuple[str, TopLevel]]:
    return ((type(obj).__name__, obj) for obj in objects)


def _digest(*parts: object) -> str:
    hasher = hashlib.sha256()
    for part in parts:
        for item in part if isinstance(part, Iterator) else (part,):
            hasher.update(_encode(item))
            hasher.update(b"\n")
    return hasher.hexdigest()
