"""Judge what a step costs, by comparing the trial that has it with the state before."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from operator import attrgetter
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from kschedctl.admission.pod_security_standards import ENFORCE_LABEL
from kschedctl.advice.change_commands import change_target
from kschedctl.causes.comparisons.nodes import compare_labels
from kschedctl.causes.nodes.managed_labels import is_managed_label
from kschedctl.causes.steps.kinds import RESERVED_NODES, FixKind, Harm, Risk, StepLoss
from kschedctl.causes.steps.step import StepDescription
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import join_sentences
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.tolerations import is_tolerated
from kschedctl.objects.well_known import ARCH
from kschedctl.scheduler.volumes.claims import claim_uses
from kschedctl.simulation.nodes import lasting_taints
from kschedctl.simulation.store import Store
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.whatif.changes.object_changes import AddObject
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.daemon_set import matches_node
from kschedctl.workloads.uneven_labels import required_labels, uneven_labels
from kschedctl.workloads.workload import replica_count

_MAX_WORKLOADS: Final = 20
"""A step for more workloads makes the same change in each."""
_RULES: Final[Mapping[str, tuple[Harm, Callable[[Any], object]]]] = {
    "Namespace": (Harm.POLICY, lambda namespace: namespace.metadata.labels.get(ENFORCE_LABEL)),
    "LimitRange": (
        Harm.POLICY,
        lambda bounds: [(item.min, item.max, item.max_limit_request_ratio) for item in bounds.spec.limits],
    ),
    "RuntimeClass": (Harm.POLICY, lambda runtime: len(runtime.scheduling.node_selector) if runtime.scheduling else 0),
    "ValidatingAdmissionPolicy": (Harm.POLICY, attrgetter("spec")),
    "ValidatingAdmissionPolicyBinding": (Harm.POLICY, attrgetter("spec")),
    "ResourceQuota": (Harm.BUDGET, attrgetter("spec")),
    "ClusterQueue": (Harm.BUDGET, attrgetter("spec.resource_groups")),
    "PodDisruptionBudget": (Harm.BUDGET, attrgetter("spec")),
}
"""The part of each kind that holds pods back."""
_Step = TypeVar("_Step", bound=StepDescription)
_Harms = Iterator[tuple[Harm, str]]
"""Each harm with a clause that states it. The clause is empty if the step's own words do."""


def judged(
    step: _Step,
    changes: Sequence[Change],
    pods: Mapping[WorkloadKey, Pod],
    before: Store,
    trial: SimulationResult,
) -> _Step:
    """Return a step with its harms. `pods` has one pod of each blocked workload, as it is without the `changes`."""
    helped = dict(islice((item for item in pods.items() if item[0] in (step.workloads or pods)), _MAX_WORKLOADS))
    additions = [change for change in changes if isinstance(change, AddNode)]
    if (doubt := next(_doubts_about_nodes(additions, helped.values(), trial.api_state.loaded), None)) is not None:
        step = replace(step, is_assumed=True, consequence=join_sentences(step.effect, doubt))
    if len(additions) == len(changes):  # nodes that a pod may use anyway do no harm
        return step
    targets = [key for change in changes if (key := _target(change))]
    harms = [*_weakened_rules(targets, before, trial.api_state), *_lost_replicas(targets, pods, before, trial)]
    harms += _stranded_victims(step, helped, trial)
    # What a workload had before a change is no harm to it.
    for key, pod in () if any(field.source for field in step.evidence) else helped.items():
        new_pods = [task for task in trial.tasks if task.workload == key]
        harms += _placement_harms(pod, key, new_pods, trial)
        harms += _data_harms(pod, new_pods, changes, trial)
    if not harms:
        return step
    consequence = join_sentences(*(clause for _, clause in harms), step.effect)
    if any(harm is Harm.DATA and clause for harm, clause in harms):  # it names the data that is left behind
        step = replace(step, risk=Risk.DISRUPTIVE, loss=step.loss if step.kind is FixKind.DATA_LOSS else StepLoss.DATA)
    return replace(step, harms=frozenset(harm for harm, _ in harms), consequence=consequence)


def gives_way(steps: Iterable[StepDescription]) -> bool:
    """Return whether a harmless fix comes before some steps.

    Correcting a slip is right whatever it reopens, and a quota or PDB is there to be sized for its workloads.
    """
    return any(step.is_last_resort or step.harms - {Harm.BUDGET} for step in steps if step.kind is not FixKind.REVERT)


def _target(change: Change) -> WorkloadKey | None:
    target = change_target(change)
    return WorkloadKey(target.kind, target.namespace, target.name) if target else None


def _doubts_about_nodes(additions: Iterable[AddNode], pods: Iterable[Pod], cluster: Store) -> Iterator[str]:
    """Say why a pool may not create copies of its node today. Its newest node shows what it does create."""
    for source in _nodes(cluster, (addition.like for addition in additions)):
        if (name := source.metadata.labels.get(NODE_POOL)) and cluster.find(NodePool, name) is None:
            yield ""  # the step itself says to recreate the NodePool
        if (pool := node_pool(source)) is None:
            continue
        siblings = [node for node in cluster.nodes if node_pool(node) == pool]
        newest = max([source, *siblings], key=lambda node: node.metadata.creation_timestamp or "")
        for pod in (pod for pod in pods if matches_node(pod.spec, source)):
            for mismatch in compare_labels(pod.spec, newest):
                if mismatch.key not in newest.metadata.labels and not is_managed_label(mismatch.key):
                    yield f"new nodes need label {mismatch.key}, which the pool's newest node lacks"
            if not name and (pod.spec.node_selector or pod.spec.affinity):
                for key in sorted(required_labels(pod.spec, source, uneven_labels(siblings))):
                    label = f"{key}={source.metadata.labels.get(key, '')}"
                    yield f"new nodes need label {label}, which only some nodes of the pool have"


def _stranded_victims(step: StepDescription, helped: Container[WorkloadKey], trial: SimulationResult) -> _Harms:
    preemptors = {task.name for task in trial.tasks if task.workload in helped} if trial.evictions else set()
    victims = (victim for victim in trial.evictions if victim.preemptor in preemptors)
    if any(not (victim.successor and victim.successor.placed) for victim in victims):
        yield Harm.REPLICAS, "" if step.kind is FixKind.PRIORITY else "the pods preempt others, which do not come back"


def _lost_replicas(
    targets: Iterable[WorkloadKey], blocked: Container[WorkloadKey], before: Store, trial: SimulationResult
) -> _Harms:
    state = trial.api_state
    for key in (key for key in targets if key not in blocked):
        old = before.ownership.workload(key)
        new = state.ownership.workload(key)
        if old and (lost := (replica_count(old) or 0) - ((new and replica_count(new)) or 0)) > 0:
            yield Harm.REPLICAS, f"{key.in_words} gets {lost} fewer {'replicas' if lost > 1 else 'replica'}"
        pod = before.find(Pod, key.name, key.namespace) if key.kind == "Pod" else None
        if pod and pod.spec.node_name and not pod.is_terminating and (owner := before.workload_of(pod)) not in blocked:
            replacements = (task for task in trial.tasks if task.workload == owner)
            if not any(task.placed for task in replacements):
                yield Harm.REPLICAS, ""


def _data_harms(
    pod: Pod, new_pods: Sequence[TrackedPod], changes: Sequence[Change], trial: SimulationResult
) -> _Harms:
    state = trial.api_state
    added = {_target(change) for change in changes if isinstance(change, AddObject)}
    claims = [claim for task in new_pods for claim in _claims(task.pod, state)]
    volumes = {claim.spec.volume_name for claim in claims}
    # Each replica of a StatefulSet has its own PVCs, and one that is still pending has lost none.
    is_replaced = any(
        task.node and (task.workload.kind != "StatefulSet" or task.name == pod.full_name) for task in new_pods
    )
    targets = set(map(_target, changes))
    adds_volume = any(key and key.kind == "PersistentVolume" for key in added)
    for use in claim_uses(pod) if is_replaced else ():
        old = state.loaded.find(PersistentVolumeClaim, use.key.name, pod.namespace)
        own = [old.spec.volume_name] if old and old.spec.volume_name and old.status.phase == "Bound" else []
        # An unbound PVC passes over the PV that was kept for it in any case, unless the step chooses its volume.
        if not own and (adds_volume or WorkloadKey("PersistentVolumeClaim", *use.key) in targets):
            users = ((volume.name, volume.spec.claim_ref) for volume in state.loaded.all(PersistentVolume))
            own = [name for name, user in users if user and (user.namespace, user.name) == use.key]
        if own and not use.ephemeral and volumes.isdisjoint(own):
            yield Harm.DATA, f"it no longer has the data in PV {own[0]}"
    if claims and any(key and key.kind in ("PersistentVolume", "PersistentVolumeClaim") for key in added):
        yield Harm.DATA, ""


def _claims(pod: Pod, store: Store) -> Iterator[PersistentVolumeClaim]:
    return filter(None, (store.find(PersistentVolumeClaim, use.key.name, pod.namespace) for use in claim_uses(pod)))


def _placement_harms(pod: Pod, key: WorkloadKey, new_pods: Sequence[TrackedPod], trial: SimulationResult) -> _Harms:
    """Compare the nodes that a step opens to a pod with those that its workload ran on."""
    state = trial.api_state
    hosts = [*(new.spec.node_name for new in state.descendant_pods(key)), *(task.node or "" for task in new_pods)]
    as_loaded = (state.loaded.find(Node, node.name) or node for node in _nodes(state, hosts))
    if not (opened := [node for node in as_loaded if not _is_open(node, pod)]):
        return
    former = _nodes(state.loaded, (old.spec.node_name for old in state.loaded.descendant_pods(key)))
    # Without a running pod, the nodes that it may use stand for what its images support.
    usual = former or [node for node in state.loaded.nodes if _is_open(node, pod)]
    architectures = {node.metadata.labels.get(ARCH) for node in usual}
    for node in opened:
        architecture = node.metadata.labels.get(ARCH)
        is_guarded = any(taint.key == ARCH for taint in _closing_taints(node, pod))
        if architecture and architecture not in architectures and (usual or is_guarded):
            yield Harm.ARCHITECTURE, f"its images must support {architecture}"
    known_taints = {ARCH, *(taint.key for node in former for taint in node.spec.taints)}
    for node in _nodes(state, (node.name for node in opened)) if former else ():
        if any(taint.key not in known_taints for taint in _closing_taints(node, pod)):
            yield Harm.RESERVED_NODES, RESERVED_NODES


def _weakened_rules(targets: Iterable[WorkloadKey], before: Store, after: Store) -> _Harms:
    for key in targets:
        if key.kind in _RULES and (kind := find_kind(key.kind)):
            harm, rule_of = _RULES[key.kind]
            old = before.find(kind.type, key.name, key.namespace)
            new = after.find(kind.type, key.name, key.namespace)
            # A rule that has changed, and lets through what it held back, is weaker.
            if old and (new is None or rule_of(old) != rule_of(new)):
                yield harm, weakening_clause(key) if harm is Harm.POLICY else ""


def weakening_clause(rule: WorkloadKey) -> str:
    """State the price of a weaker rule, which the instruction has already named."""
    return f"that weakens the {rule.kind} for all pods, so ask its owner"


def _nodes(store: Store, names: Iterable[str]) -> list[Node]:
    return [node for name in dict.fromkeys(names) if name and (node := store.find(Node, name))]


def _closing_taints(node: Node, pod: Pod) -> list[Taint]:
    taints = (taint for taint in lasting_taints(node) if taint.is_hard)
    return [taint for taint in taints if not is_tolerated(pod.spec.tolerations, taint, allow_comparison=True)]


def _is_open(node: Node, pod: Pod) -> bool:
    return matches_node(pod.spec, node) and not _closing_taints(node, pod)
