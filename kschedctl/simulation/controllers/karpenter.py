"""Karpenter: runs one provisioning pass on the simulated cluster and launches its NodeClaims."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import partial
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.karpenter.assumptions import cluster_caveats, launch_caveats, launch_notes
from kschedctl.control_plane.autoscaling.karpenter.cluster_view import StateNode, state_nodes
from kschedctl.control_plane.autoscaling.karpenter.daemon_set_pods import daemon_pods
from kschedctl.control_plane.autoscaling.karpenter.extended_resources import overlays_of_pool
from kschedctl.control_plane.autoscaling.karpenter.hosts import ExistingHost, PlannedClaim
from kschedctl.control_plane.autoscaling.karpenter.launch import launch_claim, node_from_launched_claim
from kschedctl.control_plane.autoscaling.karpenter.node_claim_template import unusable_reason
from kschedctl.control_plane.autoscaling.karpenter.node_classes import NodeClassTypes
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import PodData
from kschedctl.control_plane.autoscaling.karpenter.provisioner import Provisioner
from kschedctl.control_plane.autoscaling.karpenter.reasons import PoolDiagnosis
from kschedctl.control_plane.autoscaling.karpenter.requirements import ANY_VALUE
from kschedctl.control_plane.autoscaling.karpenter.resources import NANOS_PER_UNIT, NODES, scheduler_unit
from kschedctl.control_plane.autoscaling.karpenter.settings import KarpenterSettings, preference_policy
from kschedctl.control_plane.autoscaling.results import (
    AutoscalerName,
    DeadZoneLaunch,
    NewNode,
    NoScaleUpCode,
    NoScaleUpReason,
    ScaleUp,
)
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.apps import Deployment
from kschedctl.objects.karpenter import (
    DISRUPTED_TAINT,
    Ec2NodeClass,
    NodeClaim,
    NodeClassReference,
    NodeOverlay,
    NodePool,
)
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import PODS
from kschedctl.objects.text.phrases import duration_phrase
from kschedctl.objects.well_known import CORDON_TAINT, ZONE
from kschedctl.products.add_on_versions import KARPENTER
from kschedctl.simulation.controllers.autoscaler_health import is_recorded_empty
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.recorded.zone_outages import zones_down_in
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.store import Key, Store

_STARTUP_TIMEOUT: Final = 900
"""The seconds that Karpenter gives a node to register. It waits for initialization without a limit."""
_STARTUP_REPAIRS: Final = {
    "ResourceNotRegistered": "Repair the device plugin or controller that advertises that resource, or exclude {} in "
    "the NodePool's requirements if it is not supported",
    "StartupTaintsExist": "Repair the agent that removes that taint, or remove it from the NodePool's startupTaints",
    "NodeNotFound": "Check the node class's image, user data, role and network, which the node needs to join",
}


def scale_up(api_state: ApiState, pending_pods: Sequence[TrackedPod]) -> ScaleUp:
    """Return the nodes that Karpenter launches next or, if there are none, why each pod gets no node."""
    return _KarpenterPass(api_state, pending_pods).run()


class KarpenterInputs:
    """What Karpenter's passes read from one state of a simulated cluster.

    Attributes:
        nodes: The nodes and launched NodeClaims.
        types_by_pool: The instance types of each usable NodePool.
        unusable_pools: Why the others launch nothing.
        has_partial_types: Whether the provider may have other instance types.
    """

    def __init__(self, api_state: ApiState) -> None:
        self._api_state = api_state
        self.nodes = _state_nodes_with_usage(api_state)
        self.unusable_pools: list[NoScaleUpReason] = []
        self.types_by_pool: dict[str, NodeClassTypes] = {}
        self._usable_pools = []
        for pool in api_state.all(NodePool):
            if state := unusable_reason(pool) or _failed_domain_state(api_state, pool):
                reason = _no_node_reason(NoScaleUpCode.UNAVAILABLE, state, pool.name)
                fix = (
                    ""
                    if pool.is_ready
                    else f"Correct what the conditions of NodePool {pool.name} and its node class report"
                )
                self.unusable_pools.append(replace(reason, clause=f"it {state}", fix=fix))
            elif has_lost_node_class(api_state, pool):
                self.unusable_pools.append(_lost_class_reason(pool))
            elif pool_problem := _node_class_problem(api_state, pool):
                self.unusable_pools.append(_no_node_reason(NoScaleUpCode.UNAVAILABLE, pool_problem, pool.name))
            else:
                types = self.types_by_pool[pool.name] = node_pool_types(api_state, pool)
                self._usable_pools.append((pool, types.table.excluding_domains(api_state.autoscaling.failed_domains)))
        self._version = KARPENTER.version(api_state.all(Deployment))
        self.preference_policy = preference_policy(api_state.all(Deployment))
        self.has_partial_types = any(types.is_partial for types in self.types_by_pool.values())
        sample_pods = [pod for types in self.types_by_pool.values() for pod in types.sample_daemon_pods]
        self._daemon_pods = list(daemon_pods(api_state, sample_pods))

    def provisioner(self, pending_pods: Iterable[Pod], nodes: Sequence[StateNode]) -> Provisioner:
        """Return a pass that has not run yet."""
        assert self._api_state.session is not None
        now = self._api_state.session.cluster.looked_at
        return Provisioner(
            self._api_state,
            pools=self._usable_pools,
            nodes=nodes,
            daemon_pods=self._daemon_pods,
            pending_pods=pending_pods,
            settings=KarpenterSettings(
                version=self._version,
                ignore_preferences=self.preference_policy == "Ignore",
                try_all_ties=True,
                relax_min_values=self.has_partial_types,
                now=now,
            ),
        )


class _KarpenterPass:
    def __init__(self, api_state: ApiState, pending_pods: Sequence[TrackedPod]) -> None:
        self._api_state = api_state
        self._scale_up = ScaleUp(unmodeled=list(cluster_caveats(api_state)))
        pods = {
            tracked_pod.key: Pod(metadata=tracked_pod.record.pod.metadata, spec=tracked_pod.record.pod.spec)
            for tracked_pod in pending_pods
            if tracked_pod.record
        }
        self._pod_key_by_name = {pod.full_name: key for key, pod in pods.items()}
        inputs = KarpenterInputs(api_state)
        self._unusable_pools = inputs.unusable_pools
        self._types_by_pool = inputs.types_by_pool
        self._provisioner = inputs.provisioner(pods.values(), inputs.nodes)

    def run(self) -> ScaleUp:
        self._provisioner.run()
        for existing_host in self._provisioner.existing_nodes:
            if self._pending_keys(existing_host.pods):
                self._use_existing_host(existing_host)
        self._launch_claims()
        if not self._scale_up.nodes:
            self._explain_failures()
        return self._scale_up

    def _pending_keys(self, pods: Iterable[Pod]) -> tuple[Key, ...]:
        """Return the keys of pending pods. The others are on deleting nodes, where the simulation leaves them."""
        return tuple(self._pod_key_by_name[pod.full_name] for pod in pods if not pod.spec.node_name)

    def _record_no_scale_up(self, pods: Iterable[Pod], *reasons: NoScaleUpReason) -> None:
        self._scale_up.reasons.update(dict.fromkeys(self._pending_keys(pods), reasons))

    def _use_existing_host(self, existing_host: ExistingHost) -> None:
        state_node = existing_host.state
        if reason := _dead_zone_reason(self._api_state, state_node) or _stuck_claim_reason(
            self._api_state, state_node
        ):
            self._record_no_scale_up(existing_host.pods, reason)
        elif state_node.node is None and state_node.claim is not None:
            new_node = node_from_launched_claim(
                state_node.claim, node_class_types(self._api_state, state_node.claim.spec.node_class_ref)
            )
            self._scale_up.nodes.append(replace(new_node, pods=self._pending_keys(existing_host.pods)))
            self._scale_up.notes.append(f"NodeClaim {state_node.name} is already launching")
        elif state_node.is_initialized:
            message = f"it expects the pod to fit on node {state_node.name}, but kube-scheduler rejects it there"
            self._record_no_scale_up(existing_host.pods, _no_node_reason(NoScaleUpCode.INCOMPATIBLE, message))
        else:
            self._record_no_scale_up(
                existing_host.pods,
                _no_node_reason(NoScaleUpCode.UNKNOWN, f"waits for node {state_node.name} to finish starting"),
            )

    def _launch_claims(self) -> None:
        node_by_launch_key: dict[Hashable, NewNode] = {}
        node_count_by_pool: Counter[str] = Counter()
        for claim in self._provisioner.new_claims:
            pool = claim.template.pool
            pod_keys = self._pending_keys(claim.pods)
            if not pod_keys:
                continue
            # A pass can plan more nodes than `limits.nodes`. Whether those launch is a race, so do not count on it.
            if node_count_by_pool[pool.name] * NANOS_PER_UNIT >= claim.template.remaining_limits.get(NODES, inf):
                self._scale_up.add_assumptions(
                    [f"Karpenter can overshoot limits.nodes of NodePool {pool.name}; assuming that it does not"]
                )
                continue
            if not _is_known_ready(self._api_state, pool):
                self._scale_up.add_assumptions(
                    [f"NodePool {pool.name} is not Ready; assuming that the change repairs it"]
                )
            instance_types = self._types_by_pool[pool.name]
            launch_key = (claim.labels, claim.options)
            if (new_node := node_by_launch_key.get(launch_key)) is None:
                order = self._api_state.order
                rank = partial(order.rank, len(node_by_launch_key)) if order.seed else None
                new_node = node_by_launch_key[launch_key] = launch_claim(claim, instance_types, rank)
            self._scale_up.add_assumptions(
                launch_caveats(self._api_state, claim, instance_types, new_node),
                launch_notes(instance_types, new_node),
            )
            self._scale_up.add_assumptions(_dead_zone_doubts(self._api_state, claim))
            if self._api_state.autoscaling.is_in_failed_domain(new_node.node.metadata.labels):
                self._record_no_scale_up(
                    claim.pods, _no_node_reason(NoScaleUpCode.UNKNOWN, "the node may be in a failed domain", pool.name)
                )
            else:
                node_count_by_pool[pool.name] += 1
                self._scale_up.nodes.append(replace(new_node, pods=pod_keys))

    def _explain_failures(self) -> None:
        provisioner = self._provisioner
        for pod_name, ignore_reason in provisioner.batch.ignored.items():
            self._scale_up.reasons[self._pod_key_by_name[pod_name]] = (
                _no_node_reason(NoScaleUpCode.IGNORED, ignore_reason),
            )
        failed_pods_by_shape: dict[PodData, list[Pod]] = {}
        for pod, pod_shape in provisioner.batch.pods:
            if pod.full_name in provisioner.errors or not provisioner.templates:
                failed_pods_by_shape.setdefault(pod_shape, []).append(pod)
        for pod_shape, pods in failed_pods_by_shape.items():
            if pod_shape.uses_dra:
                message = "ignores pods with ResourceClaims unless IGNORE_DRA_REQUESTS=false, which is not simulated"
                self._record_no_scale_up(pods, _no_node_reason(NoScaleUpCode.UNKNOWN, message))
                continue
            reasons = (
                PoolDiagnosis(
                    claim_template,
                    self._types_by_pool[claim_template.pool.name],
                    pod_shape,
                    is_recorded_empty=is_recorded_empty(self._api_state, claim_template.pool),
                ).reason([*provisioner.outcomes_without_limits(pod_shape, claim_template)])
                for claim_template in provisioner.templates
            )
            self._record_no_scale_up(pods, *reasons, *self._unusable_pools)


def _is_known_ready(api_state: ApiState, pool: NodePool) -> bool:
    """Return whether a NodePool was Ready, or now uses another node class that is."""
    loaded_pool = api_state.original.find(NodePool, pool.name) or pool
    reference = pool.spec.template.spec.node_class_ref
    node_class = api_state.find(Ec2NodeClass, reference.name) or Ec2NodeClass()
    return loaded_pool.is_ready or (
        reference != loaded_pool.spec.template.spec.node_class_ref
        and any((condition.type, condition.status) == ("Ready", "True") for condition in node_class.status.conditions)
    )


def _no_node_reason(code: NoScaleUpCode, message: str, pool: str = "") -> NoScaleUpReason:
    return NoScaleUpReason(AutoscalerName.KARPENTER, pool, code, message)


def _dead_zone_reason(api_state: ApiState, state_node: StateNode) -> NoScaleUpReason | None:
    """Name a NodeClaim in a zone that is down. While its NodePool allows that zone, the next one may go there too."""
    claim = state_node.claim
    zone = state_node.labels.get(ZONE, "")
    loaded = api_state.autoscaling.loaded
    if claim is None or state_node.node is not None or zone not in zones_down_in(loaded):
        return None
    pool = api_state.find(NodePool, state_node.labels.get(NODE_POOL, ""))
    if pool is None or _excludes_zone(pool, zone):
        return None
    launch = DeadZoneLaunch(claim.name, zone, loaded_records(loaded).age(claim.metadata.creation_timestamp))
    message = f"it waits for NodeClaim {claim.name} in zone {zone}, which is down"
    return replace(_no_node_reason(NoScaleUpCode.UNAVAILABLE, message, pool.name), dead_zone_launch=launch)


def _dead_zone_doubts(api_state: ApiState, claim: PlannedClaim) -> Iterator[str]:
    """Point out that Karpenter does not avoid a zone whose nodes are down."""
    for zone in sorted(zones_down_in(api_state.autoscaling.loaded)):
        if zone in claim.labels.requirements.get(ZONE, ANY_VALUE):
            yield f"NodePool {claim.template.pool.name} still allows zone {zone}, which is down"


def _excludes_zone(pool: NodePool, zone: str) -> bool:
    rules = (rule for rule in pool.spec.template.spec.requirements if rule.key == ZONE)
    return any(rule.operator == ("NotIn" if zone in rule.values else "In") for rule in rules)


def _stuck_claim_reason(api_state: ApiState, state_node: StateNode) -> NoScaleUpReason | None:
    """Quote the condition of a NodeClaim that is overdue. Karpenter still counts on it, and launches no other."""
    claim = state_node.claim
    loaded = api_state.autoscaling.loaded
    if claim is None or state_node.is_initialized:
        return None
    failed = {condition.type: condition for condition in claim.status.conditions if condition.status != "True"}
    condition = failed.get("Registered") or failed.get("Initialized")
    records = loaded_records(loaded)
    if condition is None or (age := records.age(claim.metadata.creation_timestamp) or 0) < _STARTUP_TIMEOUT:
        return None
    instance_type = claim.metadata.labels.get("node.kubernetes.io/instance-type", "its instance type")
    repair = _STARTUP_REPAIRS.get(condition.reason, "Check the node's kubelet, network plugin and startup logs")
    message = (
        f"it waits for NodeClaim {claim.name} ({instance_type}), which is not {condition.type.lower()} after "
        f"{duration_phrase(age)} ({': '.join(filter(None, [condition.reason, condition.message]))})"
    )
    reason = _no_node_reason(NoScaleUpCode.UNAVAILABLE, message, claim.metadata.labels.get(NODE_POOL, ""))
    return replace(reason, fix=f"{repair.format(instance_type)}. Then delete NodeClaim {claim.name}")


def _failed_domain_state(api_state: ApiState, pool: NodePool) -> str:
    labels = pool.spec.template.metadata.labels | {NODE_POOL: pool.name}
    return "is in a failed domain" if api_state.autoscaling.is_in_failed_domain(labels) else ""


def has_lost_node_class(api_state: ApiState, pool: NodePool) -> bool:
    """Return whether a change has deleted a NodePool's node class, which its recorded status cannot show yet."""
    reference = pool.spec.template.spec.node_class_ref
    if not reference.is_ec2 or api_state.find(Ec2NodeClass, reference.name) is not None:
        return False
    was_loaded = api_state.original.find(Ec2NodeClass, reference.name) is not None
    return was_loaded or WorkloadKey(reference.kind, "", reference.name) in api_state.deleted_objects


def _lost_class_reason(pool: NodePool) -> NoScaleUpReason:
    node_class = f"EC2NodeClass {pool.spec.template.spec.node_class_ref.name}"
    return replace(
        _no_node_reason(NoScaleUpCode.UNAVAILABLE, f"{node_class} is deleted", pool.name),
        clause=f"the change deletes its {node_class}",
        fix=f"Keep {node_class}, or name another class in the nodeClassRef of NodePool {pool.name}",
    )


def _node_class_problem(api_state: ApiState, pool: NodePool) -> str:
    """Explain why a NodePool cannot launch nodes although its own status does not say so, or return ""."""
    node_class_ref = pool.spec.template.spec.node_class_ref
    if pool.status.conditions or not node_class_ref.is_ec2:
        return ""
    node_class = api_state.find(Ec2NodeClass, node_class_ref.name)
    if node_class is None:
        return f"EC2NodeClass {node_class_ref.name} not found" if api_state.original.all(Ec2NodeClass) else ""
    is_broken = any(
        condition.type == "Ready" and condition.status == "False" for condition in node_class.status.conditions
    )
    return f"EC2NodeClass {node_class_ref.name} is not Ready" if is_broken else ""


def node_pool_types(api_state: ApiState, pool: NodePool) -> NodeClassTypes:
    """Return the instance types of a NodePool's node class, as its NodeOverlays change them."""
    class_types = node_class_types(api_state, pool.spec.template.spec.node_class_ref)
    if not (overlays := overlays_of_pool(api_state.all(NodeOverlay), pool)):
        return class_types
    return api_state.autoscaling.loaded.cached(
        (class_types, msgspec.json.encode(overlays)), lambda: class_types.with_overlays(overlays)
    )


def node_class_types(api_state: ApiState, node_class_ref: NodeClassReference) -> NodeClassTypes:
    """Return the instance types of a node class."""
    node_class = api_state.find(Ec2NodeClass, node_class_ref.name) if node_class_ref.is_ec2 else None
    node_claim_specs = [pool.spec.template.spec for pool in api_state.all(NodePool)]
    requirements = [
        requirement
        for spec in node_claim_specs
        if spec.node_class_ref == node_class_ref
        for requirement in spec.requirements
    ]
    zones = sorted(
        {
            zone
            for requirement in requirements
            if (requirement.key, requirement.operator) == (ZONE, "In")
            for zone in requirement.values
        }
    )
    return api_state.autoscaling.loaded.cached(
        (NodeClassTypes, msgspec.json.encode((node_class_ref, node_class, zones))),
        lambda: NodeClassTypes(
            api_state.original, api_state.autoscaling.instance_types, node_class_ref, node_class, zones
        ),
    )


def _state_nodes_with_usage(api_state: ApiState) -> list[StateNode]:
    """Return the nodes with their usage, omitting NodeClaims whose node has failed or can no longer arrive."""
    assert api_state.session is not None
    cluster = api_state.session.cluster
    launching_claim_names = api_state.autoscaling.loaded.cached(
        _launching_claims, lambda: _launching_claims(api_state.original)
    )
    unit_by_resource = {name: scheduler_unit(name) for name in cluster.resources.names}
    requests_by_row = cluster.usage.requested.tolist()
    pod_counts = cluster.usage.pod_count.tolist()
    nodes = []
    for state_node in state_nodes(api_state.all(Node), api_state.all(NodeClaim)):
        if state_node.node is not None:
            if (node_row := cluster.nodes.row_of.get(state_node.node.name)) is not None:
                state_node.requested = {
                    name: amount * unit_by_resource[name]
                    for name, amount in zip(unit_by_resource, requests_by_row[node_row], strict=False)
                }
                state_node.requested[PODS] = pod_counts[node_row] * NANOS_PER_UNIT
            state_node.is_deleting |= any(taint.key == DISRUPTED_TAINT.key for taint in state_node.taints)
            if state_node.node.spec.unschedulable:  # a handwritten node may lack the taint
                state_node.taints += (Taint(key=CORDON_TAINT, effect="NoSchedule"),)
            nodes.append(state_node)
        elif state_node.name in launching_claim_names:
            is_lost = api_state.autoscaling.is_in_failed_domain(state_node.labels)
            if not is_lost or _dead_zone_reason(api_state, state_node):
                nodes.append(state_node)
    return nodes


def launching_nodes(api_state: ApiState) -> list[Node]:
    """Return the nodes that a pass can add for the NodeClaims that have none yet."""
    return [
        node_from_launched_claim(state.claim, node_class_types(api_state, state.claim.spec.node_class_ref)).node
        for state in _state_nodes_with_usage(api_state)
        if state.node is None and state.claim is not None
    ]


def _launching_claims(store: Store) -> set[str]:
    all_state_nodes = state_nodes(store.all(Node), store.all(NodeClaim))
    return {
        state_node.name
        for state_node in all_state_nodes
        if state_node.node is None and state_node.claim and not state_node.claim.status.node_name
    }
