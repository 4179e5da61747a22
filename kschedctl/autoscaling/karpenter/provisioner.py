"""One provisioning pass (upstream `Provisioner.Schedule`)."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from typing import Final

from kschedctl.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.autoscaling.karpenter.attempt import ClaimFailure, ClaimStep, HostFit, PodAttempt
from kschedctl.autoscaling.karpenter.batch import PodBatch, PodShape
from kschedctl.autoscaling.karpenter.claim_order import ClaimOrder
from kschedctl.autoscaling.karpenter.cluster_view import ApiReader, StateNode
from kschedctl.autoscaling.karpenter.constraints import PodConstraints
from kschedctl.autoscaling.karpenter.daemons import ExpectedDaemon
from kschedctl.autoscaling.karpenter.hosts import ExistingHost, PlannedClaim, PlannedHost
from kschedctl.autoscaling.karpenter.settings import KarpenterSettings
from kschedctl.autoscaling.karpenter.templates import PoolTemplate
from kschedctl.autoscaling.karpenter.topology import TopologyTracker
from kschedctl.autoscaling.karpenter.type_table import TypeTable
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.pod import Pod

_MAX_OPTIONS: Final = 600


class Provisioner:
    """Plans pods on existing nodes and new NodeClaims. Call `run` once, then read the attributes.

    Args:
        api: The cluster.
        pools: The usable NodePools, each with its instance types.
        nodes: The existing nodes and launched NodeClaims.
        daemon_pods: One pod per DaemonSet.
        pending: The unschedulable pods.
        settings: The controller's settings.

    Attributes:
        batch: The pods that it considers, and those that it ignores.
        templates: The NodePools, in the order in which they are tried.
        existing: The nodes that can take pods.
        claims: The new NodeClaims, in order of creation.
        errors: For each pod without a place, by `namespace/name`, the step that failed for each NodePool.
    """

    def __init__(
        self,
        api: ApiReader,
        *,
        pools: Iterable[tuple[NodePool, TypeTable]],
        nodes: Sequence[StateNode],
        daemon_pods: Iterable[Pod],
        pending: Iterable[Pod],
        settings: KarpenterSettings,
    ) -> None:
        self._settings = settings
        self.batch = PodBatch(
            api, pending, [n.node.name for n in nodes if n.is_deleting and n.node], settings
        )
        active = sorted((n for n in nodes if not n.is_deleting), key=lambda n: (not n.is_initialized, n.name))
        daemons = [ExpectedDaemon(pod) for pod in daemon_pods]
        self.templates = [
            PoolTemplate(pool, table, active, daemons, relax_min_values=settings.relax_min_values)
            for pool, table in sorted(pools, key=lambda p: (p[0].spec.weight or 0, p[0].name), reverse=True)
        ]
        tables = {template.pool.name: template.table for template in self.templates}
        self.existing = [ExistingHost(node, api, daemons, _volume_limits(node, tables)) for node in active]
        self.claims: list[PlannedClaim] = []
        self.errors: dict[str, list[ClaimStep]] = {}
        self._order = ClaimOrder[PlannedClaim]()
        self._soft_taints = any(
            t.effect == "PreferNoSchedule" for pool in self.templates for t in pool.taints
        )
        self._topology = TopologyTracker(api, active, self.templates, self.batch)
        self._rejected: dict[Hashable, set[PlannedHost]] = {}
        self._truncated: dict[Hashable, int] = {}
        self._attempts = {
            shape: [self._attempt(shape, shape.constraints)]
            for shape in dict.fromkeys(shape for _, shape in self.batch.pods)
        }

    def run(self) -> None:
        """Place the pods, retrying those that failed until a whole round places none."""
        queue = deque((pod, shape, 0) for pod, shape in self.batch.in_queue_order() if self.templates)
        failed: dict[PodShape, list[ClaimStep]] = {}  # valid until the next placement
        while queue and queue[0][2] != len(queue):
            pod, shape, _ = queue.popleft()
            if steps := failed.get(shape) or self._place(pod, shape):
                failed[shape] = self.errors[pod.full_name] = steps
                queue.append((pod, shape, len(queue) + 1))
            elif self.errors:
                failed.clear()
                self.errors.pop(pod.full_name, None)
        self.claims = [claim for claim in self.claims if self._survives_truncation(claim)]

    def without_limits(self, shape: PodShape, template: PoolTemplate) -> Iterator[HostFit | ClaimFailure]:
        """Yield every outcome that a pod would have on a new NodeClaim if its NodePool had no limits."""
        for attempt in self._relaxations(shape):
            yield from attempt.on_new(PlannedClaim(template, -1, template.types))

    def _attempt(self, shape: PodShape, constraints: PodConstraints) -> PodAttempt:
        return PodAttempt(
            shape, constraints, self._topology.rules(shape, constraints), self._settings, self._rejected
        )

    def _relaxations(self, shape: PodShape) -> Iterator[PodAttempt]:
        """Yield a pod with ever fewer constraints. Stages are built on demand, as they can create topology groups."""
        attempts = self._attempts[shape]
        yield from attempts
        while constraints := attempts[-1].constraints.relaxed(soft_taints=self._soft_taints):
            attempts.append(self._attempt(shape, constraints))
            yield attempts[-1]

    def _place(self, pod: Pod, shape: PodShape) -> list[ClaimStep]:
        """Place a pod, or return the steps that failed at its last stage of relaxation."""
        if shape.uses_dra:
            return [ClaimStep.DRA]
        steps: list[ClaimStep] = []
        for attempt in self._relaxations(shape):
            result = attempt.first_fit(chain(self.existing, self._order.items)) or self._new_claim(attempt)
            if isinstance(result, tuple):
                self._commit(pod, shape, result)
                return []
            steps = result
        return steps or [ClaimStep.NO_TEMPLATE]

    def _new_claim(self, attempt: PodAttempt) -> HostFit | list[ClaimStep]:
        steps = []
        for template in self.templates:
            if not template.types:
                continue
            step, options = ClaimStep.LIMITS, template.within_limits()
            for outcome in (
                attempt.on_new(PlannedClaim(template, len(self.claims), options)) if options else ()
            ):
                if not isinstance(outcome, ClaimFailure):
                    return outcome
                step = outcome.step
            steps.append(step)
        return steps

    def _commit(self, pod: Pod, shape: PodShape, fit: HostFit) -> None:
        host, labels, options = fit
        host.add(pod, shape, labels, options)
        self._topology.record(shape, host.hostname, host.taints, labels.requirements)
        if type(host) is not PlannedClaim:
            return
        if len(host.pods) > 1:
            self._order.increment(host)
        else:
            self.claims.append(host)
            self._order.append(host)
            host.template.charge(options)

    def _survives_truncation(self, claim: PlannedClaim) -> bool:
        """Keep only the cheapest options, and fail the pods if these are too few for `minValues`."""
        if claim.options.bit_count() <= _MAX_OPTIONS:
            return True
        key = claim.labels, claim.options
        if key not in self._truncated:
            self._truncated[key] = sum(1 << index for index, _ in claim.cheapest_offerings()[:_MAX_OPTIONS])
        claim.options = self._truncated[key]
        if self._settings.relax_min_values or not claim.template.unmet_min_values(
            claim.labels, claim.options
        ):
            return True
        self.errors |= {pod.full_name: [ClaimStep.MIN_VALUES] for pod in claim.pods}
        return False


def _volume_limits(node: StateNode, tables: Mapping[str, TypeTable]) -> Mapping[str, int]:
    """Return the limits of a node's instance type, which apply until its CSINode lists the driver."""
    table = tables.get(node.labels.get(NODE_POOL, ""))
    instance_type = table.by_name.get(node.labels.get(INSTANCE_TYPE, "")) if table else None
    return instance_type.volume_limits if instance_type else {}
