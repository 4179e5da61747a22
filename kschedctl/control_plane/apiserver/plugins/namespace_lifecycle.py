"""NamespaceLifecycle: nothing is created in a namespace that is missing or being deleted."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property
from typing import Final

from kschedctl.control_plane.admission.dry_run import DryRunOutcome, DryRunResults
from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.plugin import AdmissionPhase, AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Verb
from kschedctl.control_plane.apiserver.state import KnownCluster
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import setting_of
from kschedctl.objects.core import Namespace
from kschedctl.objects.kinds import is_known_namespaced
from kschedctl.objects.text.similar_names import closest_name
from kschedctl.sources.snapshots.completeness import PARTIAL_INPUT

_IMMORTAL_NAMESPACES: Final = frozenset(("default", "kube-system", "kube-public"))
_BUILT_IN_NAMESPACES: Final = _IMMORTAL_NAMESPACES | {"kube-node-lease"}


class NamespaceLifecycle(AdmissionPlugin):
    """It also stands for NamespaceExists. An update in a terminating namespace passes, but is deleted soon after."""

    name = "NamespaceLifecycle"
    reads = (Namespace,)
    phase = AdmissionPhase.MUTATING

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`."""
        if request.verb is Verb.DELETE:
            return request.key.kind == "Namespace" and request.key.name in _IMMORTAL_NAMESPACES
        api_version = str((request.document or {}).get("apiVersion"))
        has_known_scope = request.object is not None or is_known_namespaced(api_version, request.key.kind)
        return bool(request.key.namespace) and has_known_scope and not request.subresource

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        if request.verb is Verb.DELETE:
            yield RuleViolation("", "this namespace may not be deleted", rule="admission-denied", next_step="Keep it")
            return
        name = request.key.namespace
        key = WorkloadKey("Namespace", "", name)
        namespace = self.state.objects.find(Namespace, name)
        was_deleted = namespace is None and self.inputs.cluster.store.find(Namespace, name) is not None
        if was_deleted or (namespace is not None and namespace.metadata.deletion_timestamp):
            yield RuleViolation(
                "",
                f"unable to create new content in namespace {name} because it is being terminated",
                rule="namespace-terminating",
                culprit=key,
                settings=(setting_of(key, "metadata", "deletionTimestamp"),),
            )
        elif namespace is None and self._is_missing(name):
            known_names = [known.name for known in self.state.objects.all(Namespace).values()]
            yield RuleViolation(
                "",
                f'namespaces "{name}" not found: create the namespace, or the API server will reject the pod',
                rule="namespace-missing",
                culprit=key,
                is_certain=self.inputs.cluster.cached(_has_all_namespaces),
                closest_name=closest_name(name, known_names) or "",
            )

    def _is_missing(self, name: str) -> bool:
        cluster = self.inputs.cluster
        if name in _BUILT_IN_NAMESPACES or not cluster.store.has_any(Namespace):
            return False
        return name not in cluster.cached(_namespaces_in_use) and name not in self._reported_by_server

    @cached_property
    def _reported_by_server(self) -> set[str]:
        """The namespaces that a dry run found missing. They have their own finding."""
        results = self.inputs.release.dry_run or DryRunResults()
        answers = (*results.manifests.items(), *results.pods.items())
        return {key.namespace for key, answer in answers if answer.outcome is DryRunOutcome.NO_NAMESPACE}


def _namespaces_in_use(cluster: KnownCluster) -> set[str]:
    return {obj.namespace for obj in cluster.objects}


def _has_all_namespaces(cluster: KnownCluster) -> bool:
    """Return whether the Namespaces come from a full list with real names. Such a list has the built-in ones."""
    is_partial = Namespace in cluster.unread or any(
        header.redacted or any(note.code in PARTIAL_INPUT for note in header.notes) for header in cluster.headers
    )
    return not is_partial and any(cluster.store.find(Namespace, name) for name in _BUILT_IN_NAMESPACES)
