"""Select the pods that `explain` and `preempt` evaluate, each with its cluster."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from contextlib import nullcontext
from typing import TYPE_CHECKING, BinaryIO

from msgspec import Struct

from kschedctl.admission.invalid import Invalid
from kschedctl.advice.manifests import Manifests
from kschedctl.advice.measure import Reference
from kschedctl.cluster.pods import PodRecord
from kschedctl.errors import Place, UsageError
from kschedctl.findings.subjects import (
    AppliedObjects,
    AppliedWorkloads,
    SinglePod,
)
from kschedctl.framework.recorded_message import written_by_scheduler
from kschedctl.objects.kinds import BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.manifests import read_manifests
from kschedctl.reports.explain.model import EventComparison
from kschedctl.reports.explain.nodes import node_reports
from kschedctl.reports.explain.overview import Brief, Overview, brief_of, refusal_brief
from kschedctl.reports.explain.written_event import compare_with_written
from kschedctl.reports.model import Caveat, ClusterSummary, PodSummary, WorkloadSummary
from kschedctl.reports.summaries import pod_summary, with_caveats, workload_summary
from kschedctl.scheduling.decision import Decision
from kschedctl.simulation.pod_groups import waits_for_others
from kschedctl.sources.content import KUSTOMIZE_PREFIX
from kschedctl.whatif.evaluation.candidates import candidates_of, made_of, one_per_daemon_set
from kschedctl.whatif.evaluation.equal_pods import equal_pods
from kschedctl.whatif.evaluation.explain import judging
from kschedctl.whatif.evaluation.references import find_candidate
from kschedctl.whatif.manifests import Release
from kschedctl.workloads import WORKLOADS, key_of

if TYPE_CHECKING:
    from kschedctl.questions.scale_up import PodScaleUp


class PodQuestion(Struct, frozen=True):
    """A pod to evaluate.

    Attributes:
        cluster: The cluster to evaluate it in.
        pod: A pod from a manifest, or one in the cluster.
        place: Its source location.
        workload: The requested workload that it is a replica of.
        equals: Equivalent pending pods, which share its result.
        caveats: Caveats in addition to the cluster's.
        others: Requested pods that may be scheduled in a group with it, including itself.
        template: The stand-in workload for a pod template inside a custom resource.
        manifests: The files that define the requested objects.
        is_update: Whether its manifest updates a workload that is in the cluster.
    """

    cluster: Cluster
    pod: Pod | PodRecord
    place: Place | None = None
    workload: WorkloadSummary | None = None
    equals: Sequence[PodRecord] = ()
    caveats: tuple[Caveat, ...] = ()
    others: tuple[Pod, ...] = ()
    template: TopLevel | None = None
    manifests: Manifests = Manifests()
    is_update: bool = False

    @property
    def cluster_summary(self) -> ClusterSummary:
        """The report's cluster summary. Read it before the pod is added to the cluster."""
        return with_caveats(self.cluster.summary, *self.caveats)

    def subject(
        self,
        result: Decision | Invalid,
        victims: Sequence[PodRecord] | None = None,
        *,
        is_resize: bool = False,
    ) -> SinglePod:
        """Describe the pod's result for the checks. See `SinglePod` for the arguments."""
        is_running = isinstance(self.pod, PodRecord) and bool(self.pod.pod.node_name)
        with_groups = not is_running and waits_for_others(self.cluster.session, self.pod)
        return SinglePod(
            self.cluster.input,
            self.pod,
            result,
            node_reports,
            victims,
            with_groups,
            is_resize,
            self.is_update,
        )

    @property
    def in_cluster(self) -> bool:
        """Whether the pod or its workload was taken from the cluster."""
        return isinstance(self.pod, PodRecord) or (self.workload is not None and self.workload.from_cluster)

    def pod_summary(self, *, priority: int | None = None, running_on: str | None = None) -> PodSummary:
        """Build the report's pod summary."""
        return pod_summary(
            self.pod.namespace,
            self.pod.name,
            priority=priority,
            place=self.place,
            running_on=running_on,
            workload=self.workload,
            equal_pods=[record.name for record in self.equals],
        )

    def compared_with_written(self, decision: Decision) -> EventComparison | None:
        """Compare the decision with the message that kube-scheduler recorded, if there is one."""
        written = _written(decision.pod)
        if written is None:
            return None
        others = [r.name for r in self.equals if _written(r) not in (None, written)]
        return compare_with_written(written, decision.event, others)

    def scale_up(self) -> PodScaleUp | None:
        """Run the node autoscalers for the pod. Return None if there are none and none were requested."""
        session = self.cluster.session
        if not session.autoscaling.enabled and not session.has_autoscaler:
            return None
        from kschedctl.questions.scale_up import PodScaleUp

        _ = self.cluster.summary  # cache it before any node is added
        return PodScaleUp(self.cluster, self.pod, self.others)

    def brief(self) -> Brief:
        """Evaluate the pod and return only its outcome and main reason."""
        scale_up = self.scale_up() if self.cluster.autoscales else None
        with (
            scale_up.applied() if scale_up else nullcontext(),
            judging(self.cluster.session, self.pod, self.others) as found,
        ):
            name, pods = self.pod.full_name, 1 + len(self.equals)
            return refusal_brief(name, pods) if isinstance(found, Invalid) else brief_of(found, name, pods)


def overview_of(question: Sequence[PodQuestion]) -> Overview:
    """Summarize the outcomes of all pods.

    Raises:
        KschedError: A pod cannot be evaluated.
    """
    return Overview(tuple(one.brief() for one in question))


def questions_of_manifests(
    cluster: Cluster,
    paths: Sequence[str],
    *,
    namespace: str | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> list[PodQuestion]:
    """Select each pod in the manifests and one replica of each workload, and apply the other objects.

    Raises:
        InputError: The manifests are invalid or contain no pod.
        InputErrors: There are several such problems.
    """
    if not paths:
        return []
    objects = cluster.objects
    release = read_manifests(cluster, paths, namespace=namespace, stdin=stdin, observer=observer)
    found = candidates_of(release, objects, paths)
    applied = cluster.with_objects(found.applied_to(objects, lambda: cluster.session))
    found = one_per_daemon_set(found, applied.session)
    pods = [pod for candidate in found.candidates for pod in (candidate.pod, *candidate.siblings)]
    applied_objects = AppliedObjects(cluster.input, release, found)
    about_all = cluster.caveats(applied_objects)
    existing = {key_of(obj) for obj in objects if isinstance(obj, WORKLOADS)}
    manifests = manifests_of(release)
    return [
        PodQuestion(
            applied,
            candidate.pod,
            candidate.place,
            workload_summary(candidate.workload, from_cluster=False) if candidate.workload else None,
            caveats=(
                *cluster.caveats(
                    AppliedWorkloads(
                        applied_objects, [candidate.workload or candidate.pod], candidate.unknown
                    )
                ),
                *about_all,
            ),
            others=_others(candidate.pod, pods),
            template=release.template_of(candidate.pod),
            manifests=manifests,
            is_update=candidate.workload is not None and key_of(candidate.workload) in existing,
        )
        for candidate in found.candidates
    ]


def manifests_of(release: Release) -> Manifests:
    """Map a release's objects to their files."""
    places = [place.file or "" for place in (*release.at, *(one.place for one in release.unread))]
    kinds = [BY_TYPE[type(obj)] for obj in release.objects]
    files = {
        Reference(kind.kind, obj.namespace if kind.namespaced else "", obj.name): file
        for kind, obj, file in zip(kinds, release.objects, places, strict=False)
    }
    # kustomize output is not a file that `kubectl patch --local` could read.
    shared = (
        file for file, count in Counter(places).items() if count > 1 or file.startswith(KUSTOMIZE_PREFIX)
    )
    return Manifests(files, frozenset(shared))


def _others(pod: Pod, pods: Sequence[Pod]) -> tuple[Pod, ...]:
    """Return the pods that may be scheduled in a group with `pod`, including itself."""
    if not pod.spec.pod_group:
        return ()
    return tuple(other for other in pods if other.namespace == pod.namespace and other.spec.pod_group)


def questions_of_pending(cluster: Cluster, namespace: str | None = None) -> list[PodQuestion]:
    """Select one pod from each set of equivalent unscheduled pods, in one namespace or in all.

    Prefers a pod for which kube-scheduler has recorded a message.
    """
    waiting = [record for record in cluster.session.pending() if namespace in (None, record.namespace)]
    found = []
    for group in equal_pods(cluster.session, waiting):
        first, *others = sorted(group, key=lambda record: _written(record) is None)
        found.append(PodQuestion(cluster, first, cluster.place, equals=others))
    return found


def questions_of_resizes(cluster: Cluster, namespace: str | None = None) -> list[PodQuestion]:
    """Select the running pods whose deferred resize kube-scheduler would evaluate, in one namespace or in all."""
    records = (record for record in cluster.session.deferred_resizes if namespace in (None, record.namespace))
    return [PodQuestion(cluster, record, cluster.place) for record in records]


def question_of_existing(
    cluster: Cluster, name: str, namespace: str = "default", kind: str = "pod"
) -> PodQuestion:
    """Select a pod in the cluster, or one more replica of a workload.

    Raises:
        UsageError: The object was not found, or would create no pod.
    """
    found = find_candidate(cluster.session, kind, name, namespace)
    if isinstance(found, PodRecord):
        return PodQuestion(cluster, found, cluster.place)
    made = made_of([(found, cluster.place)], cluster.objects)
    applied = cluster.with_objects(made.applied_to(cluster.objects))
    made = one_per_daemon_set(made, applied.session)
    if not made.candidates:
        raise UsageError(f"{key_of(found)} would not create a pod on any node")
    workload = workload_summary(found, from_cluster=True)
    return PodQuestion(applied, made.candidates[0].pod, cluster.place, workload)


def _written(record: PodRecord) -> str | None:
    return None if record.pod.source is None else written_by_scheduler(record.pod.source)
