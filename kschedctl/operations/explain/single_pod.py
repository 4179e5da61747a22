"""Explain one pod: decide, find its fixes, and build its report."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import best_effort, fix_errors
from kschedctl.diagnosis.advice.search_limits import DEFAULT_LIMITS, FULL_LIMITS, SearchLimits
from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer, announce_search
from kschedctl.operations.explain.node_details import fixes_by_node
from kschedctl.operations.explain.pod_decision import DecidedPod, decide_pod
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.with_fixes import PodFixes, explanation_with_fixes
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat


def explain_request(request: PodEvaluationRequest, limits: SearchLimits | None = DEFAULT_LIMITS) -> Explanation:
    """Explain one pod, without the capacity of each node. If `limits` is None, no fixes are searched for."""
    return PodSearch(limits).report(decide_pod(request))


class PodSearch(Struct, frozen=True):
    """Finds the fixes of pods whose verdicts are final.

    Attributes:
        limits: Limits of the search for each pod, or None to skip it.
        costs: The cost of each kind of fix.
        observer: Learns of a failure before the search starts.
        shared: The fixes that searches for several pods have found, by the name of each pod.
        together: The requests that must all get their pods before a fix counts as passing.
    """

    limits: SearchLimits | None
    costs: Mapping[str, float] = field(default_factory=lambda: COSTS)
    observer: Observer = SILENT
    shared: Mapping[str, list[FixReport]] = {}
    together: Sequence[PodEvaluationRequest] = ()

    def for_list(self, pods: Sequence[DecidedPod]) -> PodSearch:
        """Search once for each cause that many of the listed pods have, and return the search for the rest."""
        listed = [pod for pod in pods if pod.request.listed_in and isinstance(pod.rejection, BlockCause)]
        # --suggest, --costs and --since rank the fixes of each pod in their own way.
        if len(listed) < 2 or self.limits is not DEFAULT_LIMITS or self.costs is not COSTS:
            return self
        if listed[0].request.cluster.earlier is not None or not listed[0].request.cluster.options.fixes:
            return self
        from kschedctl.operations.shared.fixes.shared_search import RejectedPod, shared_fixes  # only failures need it
        from kschedctl.reports.fixes.build import fix_report

        rejected = [RejectedPod(pod.request, pod.first, pod.cause) for pod in listed]
        with fix_errors():
            fixes_by_pod = shared_fixes(rejected, self.observer)
            return replace(self, shared={name: list(map(fix_report, own)) for name, own in fixes_by_pod.items()})
        return self

    def for_manifests(self, requests: Sequence[PodEvaluationRequest], verdicts: Sequence[str]) -> PodSearch:
        """Test fixes beside the other manifests, if only one fails. Several failures get a search for all."""
        together = [request for request in requests if not request.is_from_cluster]
        return replace(self, together=together) if len(together) > 1 and verdicts.count("no") == 1 else self

    def for_workload(self, pods: Sequence[DecidedPod]) -> PodSearch:
        """Search once for a workload's pending pods and for one more replica, if they fail in the same way.

        While pods are pending, a trial adds no replica. So both searches would run the same simulations.
        """
        if len(pods) != 2 or self.limits is None or not all(map(self._is_searched, pods)):
            return self
        pending, one_more = pods
        cluster = pending.request.cluster
        # A new pod that comes with claims of its own is evaluated among other objects.
        if not isinstance(one_more.request.pod, Pod) or one_more.request.cluster.objects != cluster.objects:
            return self
        if pending.cause is None or cluster.earlier is not None or not cluster.options.fixes:
            return self
        from kschedctl.operations.shared.fixes.shared_search import fails_alike  # only failures need it

        if not fails_alike(pending.first, one_more.first):
            return self
        fixes = self._for_pod(pending, pending.request, self.limits)
        shared = {pending.request.pod.full_name: fixes}
        if fixes and all(fix.is_complete for fix in fixes):  # any other proof holds for that pod alone
            shared[one_more.request.pod.full_name] = fixes
        return replace(self, shared=shared)

    def report(self, pod: DecidedPod) -> Explanation:
        """Find the fixes of a pod, and build its report."""
        if pod.answer.from_record:
            return pod.answer
        by_node = fixes_by_node(pod.request, pod.scale_up, pod.nodes_to_fix, self.costs)
        return explanation_with_fixes(pod.answer, replace(self._find(pod), by_node=by_node))

    def _find(self, pod: DecidedPod) -> PodFixes:
        answer = pod.answer
        request, since_notes = _with_since(pod)
        cluster = request.loaded_cluster
        if self.limits is None or not cluster.options.fixes:
            return PodFixes(since_notes=since_notes)
        if pod.stuck_by is not None:  # a fix for a new pod does not repair this one
            from kschedctl.operations.explain.shortfall_fixes import ShortfallSearch  # a new pod does not need it

            search = ShortfallSearch(cluster)
            fixes = search.for_start(*pod.stuck_by)
            advice = search.advice(answer, fixes) if answer.not_started else None
            return PodFixes(fixes, advice=advice, since_notes=since_notes)
        is_searched = self._is_searched(pod)
        pod_fixes = self._for_pod(pod, request, self.limits) if is_searched else []
        savable = [fix for fix in pod_fixes if fix.changes]
        is_unplaced = is_searched and answer.evaluated_outcome in ("Unschedulable", "Gated")
        found = PodFixes(
            savable or self._for_replicas(pod, request),
            pod_fixes if len(savable) < len(pod_fixes) else [],
            None if not is_unplaced else "fully" if self.limits is FULL_LIMITS else "briefly",
            since_notes=since_notes,
        )
        if answer.running is not None and answer.running.uneven is not None:
            from kschedctl.operations.explain.present.uneven import tested_spread  # most workloads are even

            with fix_errors():
                found = replace(found, spread=tested_spread(cluster, workload_of_pod(answer.pod), answer.running))
        # No trial of this workload alone reproduces a failure among several.
        advised = pod.first if answer.together and answer.together.finding else answer
        if not advised.has_proposals:
            return found
        from kschedctl.operations.shared.fixes.pod_advice_trials import advice_results  # few reports have proposals

        return replace(found, advice=advice_results(advised, found.pod_fixes or found.fixes, cluster, [request]))

    def _is_searched(self, pod: DecidedPod) -> bool:
        """Return whether to search for the fixes of the evaluated pod itself."""
        answer = pod.answer
        if answer.has_no_headroom:
            return self.limits is FULL_LIMITS  # --suggest asks how one more pod could fit
        if answer.shortage is not None and answer.shortage.cause is not None:
            return False
        # No change to the nodes helps a workload that Kueue holds, and removing its gate would bypass the quota.
        return answer.kueue is None or answer.kueue.admitted

    @best_effort
    def _for_pod(self, pod: DecidedPod, request: PodEvaluationRequest, limits: SearchLimits) -> list[FixReport]:
        """Search for fixes if the scheduler rejects the pod, or if another stage refuses it."""
        first = pod.first
        is_refused = any(entry.stage in ("apply", "create", "start") for entry in first.blocked_workloads)
        # A pod that is never created does not wait for its scheduling gate.
        is_rejected = _wants_fixes(first, request) and not (is_refused and first.evaluated_outcome == "Gated")
        if not (is_rejected or is_refused):
            return []
        from kschedctl.operations.shared.fixes import pod_questions  # only a failure needs these
        from kschedctl.reports.fixes.build import fix_report

        if request.pod.full_name in self.shared:
            return self.shared[request.pod.full_name]
        if request.listed_in is not None and limits is not FULL_LIMITS:
            from kschedctl.operations.shared.fixes.shared_search import limits_within

            limits = limits_within(request.listed_in, limits)
        if pod.answer.verdict == "no":
            announce_search("no", self.observer)
        fixes = []
        if is_rejected:
            preview = pod.scale_up.preview if pod.scale_up else None
            fixes = pod_questions.fixes_for_pod(request, first, pod.cause, preview, limits, self.costs)
        if (is_refused or first.evaluated_outcome == "Invalid") and not fixes:
            fixes = pod_questions.fixes_for_refused_pod(request, first)
        elif is_rejected and first.blocked_workloads and (root := first.blocked_workloads[0].root):
            fixes = joined_fixes(pod_questions.fixes_at_root(request, root), fixes)
        if self.together and not request.is_from_cluster:
            fixes = pod_questions.beside_others(fixes, self.together)
        return list(map(fix_report, fixes))

    def _for_replicas(self, pod: DecidedPod, request: PodEvaluationRequest) -> list[FixReport]:
        """Search for fixes if pods stay pending beside the evaluated one."""
        together = pod.answer.together
        if pod.joint is not None and together and together.cause and pod.answer.verdict == "no":
            return pod.joint.fixes_for(pod.answer)
        if not pod.lacks_replicas:
            return []
        from kschedctl.operations.explain.present.replicas import fixes_for_replicas  # one pod needs no simulation

        return fixes_for_replicas(self.together if self.together and not request.is_from_cluster else [request])


def _with_since(pod: DecidedPod) -> tuple[PodEvaluationRequest, Sequence[Caveat]]:
    """Return the request with the restorations that `--since` suggests, and the notes on what has changed."""
    if pod.first.verdict != "no" or pod.first.not_started or pod.request.loaded_cluster.earlier is None:
        return pod.request, ()
    from kschedctl.operations.shared.since.single_pods import since_for_pod  # few questions have --since

    since = since_for_pod(pod.request, pod.first, lambda request: decide_pod(request).answer)
    return replace(pod.request, origin=since.cluster), since.notes


def _wants_fixes(report: Explanation, request: PodEvaluationRequest) -> bool:
    """Check whether a pod fails. The first requested pod of a group carries the group's fixes."""
    if report.group is None:
        return report.evaluated_outcome in ("Unschedulable", "Gated", "Invalid", "NoProfile")
    pod = request.pod
    for candidate in request.gang_candidates:
        if isinstance(pod, Pod) and candidate.spec.pod_group == pod.spec.pod_group:
            return candidate == pod
    return True
