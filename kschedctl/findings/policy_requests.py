"""Build the requests that admission policies see: for manifests, and for what controllers create from them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any, Final

from msgspec import Struct, json, to_builtins
from msgspec.structs import asdict, replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.bound_policies import BoundPolicies
from kschedctl.admission.chain import AdmissionChain
from kschedctl.admission.defaults import default_namespace
from kschedctl.admission.dry_run import DryRunResults, ObjectName
from kschedctl.admission.policies import PolicyRequest
from kschedctl.admission.stored_form import open_fields, server_fields, stored_form
from kschedctl.admission.validation.document import pod_document
from kschedctl.admission.validation.field import Field
from kschedctl.apiserver.pod_requests import admit_in_context
from kschedctl.findings.subjects import AppliedObjects
from kschedctl.objects.apps import Job
from kschedctl.objects.containers import Container
from kschedctl.objects.core import Namespace
from kschedctl.objects.kinds import KIND_BY_GVK, is_upstream_group, object_key
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.products.platforms import OPENSHIFT
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.simulation.pvc_binding import sync_unbound_claim
from kschedctl.simulation.session import admission_context
from kschedctl.simulation.store import Store
from kschedctl.sources.embedded_template import embedded_template_path
from kschedctl.sources.provenance import ManifestDocument
from kschedctl.whatif.evaluation.candidates import template_pod
from kschedctl.workloads import Workload, WorkloadKey
from kschedctl.workloads.job import generated_labels
from kschedctl.workloads.release import Release, ignored_hooks

Document = dict[str, Any]

_UNSTORED_POD_FIELDS: Final = (
    f"{PodSpec.unread_fields} {Container.unread_fields} annotations serviceAccountName volumes volumeMounts"
)
_EXEMPT_KINDS: Final = ("ValidatingAdmissionPolicy", "MutatingAdmissionPolicy")
_CLUSTER_KINDS: Final = re.compile(r"Cluster.*|.*(Class|WebhookConfiguration)|CustomResourceDefinition|APIService")
_CONTROLLERS: Final = {
    **{kind: kind.lower() for kind in ("CronJob", "Deployment", "Job", "ReplicaSet", "StatefulSet")},
    "DaemonSet": "daemon-set",
    "ReplicationController": "replication",
}
"""The ServiceAccount of each kind's controller, without `-controller`."""
_TOKEN_SOURCES: Final = (
    {"serviceAccountToken": {"expirationSeconds": 3607, "path": "token"}},
    {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
    {"downwardAPI": {"items": [{"path": "namespace", "fieldRef": {"fieldPath": "metadata.namespace"}}]}},
)
_TOKEN_MOUNT: Final = {
    "name": "kube-api-access-x7k2p", "readOnly": True, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount",
}  # fmt: skip


class AppliedManifest(Struct, frozen=True):
    """A manifest as written, in its stored form, and as a typed object if its kind is supported."""

    source: ManifestDocument
    document: Document
    typed: TopLevel | None


class ReleaseRequests:
    """The requests of a release, and the policies that they must pass."""

    def __init__(self, applied: AppliedObjects) -> None:
        cluster, self._manifest_set = applied.cluster, applied.release
        self._release = Release(applied.release.objects, cluster.objects)
        self._recreated = set(map(id, applied.recreated))
        self._unread = {*cluster.gaps, *cluster.unstored}
        live = [obj for obj in cluster.objects if type(obj) is not Pod]
        self._live, self._applied = Store(live), Store(objects := [*live, *applied.release.objects])
        self._nodes = [obj for obj in objects if type(obj) is Node]
        self._admission = AdmissionChain(admission_context(self._applied.objects, cluster.scheduler.gates))
        mutator = cluster.session.mutator  # security context constraints fill in what a pod leaves out
        self._platform_fields = ("securityContext",) if mutator and mutator.platform == OPENSHIFT else ()
        self.manifests = dict(self._applied_manifests())
        self.policies = BoundPolicies(live, applied.release.objects, list(map(_as_parameter, self.manifests.values())))

    def _applied_manifests(self) -> Iterator[tuple[WorkloadKey, AppliedManifest]]:
        manifests = self._manifest_set
        skipped = ignored_hooks(manifests.objects, self._live.objects)
        secrets = (each.data for each in manifests.skipped_objects if each.kind == "Secret")
        for source in manifests.raw_input.documents if manifests.raw_input else ():
            data = {**source.data, **(next(secrets, {}) if source.data["kind"] == "Secret" else {})}
            objects = (manifests.objects[i] for i in source.object_indexes)
            typed = next((obj for obj in objects if embedded_template_path(obj) is None), None)
            if id(typed) not in skipped and not data["kind"].startswith(_EXEMPT_KINDS):
                metadata = (document := self._document(data, typed))["metadata"]
                key = WorkloadKey(data["kind"], metadata.get("namespace", ""), metadata["name"])
                yield key, AppliedManifest(source, document, typed)

    def is_answered(self, key: WorkloadKey, *, of_pods: bool = False) -> bool:
        """Return whether a dry run has decided about a manifest, or about its pods."""
        results = self._manifest_set.dry_run or DryRunResults()
        answer = (results.pods if of_pods or key.kind == "Pod" else results.manifests).get(ObjectName(*key))
        return answer is not None and answer.outcome.is_decisive

    def of_controllers(self, key: WorkloadKey, workload: Workload) -> Iterator[PolicyRequest]:
        """Yield the requests for a workload's ReplicaSet, Job or PVCs, and for one of its pods."""
        expansion, spec = template_pod(workload, self._nodes), Field("", self.manifests[key].document)["spec"]
        for obj in (*expansion.others, *expansion.pods[:1]):
            data = to_builtins(replace(obj, spec=PodSpec()) if isinstance(obj, Pod) else obj)
            if obj.kind == "Job":
                data["spec"] = spec.at("jobTemplate.spec").mapping
            elif obj.kind == "ReplicaSet":
                data["spec"]["template"]["spec"] = spec.at("template.spec").mapping
            controller = obj.metadata.controller or workload
            request = _request(self._document(data, obj), self._namespace(key.namespace), controller.kind)
            yield replace(request, open_fields=(*request.open_fields, *self._platform_fields))

    def _document(self, data: Document, typed: TopLevel | None) -> Document:
        if isinstance(typed, Pod):
            data = self._admitted_pod(typed)
        elif isinstance(typed, PersistentVolumeClaim):
            class_name = sync_unbound_claim(self._applied, typed, provision=False)[0].spec.storage_class_name
            data = {**data, "spec": {"storageClassName": class_name, **Field("", data)["spec"].mapping}}
        written = Field("", data)["metadata"]
        namespace, name = written["namespace"].text or self._manifest_set.namespace, written["name"].text
        if typed is not None and (data["apiVersion"], data["kind"]) in KIND_BY_GVK:
            namespace, name = object_key(typed)
        elif _CLUSTER_KINDS.fullmatch(data["kind"]):
            namespace = ""
        labels = {key: label.text for key, label in written["labels"].entries.items()}
        if isinstance(typed, Job):  # the API server labels its template, and the Job if that has no labels
            template = Field("", data).at("spec.template")
            pod_labels = {**template.at("metadata.labels").mapping, **generated_labels(typed)}
            labeled = {**template.mapping, "metadata": {**template["metadata"].mapping, "labels": pod_labels}}
            data = {**data, "spec": {**Field("", data)["spec"].mapping, "template": labeled}}
            labels = labels or pod_labels
        if isinstance(typed, Namespace):
            labels = default_namespace(typed).metadata.labels
        metadata = {**written.mapping, "name": name or "generated", "namespace": namespace, "labels": labels}
        return stored_form({**data, "metadata": metadata})

    def _admitted_pod(self, pod: Pod) -> Document:
        """Apply the built-in mutating plugins. The ServiceAccount is assumed to leave the token mounted."""
        admitted, spec = admit_in_context(self._admission, pod), pod.spec
        if isinstance(admitted, AdmittedPod):
            typed = replace(admitted.spec, volumes=spec.volumes, hostname=spec.hostname, node_name=spec.node_name)
            spec = replace(spec, **asdict(typed))
        prefix = f"{owner.name}-" if (owner := pod.metadata.controller) else pod.metadata.generate_name
        document = pod_document(replace(pod.metadata, generate_name=prefix), spec, self._admission.context.gates).value
        fields = document["spec"]
        fields["serviceAccountName"] = fields.get("serviceAccountName") or fields.get("serviceAccount") or "default"
        if fields.get("automountServiceAccountToken") is not False:
            fields["volumes"].append({"name": _TOKEN_MOUNT["name"], "projected": {"sources": _TOKEN_SOURCES}})
            for container in (*fields["containers"], *fields["initContainers"]):
                container["volumeMounts"] = [*(container.get("volumeMounts") or ()), _TOKEN_MOUNT]
        return {"apiVersion": "v1", "kind": "Pod", **document}

    def _namespace(self, name: str) -> Namespace | None:
        """Return a Namespace. Applying one keeps the labels that others have set."""
        versions = list(filter(None, (store.find(Namespace, name) for store in (self._live, self._applied))))
        labels = {key: value for each in versions for key, value in each.metadata.labels.items()}
        return default_namespace(Namespace(metadata=ObjectMeta(name=name, labels=labels))) if versions else None

    def of_manifest(self, key: WorkloadKey) -> Iterator[PolicyRequest]:
        """Yield the requests of which the deploy tool sends one."""
        document, typed = self.manifests[key].document, self.manifests[key].typed
        metadata = document["metadata"]
        request = _request(document, self._namespace(key.name if key.kind == "Namespace" else key.namespace))
        if typed is None or type(typed) in self._unread:  # the input cannot show whether it exists
            yield from (request, replace(request, old={"metadata": metadata}))
            return
        live = self._live.find(type(typed), typed.name, key.namespace)
        if live is None or id(typed) in self._recreated or self._release.recreates(typed):
            yield request
            return
        stored = json.decode(json.encode(live))  # the CEL library takes no tuples
        old_spec = {key: value for key, value in stored.get("spec", {}).items() if key in ("replicas", "selector")}
        old = {**stored, "apiVersion": document["apiVersion"], "kind": document["kind"], "spec": old_spec}
        if "replicas" in old_spec and getattr(getattr(typed, "spec", None), "replicas", 0) is None:
            document = {**document, "spec": {**document["spec"], "replicas": old_spec["replicas"]}}
        yield replace(request, document=document, old=old)
        # Only the deploy tool knows whether it removes a label that the manifest lacks.
        if live.metadata.labels.keys() - metadata.get("labels", {}).keys():
            labels = {**live.metadata.labels, **metadata.get("labels", {})}
            yield replace(request, document={**document, "metadata": {**metadata, "labels": labels}}, old=old)


def _as_parameter(manifest: AppliedManifest) -> Document:
    """Leave out a custom resource's default namespace, because its kind may be cluster-scoped."""
    document, written = manifest.document, Field("", manifest.source.data).at("metadata.namespace")
    if written.text or is_upstream_group(document["apiVersion"]):
        return document
    return {**document, "metadata": {key: value for key, value in document["metadata"].items() if key != "namespace"}}


def stored_pod_request(pod: AdmittedPod | Pod, store: ObjectStore) -> PolicyRequest:
    """Return the request for a new pod of which only the stored fields are known."""
    owner = pod.metadata.controller
    metadata = replace(pod.metadata, namespace=pod.namespace)
    document = stored_form(to_builtins(Pod(api_version="v1", kind="Pod", metadata=metadata, spec=pod.spec)))
    request = _request(document, store.find(Namespace, pod.namespace), owner.kind if owner else "")
    return replace(request, hidden_fields=request.hidden_fields.union(_UNSTORED_POD_FIELDS.split()))


def _request(document: Document, namespace: Namespace | None, owner_kind: str = "") -> PolicyRequest:
    kind, hidden = document["kind"], server_fields(document["kind"])
    known_kind = KIND_BY_GVK.get((document["apiVersion"], kind))
    plural = re.sub(r"(?<=[^aeiou])ys$", "ies", re.sub(r"(?<=s)s$", "es", f"{kind.lower()}s"))
    return PolicyRequest(
        document,
        known_kind.plural if known_kind else "endpoints" if kind == "Endpoints" else plural,
        frozenset(hidden + (["data", "stringData", "type", "immutable"] if kind == "Secret" else [])),
        namespace,
        controller=_CONTROLLERS.get(owner_kind, ""),
        open_fields=open_fields(document),
    )
