"""One provisioning pass (upstream `Provisioner.Schedule`)."""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import Final

from kschedctl.control_plane.autoscaling.instance_types.model import INSTANCE_TYPE
from kschedctl.control_plane.autoscaling.karpenter.claim_order import ClaimOrder
from kschedctl.control_plane.autoscaling.karpenter.cluster_view import ApiReader, StateNode
from kschedctl.control_plane.autoscaling.karpenter.constraints import PodConstraints
from kschedctl.control_plane.autoscaling.karpenter.daemon_set_pods import ExpectedDaemonPod
from kschedctl.control_plane.autoscaling.karpenter.hosts import ExistingHost, PlannedClaim, PlannedHost
from kschedctl.control_plane.autoscaling.karpenter.instance_type_table import InstanceTypeTable
from kschedctl.control_plane.autoscaling.karpenter.node_claim_template import NodePoolTemplate
from kschedctl.control_plane.autoscaling.karpenter.pins import LIMITS_PIN, Pin, find_pin
from kschedctl.control_plane.autoscaling.karpenter.pod_attempt import ClaimFailure, ClaimStep, HostFit, PodAttempt
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import PodBatch, PodData
from kschedctl.control_plane.autoscaling.karpenter.settings import KarpenterSettings
from kschedctl.control_plane.autoscaling.karpenter.topology import TopologyTracker
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.pod import Pod

_MAX_INSTANCE_TYPES: Final = 600


class Provisioner:
    """Plans pods on existing nodes and new NodeClaims. Call `run` once, then read the attributes.

    Args:
        api: The cluster.
        pools: The usable NodePools, each with its instance types.
        nodes: The existing nodes and launched NodeClaims.
        daemon_pods: One pod per DaemonSet.
        pending_pods: The unschedulable pods.
        settings: The controller's settings.

    Attributes:
        batch: The pods that it considers, and those that it ignores.
        templates: The NodePools, in the order in which they are tried.
        existing_nodes: The nodes that can take pods.
        new_claims: The new NodeClaims, in order of creation.
        errors: For each pod without a place, by `namespace/name`, the step that failed for each NodePool.
        node_pins: For each pod that fits no existing node, the constraint at fault. See `run`.
        claim_pins: The same for each pod that fits none of the NodeClaims that other pods had opened.
    """

    def __init__(
        self,
        api: ApiReader,
        *,
        pools: Iterable[tuple[NodePool, InstanceTypeTable]],
        nodes: Sequence[StateNode],
        daemon_pods: Iterable[Pod],
        pending_pods: Iterable[Pod],
        settings: KarpenterSettings,
    ) -> None:
        self._settings = settings
        deleting_names = [node.node.name for node in nodes if node.is_deleting and node.node]
        self.batch = PodBatch(api, pending_pods, deleting_names, settings)
        active_nodes = [node for node in nodes if not node.is_deleting]
        active_nodes.sort(key=lambda node: (not node.is_initialized, node.name))
        daemons = [ExpectedDaemonPod(pod, settings.version) for pod in daemon_pods]
        self.templates = [
            NodePoolTemplate(pool, type_table, active_nodes, daemons, relax_min_values=settings.relax_min_values)
            for pool, type_table in sorted(
                pools, key=lambda entry: (entry[0].spec.weight or 0, entry[0].name), reverse=True
            )
        ]
        tables = {template.pool.name: template.table for template in self.templates}
        self.existing_nodes = [
            ExistingHost(node, api, daemons, _volume_limits(node, tables), settings.version) for node in active_nodes
        ]
        self.new_claims: list[PlannedClaim] = []
        self.errors: dict[str, list[ClaimStep]] = {}
        self.node_pins: dict[str, Pin | None] = {}
        self.claim_pins: dict[str, Pin | None] = {}
        self._finds_pins = False
        self._node_pin_by_attempt: dict[PodAttempt, Pin | None] = {}
        self._claim_order = ClaimOrder[PlannedClaim]()
        self._tolerate_prefer_no_schedule = any(
            taint.effect == "PreferNoSchedule" for pool in self.templates for taint in pool.taints
        )
        self._topology = TopologyTracker(api, active_nodes, self.templates, self.batch, settings.version)
        self._rejected_hosts: dict[Hashable, set[PlannedHost]] = {}
        self._truncated_options: dict[Hashable, int] = {}
        self._attempts_by_pod = {
            pod_data: [self._new_attempt(pod_data, pod_data.constraints)]
            for pod_data in dict.fromkeys(pod_data for _, pod_data in self.batch.pods)
        }

    def run(self, *, finds_pins: bool = False) -> None:
        """Place the pods, retrying those that failed until a whole round places none. Pins take extra time."""
        self._finds_pins = finds_pins
        pods = self.batch.in_queue_order() if self.templates or finds_pins else []
        pod_queue = deque((pod, pod_data, 0) for pod, pod_data in pods)
        failed_steps_by_pod: dict[PodData, list[ClaimStep]] = {}  # valid until the next placement
        while pod_queue and pod_queue[0][2] != len(pod_queue):
            pod, pod_data, _ = pod_queue.popleft()
            known_failure = None if finds_pins else failed_steps_by_pod.get(pod_data)
            if failed_steps := known_failure or self._try_schedule(pod, pod_data):
                failed_steps_by_pod[pod_data] = self.errors[pod.full_name] = failed_steps
                pod_queue.append((pod, pod_data, len(pod_queue) + 1))
            elif self.errors:
                failed_steps_by_pod.clear()
                self.errors.pop(pod.full_name, None)
        self.new_claims = [claim for claim in self.new_claims if self._survives_truncation(claim)]

    def outcomes_without_limits(
        self, pod_data: PodData, template: NodePoolTemplate
    ) -> Iterator[HostFit | ClaimFailure]:
        """Yield every outcome that a pod would have on a new NodeClaim if its NodePool had no limits."""
        for attempt in self._relaxations(pod_data):
            yield from attempt.try_new_claim(PlannedClaim(template, -1, template.instance_types))

    def _new_attempt(self, pod_data: PodData, constraints: PodConstraints) -> PodAttempt:
        rules = self._topology.rules(pod_data, constraints)
        return PodAttempt(pod_data, constraints, rules, self._settings, self._rejected_hosts)

    def _relaxations(self, pod_data: PodData) -> Iterator[PodAttempt]:
        """Yield a pod with ever fewer constraints. Stages are built on demand, as they can create topology groups."""
        attempts = self._attempts_by_pod[pod_data]
        yield from attempts
        while constraints := attempts[-1].constraints.relaxed(soft_taints=self._tolerate_prefer_no_schedule):
            attempts.append(self._new_attempt(pod_data, constraints))
            yield attempts[-1]

    def _try_schedule(self, pod: Pod, pod_data: PodData) -> list[ClaimStep]:
        """Place a pod, or return the steps that failed at its last stage of relaxation."""
        if pod_data.uses_dra:
            return [ClaimStep.DRA]
        failed_steps: list[ClaimStep] = []
        for attempt in self._relaxations(pod_data):
            hosts = chain(self.existing_nodes, self._claim_order.items)
            fit_or_failures = attempt.first_fit(hosts) or self._new_claim(attempt)
            if isinstance(fit_or_failures, tuple):
                if self._finds_pins and isinstance(host := fit_or_failures[0], PlannedClaim):
                    self._record_pins(pod, pod_data, attempt, host)
                self._commit(pod, pod_data, fit_or_failures)
                return []
            failed_steps = fit_or_failures
        if self._finds_pins:
            self._record_pins(pod, pod_data, attempt, None)
        return failed_steps or [ClaimStep.NO_TEMPLATE]

    def _record_pins(self, pod: Pod, pod_data: PodData, attempt: PodAttempt, claim: PlannedClaim | None) -> None:
        """Diagnose a pod before it is placed, since later placements change what topology rules allow."""
        constraints = attempt.constraints
        required_groups = {rule.group for rule in self._topology.rules(pod_data, constraints.without_preferences())}
        find = partial(find_pin, pod_data, constraints, self._topology.rules(pod_data, constraints), required_groups)
        if attempt not in self._node_pin_by_attempt:
            self._node_pin_by_attempt[attempt] = find(self.existing_nodes)
        self.node_pins[pod.full_name] = self._node_pin_by_attempt[attempt]
        if claim is None and self.templates:  # that not even a new node takes the pod says more
            new_claims = [
                PlannedClaim(template, -1, template.instance_types)
                for template in self.templates
                if template.instance_types
            ]
            outcomes = (outcome for new_claim in new_claims for outcome in attempt.try_new_claim(new_claim))
            is_limited = any(not isinstance(outcome, ClaimFailure) for outcome in outcomes)
            self.node_pins[pod.full_name] = LIMITS_PIN if is_limited else find(new_claims)
        elif claim is not None and not claim.pods and self.new_claims:
            self.claim_pins[pod.full_name] = find(self.new_claims)

    def _new_claim(self, attempt: PodAttempt) -> HostFit | list[ClaimStep]:
        failed_steps = []
        for template in self.templates:
            if not template.instance_types:
                continue
            failed_step = ClaimStep.LIMITS
            type_options = template.within_limits()
            if type_options:
                for outcome in attempt.try_new_claim(PlannedClaim(template, len(self.new_claims), type_options)):
                    if not isinstance(outcome, ClaimFailure):
                        return outcome
                    failed_step = outcome.step
            failed_steps.append(failed_step)
        return failed_steps

    def _commit(self, pod: Pod, pod_data: PodData, host_fit: HostFit) -> None:
        host, labels, type_options = host_fit
        host.add(pod, pod_data, labels, type_options)
        self._topology.record(pod_data, host.hostname, host.taints, labels.requirements)
        if type(host) is not PlannedClaim:
            return
        if len(host.pods) > 1:
            self._claim_order.increment(host)
        else:
            self.new_claims.append(host)
            self._claim_order.append(host)
            host.template.subtract_max(type_options)

    def _survives_truncation(self, claim: PlannedClaim) -> bool:
        """Keep only the cheapest options, and fail the pods if these are too few for `minValues`."""
        if claim.options.bit_count() <= _MAX_INSTANCE_TYPES:
            return True
        truncation_key = claim.labels, claim.options
        if truncation_key not in self._truncated_options:
            cheapest = claim.cheapest_offerings()[:_MAX_INSTANCE_TYPES]
            self._truncated_options[truncation_key] = sum(1 << index for index, _ in cheapest)
        claim.options = self._truncated_options[truncation_key]
        if self._settings.relax_min_values or not claim.template.unmet_min_values(claim.labels, claim.options):
            return True
        self.errors |= {pod.full_name: [ClaimStep.MIN_VALUES] for pod in claim.pods}
        return False


def _volume_limits(node: StateNode, type_table_by_pool: Mapping[str, InstanceTypeTable]) -> Mapping[str, int]:
    """Return the limits of a node's instance type, which apply until its CSINode lists the driver."""
    type_table = type_table_by_pool.get(node.labels.get(NODE_POOL, ""))
    instance_type = type_table.by_name.get(node.labels.get(INSTANCE_TYPE, "")) if type_table else None
    return instance_type.volume_limits if instance_type else {}
