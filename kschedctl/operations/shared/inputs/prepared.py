"""The steps that every simulating command takes: read the manifests, settle the cluster, run the checks."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import Any, BinaryIO

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.findings.required_kinds import Effects
from kschedctl.diagnosis.findings.subjects import NodeAutoscaling, SettledCluster, Subject
from kschedctl.objects.node import Node
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.manifests import read_manifests
from kschedctl.operations.shared.inputs.options import SimulationOptions
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.scale_up.build import with_scale_up
from kschedctl.simulation.background import Background
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.sources.namespacing import explicit_namespace
from kschedctl.whatif.changes.change_text import describe_change
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import with_patches
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, changed_cluster


class PreparedSimulation(Struct, frozen=True, dict=True):
    """A cluster, a request's options, and the manifests that they name."""

    cluster: Cluster
    options: SimulationOptions
    release: ManifestSet

    @classmethod
    def read(
        cls, cluster: Cluster, options: SimulationOptions, stdin: BinaryIO | None = None, observer: Observer = SILENT
    ) -> PreparedSimulation:
        """Read the manifests, and make the changes to autoscaler settings. See `read_manifests` for the errors."""
        cluster = cluster.with_autoscaler_changes(options.changes)
        paths = options.manifests
        namespace = options.namespace
        changes = options.changes
        release = read_manifests(cluster, paths, namespace=namespace, stdin=stdin, observer=observer, changes=changes)
        return cls(cluster, options, release)

    def with_background(self, background: Background) -> PreparedSimulation:
        """Return the same request without a say for some pending pods, in any state, order or trial."""
        return replace(self, cluster=self.cluster.with_background(background))

    def for_trial_of(self, fix: Sequence[Change]) -> PreparedSimulation:
        """Return the same request with the changes of a fix, as `--changes` adds them, and without any search."""
        cluster = self.cluster.with_restorations({})
        cluster = cluster.with_options(replace(cluster.options, fixes=False)).with_autoscaler_changes(fix)
        options = replace(self.options, changes=[*self.options.changes, *fix], change_texts=None)
        return PreparedSimulation(cluster, options, with_patches(self.release, fix, cluster.pod_templates))

    def plan(self, **spec_overrides: Any) -> SimulationSpec:
        """Return what to simulate. `spec_overrides` override those of the `SimulationSpec`."""
        return replace(self.options.plan(self.release.objects, release=self.release), **spec_overrides)

    @property
    def scheduling(self) -> SchedulingOptions:
        """The scheduler options."""
        return self.options.scheduling(self.cluster.options)

    @property
    def asked_namespaces(self) -> list[str]:
        """The namespaces that the request or its manifests name."""
        namespaces = {explicit_namespace(self.options.namespace)}
        namespaces.update(obj.metadata.namespace for obj in self.release.objects)
        return sorted(filter(None, namespaces))

    @property
    def change_texts(self) -> Sequence[str]:
        """The caller's descriptions of the changes, or generated ones."""
        texts = self.options.change_texts
        return [describe_change(change) for change in self.options.changes] if texts is None else texts

    @cached_property
    def changed(self) -> ApiState:
        """The cluster after the manifests and changes. Look up the nodes and workloads of a question here."""
        return changed_cluster(self.cluster.session, self.scheduling, self.plan())

    @property
    def removed_nodes(self) -> list[Node]:
        """The nodes of the input that the changes remove. A node type can still copy one."""
        return [node for node in self.changed.loaded.nodes if self.changed.find(Node, node.name) is None]

    @cached_property
    def head(self) -> ReportHeader:
        """The report's header before anything is simulated."""
        return head_of(self.cluster)

    def settled(self, simulation_result: SimulationResult, extra_scope: Effects | None = None) -> SettledCluster:
        """Describe the end of the simulation for the checks."""
        if extra_scope is None and isinstance(drain := simulation_result, DrainSimulation):
            evicts = not drain.drain_options.disable_eviction and any(pod.is_evictable for pod in drain.pods)
            extra_scope = Effects(drains=evicts, changes=True)
        return SettledCluster(
            self.cluster.input,
            simulation_result,
            self.release,
            extra_scope or Effects(),
            is_requested_change=bool(self.release.objects) or self.options.requests_changes,
        )

    def checked(self, settled_cluster: SettledCluster, *other_subjects: Subject) -> ReportHeader:
        """Return the report's header, with the findings about the simulation and the `other_subjects`."""
        result = settled_cluster.result
        left = (pod for pod in result.tried_pods if pod.was_pending and not pod.placed)
        still_pending = [pod.name for pod in left if not result.has_lost_place(pod)]
        cluster_summary = replace(self.head.cluster, already_pending=still_pending)
        if result.api_state.autoscaling.enabled:
            outcome = ScaleUpOutcome.from_simulation(result)
            cluster_summary = checked_scale_up(
                self.cluster, cluster_summary, outcome, counts_new_nodes=True, session=result.session
            )
        return replace(self.head, cluster=self.cluster.checked(cluster_summary, settled_cluster, *other_subjects))


def head_of(cluster: Cluster) -> ReportHeader:
    """Return the header for a cluster as loaded."""
    pending = [record.full_name for record in cluster.session.pending() if not record.pod.is_terminating]
    return ReportHeader(cluster.scheduler_summary(None), replace(cluster.summary, already_pending=pending))


def checked_scale_up(
    cluster: Cluster,
    cluster_summary: ClusterSummary,
    scale_up_outcome: ScaleUpOutcome,
    *,
    counts_new_nodes: bool,
    session: Session | None = None,
) -> ClusterSummary:
    """Add the new nodes and the findings about them. Pass the `session` if manifests may have added an autoscaler."""
    session = session or cluster.session
    if session.has_autoscaler:
        cluster_summary = with_scale_up(cluster_summary, scale_up_outcome, counts_new_nodes=counts_new_nodes)
    return cluster.checked(cluster_summary, NodeAutoscaling(session, scale_up_outcome, counts_new_nodes))
