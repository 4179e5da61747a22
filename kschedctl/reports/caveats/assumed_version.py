"""The caveat for input without a version whose kubelets suggest another version than the default."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.chain import Admission
from kschedctl.admission.invalid import Invalid
from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.versions import feature_gates, parse_version
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import is_scalar_resource
from kschedctl.objects.resource import DeviceClass
from kschedctl.objects.storage import CsiDriver
from kschedctl.objects.written import WrittenPodSpec
from kschedctl.plugins.node_declared_features import required_features
from kschedctl.reports.model import Caveat
from kschedctl.simulation.session import Session, admission_context, resize_rules

_RELEASE: Final = re.compile(r"v?1\.(\d{1,4})\.(\d{1,4})", re.ASCII)


class KubeletVersion:
    """Compares the simulated version with the newest kubelet's, which is usually that of the control plane."""

    def __init__(self, session: Session, release: str) -> None:
        self._session, self._release = session, release
        self._assumed = session.scheduler.configuration.version
        self._version = parse_version(release)
        self._gates = feature_gates(self._version)

    @classmethod
    def of(cls, session: Session) -> KubeletVersion | None:
        """Return the comparison, or None if no node reports a version or the newest one is the simulated one."""
        infos = {node.status.node_info for node in session.cluster.nodes.objects}
        matches = (_RELEASE.match(info.kubelet_version) for info in infos if info is not None)
        newest = max(((int(match[1]), int(match[2])) for match in matches if match), default=None)
        if newest is None:
            return None
        compared = cls(session, "1.{}.{}".format(*newest))
        return None if compared._assumed.answers_for(compared._version) else compared

    def caveat(
        self, pods: Sequence[PodRecord], *, preempts: bool = False, rejected: Sequence[Pod] = ()
    ) -> Caveat:
        """Return the caveat for scheduling some pods. It counts only if the versions may treat them differently."""
        rules = {
            rule for pod in {p.pod_class.template: p for p in pods}.values() for rule in self._rules_for(pod)
        }
        rules.update(self._cluster_rules)
        ours, theirs = self._assumed.facts, self._version.facts
        if preempts:
            rules.add("preemption")
        # Scores decide where each pod goes, and so what is left for the next one.
        if len(pods) > 1 and (
            ours.balance_is_relative != theirs.balance_is_relative
            or any(pod.pod.spec.resources is not None for pod in pods)
        ):
            rules.add("scoring")
        if any(map(self._admits, rejected)):
            rules.add("pod validation")
        text = f"the nodes run kubelet {self._release}, but this result is for kube-scheduler {self._assumed}"
        if rules:
            text += f", which differs in {names_text(sorted(rules))}"
        return Caveat(
            code="version-assumed",
            message=f"{text} (pass --kubernetes-version {self._release})",
            may_change_answer=bool(rules or self._version.asked),
        )

    @cached_property
    def _admission(self) -> Admission:
        return Admission(admission_context(self._session.objects, self._gates))

    def _admits(self, pod: Pod) -> bool:
        return not isinstance(self._admission.admit_candidate(pod), Invalid)

    @cached_property
    def _cluster_rules(self) -> list[str]:
        """The differences that affect every pod, because they change the free capacity."""
        pods, rules, names = self._session.loaded_pods, resize_rules(self._gates), []
        # Without these fields, every version takes a pod's requests from its containers' specs.
        unusual = {
            pod.pod_class.demand
            for pod in pods
            if pod.pod.spec.overhead or pod.pod.spec.resources is not None or pod.pod.is_resize_deferred
        }
        if rules is not None and any(replace(d, rules=rules).requests != d.requests for d in unusual):
            names.append("the requests of running pods")
        if self._version.facts.resizes_are_queued and any(pod.pod.awaits_resize_evaluation for pod in pods):
            names.append("deferred resizes")
        return names

    def _rules_for(self, pod: PodRecord) -> Iterator[str]:
        """Yield the differences that can change the feasible nodes of a pod."""
        ours, theirs = self._assumed.facts, self._version.facts
        spec, terms, objects = pod.pod.spec, pod.pod_class.terms, self._session.cluster.objects
        if spec.resource_claims or (
            objects.all(DeviceClass) and any(map(is_scalar_resource, pod.pod_class.requests))
        ):
            yield "device allocation"
        if spec.pod_group:
            yield "pod groups"
        if required_features(spec):
            yield "declared node features"
        if ours.empty_spread_selector_counts != theirs.empty_spread_selector_counts and any(
            c.label_selector is not None and c.label_selector.empty for c in spec.topology_spread_constraints
        ):
            yield "empty spread selectors"
        if ours.terms_keep_their_namespace_selector != theirs.terms_keep_their_namespace_selector and any(
            term.namespace_selector.requirements and term.namespace_selector.matches({})
            for term in (*terms.required, *terms.required_anti)
        ):
            yield "negative namespace selectors"
        if (
            spec.volumes
            and not self._gates.enabled("VolumeLimitScaling")
            and any(
                driver.spec.prevent_pod_scheduling_if_missing for driver in objects.all(CsiDriver).values()
            )
        ):
            yield "missing CSI drivers"
        source = pod.pod.source
        if source is not None and isinstance(source.spec, WrittenPodSpec) and not self._admits(source):
            yield "pod validation"
