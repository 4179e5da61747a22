"""The functions that built lists of caveats, on top of the checks that replaced them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from types import SimpleNamespace
from typing import Any

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.apiserver.plugins.pod_node_selector import PodNodeSelector
from kschedctl.apiserver.request import AdmissionRequest
from kschedctl.apiserver.state import AdmissionState, KnownCluster
from kschedctl.findings import unread_kinds
from kschedctl.findings.checks import (
    cluster_input,
    custom_resources,
    decisions,
    kinds,
    manifests,
    pod_groups,
    quotas,
    volumes,
)
from kschedctl.findings.checks.admission import NAMESPACE_NODE_SELECTOR
from kschedctl.findings.finding import Finding
from kschedctl.findings.required_kinds import Effects
from kschedctl.findings.subjects import (
    AppliedObjects,
    AppliedRelease,
    AppliedWorkloads,
    CreatedPods,
    SettledCluster,
    SinglePod,
)
from kschedctl.objects.kinds import Kind
from kschedctl.objects.pod import Pod
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.scheduler import scheduler_of
from kschedctl.operations.shared.inputs import prepared
from kschedctl.operations.shared.inputs.options import SimulationOptions
from kschedctl.products.platforms import UNDETECTED
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.node_reports import node_reports
from kschedctl.reports.model import Caveat
from kschedctl.reports.summaries import caveat_of, with_caveats
from kschedctl.scheduler.volumes.multi_attach import ClaimUsers
from kschedctl.sources.completeness import skipped_directories_note
from kschedctl.whatif.changes.change_text import describe_change
from kschedctl.workloads.manifest_set import ManifestSet

OTHER_VERSION = "other-version"
REFUSED_BY_QUOTA = "quota-exceeded"
NOWHERE = "Nowhere"
REFUSED = "Refused"
JUDGED_ALONE = frozenset({"pod-groups-unknown", "pod-groups-dropped", "pod-groups-not-evaluated"})
_NO_EFFECTS = Effects()


def _part(**attributes: Any) -> Any:
    """Stand in for a subject, with only the attributes that one check reads."""
    return SimpleNamespace(**attributes)


def _all(findings: Iterable[Finding | None]) -> list[Caveat]:
    return [caveat_of(finding) for finding in findings if finding is not None]


def _first(findings: Iterable[Finding | None]) -> Caveat | None:
    return next(iter(_all(findings)), None)


def _of_release(check: Callable[[Any], Iterable[Finding]], **fields: Any) -> list[Caveat]:
    return _all(check(_part(release=ManifestSet(**fields))))


def pod_caveats(
    self: Cluster, session: Any, pods: Any, effects: Effects, manifests: Any = (), simulator: Any = None
) -> list[Caveat]:
    created = CreatedPods(self.input, session, pods, effects, manifests=manifests, simulator=simulator)
    return self.caveats(replace(created, with_groups=True, with_resizes=True))


def kinds_caveats(self: Cluster, decision: Any) -> list[Caveat]:
    return self.caveats(SinglePod(self.input, decision.pod, decision, node_reports, with_groups=True))


def refusal_caveats(self: Cluster, pod: Any) -> list[Caveat]:
    return self.caveats(SinglePod(self.input, pod, AdmissionRejection(()), node_reports, with_groups=True))


def scheduler_caveats(self: Cluster, pods: Any) -> list[Caveat]:
    return [
        caveat for caveat in pod_caveats(self, self.session, pods, _NO_EFFECTS) if caveat.code == "scheduler-differs"
    ]


def version_caveats(self: Cluster, pods: Any, *, preempts: bool = False, rejected: Any = ()) -> list[Caveat]:
    caveats = self.caveats(CreatedPods(self.input, self.session, pods, rejected=rejected))
    assumed = [caveat for caveat in self.summary.caveats if caveat.code == "version-assumed"]
    return [*(caveat for caveat in caveats if caveat.code == "feature-not-simulated"), *assumed]


def head_of(cluster: Cluster, release: ManifestSet | None = None) -> Any:
    head = prepared.head_of(cluster)
    return replace(
        head, cluster=cluster.checked(head.cluster, AppliedRelease(cluster.input, release or ManifestSet()))
    )


def with_caveats_of_pods(
    head: Any, cluster: Cluster, session: Any, pods: Any, effects: Effects, *, groups: bool = False
) -> Any:
    created = CreatedPods(cluster.input, session, pods, effects, with_groups=groups)
    return replace(head, cluster=cluster.checked(head.cluster, created))


def with_caveats_of_run(
    head: ReportHeader, cluster: Cluster, run: Any, effects: Effects, whys: Any = None
) -> ReportHeader:
    simulation = prepared.PreparedSimulation(cluster, SimulationOptions(), ManifestSet())
    summary = simulation.checked(SettledCluster(cluster.input, run, further=effects)).cluster
    return replace(head, cluster=with_caveats(summary, *head.cluster.caveats))


def caveats_of_run(
    cluster: Cluster, found: Any, release: ManifestSet, question: Any, *, drains: bool = False
) -> tuple[list[Caveat], Mapping[str, str]]:
    simulation = prepared.PreparedSimulation(cluster, question, release)
    settled = simulation.settled(found, Effects(drains=drains))
    return simulation.checked(settled).cluster.caveats, settled.unevaluated


def unjudged(cluster: Cluster, session: Any, tasks: Any) -> dict[str, str]:
    return unread_kinds.unevaluated_pods(cluster.gaps, session, tasks)


def why_unfit(pods: Any, inspected: Any, cluster: Cluster, session: Any) -> str | None:
    return unread_kinds.why_inspected(cluster.gaps, session, pods, inspected)


def texts_of(changes: Any, change_texts: Sequence[str] | None) -> Sequence[str]:
    return [describe_change(change) for change in changes] if change_texts is None else change_texts


def caveats_of(cluster: Any, configuration: Any, headers: Any = (), *, extenders_called: bool = False) -> list[Caveat]:
    loaded = Cluster(
        [*cluster.nodes.objects, *(record.pod.source for record in cluster.pods.records if record.pod.source)],
        configuration,
    )
    return loaded.caveats(replace(loaded.input, headers=headers, calls_extenders=extenders_called))


def absent_kinds_caveats(
    absent: Any, scheduler: Any, cluster: Any, pods: Any, effects: Effects = _NO_EFFECTS
) -> list[Caveat]:
    session = _part(scheduler=scheduler, cluster=cluster)
    return _all(
        kinds.absent_kinds(_part(cluster=_part(absent=absent), session=session, pods=list(pods), effects=effects))
    )


def candidate_caveats(found: Any = None, objects: Any = (), *, manifests: Any = None) -> list[tuple[Caveat, ...]]:
    candidates = found or manifests
    cluster = Cluster(objects, scheduler_of())
    applied = AppliedObjects(cluster.input, ManifestSet(candidates.other_objects), candidates)
    shared = cluster.caveats(applied)
    return [
        (
            *cluster.caveats(
                AppliedWorkloads(applied, [candidate.workload or candidate.pod], candidate.unknown_fields)
            ),
            *shared,
        )
        for candidate in candidates.candidates
    ]


def node_name_caveat(pod: Any) -> Caveat | None:
    return _first(decisions.node_name(_part(pod=pod)))


def sampling_caveat(decision: Any, percentage: int) -> Caveat | None:
    return _first(decisions.scored_nodes(decision, percentage))


def made_up_caveats(decision: Any) -> list[Caveat]:
    return _all(decisions.made_up_nodes(_part(decision=decision)))


def practical_outcome(answer: Any) -> str:
    codes = {caveat.code for caveat in answer.cluster.caveats if caveat.may_change_answer}
    return REFUSED if REFUSED_BY_QUOTA in codes else NOWHERE if "made-up-node" in codes else str(answer.outcome)


def unread_versions_caveats(skipped: Any) -> list[Caveat]:
    return _of_release(kinds.unsupported_versions, skipped_counts=skipped)


def foreign_kinds_caveat(skipped: Any) -> Caveat | None:
    return next(iter(_of_release(custom_resources.skipped_kinds, skipped_counts=skipped)), None)


def custom_pods_caveat(release: ManifestSet) -> Caveat | None:
    return _first(custom_resources.derived_pods(_part(release=release)))


def left_out_caveat(directories: Sequence[str], *, of_cluster: bool = False) -> Caveat | None:
    if not directories:
        return None
    note = skipped_directories_note(directories) if of_cluster else skipped_directories_note(directories, "-R")
    return caveat_of(cluster_input.note_finding(note))


def unknown_fields_caveat(fields: Any) -> Caveat | None:
    return _first(manifests.unknown_fields(_part(unknown_fields=fields)))


def namespace_selector_caveats(pods: Any, cluster: Any) -> list[Caveat]:
    inputs = _part(platform=UNDETECTED, cluster=KnownCluster(cluster.nodes.objects))
    plugin = PodNodeSelector(AdmissionState(inputs, cluster.objects))
    requests = (AdmissionRequest.write(Pod(metadata=record.pod.metadata, spec=record.pod.spec)) for record in pods)
    messages = dict.fromkeys(violation.message for request in requests for violation in plugin.validate(request))
    return _all(map(NAMESPACE_NODE_SELECTOR.finding, messages))


def empty_cluster_caveat(cluster: Any, *, pods_absent: bool) -> Caveat | None:
    loaded = _part(session=_part(cluster=cluster), absent=[Pod] if pods_absent else [])
    return _first(
        finding for finding in cluster_input.missing_pods_or_nodes(loaded) if finding.check is cluster_input.NO_PODS
    )


def multi_attach_caveat(pod: Any, node: int, cluster: Any, users: Any = None) -> Caveat | None:
    conflict = (users or ClaimUsers(cluster)).conflict(pod, node) if node < cluster.nodes.count else None
    return caveat_of(volumes.multi_attach(conflict)) if conflict else None


def multi_attach_caveats(pods: Any, cluster: Any) -> list[Caveat]:
    return _all(volumes.shared_volumes(_part(pods=pods, session=_part(cluster=cluster), simulator=None)))


def shown_gates_caveats(shown: Any, gates: Any) -> list[Caveat]:
    return _all(pod_groups.inferred_gates(_part(inferred_gates=shown, scheduler=_part(gates=gates))))


def release_groups_caveats(released: Any, objects: Any, gates: Any) -> list[Caveat]:
    cluster = _part(objects=objects, scheduler=_part(gates=gates), has_version=True)
    return _all(pod_groups.applied_groups(_part(cluster=cluster, release=ManifestSet(tuple(released)))))


def pod_groups_caveat(pods: Any, gates: Any = None) -> Caveat | None:
    return _first([pod_groups.ignored_group(pods, gates or scheduler_of().gates)])


def missing_kinds_caveats(gaps: Any, readings: Any, *, changes: bool = False) -> list[Caveat]:
    return _all(kinds.gap_findings(gaps, readings, changes=changes))


def not_judged_caveats(whys: Mapping[str, str | None]) -> list[Caveat]:
    return _all(kinds.unevaluated_findings({name: cause for name, cause in whys.items() if cause}))


def not_judged(cluster: Any) -> list[str]:
    return list(cluster.unevaluated)


def quota_caveats(pods: Any, cluster: Any) -> list[Caveat]:
    return _all(quotas.exceeded_quotas(pods, cluster))


def without(kind: Kind) -> str:
    return kind.if_missing


def resource_of(kind: Kind) -> str:
    return kind.resource
