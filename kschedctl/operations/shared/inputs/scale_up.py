"""Add what node autoscalers do, or would do with `--autoscale`, to a report on one pod."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.autoscaling.results import ScaleUp
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.prepared import checked_scale_up
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.scale_up.build import with_scale_up
from kschedctl.simulation.nodes.lifecycle import start_nodes
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.scale_up.single_pod import scale_up_for_pod


class PodScaleUp:
    """What autoscalers do for a pod and its equivalent pending pods. See `evaluate_pod` for the arguments."""

    def __init__(
        self,
        cluster: Cluster,
        pod: Pod | PodRecord,
        gang_candidates: Sequence[Pod],
        equivalent_pods: Sequence[PodRecord],
    ) -> None:
        session = cluster.session
        self._cluster = cluster
        self._session = session
        self._counts_new_nodes = session.autoscaling.enabled
        with evaluate_pod(session, pod, gang_candidates) as decision:
            outcome = Outcome.INVALID if isinstance(decision, AdmissionRejection) else decision.outcome
            # kube-scheduler nominates a node before an autoscaler acts, so only the victims can get new nodes.
            self._pod_preempts = not isinstance(decision, AdmissionRejection) and decision.nominated_by_preemption
        self._scale_up_outcome = ScaleUpOutcome(ScaleUp(), succeeds=outcome is Outcome.SCHEDULED)
        skips_scheduler = isinstance(pod, Pod) and bool(pod.spec.node_name)  # so no autoscaler sees it
        self._has_simulated = outcome is Outcome.UNSCHEDULABLE and not skips_scheduler
        if self._has_simulated:
            settings = replace(session.autoscaling, enabled=True)
            self._scale_up_outcome = scale_up_for_pod(session, pod, gang_candidates, settings, equivalent_pods)

    @property
    def adds_nodes(self) -> bool:
        """Whether the pod is evaluated in a cluster with new nodes."""
        return self._counts_new_nodes and bool(self._scale_up_outcome.scale_up.nodes) and not self._pod_preempts

    @contextmanager
    def new_nodes_applied(self) -> Iterator[None]:
        """Add the new nodes and their DaemonSet pods for the duration of the block, if they count."""
        if not self.adds_nodes:
            yield
            return
        with Simulator.attach(self._session.with_autoscaling(None)).fork() as forked_simulator:
            start_nodes(forked_simulator.api_state, self._scale_up_outcome.scale_up.nodes)
            forked_simulator.settle()
            yield

    def summarize(self, cluster_summary: ClusterSummary, *, with_victims: bool = False) -> ClusterSummary:
        """Add the scale-up to a report's summary. `with_victims` includes nodes for the replacements of victims."""
        if not self._counts_new_nodes and not self._has_simulated:
            return cluster_summary
        if self._session.has_autoscaler and self._pod_preempts and not with_victims:
            cluster_summary = with_scale_up(
                cluster_summary, ScaleUpOutcome(ScaleUp(), succeeds=False), counts_new_nodes=self._counts_new_nodes
            )
            assert cluster_summary.scale_up is not None
            note = "none for this pod: kube-scheduler preempts other pods before an autoscaler acts"
            return replace(cluster_summary, scale_up=replace(cluster_summary.scale_up, notes=[note]))
        added_count = len(self._scale_up_outcome.scale_up.nodes) if self.adds_nodes else 0
        summary = replace(cluster_summary, nodes=cluster_summary.nodes + added_count)
        return checked_scale_up(
            self._cluster, summary, self._scale_up_outcome, counts_new_nodes=self._counts_new_nodes
        )

    @property
    def preview(self) -> ScaleUpOutcome | None:
        """What the autoscalers do, unless the pod preempts others before they act."""
        return None if self._pod_preempts else self._scale_up_outcome
