"""The question of `explain` and `preempt` as a simulation: do the workloads of these pods get all their pods?"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.advice.question import FailedSimulation, FixOutcome, TrialInputs
from kschedctl.diagnosis.advice.trials import trial_options
from kschedctl.diagnosis.causes.steps.context import as_unbound_pod
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.objects.apps import Deployment, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.fixes.labels import with_new_doubt
from kschedctl.operations.shared.fixes.questions import failures_of_checks
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.explain.shortfalls import CONSEQUENCES
from kschedctl.reports.model import Caveat
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.changes import Change, Delete, Scale
from kschedctl.whatif.evaluation.candidates import template_pod
from kschedctl.whatif.orders import Question
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate
from kschedctl.whatif.stalled_rollouts import ResumeRollouts

_ROLLOUT_KINDS: Final = ("Deployment", "StatefulSet", "DaemonSet")
_SCALABLE: Final = (Deployment, StatefulSet, ReplicaSet, ReplicationController)
_MAX_PODS_TO_SIMULATE: Final = 2000


class AskedPods(Struct, frozen=True, dict=True):
    """The pods that were requested, and the `refused` workloads, whose controllers cannot create theirs."""

    cluster: Cluster
    requests: Sequence[PodEvaluationRequest]
    refused: Sequence[WorkloadKey] = ()

    @cached_property
    def _chains(self) -> list[tuple[WorkloadKey, ...]]:
        return [
            (
                WorkloadKey("Pod", pod.namespace, pod.name),
                *request.cluster.session.cluster.objects.ownership.owner_chain(pod),
            )
            for request in self.requests
            for pod in (
                as_unbound_pod(request.pod),
                *request.gang_candidates,
                *map(as_unbound_pod, request.equivalent_pods),
            )
        ]

    @cached_property
    def workloads(self) -> frozenset[WorkloadKey]:
        """The workloads that must get their pods."""
        # Either of the last two can be the workload, depending on the manifests. See `Ownership.root_owner`.
        return frozenset([*self.refused, *(key for chain in self._chains for key in chain[1:][-2:])])

    @cached_property
    def rivals(self) -> list[WorkloadKey]:
        """The workload of each other pending pod that may take first what a fix frees."""
        if not (pending := self.cluster.session.pending()):
            return []
        pods = (
            request.pod if isinstance(request.pod, PodRecord) else request.cluster.session.admit(request.pod)
            for request in self.requests
        )
        priority = min((pod.priority for pod in pods if not isinstance(pod, AdmissionRejection)), default=0)
        sources = (record.pod.source for record in pending if record.priority >= priority)
        keys = map(self.cluster.records.store.workload_of, filter(None, sources))
        return [key for key in keys if key not in self.workloads]

    @property
    def is_too_large(self) -> bool:
        """Whether it has too many pods to be simulated for a fix."""
        pod_count = sum(1 + len(request.equivalent_pods) for request in self.requests)
        return pod_count + len(self.rivals) > _MAX_PODS_TO_SIMULATE

    @cached_property
    def simulation(self) -> FailedSimulation:
        """The simulation that must pass."""
        return FailedSimulation(Question(), lambda pod: pod.workload in self.workloads, own_problem=self._problem)

    def _problem(self, result: SimulationResult) -> str:
        """A rival that stays pending neither fails the question nor hides a stuck rollout."""
        if any(pod.workload in self.workloads for pod in result.unscheduled):
            return "unscheduled pods"
        is_stuck = any(rollout.workload in self.workloads for rollout in result.stuck_rollouts)
        return result.obstacle if is_stuck or not (result.succeeds or result.unscheduled) else ""

    @cached_property
    def release(self) -> ManifestSet:
        """The manifests of the requests, or else the new pods that have no file."""
        without_file = (
            request.pod for request in self.requests if isinstance(request.pod, Pod) and not request.is_from_cluster
        )
        return next(
            (request.release for request in self.requests if request.release.objects), ManifestSet(tuple(without_file))
        )

    def applies(self, obj: TopLevel) -> bool:
        """Leave out the other pods and workloads of the manifests, since each is evaluated separately."""
        key = workload_key(obj)
        return not isinstance(obj, (Pod, *WORKLOAD_TYPES)) or any(key in chain for chain in self._chains)

    def spec(self, store: Store) -> SimulationSpec:
        """Let controllers continue their work, add a replica where none is pending, and recreate the running pods."""
        resumed = list(self.refused)
        changes = list[Change]()
        for request in self.requests:
            pod = request.pod
            workload = request.workload
            if isinstance(pod, PodRecord) and pod.pod.source:
                resumed += [key for key in [store.workload_of(pod.pod.source)] if key.kind in _ROLLOUT_KINDS]
                is_replaced = pod.pod.node_name and is_recreated(pod.pod)
                changes += [Delete(Reference("Pod", pod.namespace, pod.name).path)] if is_replaced else []
            elif workload is not None and workload.from_cluster:
                key = WorkloadKey(workload.kind, workload.namespace, workload.name)
                pods = store.descendant_pods(key)
                has_pending_pods = any(not (own.spec.node_name or own.is_terminating) for own in pods)
                if isinstance(obj := store.ownership.workload(key), _SCALABLE) and not has_pending_pods:
                    changes.append(Scale(Reference(*key).path, (replica_count(obj) or 0) + 1))
        return SimulationSpec(
            manifests=list(filter(self.applies, self.release.objects)),
            changes=[ResumeRollouts(tuple(dict.fromkeys(resumed))), *changes],
            rollout=self.cluster.question.rollout,
            count_excess_pods=True,
            measures_slack=self.cluster.options.orders != 1,
            pending_of=self.workloads.union(self.rivals),
            release=self.release,
        )

    def find_failures(self, result: SimulationResult, inputs: TrialInputs) -> FixOutcome:
        """See `TrialQuestion.find_failures`."""
        if self.simulation.problem(result):
            return FixOutcome([self.simulation])
        findings = self._findings(result, inputs.release)
        caveats = [*self.cluster.summary.caveats, *filter(self.is_blocked_by, findings)]
        deletes_old_pods = self.cluster.question.rollout is RolloutMode.RECREATE
        fits_alone = deletes_old_pods or all(self._fit_alone(inputs))
        outcome = failures_of_checks(caveats, is_blocked=has_gated_manifest(inputs) or not fits_alone)
        return with_new_doubt(outcome, findings, lambda: self._caveats_without_fix)

    @cached_property
    def _caveats_without_fix(self) -> list[Caveat]:
        cluster = self.cluster
        result = simulate(cluster.session, trial_options(cluster.options), self.spec(cluster.records.store))
        return [*cluster.summary.caveats, *self._findings(result, self.release)]

    def _findings(self, result: SimulationResult, release: ManifestSet) -> list[Caveat]:
        """A rival takes capacity, but a doubt about one that stays pending is none about the answer."""
        result = result.without(frozenset(self.rivals)) if self.rivals else result
        return self.cluster.caveats(SettledCluster(self.cluster.input, result, release))

    def _own_findings(self, result: SimulationResult, release: ManifestSet) -> list[Caveat]:
        """Return the findings about the workloads. A check may refuse pods that have a node, or not let them start."""
        return list(filter(self.is_blocked_by, self._findings(result, release)))

    def is_blocked_by(self, caveat: Caveat) -> bool:
        """Return whether a finding blocks one of the workloads."""
        return not self.workloads.isdisjoint(map(WorkloadKey.parse, caveat.workloads))

    def refused_only_on_record(self, result: SimulationResult) -> frozenset[WorkloadKey]:
        """Return the `refused` workloads whose refusal neither the simulation nor a check reproduces.

        The simulation creates their pods, which may then lack a node. A fix for that leaves the refusal in place.
        """
        if not self.refused:
            return frozenset()
        without_node = {pod.workload for pod in result.unscheduled}
        reasons = ((pod.workload, pod.reason) for pod in result.unscheduled if pod.record is None or pod.blocked)
        reproduced = {workload for workload, reason in reasons if reason and reason.code not in CONSEQUENCES}
        reproduced |= {rollout.workload for rollout in result.stuck_rollouts} - without_node
        reproduced |= failures_of_checks(self._own_findings(result, self.release)).refused.keys()
        return frozenset(self.refused) - reproduced

    def _fit_alone(self, inputs: TrialInputs) -> Iterator[bool]:
        """Try each applied Deployment as the command does: one pod beside the old ones, or else its whole rollout."""
        options = trial_options(self.cluster.options)
        manifests = inputs.spec.manifests
        store = self.cluster.records.store
        others = [manifest for manifest in manifests if not isinstance(manifest, (Pod, *WORKLOAD_TYPES))]
        for listed_manifest in manifests:
            if isinstance(listed_manifest, Deployment) and store.descendant_pods(workload_key(listed_manifest)):
                pod = template_pod(listed_manifest, self.cluster.objects).pods[0]
                pod = replace(pod, metadata=replace(pod.metadata, owner_references=()))
                spec = replace(inputs.spec, manifests=[*others, pod], pending_of=frozenset())
                tasks = simulate(inputs.session, options, spec).tasks
                if not all(task.placed for task in tasks if task.name == pod.full_name):
                    spec = replace(spec, manifests=[*others, listed_manifest])
                    result = simulate(inputs.session, replace(options, preemption=False), spec)
                    yield bool(result.rollouts) and result.succeeds


def has_gated_manifest(inputs: TrialInputs) -> bool:
    """Return whether a new pod has a scheduling gate. The command then says no, but a simulation removes the gate."""
    manifests = inputs.spec.manifests
    specs = [manifest.spec for manifest in manifests if isinstance(manifest, Pod)]
    specs += (pod_template(manifest).spec for manifest in manifests if isinstance(manifest, WORKLOAD_TYPES))
    return any(spec.scheduling_gates for spec in specs)
