"""Karpenter: runs one provisioning pass on the simulated cluster and launches its NodeClaims."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Sequence
from math import inf

import msgspec
from msgspec.structs import replace

from kschedctl.autoscaling.karpenter.assumptions import cluster_caveats, launch_caveats, launch_notes
from kschedctl.autoscaling.karpenter.batch import PodShape
from kschedctl.autoscaling.karpenter.cluster_view import StateNode, state_nodes
from kschedctl.autoscaling.karpenter.daemons import daemon_pods
from kschedctl.autoscaling.karpenter.hosts import ExistingHost
from kschedctl.autoscaling.karpenter.launch import finish_launch, launch_claim
from kschedctl.autoscaling.karpenter.node_classes import NodeClassTypes
from kschedctl.autoscaling.karpenter.provisioner import Provisioner
from kschedctl.autoscaling.karpenter.reasons import PoolDiagnosis
from kschedctl.autoscaling.karpenter.settings import KarpenterSettings
from kschedctl.autoscaling.karpenter.templates import unusable_reason
from kschedctl.autoscaling.karpenter.usage import NODES, UNIT, scheduler_unit
from kschedctl.autoscaling.results import AutoscalerName, NewNode, NoNodeCode, NoNodeReason, ScaleUp
from kschedctl.objects.karpenter import DISRUPTED_TAINT, Ec2NodeClass, NodeClaim, NodeClassReference, NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import PODS
from kschedctl.objects.well_known import CORDON_TAINT, ZONE
from kschedctl.simulation.store import Key, Store
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World


def scale_up(world: World, pending: Sequence[Task]) -> ScaleUp:
    """Return the nodes that Karpenter launches next or, if there are none, why each pod gets no node."""
    return _KarpenterPass(world, pending).run()


class _KarpenterPass:
    def __init__(self, world: World, pending: Sequence[Task]) -> None:
        self._world, self._result = world, ScaleUp(unmodeled=list(cluster_caveats(world)))
        pods = {
            t.key: Pod(metadata=t.record.pod.metadata, spec=t.record.pod.spec) for t in pending if t.record
        }
        self._keys = {pod.full_name: key for key, pod in pods.items()}
        self._unusable: list[NoNodeReason] = []
        self._known: dict[str, NodeClassTypes] = {}
        pools = []
        for pool in world.all(NodePool):
            if problem := unusable_reason(pool) or _other_problem(world, pool):
                self._unusable.append(_reason(NoNodeCode.UNAVAILABLE, problem, pool.name))
            else:
                known = self._known[pool.name] = _types_of(world, pool.spec.template.spec.node_class_ref)
                pools.append((pool, known.table.outside(world.autoscaling.failed_domains)))
        is_partial = any(known.is_partial for known in self._known.values())
        self._provisioner = Provisioner(
            world,
            pools=pools,
            nodes=_nodes(world),
            daemon_pods=daemon_pods(
                world, [pod for known in self._known.values() for pod in known.model_daemons]
            ),
            pending=pods.values(),
            settings=KarpenterSettings(try_all_ties=True, relax_min_values=is_partial),
        )

    def run(self) -> ScaleUp:
        self._provisioner.run()
        for host in self._provisioner.existing:
            if self._pending(host.pods):
                self._use_existing(host)
        self._launch_claims()
        if not self._result.nodes:
            self._explain_failures()
        return self._result

    def _pending(self, pods: Iterable[Pod]) -> tuple[Key, ...]:
        """Return the keys of pending pods. The others are on deleting nodes, where the simulation leaves them."""
        return tuple(self._keys[pod.full_name] for pod in pods if not pod.spec.node_name)

    def _reject(self, pods: Iterable[Pod], *reasons: NoNodeReason) -> None:
        self._result.reasons.update(dict.fromkeys(self._pending(pods), reasons))

    def _use_existing(self, host: ExistingHost) -> None:
        state = host.state
        if state.node is None and state.claim is not None:
            new = finish_launch(state.claim, _types_of(self._world, state.claim.spec.node_class_ref))
            self._result.nodes.append(replace(new, pods=self._pending(host.pods)))
            self._result.notes.append(f"NodeClaim {state.name} is already launching")
        elif state.is_initialized:
            message = f"expects the pod to fit on node {state.name}, but kube-scheduler rejects it there"
            self._reject(host.pods, _reason(NoNodeCode.INCOMPATIBLE, message))
        else:
            self._reject(
                host.pods, _reason(NoNodeCode.UNKNOWN, f"waits for node {state.name} to finish starting")
            )

    def _launch_claims(self) -> None:
        launched: dict[Hashable, NewNode] = {}
        counts: Counter[str] = Counter()
        for claim in self._provisioner.claims:
            pool, pods = claim.template.pool, self._pending(claim.pods)
            if not pods:
                continue
            # A pass can plan more nodes than `limits.nodes`. Whether those launch is a race, so do not count on it.
            if counts[pool.name] * UNIT >= claim.template.remaining.get(NODES, inf):
                self._result.assume(
                    [
                        f"Karpenter can overshoot limits.nodes of NodePool {pool.name}; assuming that it does not"
                    ]
                )
                continue
            if not (self._world.original.find(NodePool, pool.name) or pool).is_ready:
                self._result.assume(
                    [f"NodePool {pool.name} is not Ready; assuming that the change repairs it"]
                )
            known, key = self._known[pool.name], (claim.labels, claim.options)
            if (new := launched.get(key)) is None:
                new = launched[key] = launch_claim(claim, known)
            self._result.assume(launch_caveats(self._world, claim, known, new), launch_notes(known, new))
            if self._world.autoscaling.has_failed(new.node.metadata.labels):
                self._reject(
                    claim.pods, _reason(NoNodeCode.UNKNOWN, "the node may be in a failed domain", pool.name)
                )
            else:
                counts[pool.name] += 1
                self._result.nodes.append(replace(new, pods=pods))

    def _explain_failures(self) -> None:
        provisioner = self._provisioner
        for name, problem in provisioner.batch.ignored.items():
            self._result.reasons[self._keys[name]] = (_reason(NoNodeCode.IGNORED, problem),)
        failed: dict[PodShape, list[Pod]] = {}
        for pod, shape in provisioner.batch.pods:
            if pod.full_name in provisioner.errors or not provisioner.templates:
                failed.setdefault(shape, []).append(pod)
        for shape, pods in failed.items():
            if shape.uses_dra:
                message = "ignores pods with ResourceClaims unless IGNORE_DRA_REQUESTS=false, which is not simulated"
                self._reject(pods, _reason(NoNodeCode.UNKNOWN, message))
                continue
            reasons = (
                PoolDiagnosis(t, self._known[t.pool.name], shape).reason(
                    [*provisioner.without_limits(shape, t)]
                )
                for t in provisioner.templates
            )
            self._reject(pods, *reasons, *self._unusable)


def _reason(code: NoNodeCode, message: str, pool: str = "") -> NoNodeReason:
    return NoNodeReason(AutoscalerName.KARPENTER, pool, code, message)


def _other_problem(world: World, pool: NodePool) -> str:
    """Explain why a NodePool cannot launch nodes although its own status does not say so, or return ""."""
    if world.autoscaling.has_failed(pool.spec.template.metadata.labels | {NODE_POOL: pool.name}):
        return "is in a failed domain"
    reference = pool.spec.template.spec.node_class_ref
    if pool.status.conditions or not reference.is_ec2:
        return ""
    node_class = world.find(Ec2NodeClass, reference.name)
    if node_class is None:
        return f"EC2NodeClass {reference.name} not found" if world.original.all(Ec2NodeClass) else ""
    is_broken = any(c.type == "Ready" and c.status == "False" for c in node_class.status.conditions)
    return f"EC2NodeClass {reference.name} is not Ready" if is_broken else ""


def _types_of(world: World, reference: NodeClassReference) -> NodeClassTypes:
    node_class = world.find(Ec2NodeClass, reference.name) if reference.is_ec2 else None
    specs = [pool.spec.template.spec for pool in world.all(NodePool)]
    requirements = [r for spec in specs if spec.node_class_ref == reference for r in spec.requirements]
    zones = sorted({zone for r in requirements if (r.key, r.operator) == (ZONE, "In") for zone in r.values})
    return world.autoscaling.loaded.cached(
        (NodeClassTypes, msgspec.json.encode((reference, node_class, zones))),
        lambda: NodeClassTypes(
            world.original, world.autoscaling.instance_types, reference, node_class, zones
        ),
    )


def _nodes(world: World) -> list[StateNode]:
    """Return the nodes with their usage, omitting NodeClaims whose node has failed or can no longer arrive."""
    assert world.session is not None
    cluster = world.session.cluster
    launching = world.autoscaling.loaded.cached(_launching_claims, lambda: _launching_claims(world.original))
    units = {name: scheduler_unit(name) for name in cluster.resources.names}
    requested, pod_counts = cluster.usage.requested.tolist(), cluster.usage.pod_count.tolist()
    nodes = []
    for state in state_nodes(world.all(Node), world.all(NodeClaim)):
        if state.node is not None:
            if (row := cluster.nodes.row_of.get(state.node.name)) is not None:
                state.requested = {
                    name: n * units[name] for name, n in zip(units, requested[row], strict=False)
                }
                state.requested[PODS] = pod_counts[row] * UNIT
            state.is_deleting |= any(taint.key == DISRUPTED_TAINT.key for taint in state.taints)
            if state.node.spec.unschedulable:  # a handwritten node may lack the taint
                state.taints += (Taint(key=CORDON_TAINT, effect="NoSchedule"),)
            nodes.append(state)
        elif state.name in launching and not world.autoscaling.has_failed(state.labels):
            nodes.append(state)
    return nodes


def _launching_claims(store: Store) -> set[str]:
    states = state_nodes(store.all(Node), store.all(NodeClaim))
    return {s.name for s in states if s.node is None and s.claim and not s.claim.status.node_name}
