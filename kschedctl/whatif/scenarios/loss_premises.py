"""Describe a settled cluster by all that the trial of a loss can read, so that equal clusters can be recognized.

Soft rules and preemption link every pool with every other, so all nodes and pods count. So does anything that this
module does not know: it lists only what a loss cannot read.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Hashable, Mapping
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import asdict, astuple, replace

from kschedctl.control_plane.admission.quota import is_pod_entry
from kschedctl.control_plane.scheduler.cycle.options import Sampling
from kschedctl.control_plane.workloads import workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.admission_policies import MutatingAdmissionPolicy, ValidatingAdmissionPolicy
from kschedctl.objects.apps import CronJob
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import Quantity, parse_quantity
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler
from kschedctl.simulation.quota import QuotaEntry
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.sources.parsing.provenance import SkippedObject
from kschedctl.whatif.simulate import SimulationResult

_POLICY_KINDS: Final = (ValidatingAdmissionPolicy, MutatingAdmissionPolicy)
_READ_SEPARATELY: Final = frozenset(
    (
        *("_objects_by_kind", "_pods", "_indexes", "journal", "loaded", "_node_ties", "immediate_volumes"),
        *("session", "_configured_session", "admission_inputs", "autoscaling"),
    )
)
"""The attributes of an `ApiState` that compare by identity. Their contents are among the premises."""
_ONLY_FOR_REPORTS: Final = frozenset(("stopwatch", "is_baseline"))
"""Each fork starts its own stopwatch from the timing, which is a premise. A baseline differs only in its silence."""
_UNREAD_BY_FORKS: Final = ("_derived_cache", "lingering")
"""The attributes of a `LoadedCluster` that only a cache or the start of a simulation reads."""


class LossPremises(NamedTuple):
    """What decides the losses of a cluster.

    Attributes:
        placements: The nodes of the simulated pods. Clusters that differ mostly do so in these.
        state: All else, apart from the `limits`. It is good only for a comparison.
        limits: The limits of the quotas on pods. They matter only if a trial reaches them.
    """

    placements: Hashable
    state: object
    limits: Mapping[QuotaEntry, Quantity]


def loss_premises(settled: SimulationResult) -> LossPremises | None:
    """Return None if a trial also depends on other programs, on earlier trials, or on any field of any object."""
    api_state = settled.api_state
    session = settled.session
    if session.scheduler.options.sampling is not Sampling.OFF or not session.is_self_contained:
        return None
    if _admission_reads_anything(api_state, session):
        return None
    api_state.commit_claims()
    settled.simulator.sync()

    def is_read(obj: TopLevel) -> bool:
        """A loss scales nothing and starts no run. Quotas are described by themselves."""
        if isinstance(obj, CronJob):
            return bool(api_state.descendant_pods(workload_key(obj)))
        return not isinstance(obj, HorizontalPodAutoscaler | ResourceQuota)

    # Only the differences from the input are kept, which is little even for a large cluster.
    loaded = {id(obj): obj for obj in api_state.loaded.objects}
    written = [obj for obj in api_state.objects if loaded.pop(id(obj), None) is None and is_read(obj)]
    replaced = [key_of(obj) for obj in loaded.values() if is_read(obj)]
    quotas = api_state.all(ResourceQuota)
    state = (
        written,
        replaced,
        settled.base_session.objects,
        [(_without_pod_limits(quota), session.quotas.used(quota)) for quota in quotas],
        _settings(settled),
        _as_admission_reads(session.admission_inputs.release, is_read),
    )
    limits = {
        QuotaEntry(quota.full_name, name): parse_quantity(limit)
        for quota in quotas
        for name, limit in quota.spec.hard.items()
        if is_pod_entry(name)
    }
    hosts = {obj.spec.node_name for obj in written if type(obj) is Pod}
    return LossPremises(_placements(session, hosts), state, limits)


def _admission_reads_anything(api_state: ApiState, session: Session) -> bool:
    """Return whether a policy or a real API server has a say. Either may read any object or manifest."""
    inputs = session.admission_inputs
    kinds = {*map(type, inputs.release.objects)}
    has_policy = any(kind in kinds or api_state.has_any(kind) for kind in _POLICY_KINDS)
    return has_policy or inputs.ask_server is not None or inputs.release.dry_run is not None


def _placements(session: Session, nodes: Container[str]) -> Hashable:
    """List the pods of some nodes in the order of their binding, which decides among equal victims."""
    cluster = session.cluster
    return tuple(
        (name, *(cluster.pods.records[pod_id].full_name for pod_id in cluster.usage.pods[row]))
        for name, row in cluster.nodes.row_of.items()
        if name in nodes
    )


def _without_pod_limits(quota: ResourceQuota) -> object:
    hard = [(name, None if is_pod_entry(name) else limit) for name, limit in quota.spec.hard.items()]
    return quota.full_name, hard, replace(quota.spec, hard={}), quota.status


def _settings(settled: SimulationResult) -> object:
    """Return what a fork inherits in addition to the objects."""
    simulator = settled.simulator
    api_state = settled.api_state
    session = settled.session
    inputs = session.admission_inputs
    omitted = _READ_SEPARATELY | _ONLY_FOR_REPORTS
    pending = (task for task in api_state.tracked_by_key.values() if task.node is None)
    return (
        {name: value for name, value in vars(api_state.forked()).items() if name not in omitted},
        [(task.key, task.record and task.record.pod.nominated_node_name) for task in pending],
        (api_state.immediate_volumes.open_classes, api_state.immediate_volumes.on_one_node),
        (simulator.make_loop, simulator.informer.resizing_pods),
        (session.scheduler.configuration, replace(session.scheduler.options, fixes=False), session.cluster.looked_at),
        [node.name for node in session.cluster.nodes_by_addition()],
        _fields(api_state.autoscaling, without="loaded"),
        {name: value for name, value in vars(api_state.autoscaling.loaded).items() if name not in _UNREAD_BY_FORKS},
        _fields(inputs, without="release") | {"cluster": astuple(inputs.cluster)},
    )


def _fields(struct: Struct, *, without: str) -> dict[str, object]:
    return {name: value for name, value in asdict(struct).items() if name != without}


def _as_admission_reads(release: ManifestSet, is_read: Callable[[TopLevel], bool]) -> object:
    """Reduce manifests to what matters for a replacement pod, such as the ServiceAccounts that they add or prune."""
    base_objects = release.skipped_objects if release.base_objects is None else release.base_objects
    return (
        list(filter(is_read, release.objects)),
        list(map(_contents, release.skipped_objects)),
        list(map(_contents, base_objects)),
        (release.restarted, release.namespace, release.helm, release.is_for_deployment),
    )


def _contents(obj: SkippedObject) -> object:
    return obj.api_version, obj.kind, obj.data
