"""What a cluster's objects show of a Helm release. Its history is in Secrets, which no input has."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import cached_property
from typing import Final

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.gitops.charts.template_edits import KnownObjects
from kschedctl.gitops.documents import CLUSTER_SCOPED, Object, get, key_of, objects_in, parse, strings_in
from kschedctl.objects.apps import CronJob, DaemonSet, Deployment, StatefulSet
from kschedctl.objects.core import Namespace, PriorityClass
from kschedctl.objects.kinds import KIND_BY_TYPE, object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import IN_EVERY_NAMESPACE, HelmOwner, ObjectNames
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.storage import PersistentVolumeClaim, StorageClass
from kschedctl.operations.cluster import Cluster
from kschedctl.products.deploy_tools import HELM, helm_owner
from kschedctl.sources.manifests.charts import HelmRun

_LISTED_TYPES: Final = (
    *(CronJob, DaemonSet, Deployment, StatefulSet),
    *(Namespace, PersistentVolumeClaim, PriorityClass, StorageClass),
)
"""The kinds of which a snapshot has every object."""


def rendered_objects(manifests: str, namespace: str) -> dict[WorkloadKey, Object]:
    """Return the valid objects in Helm's output."""
    keys = ((key_of(obj), obj) for obj in objects_in(parse(manifests)))
    return {
        WorkloadKey(kind, "" if CLUSTER_SCOPED.fullmatch(kind) else own_namespace or namespace, name): obj
        for (_, kind, own_namespace, name), obj in keys
    }


def is_rendered_hook(obj: Object) -> bool:
    """Return whether a rendered object is a hook."""
    return any(annotation in get(obj, "metadata.annotations", {}) for annotation in HELM.hooks)


def is_created_without_deletion(obj: Object, run: HelmRun) -> bool:
    """Return whether a rendered object is a hook that runs, and whose delete policy leaves an earlier one in place."""
    annotations = get(obj, "metadata.annotations", {})
    events, policies = (
        {word.strip() for word in str(annotations.get(key) or "").lower().split(",")} - {""}
        for key in ("helm.sh/hook", "helm.sh/hook-delete-policy")
    )
    return bool(events & run.hook_events and policies and "before-hook-creation" not in policies)


def owned_secrets(rendered: dict[WorkloadKey, Object]) -> set[WorkloadKey]:
    """Return the Secrets that Helm deletes if the next revision lacks them."""
    return {
        key
        for key, obj in rendered.items()
        if key.kind == "Secret" and not is_rendered_hook(obj)
        if not helm_owner(get(obj, "metadata.annotations", {})).is_kept
    }


def named_in_specs(keys: Collection[WorkloadKey], rendered: dict[WorkloadKey, Object]) -> set[WorkloadKey]:
    """Return those of some objects that the pods of a chart may refer to."""
    if not keys:
        return set()
    mentioned = set(strings_in([obj.get("spec") for obj in rendered.values()]))
    namespaces = {key.namespace for key in rendered}
    return {key for key in keys if key.name in mentioned and key.namespace in namespaces}


def live_key(obj: TopLevel) -> WorkloadKey:
    """Return the key that `rendered_objects` gives to the manifest of a live object."""
    return WorkloadKey(KIND_BY_TYPE[type(obj)].kind, *object_key(obj))


def key_of_object(subject: NamedObject) -> WorkloadKey:
    """Return the same key for an object that a report names."""
    return WorkloadKey(subject.kind, subject.namespace or "", subject.name)


class ReleaseTraces:
    """The live objects of one release."""

    def __init__(self, cluster: Cluster, run: HelmRun) -> None:
        self._cluster = cluster
        self._run = run
        self._records = [obj for obj in cluster.objects if isinstance(obj, ObjectNames)]

    @cached_property
    def _annotated(self) -> dict[WorkloadKey, tuple[HelmOwner, TopLevel | None]]:
        """The objects that name this release. ReplicaSets and ControllerRevisions only inherit the annotations."""
        owners: dict[WorkloadKey, tuple[HelmOwner, TopLevel | None]] = {
            live_key(obj): (helm_owner(obj.metadata.annotations), obj)
            for obj in self._cluster.objects
            if HELM.markers[0] in obj.metadata.annotations and obj.metadata.controller is None
        }
        for record in self._records:
            owners |= {_name_key(record, name): (owner, None) for name, owner in record.helm_owners.items()}
        return {key: entry for key, entry in owners.items() if self._run.owns(entry[0])}

    def _owned(self, rendered: Collection[WorkloadKey] = ()) -> dict[WorkloadKey, tuple[HelmOwner, TopLevel | None]]:
        """Leave out what an older snapshot may have of a namesake release, in a namespace that the chart ignores."""
        namespaces = {"", self._run.namespace, *(key.namespace for key in rendered)}
        return {
            key: (owner, obj)
            for key, (owner, obj) in self._annotated.items()
            if owner.release_namespace or key.namespace in namespaces
        }

    def has_live_workload(self, rendered: Collection[WorkloadKey] = ()) -> bool:
        """Return whether the release is installed. An uninstall leaves what is kept, with its annotations."""
        return any(
            isinstance(obj, (Pod, *WORKLOAD_TYPES))
            and not (owner.is_kept or obj.metadata.deletion_timestamp)
            and (owner.release_namespace or key.namespace == self._run.namespace or key in rendered)
            for key, (owner, obj) in self._owned(rendered).items()
        )

    def has_trace(self, rendered: dict[WorkloadKey, Object]) -> bool:
        """Return whether Helm may have a history of the release. Hooks and custom resources show no ownership."""
        hooks = {key for key, obj in rendered.items() if is_rendered_hook(obj)}
        names = {_name_key(record, name) for record in self._records for name in record.names}
        if self._owned(rendered) or hooks & names or rendered.keys() & self._labeled_names:
            return True
        rendered_names = {key.name for key in rendered}
        for obj in self._cluster.objects:
            owner = obj.metadata.controller
            if obj.name in rendered_names and live_key(obj) in hooks:
                return True
            if owner and "." in owner.api_version and WorkloadKey(owner.kind, obj.namespace, owner.name) in rendered:
                return True
        return False

    def dropped(self, rendered: dict[WorkloadKey, Object]) -> list[WorkloadKey]:
        """Return what the upgrade deletes if the last deployed revision has it."""
        owned = self._owned(rendered).items()
        keys = {key for key, (owner, _) in owned if key not in rendered and not owner.is_kept}
        # An older snapshot has only Helm's label for these. One that no pod of the chart names does not matter.
        candidates = named_in_specs(self._labeled_names - rendered.keys(), rendered)
        return sorted(keys | (candidates - self._used_by_other_releases))

    def turned_into_hooks(self, rendered: dict[WorkloadKey, Object]) -> list[WorkloadKey]:
        """Return the ordinary objects of the release that the chart now has as hooks."""
        owned = self._owned(rendered)
        hooks = (key for key, obj in rendered.items() if is_rendered_hook(obj))
        return sorted(key for key in hooks if key in owned and not owned[key][0].is_kept)

    def live_objects(self, keys: Collection[WorkloadKey]) -> tuple[TopLevel, ...]:
        """Return the simulated objects among some keys, unless their resource policy keeps them."""
        names = {key.name for key in keys}
        objects = (obj for obj in self._cluster.objects if obj.name in names and live_key(obj) in keys)
        return tuple(obj for obj in objects if not helm_owner(obj.metadata.annotations).is_kept)

    def releases_of_chart(self, chart: str) -> list[str]:
        """Return the releases in the namespace whose workloads name a chart in their labels."""
        return sorted(
            {
                obj.metadata.annotations[HELM.markers[0]]
                for obj in self._cluster.objects
                if obj.namespace == self._run.namespace and HELM.markers[0] in obj.metadata.annotations
                if chart in (obj.metadata.labels.get(key, "").rpartition("-")[0] for key in ("helm.sh/chart", "chart"))
            }
        )

    @cached_property
    def lacks_namespace(self) -> bool:
        """Whether the input lists the Namespaces, and not that of the release."""
        names = {obj.name for obj in self._cluster.objects if type(obj) is Namespace}
        return "kube-system" in names and self._run.namespace not in names

    def known_objects(self, code: str) -> KnownObjects:
        """Return what the input settles of the lookups in some templates. Only a snapshot is known to be whole."""
        cluster = self._cluster
        missing = {gap.resource for header in cluster.headers for gap in header.missing}
        if not cluster.taken_at or any(header.redacted or header.notes for header in cluster.headers):
            return KnownObjects()
        kinds = {KIND_BY_TYPE[type_] for type_ in _LISTED_TYPES if type_ not in cluster.unstored}
        scopes = {kind.kind for kind in kinds if kind.resource not in missing and kind.kind in code}
        keys = [live_key(obj) for obj in cluster.objects if KIND_BY_TYPE[type(obj)].kind in scopes]
        for record in (record for record in self._records if record.namespace == self._run.namespace):
            scopes.update(
                f"{kind}/{record.namespace}" for kind, name in IN_EVERY_NAMESPACE.items() if name in record.names
            )
            keys += (_name_key(record, name) for name in record.names)
        existing = {text for key in keys for text in _lookups_of(key)}
        return KnownObjects(frozenset(scopes), frozenset(existing))

    @cached_property
    def _labeled_names(self) -> set[WorkloadKey]:
        return {
            _name_key(record, name)
            for record in self._records
            for name, has_label in record.managed_by_helm.items()
            if has_label and name not in record.helm_owners
        }

    @cached_property
    def _used_by_other_releases(self) -> set[WorkloadKey]:
        """What only the workloads of other releases use. It is theirs, unless this release uses it as well."""
        used: dict[bool, set[WorkloadKey]] = {True: set(), False: set()}
        for obj in self._cluster.objects:
            if isinstance(obj, WORKLOAD_TYPES) and (owner := helm_owner(obj.metadata.annotations)).release:
                template = pod_template(obj)
                for name in (f"ServiceAccount/{template.spec.service_account_name}", *template.kschedctl_references):
                    used[self._run.owns(owner)].add(_name_key(obj, name))
        return used[False] - used[True]


def _name_key(neighbor: TopLevel, reference: str) -> WorkloadKey:
    kind, _, name = reference.partition("/")
    return WorkloadKey(kind, neighbor.namespace, name)


def _lookups_of(key: WorkloadKey) -> Iterator[str]:
    yield from (f"{key.kind}/{key.namespace}/{key.name}", f"{key.kind}/{key.namespace}/", f"{key.kind}//")
