"""Find the harmful side effects of a step, by comparing the cluster before the step with a simulation of the step.

A step can get pods scheduled and still be bad advice. For example, a toleration may send a pod to arm64 nodes that its
image does not support, and a new PVC may start a database without its data. Such a step gets a warning, and ranks
after harmless fixes. Harms are read from the simulation (the trial), whatever kind of step caused them.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from itertools import islice
from operator import attrgetter
from typing import Any, Final, TypeVar

from msgspec.structs import replace

from kschedctl.control_plane.admission.pod_security_standards import ENFORCE_LABEL
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.control_plane.workloads.uneven_labels import required_labels, uneven_labels
from kschedctl.control_plane.workloads.workload import replica_count
from kschedctl.diagnosis.advice.control_plane import changes_or_copies, spared_nodes
from kschedctl.diagnosis.advice.definitions import change_target
from kschedctl.diagnosis.advice.losses import added_losses
from kschedctl.diagnosis.advice.question import Failures
from kschedctl.diagnosis.advice.sampled_cuts import cuts_below_usage
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import is_pod_deletion
from kschedctl.diagnosis.causes.comparisons.nodes import compare_labels
from kschedctl.diagnosis.causes.managed_labels import is_managed_label
from kschedctl.diagnosis.causes.steps.description import StepDescription
from kschedctl.diagnosis.causes.steps.kinds import RESERVED_NODES, FixKind, Harm, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.core import RuntimeClass
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.reporting.loss import ChangeLoss, LossKind
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.text.phrases import join_sentences
from kschedctl.objects.well_known import ARCH
from kschedctl.simulation.nodes.lifecycle import lasting_taints
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.state.losses import running_pods
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.whatif.changes.object_changes import AddObject
from kschedctl.whatif.simulate import SimulationResult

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
"""For each kind that restricts pods: the harm of loosening it, and a function that reads the restricting fields."""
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
    """Return a copy of a step with the harms that its trial shows, and with warnings about them in its consequence.

    Args:
        step: The step to evaluate.
        changes: What the step does.
        pods: One pod of each blocked workload, without the changes.
        before: The cluster without the changes.
        trial: The simulation with the changes.
    """
    helped_keys = (key for key in pods if not step.workloads or key in step.workloads)
    helped = {key: pods[key] for key in islice(helped_keys, _MAX_WORKLOADS)}
    additions = [change for change in changes if isinstance(change, AddNode)]
    doubt = next(_doubts_about_nodes(additions, helped.values(), trial.api_state.loaded), None)
    if doubt is not None:
        step = replace(step, is_assumed=True, consequence=join_sentences(step.effect, doubt))
    if helped and all(_uses_control_plane(changes, pod, key, trial) for key, pod in helped.items()):
        warning = join_sentences("the pods then run on control plane nodes", step.effect)
        step = replace(step, risk=Risk.DISRUPTIVE, consequence=warning)
    if len(additions) == len(changes):
        return step  # More nodes of a kind that the pod may already use do no harm.

    targets = [key for change in changes if (key := _target(change))]
    harms = [
        *_weakened_rules(targets, before, trial.api_state),
        *_lost_replicas(targets, pods, before, trial),
        *_stranded_victims(step, helped, trial),
    ]
    losses = set(step.losses)
    if dropped_classes := _dropped_runtime_classes(step, trial.api_state):
        harms.append((Harm.POLICY, ""))
        # A sandbox is worth more than the capacity that its overhead takes.
        saves_overhead = any(runtime_class.overhead for runtime_class in dropped_classes)
        losses.update(ChangeLoss(LossKind.SANDBOX, runtime_class.name) for runtime_class in dropped_classes)
        step = replace(step, risk=Risk.DISRUPTIVE if saves_overhead else step.risk)
    # Returning a workload to the nodes or volumes that it had before is no harm.
    restores_earlier_value = any(field.source for field in step.evidence)
    if not restores_earlier_value:
        for key, pod in helped.items():
            new_pods = [task for task in trial.tasks if task.workload == key]
            harms += _placement_harms(pod, key, new_pods, trial)
            harms += _new_storage(new_pods, changes, trial.api_state)
            if abandoned := set(_abandoned_volumes(pod, new_pods, changes, trial)):
                deleted = {loss.volume for loss in losses}
                losses.update(ChangeLoss(LossKind.VOLUME, volume) for volume in abandoned - deleted)
                harms.append((Harm.DATA, ""))
                step = replace(step, risk=Risk.DISRUPTIVE)
    if not harms:
        return step

    consequence = join_sentences(*(clause for _, clause in harms if clause not in step.effect), step.effect)
    return replace(step, harms=frozenset(harm for harm, _ in harms), losses=frozenset(losses), consequence=consequence)


def _uses_control_plane(changes: Sequence[Change], pod: Pod, key: WorkloadKey, trial: SimulationResult) -> bool:
    """Return whether changes open or copy a control plane node for a workload, or leave its pods no other node."""
    cluster = trial.api_state.loaded
    if not (spared := spared_nodes(pod, key, cluster)):
        return False
    placed = next((task for task in trial.tasks if task.workload == key and task.node in spared), None)
    if placed is None:
        return changes_or_copies([change for change in changes if isinstance(change, AddNode)], spared)
    other_nodes = (node for node in trial.api_state.nodes if node.name not in spared)
    has_no_other_node = not any(_allows_pod(node, placed.pod) for node in other_nodes)
    (host,) = _find_nodes(cluster, [placed.node or ""])
    return changes_or_copies(changes, spared) or has_no_other_node or bool(_untolerated_taints(host, pod))


def harms_of_loosening(kinds: Iterable[str]) -> frozenset[Harm]:
    """Return the harms of patching live objects of these kinds so that they let more pods through."""
    return frozenset(_RULES[kind][0] for kind in kinds if kind in _RULES)


def _target(change: Change) -> WorkloadKey | None:
    """Return the key of the object that a change edits, or None if the change has no single target."""
    target = change_target(change)
    return target.key if target else None


def _doubts_about_nodes(additions: Iterable[AddNode], pods: Iterable[Pod], cluster: Store) -> Iterator[str]:
    """Yield warnings that real new nodes may lack what the simulated copies of an existing node have.

    For example, the pods may need a label that someone put on the copied node by hand. A pool's newest node shows best
    what the pool creates today. An empty string is a doubt that needs no further words.
    """
    for copied_node in _find_nodes(cluster, (addition.like for addition in additions)):
        karpenter_pool = copied_node.metadata.labels.get(NODE_POOL)
        if karpenter_pool and cluster.find(NodePool, karpenter_pool) is None:
            yield ""  # The step itself says to recreate the NodePool.
        if (pool := node_pool(copied_node)) is None:
            continue
        siblings = [node for node in cluster.nodes if node_pool(node) == pool]
        newest = max([copied_node, *siblings], key=lambda node: node.metadata.creation_timestamp or "")
        for pod in pods:
            if not matches_node(pod.spec, copied_node):
                continue
            for mismatch in compare_labels(pod.spec, newest):
                if mismatch.key not in newest.metadata.labels and not is_managed_label(mismatch.key):
                    yield f"new nodes need label {mismatch.key}, which the pool's newest node lacks"
            if not karpenter_pool and (pod.spec.node_selector or pod.spec.affinity):
                for key in sorted(required_labels(pod.spec, copied_node, uneven_labels(siblings))):
                    label = f"{key}={copied_node.metadata.labels.get(key, '')}"
                    yield f"new nodes need label {label}, which only some nodes of the pool have"


def _dropped_runtime_classes(step: StepDescription, cluster: Store) -> list[RuntimeClass]:
    """Return the existing RuntimeClasses that pods stop using, because a step removes or changes runtimeClassName."""
    names = (field.now for field in step.evidence if field.path.endswith("/spec/runtimeClassName"))
    return [runtime_class for name in names if (runtime_class := cluster.find(RuntimeClass, name))]


def _stranded_victims(step: StepDescription, helped: Container[WorkloadKey], trial: SimulationResult) -> _Harms:
    """Yield a harm if the `helped` workloads preempt a pod that gets no scheduled replacement."""
    preemptors = {task.name for task in trial.tasks if task.workload in helped} if trial.evictions else set()
    victims = (victim for victim in trial.evictions if victim.preemptor in preemptors)
    if any(not (victim.successor and victim.successor.placed) for victim in victims):
        yield Harm.REPLICAS, "" if step.kind is FixKind.PRIORITY else "the pods preempt others, which do not come back"


def _lost_replicas(
    targets: Iterable[WorkloadKey], blocked: Container[WorkloadKey], before: Store, trial: SimulationResult
) -> _Harms:
    """Yield a harm for each workload that was not `blocked`, but loses pods because a step changes the `targets`.

    The step may scale the workload down, delete it, or remove a running pod whose replacement is not scheduled.
    """
    for key in targets:
        if key in blocked or (key.kind == "Job" and not running_pods(before, key)):
            continue
        if old := before.ownership.workload(key):
            new = trial.api_state.ownership.workload(key)
            new_count = replica_count(new) if new else 0
            lost_count = (replica_count(old) or 0) - (new_count or 0)
            if lost_count > 0:
                noun = "replicas" if lost_count > 1 else "replica"
                yield Harm.REPLICAS, f"{key.in_words} gets {lost_count} fewer {noun}"
        pod = before.find(Pod, key.name, key.namespace) if key.kind == "Pod" else None
        if pod and pod.spec.node_name and not pod.is_terminating:
            owner = before.workload_of(pod)
            if owner not in blocked and not any(task.placed for task in trial.tasks if task.workload == owner):
                yield Harm.REPLICAS, ""


def _added_kinds(changes: Sequence[Change]) -> set[str]:
    return {change.manifest["kind"] for change in changes if isinstance(change, AddObject)}


def _new_storage(new_pods: Sequence[TrackedPod], changes: Sequence[Change], state: Store) -> _Harms:
    """Yield a harm if pods with PVCs get a new PV or PVC, which is empty."""
    adds_storage = _added_kinds(changes) & {"PersistentVolume", "PersistentVolumeClaim"}
    if adds_storage and any(any(_existing_pvcs(task.pod, state)) for task in new_pods):
        yield Harm.DATA, ""


def _abandoned_volumes(
    pod: Pod, new_pods: Sequence[TrackedPod], changes: Sequence[Change], trial: SimulationResult
) -> Iterator[str]:
    """Yield each PV of the blocked `pod` that its `new_pods` no longer use."""
    state = trial.api_state
    added_kinds = _added_kinds(changes)
    targets = set(map(_target, changes))
    if all(map(is_pod_deletion, changes)):
        return  # The replacement has the volumes that the user's own template names.
    new_claims = [claim for task in new_pods for claim in _existing_pvcs(task.pod, state)]
    volumes_in_use = {claim.spec.volume_name for claim in new_claims}
    # Each replica of a StatefulSet has its own PVCs, and a replica that is still pending has lost none.
    is_replaced = any(
        task.node and (task.workload.kind != "StatefulSet" or task.name == pod.full_name) for task in new_pods
    )
    if is_replaced:
        for use in claim_uses(pod):
            old_claim = state.loaded.find(PersistentVolumeClaim, use.key.name, pod.namespace)
            if old_claim and old_claim.spec.volume_name and old_claim.status.phase == "Bound":
                old_volumes = [old_claim.spec.volume_name]
            elif "PersistentVolume" in added_kinds or WorkloadKey("PersistentVolumeClaim", *use.key) in targets:
                old_volumes = _volumes_reserved_for(use.key, state.loaded)
            else:
                continue  # The step does not choose this unbound PVC's volume, and so is not to blame for a loss.
            if old_volumes and not use.ephemeral and volumes_in_use.isdisjoint(old_volumes):
                yield old_volumes[0]


def _volumes_reserved_for(claim_key: tuple[str, str], store: Store) -> list[str]:
    """Return the names of the PVs whose claimRef has a PVC's namespace and name."""
    names = []
    for volume in store.all(PersistentVolume):
        claim_ref = volume.spec.claim_ref
        if claim_ref and (claim_ref.namespace, claim_ref.name) == claim_key:
            names.append(volume.name)
    return names


def _existing_pvcs(pod: Pod, store: Store) -> Iterator[PersistentVolumeClaim]:
    return filter(None, (store.find(PersistentVolumeClaim, use.key.name, pod.namespace) for use in claim_uses(pod)))


def _placement_harms(pod: Pod, key: WorkloadKey, new_pods: Sequence[TrackedPod], trial: SimulationResult) -> _Harms:
    """Yield harms if a step sends workload `key` to another CPU architecture, or to nodes reserved by a taint.

    `pod` is the blocked pod without the step. Only the nodes that this pod was not allowed on are examined.
    """
    after = trial.api_state
    before = after.loaded
    host_names = [new.spec.node_name for new in after.descendant_pods(key)]
    host_names += [task.node or "" for task in new_pods]
    hosts_before_step = (before.find(Node, node.name) or node for node in _find_nodes(after, host_names))
    newly_allowed = [node for node in hosts_before_step if not _allows_pod(node, pod)]
    if not newly_allowed:
        return

    former_hosts = _find_nodes(before, (old.spec.node_name for old in before.descendant_pods(key)))
    # If no pod was running, the nodes that the pod was allowed on show what its images support.
    usual_nodes = former_hosts or [node for node in before.nodes if _allows_pod(node, pod)]
    known_architectures = {node.metadata.labels.get(ARCH) for node in usual_nodes}
    for node in newly_allowed:
        architecture = node.metadata.labels.get(ARCH)
        has_architecture_taint = any(taint.key == ARCH for taint in _untolerated_taints(node, pod))
        if architecture and architecture not in known_architectures and (usual_nodes or has_architecture_taint):
            yield Harm.ARCHITECTURE, f"its images must support {architecture}"

    if not former_hosts:
        return  # A workload that is not running yet may well be meant for the tainted nodes.
    known_taints = {ARCH, *(taint.key for node in former_hosts for taint in node.spec.taints)}
    for node in _find_nodes(after, (node.name for node in newly_allowed)):
        if any(taint.key not in known_taints for taint in _untolerated_taints(node, pod)):
            yield Harm.RESERVED_NODES, RESERVED_NODES


def _weakened_rules(targets: Iterable[WorkloadKey], before: Store, after: Store) -> _Harms:
    """Yield a harm for each policy, quota or PDB among the `targets` whose restriction a step changes or deletes."""
    for key in targets:
        if key.kind in _RULES and (kind := find_kind(key.kind)):
            harm, rule_of = _RULES[key.kind]
            old = before.find(kind.type, key.name, key.namespace)
            new = after.find(kind.type, key.name, key.namespace)
            # The step exists to let blocked pods through, so any change to the rule counts as a weakening.
            if old and (new is None or rule_of(old) != rule_of(new)):
                yield harm, weakening_clause(key) if harm is Harm.POLICY else ""


def weakening_clause(rule: WorkloadKey) -> str:
    """Return the warning for a step that loosens a rule. The step's instruction already has the object's name."""
    return f"that weakens the {rule.kind} for all pods, so ask its owner"


def _find_nodes(store: Store, names: Iterable[str]) -> list[Node]:
    return [node for name in dict.fromkeys(names) if name and (node := store.find(Node, name))]


def _untolerated_taints(node: Node, pod: Pod) -> list[Taint]:
    """Return the taints that keep a pod off a node, without temporary ones such as that of a cordon."""
    taints = (taint for taint in lasting_taints(node) if taint.is_hard)
    return [taint for taint in taints if not is_tolerated(pod.spec.tolerations, taint, allow_comparison=True)]


def _allows_pod(node: Node, pod: Pod) -> bool:
    """Return whether a node's labels and lasting taints allow a pod, regardless of free capacity."""
    return matches_node(pod.spec, node) and not _untolerated_taints(node, pod)


def with_observed_harms(trials: Trials, new_steps: Steps, *, before: Failures, after: Failures) -> Steps:
    """Return the steps with the side effects that show when comparing the simulations `before` and `after` them.

    A step that already has a harm or an assumption was rated by the trial for one pod, and stays as it is.
    """
    question = after.simulations[0].question if after.simulations else trials.question.main
    objects_before = trials.result(question, before.steps).api_state
    result_after = trials.result(question, after.steps)
    first_pod_by_workload = {pod.workload: pod.pod for pod in reversed(before.pods)}
    definitions = trials.question.definitions
    earlier = after.steps[: -len(new_steps)]
    rated_steps: list[ChangeStep] = []
    for step in new_steps:
        victims = _victims(step, result_after) - {eviction.victim for eviction in objects_before.evictions}
        losses = added_losses([*earlier, *rated_steps], step.changes, definitions, sorted(victims))
        step = replace(step, losses=step.losses | losses)
        if cuts_below_usage([*earlier, *rated_steps], step.changes, definitions):
            step = replace(step, risk=Risk.DISRUPTIVE)
        if step.harms or step.is_assumed:
            rated_steps.append(step)
        else:
            rated_steps.append(judged(step, step.changes, first_pod_by_workload, objects_before, result_after))
    return tuple(rated_steps)


def _victims(step: ChangeStep, result: SimulationResult) -> set[str]:
    """Return the pods that are preempted by the workloads which a step changes. Others are the user's own doing."""
    changed = set(map(_target, step.changes))
    return {victim for pod in result.tasks if pod.victims and pod.workload in changed for victim in pod.victims}
