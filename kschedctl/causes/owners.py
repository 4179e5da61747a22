"""Trace the settings of a cause to the objects that own them, and look up their values, files and lines."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.admission.refused_fields import WORKLOAD_FIELDS
from kschedctl.apiserver.partial_document import is_omitted
from kschedctl.causes.inherited import FieldSources
from kschedctl.causes.suspect import value_text
from kschedctl.objects.json_patch import pointer, pointer_tokens, to_document, value_at
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.simulation.records import loaded_records
from kschedctl.simulation.session import Session
from kschedctl.sources.embedded_template import embedded_template_path, has_synthesized_template
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.pod_template import template_path
from kschedctl.workloads.revisions import superseding_deployment
from kschedctl.workloads.workload import key_of

_COUNTERPARTS: Final = {
    "/spec/replicas": {
        "Job": "/spec/parallelism",
        "CronJob": "/spec/jobTemplate/spec/parallelism",
        "DaemonSet": "",
        "Pod": "",
    },
    "/spec/strategy": {"DaemonSet": "/spec/updateStrategy", "StatefulSet": "/spec/updateStrategy", "Pod": ""},
}
"""What other kinds have in place of a Deployment's field. Empty if they have nothing like it."""
_BUILT_IN_KINDS: Final = frozenset(kind.__name__ for kind in (Pod, *WORKLOAD_TYPES))
_PARTLY_READ: Final = frozenset({"securityContext", "volumes", "annotations", "env", "hostIPC", "hostPID"})
"""The input omits fields below these, so one that is absent may still be set."""
_GITOPS_SOURCES: Final = {
    "helm.toolkit.fluxcd.io/name": "Flux HelmRelease",
    "kustomize.toolkit.fluxcd.io/name": "the source of Flux Kustomization",
    "argocd.argoproj.io/tracking-id": "the source of Argo CD Application",
    "argocd.argoproj.io/instance": "the source of Argo CD Application",
    "meta.helm.sh/release-name": "the values of Helm release",
}


class SettingOwners:
    """Traces settings in a simulated cluster, and in the `release` that was applied to it."""

    def __init__(self, session: Session, release: ManifestSet | None = None) -> None:
        self._session = session
        self._release = release or ManifestSet()
        self._documents: dict[NamedObject, Any] = {}

    def trace(self, settings: Iterable[Setting], workload: NamedObject, pod: Pod | None = None) -> list[Setting]:
        """Return the settings behind a blocked `pod` of a workload, each at its owner."""
        sources = FieldSources(pod, self._session.cluster.objects) if pod else None
        traced = []
        for setting in settings:
            setting = sources.source_of(setting) if sources else setting
            if setting.object is None and pod and (in_resource := self._in_custom_resource(setting, workload, pod)):
                traced.append(in_resource)
            elif owned := in_workload(setting, workload):
                if pod and setting.object is None and owned.object and self.document(owned.object) is None:
                    owned = _with_value_in(pod, setting.path, owned)
                elif pod and setting.object is None:
                    owned = self._in_own_template(owned, pod)
                traced.append(self.described(owned))
        return list(dict.fromkeys(traced))

    def _in_own_template(self, setting: Setting, pod: Pod) -> Setting:
        """Name the ReplicaSet of an old pod, if its Deployment no longer has the same value in that field."""
        owner = pod.metadata.controller
        deployment = superseding_deployment(pod, self._session.cluster.objects.ownership.workload)
        if owner is None or deployment is None or not setting.path.startswith("/spec/template/spec/"):
            return setting
        replica_set = NamedObject(kind=owner.kind, namespace=pod.namespace, name=owner.name)
        is_same = value_at(self.document(replica_set), setting.path) == value_at(to_document(deployment), setting.path)
        return setting if is_same else replace(setting, object=replica_set)

    def _in_custom_resource(self, setting: Setting, workload: NamedObject, pod: Pod) -> Setting | None:
        """Name a field of the pod by its place in the manifest of a custom resource that holds a whole template."""
        holder = self._release.embedded_template_for(pod)
        if holder is None or has_synthesized_template(holder) or setting.path.startswith(WORKLOAD_FIELDS):
            return None
        path = pointer(*embedded_template_path(holder) or ()) + setting.path
        return self._located(_with_value_in(pod, setting.path, replace(setting, object=workload, path=path)))

    def described(self, setting: Setting) -> Setting:
        """Add the value of a setting, and its place if a manifest has it."""
        owner = setting.object
        if owner is None:
            return setting
        document = self.document(owner)
        if document is not None and setting.value is None and setting.path:
            setting = replace(setting, value=_value_text(owner.kind, document, setting.path))
        return self._located(setting)

    def _located(self, setting: Setting) -> Setting:
        owner = setting.object
        index = self._manifest_indexes.get((owner.kind, owner.namespace or "", owner.name)) if owner else None
        if index is None or self._release.raw_input is None:
            return setting
        place = self._release.raw_input.place_of(index, pointer_tokens(setting.path))
        return replace(setting, file=place.file, line=place.line)

    @cached_property
    def _manifest_indexes(self) -> dict[tuple[str, str, str], int]:
        indexes: dict[tuple[str, str, str], int] = {}
        for index, obj in enumerate(self._release.objects):
            owner = obj.metadata.controller if embedded_template_path(obj) is not None else None
            indexes.setdefault((owner.kind, obj.namespace, owner.name) if owner else key_of(obj), index)
        return indexes

    def document(self, owner: NamedObject) -> Any:
        """Return an object as JSON-like data, or None if it does not exist."""
        if owner not in self._documents:
            obj = self._find(owner)
            self._documents[owner] = None if obj is None else to_document(obj)
        return self._documents[owner]

    def _find(self, owner: NamedObject) -> TopLevel | None:
        """Return an object as the manifests have it, unless a change has edited it since."""
        if (kind := find_kind(owner.kind)) is None:
            return None
        cluster = self._session.cluster
        if kind.type is Node and (row := cluster.nodes.row_of.get(owner.name)) is not None:
            return cluster.nodes.objects[row]
        current = cluster.objects.find(kind.type, owner.name, owner.namespace or "")
        index = self._manifest_indexes.get((owner.kind, owner.namespace or "", owner.name))
        loaded = loaded_records(self._session.autoscaling.loaded).store.find(
            kind.type, owner.name, owner.namespace or ""
        )
        is_unapplied = current is None or current == loaded
        return self._release.objects[index] if index is not None and is_unapplied else current or loaded


def _with_value_in(pod: Pod, path: str, setting: Setting) -> Setting:
    """Take the value from a pod, for an owner whose own fields are not in the input."""
    if setting.value is not None or not setting.path or path.startswith(WORKLOAD_FIELDS):
        return setting
    return replace(setting, value=_value_text("Pod", to_document(pod), path))


def _value_text(kind_name: str, document: Any, path: str) -> str | None:
    """Return the value of a field, an empty string if it is not set, or None if the input does not show which."""
    tokens = pointer_tokens(path)
    if tokens[-1] == "volumes":
        return None
    if (value := value_at(document, path)) is not None:
        return value_text(value)
    kind = find_kind(kind_name)
    is_unread = not _PARTLY_READ.isdisjoint(tokens) or (kind is not None and is_omitted(kind.type, tokens))
    return None if is_unread else ""


def in_workload(setting: Setting, workload: NamedObject) -> Setting | None:
    """Name a field of the pod by its place in the workload. That of a custom resource is not known here."""
    if setting.object is not None:
        return setting
    if (counterpart := _COUNTERPARTS.get(setting.path, {}).get(workload.kind)) is not None:
        return replace(setting, object=workload, path=counterpart) if counterpart else None
    if workload.kind not in _BUILT_IN_KINDS:
        return replace(setting, object=workload, path="", value=None)
    prefix = "" if setting.path.startswith(WORKLOAD_FIELDS) else pointer(*template_path(workload.kind))
    return replace(setting, object=workload, path=prefix + setting.path)


def deployment_source(obj: TopLevel) -> str:
    """Name the Flux, Argo CD or Helm source that an object is deployed from, if its metadata shows one."""
    labels_and_annotations = obj.metadata.labels | obj.metadata.annotations
    for gitops_key, source_description in _GITOPS_SOURCES.items():
        if gitops_key in labels_and_annotations:
            return f"{source_description} {labels_and_annotations[gitops_key].partition(':')[0]}"
    if labels_and_annotations.get("app.kubernetes.io/managed-by") == "Helm":
        release_name = labels_and_annotations.get("app.kubernetes.io/instance")
        return f"the values of Helm release {release_name}" if release_name else "the Helm values"
    return ""
