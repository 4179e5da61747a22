"""Checks for lists that failed for a passing reason, such as throttling or a lost connection.

A missing permission is a lasting choice, so most of those are notes. A failed list would instead turn a no into a yes
until the next read, so it makes every result uncertain that its objects could change.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Final

from kschedctl.control_plane.apiserver.object_names import ClusterNames, Suppliers
from kschedctl.control_plane.apiserver.pod_requests import pod_request
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, replica_count, workload_key
from kschedctl.control_plane.workloads.manifest_set import names_of
from kschedctl.control_plane.workloads.queued_jobs import queued_job
from kschedctl.control_plane.workloads.release import is_hook
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.diagnosis.findings.checks.kinds import KIND_MISSING
from kschedctl.diagnosis.findings.checks.references import required_configuration
from kschedctl.diagnosis.findings.finding import Finding, unknown_if
from kschedctl.diagnosis.findings.kind_roles import Activity, roles_of
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.requested_pods import requested_pods
from kschedctl.diagnosis.findings.required_kinds import readings_of
from kschedctl.diagnosis.findings.subjects import (
    AppliedObjects,
    CheckedScenario,
    ClusterInput,
    CreatedPods,
    Disruptions,
    SettledCluster,
    UpgradedPools,
)
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, ReplicaSet, ReplicationController, StatefulSet
from kschedctl.objects.core import RuntimeClass, Service
from kschedctl.objects.extensions import MutatingWebhookConfiguration, ValidatingWebhookConfiguration
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE, NAMED_KINDS, Kind
from kschedctl.objects.node import Node
from kschedctl.objects.references import AUTOMATIC_NAMES, IN_EVERY_NAMESPACE
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.objects.workload_autoscalers import ScaledObject, VerticalPodAutoscaler
from kschedctl.products.deploy_tools import CHART_LABEL
from kschedctl.sources.snapshots.missing_kinds import UNAVAILABLE, failed_kinds
from kschedctl.sources.snapshots.snapshot import Header

Need = Activity | Kind
"""Something that a question does, or a kind whose objects it refers to."""

_SCALABLE_TYPES: Final = (Deployment, ReplicaSet, ReplicationController, StatefulSet)
_NEXT_STEP: Final = "Repeat the command to read the cluster again, or take a new snapshot"


def failed_list_findings(headers: Iterable[Header], needs: Iterable[Need]) -> Iterator[Finding]:
    """Yield one finding for related kinds. Its text is the same for all subjects, so a report keeps the gravest."""
    if not (failed := failed_kinds(headers)):
        return
    distinct_needs = set(needs)
    for (_, roles), kinds in group_pairs(((kind.group, roles_of(kind)), kind) for kind in failed).items():
        names = ", ".join(kind.resource for kind in kinds)
        yield KIND_MISSING.finding(
            f"{names} could not be read ({UNAVAILABLE})",
            evidence=["This result ignores any that exist."],
            weight=unknown_if(not distinct_needs.isdisjoint([*kinds, *roles])),
            next_step=_NEXT_STEP,
        )


@runs_on(CreatedPods)
def failed_lists_of_pods(created: CreatedPods) -> Iterator[Finding]:
    """Report the failed lists that could change how pods are admitted, scheduled or evicted."""
    return failed_list_findings(created.cluster.headers, chain(_pod_activities(created), _kinds_used_by_pods(created)))


@runs_on(AppliedObjects)
def failed_lists_of_manifests(applied: AppliedObjects) -> Iterator[Finding]:
    """Report the failed lists that could hide what a manifest updates, or what refuses it."""
    return failed_list_findings(applied.cluster.headers, _manifest_needs(applied))


@runs_on(SettledCluster)
def failed_lists_of_changes(settled: SettledCluster) -> Iterator[Finding]:
    """Report the failed lists of the autoscalers that could react to a change."""
    return failed_list_findings(settled.cluster.headers, _change_activities(settled))


@runs_on(Disruptions)
def failed_lists_of_disruptions(disruptions: Disruptions) -> Iterator[Finding]:
    """Report the failed lists that could change a trial. `CreatedPods` covers its replacement pods."""
    return failed_list_findings(disruptions.cluster.headers, _disruption_needs(disruptions))


@runs_on(UpgradedPools)
def failed_lists_of_upgrades(upgrade: UpgradedPools) -> Iterator[Finding]:
    """Report the failed lists that could keep a node from being replaced."""
    return failed_list_findings(upgrade.result.session.admission_inputs.cluster.headers, [Activity.RETIRES_NODES])


@runs_on(CheckedScenario)
def failed_lists_of_expectations(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report the failed lists of node autoscalers if a scenario limits their nodes."""
    if scenario.expectations.max_new_nodes is not None:
        yield from failed_list_findings(scenario.cluster.headers, [Activity.SCALES_NODES])


def _pod_activities(created: CreatedPods) -> Iterator[Activity]:
    effects = created.effects
    objects = created.session.cluster.objects
    pods = [record.pod for record in {record.pod_class.index: record for record in created.pods}.values()]
    new_pods = created.cached(requested_pods)
    existing_workloads = created.cluster.cached(_workload_keys)
    if pods:
        yield Activity.SCHEDULES_PODS
    if new_pods:
        yield Activity.CREATES_PODS
    if any(pod.workload in existing_workloads for pod in new_pods):
        yield Activity.CREATES_REPLICAS
    if effects.changes:
        yield Activity.CHANGES_CLUSTER
    elif pods and not new_pods:  # the question is about the cluster's own pods
        yield Activity.LISTS_WORKLOADS
    if effects.drains or effects.evicts or effects.preempts:
        yield Activity.EVICTS_PODS
    if created.session.autoscaling.enabled:
        yield Activity.SCALES_NODES
    tasks = created.simulator.tasks if created.simulator else ()
    held_pods = [task.pod.metadata for task in tasks if task.record is None]
    if any(queued_job(metadata, objects.find) for metadata in (*held_pods, *(pod.metadata for pod in pods))):
        yield Activity.QUEUES_JOBS
    if effects.preempts or any(pod.spec.pod_group for pod in pods):  # a group may be preempted as a whole
        yield Activity.SCHEDULES_GROUPS


def _workload_keys(cluster: ClusterInput) -> set[WorkloadKey]:
    """Return the cluster's workloads, including those that only the owner references of their pods show."""
    state = cluster.session.cluster
    keys = {workload_key(obj) for obj in cluster.objects if isinstance(obj, WORKLOAD_TYPES)}
    owned_pods = {
        record.pod_class.index: record.pod for record in cluster.session.loaded_pods if record.pod_class.controller
    }
    return keys.union(root_owner(pod, state.objects) for pod in owned_pods.values())


def _kinds_used_by_pods(created: CreatedPods) -> Iterator[Kind]:
    session = created.session
    readings = readings_of(created.pods, session.scheduler, session.cluster, created.cluster.gaps, created.effects)
    yield from (KIND_BY_TYPE[reading.kind] for reading in readings if reading.decides)
    new_pods = [requested.pod for requested in created.cached(requested_pods)]
    if any(pod.spec.runtime_class_name for pod in new_pods):
        yield KIND_BY_TYPE[RuntimeClass]
    webhook_types = (MutatingWebhookConfiguration, ValidatingWebhookConfiguration)
    if (new_pods or created.effects.changes) and any(map(session.cluster.objects.has_any, webhook_types)):
        yield KIND_BY_TYPE[Service]  # it shows whether a webhook has a backend
    for pod in new_pods:
        request = pod_request(pod, session.cluster.objects, session.admission_inputs, is_replacement=False)
        account = f"ServiceAccount/{pod.spec.service_account_name or 'default'}"
        suppliers = session.admission_inputs.cached(Suppliers)
        references = (account, *required_configuration(request))
        from_cluster = {name for name in references if not suppliers.is_always_supplied(pod.namespace, name)}
        yield from _unlisted_kinds(created.cluster, pod.namespace, from_cluster)


def _unlisted_kinds(cluster: ClusterInput, namespace: str, references: set[str]) -> Iterator[Kind]:
    """Yield the kinds of some `Kind/name` references, unless this namespace was listed before the failure."""
    listed = cluster.session.admission_inputs.cluster.cached(ClusterNames).listed(namespace)
    kind_names = {reference.partition("/")[0] for reference in references - AUTOMATIC_NAMES}
    return (kind for kind in NAMED_KINDS if kind.kind in kind_names and IN_EVERY_NAMESPACE[kind.kind] not in listed)


def _manifest_needs(applied: AppliedObjects) -> Iterator[Need]:
    release = applied.release
    manifests = [*release.objects, *applied.pruned]
    if manifests or release.skipped_objects:
        yield Activity.APPLIES_MANIFESTS
    if applied.pruned or applied.cluster.session.admission_inputs.with_release(release).cached(Suppliers).pruned:
        yield Activity.CHANGES_CLUSTER  # any workload may use what is deleted
    for record in names_of(release.skipped_objects):
        if is_hook(record) or CHART_LABEL in record.metadata.labels.items():  # its tool may refuse an existing one
            yield from (kind for kind in NAMED_KINDS if record.names[0].startswith(f"{kind.kind}/"))
    for manifest in manifests:
        kind = KIND_BY_TYPE[type(manifest)]
        yield kind
        if isinstance(manifest, PersistentVolumeClaim):
            yield KIND_BY_TYPE[StorageClass]
        elif isinstance(manifest, _SCALABLE_TYPES) and workload_key(manifest) in applied.cluster.cached(
            _workload_keys
        ):
            yield Activity.SIZES_WORKLOADS
        elif isinstance(manifest, Node):
            yield KIND_BY_TYPE[DaemonSet]
        elif kind.is_add_on:  # its controller reads it together with its other kinds
            yield from roles_of(kind)


def _change_activities(settled: SettledCluster) -> Iterator[Activity]:
    api_state = settled.result.api_state
    spec = settled.result.spec
    if not (spec.manifests or spec.changes or settled.further.changes or settled.is_preparation):
        yield Activity.LISTS_WORKLOADS
    if api_state.autoscaling.enabled:
        yield Activity.SCALES_NODES
    if api_state.pool_moves or settled.further.shrinks:
        yield Activity.RETIRES_NODES
    workloads = (obj for obj in settled.cluster.objects if isinstance(obj, _SCALABLE_TYPES))
    versions = ((old, api_state.ownership.workload(workload_key(old))) for old in workloads)
    if api_state.pool_moves or any(new is not None and new.spec != old.spec for old, new in versions):
        yield Activity.SIZES_WORKLOADS
    if list(api_state.all(VerticalPodAutoscaler)) != list(api_state.loaded.all(VerticalPodAutoscaler)):
        yield Activity.EVICTS_PODS


def _disruption_needs(disruptions: Disruptions) -> Iterator[Need]:
    if disruptions.drains:
        yield Activity.EVICTS_PODS
    if disruptions.restarted is None:
        return
    yield Activity.SCALES_NODES  # the search for risks counts any autoscaler that it finds
    # Restarts also cover the workloads that have no pod now, and so no replacement.
    yield Activity.CREATES_PODS
    workloads = (obj for obj in disruptions.cluster.objects if isinstance(obj, CronJob | Deployment | StatefulSet))
    for workload in workloads:
        if not isinstance(workload, CronJob) and replica_count(workload) == 0:
            yield KIND_BY_TYPE[ScaledObject]
        has_pvcs = bool(pod_template(workload).spec.claim_names)
        if has_pvcs and workload_key(workload) in disruptions.restarted:
            yield from (KIND_BY_TYPE[kind] for kind in (PersistentVolumeClaim, PersistentVolume, StorageClass))
