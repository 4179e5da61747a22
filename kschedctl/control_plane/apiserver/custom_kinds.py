"""Find the custom resources of a release whose kind the API server does not know when they are applied."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from functools import cached_property

from msgspec import Struct

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet, record_of
from kschedctl.control_plane.workloads.release import Release
from kschedctl.objects.extensions import CustomResourceDefinition
from kschedctl.objects.kinds import is_built_in_group
from kschedctl.objects.meta import TopLevel
from kschedctl.products.bundles import bundle_kind
from kschedctl.products.deploy_tools import ARGO_CD, ASSUMED_UPGRADE, HELM
from kschedctl.products.sync_errors import RENDERED
from kschedctl.sources.parsing.provenance import ManifestDocument, SkippedObject
from kschedctl.sources.snapshots.snapshot import ServedKinds


class Absence(Enum):
    """Why a kind is not served, or may not be."""

    NOT_LISTED = auto()
    """The input has no complete list of the kinds in that API version."""
    NO_CRD = auto()
    CRD_TOO_LATE = auto()
    CRD_ONLY_ON_INSTALL = auto()
    """Its CRD is in the chart's `crds/`, which an upgrade does not apply."""
    CRD_NOT_RENDERED = auto()
    """The chart has the kind's operator, and `helm template` leaves out `crds/` by default."""
    CRD_FROM_OTHERS = auto()
    """Another part of the release may register the kind first."""


class UnservedResource(Struct, frozen=True):
    """A custom resource whose kind may be unknown. `definition` is the release's CRD for it, if there is one."""

    key: WorkloadKey
    api_version: str
    document: ManifestDocument
    absence: Absence
    definition: ManifestDocument | None = None


class _Manifest:
    """A manifest of any kind."""

    def __init__(self, document: ManifestDocument) -> None:
        self.document = document
        self.fields = Field("", document.data)
        self.api_version = self.fields["apiVersion"].text
        self.kind = self.fields["kind"].text
        self.group = self.api_version.rpartition("/")[0]
        self.record = record_of(SkippedObject(self.api_version, self.kind, document.place, document.data))

    @property
    def chart(self) -> tuple[str, str] | None:
        """The file and the top-level chart, if Helm rendered it."""
        position = self.document.position
        return (position.file, position.template.partition("/")[0]) if position.template else None

    @property
    def is_in_crds_folder(self) -> bool:
        """Whether it comes from `crds/`, and not from a template, which may be in `templates/crds/`."""
        folders = (self.document.position.template or "").split("/")[1:-1]
        return "crds" in folders and "templates" not in folders

    def defines(self, resource: _Manifest) -> bool:
        """Return whether this is a CRD that serves the kind and version of a resource."""
        spec = self.fields["spec"]
        return (
            self.kind == "CustomResourceDefinition"
            and spec.at("names.kind").text == resource.kind
            and any(
                f"{spec['group'].text}/{version['name'].text}" == resource.api_version
                for version in spec["versions"].items
                if version["served"].value is not False
            )
        )

    def grants_access_to(self, group: str) -> bool:
        """Return whether this is an RBAC role with a rule for an API group."""
        rules = self.fields["rules"].items if self.kind in ("Role", "ClusterRole") else ()
        return any(entry.text == group for rule in rules for entry in rule["apiGroups"].items)


def unserved_resources(
    manifests: ManifestSet, cluster_objects: Sequence[TopLevel], served: ServedKinds
) -> Iterator[UnservedResource]:
    """Yield the custom resources whose kind neither the cluster nor the release certainly provides."""
    documents = manifests.raw_input.documents if manifests.raw_input else ()
    custom_types = {
        (api_version, kind)
        for api_version, kind in {(document.data["apiVersion"], document.data["kind"]) for document in documents}
        if not is_built_in_group(api_version) and kind not in (served.get(api_version) or ())
    }
    custom_types -= _types_in_use(manifests, cluster_objects, served) if custom_types else set()
    if not custom_types:
        return
    order = _ApplyOrder(manifests, [_Manifest(document) for document in documents], cluster_objects)
    for resource in order.applied:
        # What `render` has expanded may live in another cluster, such as that of a central Argo CD.
        if (
            resource.api_version,
            resource.kind,
        ) not in custom_types or RENDERED in resource.record.metadata.annotations:
            continue
        definitions = [other for other in order.applied if other.defines(resource)]
        absences = [order.lateness(definition, resource) for definition in definitions]
        if None in absences:
            continue
        is_listed = bool(served) and served.get(resource.api_version, ()) is not None
        absence = next(filter(None, absences), None) or order.without_definition(resource)
        yield UnservedResource(
            WorkloadKey(
                resource.kind, resource.record.metadata.namespace or manifests.namespace, resource.record.name
            ),
            resource.api_version,
            resource.document,
            absence if is_listed else Absence.NOT_LISTED,
            definitions[0].document if definitions else None,
        )


def _types_in_use(
    manifests: ManifestSet, cluster_objects: Sequence[TopLevel], served: ServedKinds
) -> set[tuple[str, str]]:
    """Return the types that the cluster's objects prove. An owner may be gone, so it counts only without a list."""
    types = {(obj.api_version, obj.kind) for obj in manifests.live_resources}
    for obj in cluster_objects:
        if isinstance(obj, CustomResourceDefinition):
            types.update((f"{obj.spec.group}/{version.name}", obj.spec.names.kind) for version in obj.spec.versions)
        elif not served:
            types.add((obj.api_version, obj.kind))
            types.update((owner.api_version, owner.kind) for owner in obj.metadata.owner_references)
    return types


class _ApplyOrder:
    """When the deploy tool applies each manifest. `applied` lacks the hooks that do not run."""

    def __init__(
        self, manifests: ManifestSet, written: Sequence[_Manifest], cluster_objects: Sequence[TopLevel]
    ) -> None:
        self._manifests = manifests
        self._release = Release([*manifests.objects, *(manifest.record for manifest in written)], cluster_objects)
        self._steps: dict[int, int] = {}
        for index, step in enumerate(self._release.steps):
            for obj in step.objects:
                self._steps.setdefault(id(obj), index)
        self.applied = [manifest for manifest in written if id(manifest.record) in self._steps]

    def lateness(self, definition: _Manifest, resource: _Manifest) -> Absence | None:
        """Return why a CRD of the release does not help a resource, or None if it is in time."""
        if self._is_applied_by_helm(resource) and definition.chart == resource.chart:
            if definition.is_in_crds_folder:
                return Absence.CRD_ONLY_ON_INSTALL if self._is_upgrade else None
            return None if self._can_follow(resource, definition) else Absence.CRD_TOO_LATE
        # Flux and Argo CD apply the CRDs of a step first, and kubectl succeeds when it is run again.
        is_in_later_step = self._step(definition) > self._step(resource)
        is_same_input = definition.document.position.file == resource.document.position.file
        return Absence.CRD_TOO_LATE if is_in_later_step and is_same_input else None

    def without_definition(self, resource: _Manifest) -> Absence:
        """Return how certain it is that a kind stays unknown, given that the manifests have no CRD for it."""
        is_piped_chart = self._is_applied_by_helm(resource) and self._manifests.helm is None
        if is_piped_chart and not self._is_upgrade:
            siblings = [other for other in self.applied if other.chart == resource.chart]
            has_operator = any(other.grants_access_to(resource.group) for other in siblings)
            if has_operator and not any(other.is_in_crds_folder for other in siblings):
                return Absence.CRD_NOT_RENDERED
        if any(self._may_register(other, resource) for other in self.applied if other.group != resource.group):
            return Absence.CRD_FROM_OTHERS
        return Absence.NO_CRD

    def _may_register(self, other: _Manifest, resource: _Manifest) -> bool:
        """Return whether a manifest may bring CRDs that the input does not show, before a resource is applied."""
        if other.document.place in self._unchanged_places:
            return False
        if bundle_kind(other.api_version, other.kind):
            return True
        if other.kind == "APIService":
            return other.fields.at("spec.group").text == resource.group
        is_installer = other.grants_access_to("apiextensions.k8s.io") or not is_built_in_group(other.api_version)
        return is_installer and self._can_follow(resource, other)

    def _can_follow(self, resource: _Manifest, earlier: _Manifest) -> bool:
        """Helm resolves the kinds of all ordinary resources before it runs the first hook."""
        if self._is_applied_by_helm(resource) and not self._release.is_hook(resource.record):
            return earlier.chart != resource.chart and earlier.chart is not None
        return self._step(earlier) < self._step(resource)

    def _step(self, manifest: _Manifest) -> int:
        return self._steps[id(manifest.record)]

    def _is_applied_by_helm(self, manifest: _Manifest) -> bool:
        is_argo_cd = manifest.record.metadata.annotations.keys() & ARGO_CD.markers
        return self._release.tool is HELM and manifest.chart is not None and not is_argo_cd

    @cached_property
    def _is_upgrade(self) -> bool:
        if self._manifests.helm:
            return self._manifests.helm.action == "upgrade"
        objects = self._manifests.objects
        live = filter(None, (self._release.live_object(obj) for obj in objects if isinstance(obj, WORKLOAD_TYPES)))
        return any(HELM.markers[0] in obj.metadata.annotations for obj in live) or any(
            ASSUMED_UPGRADE in obj.metadata.annotations for obj in objects
        )

    @cached_property
    def _unchanged_places(self) -> set[object]:
        return {obj.place for obj in self._manifests.skipped_objects if obj.is_unchanged}
