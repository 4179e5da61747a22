"""Trace the settings of a cause to the objects that the user must edit, with their values, files and lines.

A cause names a field of the pod, such as `/spec/nodeSelector/disk`, by a `Setting` without an object. No one edits
that pod. The setting's *owner* is usually the workload, so the result is `/spec/template/spec/nodeSelector/disk` of
Deployment shop/web, with the value `sdd`, at web.yaml:21. The owner can also be an object that adds the field at
admission, such as a RuntimeClass.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.refused_fields import WORKLOAD_FIELDS
from kschedctl.control_plane.apiserver.partial_document import is_omitted
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.revisions import superseding_cron_job, superseding_deployment
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.diagnosis.causes.inherited import FieldSources
from kschedctl.diagnosis.causes.steps.suspect import value_text
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import pointer, pointer_tokens, to_document, value_at
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.simulation.recorded.records import loaded_records
from kschedctl.simulation.session import Session
from kschedctl.sources.manifests.manifest_edits import without_free_text
from kschedctl.sources.operators.embedded_template import embedded_template_path, written_pod_field

_COUNTERPARTS_OF_DEPLOYMENT_FIELDS: Final = {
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
_PARTLY_LOADED_FIELDS: Final = frozenset({"securityContext", "volumes", "annotations", "env", "hostIPC", "hostPID"})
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
        """Return the settings behind a blocked `pod` of a workload, each at its owner and without duplicates."""
        if pod is not None:
            sources = FieldSources(pod, self._session.cluster.objects)
            settings = [sources.source_of(setting) for setting in settings]
        traced = [self._at_owner(setting, workload, pod) for setting in settings]
        return list(dict.fromkeys(setting for setting in traced if setting is not None))

    def _at_owner(self, setting: Setting, workload: NamedObject, pod: Pod | None) -> Setting | None:
        """Return a setting with its owner, value and place, or None if this kind of workload has no such field."""
        if setting.object is not None:
            return self.described(setting)
        custom_resource_setting = self._in_custom_resource(setting, workload, pod) if pod else None
        if custom_resource_setting is not None:
            return custom_resource_setting
        workload_setting = in_workload(setting, workload)
        if workload_setting is None:
            return None
        if pod is None:
            return self.described(workload_setting)
        if self.document(workload) is None:
            return self.described(_with_value_from_pod(pod, setting.path, workload_setting))
        return self.described(self._in_revision_of_pod(workload_setting, pod))

    def _in_revision_of_pod(self, setting: Setting, pod: Pod) -> Setting:
        """Move a setting to an old pod's ReplicaSet or Job, if their owner no longer has the value that blocks it."""
        controller = pod.metadata.controller
        find_workload = self._session.cluster.objects.ownership.workload
        workload = superseding_deployment(pod, find_workload) or superseding_cron_job(pod, find_workload)
        old_path = setting.path.removeprefix("/spec/jobTemplate")
        if controller is None or workload is None or not old_path.startswith("/spec/template/spec/"):
            return setting
        revision = NamedObject(kind=controller.kind, namespace=pod.namespace, name=controller.name)
        old_value = value_at(self.document(revision), old_path)
        current_value = value_at(to_document(workload), setting.path)
        return setting if old_value == current_value else replace(setting, object=revision, path=old_path)

    def _in_custom_resource(self, setting: Setting, workload: NamedObject, pod: Pod) -> Setting | None:
        """Locate a field of the pod in a custom resource's manifest. Return None if its place is unknown."""
        stand_in = self._release.embedded_template_for(pod)
        if stand_in is None or setting.path.startswith(WORKLOAD_FIELDS):
            return None
        if (path := written_pod_field(stand_in, pointer_tokens(setting.path))) is None:
            return None
        in_resource = replace(setting, object=workload, path=pointer(*path))
        return self._with_file_and_line(_with_value_from_pod(pod, setting.path, in_resource))

    def described(self, setting: Setting) -> Setting:
        """Return a setting with its current value, and with its file and line if a manifest defines its object."""
        owner = setting.object
        if owner is None:
            return setting
        document = self.document(owner)
        if document is not None and setting.value is None and setting.path:
            setting = replace(setting, value=_value_text(owner.kind, document, setting.path))
        return self._with_file_and_line(setting)

    def _with_file_and_line(self, setting: Setting) -> Setting:
        """Add where the release's manifests define a setting. A setting of any other object stays as it is."""
        index = self._manifest_index(setting.object) if setting.object else None
        if index is None or self._release.raw_input is None:
            return setting
        place = self._release.raw_input.place_of(index, pointer_tokens(setting.path))
        return replace(setting, file=place.file, line=place.line)

    def _manifest_index(self, owner: NamedObject) -> int | None:
        return self._manifest_indexes.get((owner.kind, owner.namespace or "", owner.name))

    @cached_property
    def _manifest_indexes(self) -> dict[tuple[str, str, str], int]:
        """The position of each object in the release, by kind, namespace and name."""
        indexes: dict[tuple[str, str, str], int] = {}
        for index, obj in enumerate(self._release.objects):
            controller = obj.metadata.controller
            if controller and embedded_template_path(obj) is not None:
                # The object stands in for a pod template inside a custom resource, which is what the user wrote.
                indexes.setdefault((controller.kind, obj.namespace, controller.name), index)
            else:
                indexes.setdefault(key_of(obj), index)
        return indexes

    def document(self, owner: NamedObject) -> Any:
        """Return an object as JSON-like data, or None if it does not exist."""
        if owner not in self._documents:
            obj = self._find(owner)
            self._documents[owner] = None if obj is None else to_document(obj)
        return self._documents[owner]

    def _find(self, owner: NamedObject) -> TopLevel | None:
        """Return an object's newest version: as the simulation changed it, else from a manifest, else as loaded."""
        kind = find_kind(owner.kind)
        if kind is None:
            return None
        cluster = self._session.cluster
        if kind.type is Node and owner.name in cluster.nodes.row_of:
            return cluster.nodes.objects[cluster.nodes.row_of[owner.name]]
        namespace = owner.namespace or ""
        simulated = cluster.objects.find(kind.type, owner.name, namespace)
        loaded = loaded_records(self._session.autoscaling.loaded).store.find(kind.type, owner.name, namespace)
        manifest_index = self._manifest_index(owner)
        if manifest_index is not None and (simulated is None or simulated == loaded):
            return self._release.objects[manifest_index]
        return simulated or loaded


def _with_value_from_pod(pod: Pod, path_in_pod: str, setting: Setting) -> Setting:
    """Fill in a setting's value from a pod, for an owner whose own fields are not in the input."""
    if setting.value is not None or not setting.path or path_in_pod.startswith(WORKLOAD_FIELDS):
        return setting
    return replace(setting, value=_value_text("Pod", to_document(pod), path_in_pod))


def _value_text(kind_name: str, document: Any, path: str) -> str | None:
    """Return the value of a field, an empty string if it is not set, or None if the input does not show which."""
    tokens = pointer_tokens(path)
    if tokens[-1] == "volumes":
        return None  # Volumes are loaded incompletely, so the list would not be the one that the user wrote.
    value = value_at(document, path)
    if value is not None:
        return value_text(without_free_text({tokens[-1]: value})[tokens[-1]])
    kind = find_kind(kind_name)
    is_unread = not _PARTLY_LOADED_FIELDS.isdisjoint(tokens) or (kind is not None and is_omitted(kind.type, tokens))
    return None if is_unread else ""


def in_workload(setting: Setting, workload: NamedObject) -> Setting | None:
    """Turn a field of the pod into the field of its workload. A setting that has an object stays as it is.

    Return None if the workload's kind has no such field, as a DaemonSet has no replicas.
    """
    if setting.object is not None:
        return setting
    path_by_kind = _COUNTERPARTS_OF_DEPLOYMENT_FIELDS.get(setting.path, {})
    if workload.kind in path_by_kind:
        path = path_by_kind[workload.kind]
        return replace(setting, object=workload, path=path) if path else None
    if workload.kind not in _BUILT_IN_KINDS:
        # The layout of a custom resource is not known here, so the setting names the whole object.
        return replace(setting, object=workload, path="", value=None)
    if setting.path.startswith(WORKLOAD_FIELDS):
        return replace(setting, object=workload)
    return replace(setting, object=workload, path=pointer(*template_path(workload.kind)) + setting.path)


def deployment_source(obj: TopLevel) -> str:
    """Name the Flux, Argo CD or Helm source that an object is deployed from, if its metadata shows one."""
    labels_and_annotations = obj.metadata.labels | obj.metadata.annotations
    for gitops_key, source_description in _GITOPS_SOURCES.items():
        if gitops_key in labels_and_annotations:
            # Argo CD's tracking id has the form APPLICATION:GROUP/KIND:NAMESPACE/NAME.
            source_name = labels_and_annotations[gitops_key].partition(":")[0]
            return f"{source_description} {source_name}"
    if labels_and_annotations.get("app.kubernetes.io/managed-by") == "Helm":
        release_name = labels_and_annotations.get("app.kubernetes.io/instance")
        return f"the values of Helm release {release_name}" if release_name else "the Helm values"
    return ""
