"""Karpenter: runs one provisioning pass on the simulated cluster and launches its NodeClaims."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from math import inf

import msgspec
from msgspec.structs import replace

from kschedctl.autoscaling.karpenter.assumptions import cluster_caveats, launch_caveats, launch_notes
from kschedctl.autoscaling.karpenter.cluster_view import StateNode, state_nodes
from kschedctl.autoscaling.karpenter.daemon_set_pods import daemon_pods
from kschedctl.autoscaling.karpenter.hosts import ExistingHost
from kschedctl.autoscaling.karpenter.launch import launch_claim, node_from_launched_claim
from kschedctl.autoscaling.karpenter.node_claim_template import unusable_reason
from kschedctl.autoscaling.karpenter.node_classes import NodeClassTypes
from kschedctl.autoscaling.karpenter.pod_batch import PodData
from kschedctl.autoscaling.karpenter.provisioner import Provisioner
from kschedctl.autoscaling.karpenter.reasons import PoolDiagnosis
from kschedctl.autoscaling.karpenter.resources import NANOS_PER_UNIT, NODES, scheduler_unit
from kschedctl.autoscaling.karpenter.settings import KarpenterSettings
from kschedctl.autoscaling.results import AutoscalerName, NewNode, NoScaleUpCode, NoScaleUpReason, ScaleUp
from kschedctl.objects.karpenter import DISRUPTED_TAINT, Ec2NodeClass, NodeClaim, NodeClassReference, NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import PODS
from kschedctl.objects.well_known import CORDON_TAINT, ZONE
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.store import Key, Store
from kschedctl.simulation.tracked_pod import TrackedPod


def scale_up(api_state: ApiState, pending: Sequence[TrackedPod]) -> ScaleUp:
    """Return the nodes that Karpenter launches next or, if there are none, why each pod gets no node."""
    return _KarpenterPass(api_state, pending).run()


class _KarpenterPass:
    def __init__(self, api_state: ApiState, pending: Sequence[TrackedPod]) -> None:
        self._api_state, self._result = api_state, ScaleUp(unmodeled=list(cluster_caveats(api_state)))
        pods = {
            t.key: Pod(metadata=t.record.pod.metadata, spec=t.record.pod.spec) for t in pending if t.record
        }
        self._keys = {pod.full_name: key for key, pod in pods.items()}
        self._unusable_pools: list[NoScaleUpReason] = []
        self._types_by_pool: dict[str, NodeClassTypes] = {}
        pools = []
        for pool in api_state.all(NodePool):
            if problem := unusable_reason(pool) or _node_pool_problem(api_state, pool):
                self._unusable_pools.append(_no_node_reason(NoScaleUpCode.UNAVAILABLE, problem, pool.name))
            else:
                instance_types = self._types_by_pool[pool.name] = _node_class_types(
                    api_state, pool.spec.template.spec.node_class_ref
                )
                pools.append(
                    (pool, instance_types.table.excluding_domains(api_state.autoscaling.failed_domains))
                )
        is_partial = any(instance_types.is_partial for instance_types in self._types_by_pool.values())
        self._provisioner = Provisioner(
            api_state,
            pools=pools,
            nodes=_state_nodes_with_usage(api_state),
            daemon_pods=daemon_pods(
                api_state,
                [
                    pod
                    for instance_types in self._types_by_pool.values()
                    for pod in instance_types.sample_daemon_pods
                ],
            ),
            pending=pods.values(),
            settings=KarpenterSettings(try_all_ties=True, relax_min_values=is_partial),
        )

    def run(self) -> ScaleUp:
        self._provisioner.run()
        for host in self._provisioner.existing_nodes:
            if self._pending_keys(host.pods):
                self._use_existing(host)
        self._launch_claims()
        if not self._result.nodes:
            self._explain_failures()
        return self._result

    def _pending_keys(self, pods: Iterable[Pod]) -> tuple[Key, ...]:
        """Return the keys of pending pods. The others are on deleting nodes, where the simulation leaves them."""
        return tuple(self._keys[pod.full_name] for pod in pods if not pod.spec.node_name)

    def _reject(self, pods: Iterable[Pod], *reasons: NoScaleUpReason) -> None:
        self._result.reasons.update(dict.fromkeys(self._pending_keys(pods), reasons))

    def _use_existing(self, host: ExistingHost) -> None:
        state = host.state
        if state.node is None and state.claim is not None:
            new_node = node_from_launched_claim(
                state.claim, _node_class_types(self._api_state, state.claim.spec.node_class_ref)
            )
            self._result.nodes.append(replace(new_node, pods=self._pending_keys(host.pods)))
            self._result.notes.append(f"NodeClaim {state.name} is already launching")
        elif state.is_initialized:
            message = f"expects the pod to fit on node {state.name}, but kube-scheduler rejects it there"
            self._reject(host.pods, _no_node_reason(NoScaleUpCode.INCOMPATIBLE, message))
        else:
            self._reject(
                host.pods,
                _no_node_reason(NoScaleUpCode.UNKNOWN, f"waits for node {state.name} to finish starting"),
            )

    def _launch_claims(self) -> None:
        launched: dict[Hashable, NewNode] = {}
        counts: Counter[str] = Counter()
        for claim in self._provisioner.new_claims:
            pool, pods = claim.template.pool, self._pending_keys(claim.pods)
            if not pods:
                continue
            # A pass can plan more nodes than `limits.nodes`. Whether those launch is a race, so do not count on it.
            if counts[pool.name] * NANOS_PER_UNIT >= claim.template.remaining_limits.get(NODES, inf):
                self._result.add_assumptions(
                    [
                        f"Karpenter can overshoot limits.nodes of NodePool {pool.name}; assuming that it does not"
                    ]
                )
                continue
            if not (self._api_state.original.find(NodePool, pool.name) or pool).is_ready:
                self._result.add_assumptions(
                    [f"NodePool {pool.name} is not Ready; assuming that the change repairs it"]
                )
            instance_types, key = self._types_by_pool[pool.name], (claim.labels, claim.options)
            if (new_node := launched.get(key)) is None:
                new_node = launched[key] = launch_claim(claim, instance_types)
            self._result.add_assumptions(
                launch_caveats(self._api_state, claim, instance_types, new_node),
                launch_notes(instance_types, new_node),
            )
            if self._api_state.autoscaling.is_in_failed_domain(new_node.node.metadata.labels):
                self._reject(
                    claim.pods,
                    _no_node_reason(NoScaleUpCode.UNKNOWN, "the node may be in a failed domain", pool.name),
                )
            else:
                counts[pool.name] += 1
                self._result.nodes.append(replace(new_node, pods=pods))

    def _explain_failures(self) -> None:
        provisioner = self._provisioner
        for name, problem in provisioner.batch.ignored.items():
            self._result.reasons[self._keys[name]] = (_no_node_reason(NoScaleUpCode.IGNORED, problem),)
        failed: dict[PodData, list[Pod]] = {}
        for pod, shape in provisioner.batch.pods:
            if pod.full_name in provisioner.errors or not provisioner.templates:
                failed.setdefault(shape, []).append(pod)
        for shape, pods in failed.items():
            if shape.uses_dra:
                message = "ignores pods with ResourceClaims unless IGNORE_DRA_REQUESTS=false, which is not simulated"
                self._reject(pods, _no_node_reason(NoScaleUpCode.UNKNOWN, message))
                continue
            reasons = (
                PoolDiagnosis(t, self._types_by_pool[t.pool.name], shape).reason(
                    [*provisioner.outcomes_without_limits(shape, t)]
                )
                for t in provisioner.templates
            )
            self._reject(pods, *reasons, *self._unusable_pools)


def _no_node_reason(code: NoScaleUpCode, message: str, pool: str = "") -> NoScaleUpReason:
    return NoScaleUpReason(AutoscalerName.KARPENTER, pool, code, message)


def _node_pool_problem(api_state: ApiState, pool: NodePool) -> str:
    """Explain why a NodePool cannot launch nodes although its own status does not say so, or return ""."""
    if api_state.autoscaling.is_in_failed_domain(pool.spec.template.metadata.labels | {NODE_POOL: pool.name}):
        return "is in a failed domain"
    reference = pool.spec.template.spec.node_class_ref
    if pool.status.conditions or not reference.is_ec2:
        return ""
    node_class = api_state.find(Ec2NodeClass, reference.name)
    if node_class is None:
        return f"EC2NodeClass {reference.name} not found" if api_state.original.all(Ec2NodeClass) else ""
    is_broken = any(c.type == "Ready" and c.status == "False" for c in node_class.status.conditions)
    return f"EC2NodeClass {reference.name} is not Ready" if is_broken else ""


def _node_class_types(api_state: ApiState, reference: NodeClassReference) -> NodeClassTypes:
    node_class = api_state.find(Ec2NodeClass, reference.name) if reference.is_ec2 else None
    specs = [pool.spec.template.spec for pool in api_state.all(NodePool)]
    requirements = [r for spec in specs if spec.node_class_ref == reference for r in spec.requirements]
    zones = sorted({zone for r in requirements if (r.key, r.operator) == (ZONE, "In") for zone in r.values})
    return api_state.autoscaling.loaded.cached(
        (NodeClassTypes, msgspec.json.encode((reference, node_class, zones))),
        lambda: NodeClassTypes(
            api_state.original, api_state.autoscaling.instance_types, reference, node_class, zones
        ),
    )


def _state_nodes_with_usage(api_state: ApiState) -> list[StateNode]:
    """Return the nodes with their usage, omitting NodeClaims whose node has failed or can no longer arrive."""
    assert api_state.session is not None
    cluster = api_state.session.cluster
    launching = api_state.autoscaling.loaded.cached(
        _launching_claims, lambda: _launching_claims(api_state.original)
    )
    units = {name: scheduler_unit(name) for name in cluster.resources.names}
    requested, pod_counts = cluster.usage.requested.tolist(), cluster.usage.pod_count.tolist()
    nodes = []
    for state in state_nodes(api_state.all(Node), api_state.all(NodeClaim)):
        if state.node is not None:
            if (row := cluster.nodes.row_of.get(state.node.name)) is not None:
                state.requested = {
                    name: n * units[name] for name, n in zip(units, requested[row], strict=False)
                }
                state.requested[PODS] = pod_counts[row] * NANOS_PER_UNIT
            state.is_deleting |= any(taint.key == DISRUPTED_TAINT.key for taint in state.taints)
            if state.node.spec.unschedulable:  # a handwritten node may lack the taint
                state.taints += (Taint(key=CORDON_TAINT, effect="NoSchedule"),)
            nodes.append(state)
        elif state.name in launching and not api_state.autoscaling.is_in_failed_domain(state.labels):
            nodes.append(state)
    return nodes


def _launching_claims(store: Store) -> set[str]:
    states = state_nodes(store.all(Node), store.all(NodeClaim))
    return {s.name for s in states if s.node is None and s.claim and not s.claim.status.node_name}
