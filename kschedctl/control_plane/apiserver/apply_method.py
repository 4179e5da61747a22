"""Decide which tool applies each manifest of a release, and whether it does so on the server side.

The evidence is, in this order: the question's own run of Helm, the manifest's own labels, the latest field managers
and the labels of its live object, and the other objects of the release. Without any, it is kubectl's client-side
apply.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import Release
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.apps import Deployment
from kschedctl.objects.meta import ObjectMeta, ToolFields, TopLevel
from kschedctl.products.appliers import (
    APPLIERS,
    HELM_CLI,
    KUBECTL,
    KUBECTL_COMMANDS,
    Applier,
    ApplySetting,
    applier_of,
)
from kschedctl.products.controller_flags import ControllerFlag
from kschedctl.products.deploy_tools import CHART_LABEL, RELEASE_LABEL, Option
from kschedctl.products.sync_errors import RENDERED


class ApplyMethod(Struct, frozen=True):
    """How one manifest reaches the API server.

    Attributes:
        applier: The deploy tool.
        is_server_side: Whether it uses a server-side apply, or None if the input does not show that.
        replaces: Whether it overwrites the live object instead of merging into it.
        adopted_managers: How the names of the managers start whose fields it takes over in this object.
        early_managers: The whole names of those that it takes over before its dry run.
    """

    applier: Applier
    is_server_side: bool | None
    replaces: bool = False
    adopted_managers: tuple[str, ...] = ()
    early_managers: tuple[str, ...] = ()


class ApplyMethods:
    """The methods for the manifests of one release."""

    def __init__(self, manifests: ManifestSet, release: Release) -> None:
        self._manifests = manifests
        self._release = release

    def of_object(self, manifest: TopLevel) -> ApplyMethod:
        """Return the method for a manifest of a simulated kind. One that is merged keeps the tool of its merge."""
        merge = self._manifests.merges.get(key_of(manifest))
        return self._method_of(manifest, applier_of(merge.history.tool.manager) if merge else None)

    def possible_methods(self, manifest: TopLevel) -> list[ApplyMethod]:
        """Return the methods of all tools that may apply a manifest, the expected one first."""
        expected = self._method_of(manifest, None)
        marks = _marks(manifest.metadata)
        live = self._release.live_object(manifest)
        if live is None or self._manifests.helm or _marked_applier(marks):
            return [expected]
        return [expected, *(self._method_of(manifest, applier) for applier in _possible_appliers(live, marks)[1:])]

    def _method_of(self, manifest: TopLevel, applier: Applier | None) -> ApplyMethod:
        marks = _marks(manifest.metadata)
        live = self._release.live_object(manifest)
        live_marks = _marks(live.metadata) if live else {}
        method = self._decide(marks, live, applier)
        is_replaced = method.applier.replaces or self._release.has_option(manifest, Option.REPLACE)
        if (setting := method.applier.setting) and (resource := self._resource(setting, live_marks | marks)):
            values = [item.text for item in resource.at(setting.path).items]
            is_replaced |= bool(setting.replacing_value) and setting.replacing_value in values
            is_replaced |= (
                bool(setting.force_path) and resource.at(setting.force_path).is_true and not method.is_server_side
            )
        tool = method.applier
        mark = tool.no_adoption_mark
        if mark and any(each.get(mark[0], "").lower() == mark[1] for each in (marks, live_marks)):
            return replace(method, replaces=is_replaced)
        return replace(
            method,
            replaces=is_replaced,
            adopted_managers=(*tool.adopted_managers, *self._managers_in(tool.adoption_flag)),
            early_managers=self._managers_in(tool.early_adoption_flag),
        )

    def _managers_in(self, flag: ControllerFlag | None) -> tuple[str, ...]:
        """Return those that a flag of the tool's controller names."""
        names = flag.value_in(self._controllers) if flag else ""
        return tuple(names.split(",")) if names else ()

    @cached_property
    def _controllers(self) -> list[Deployment]:
        """The Deployments with known flags. A manifest replaces the live one."""
        objects = (*self._manifests.live_controllers, *self._manifests.objects)
        deployments = {obj.full_name: obj for obj in objects if isinstance(obj, Deployment)}
        return [deployment for deployment in deployments.values() if deployment.kschedctl_flags]

    def of_document(self, document: Mapping[str, Any]) -> ApplyMethod:
        """Return the method for a manifest of another kind, whose live object the input does not have."""
        metadata = Field("", document)["metadata"]
        return self._decide({**metadata["labels"].mapping, **metadata["annotations"].mapping}, None)

    def _decide(self, marks: Mapping[str, Any], live: TopLevel | None, applier: Applier | None = None) -> ApplyMethod:
        siblings = self._live_methods.get(_application_of(marks), [])
        observed = siblings if live is None else [_method_of_live(live, marks)]
        applier = applier or _marked_applier(marks) or _likely_applier(marks, observed)
        if helm := self._manifests.helm:
            applier = HELM_CLI
            if helm.is_server_side is not None:
                return ApplyMethod(applier, helm.is_server_side)
        if applier.setting:
            all_marks = marks if live is None else {**_marks(live.metadata), **marks}
            choice = self._choice(applier.setting, all_marks, marks, is_install=not siblings)
            if choice is not None:
                return ApplyMethod(applier, choice)
        if live is not None and _fields_of(live, applier):
            observed = [_last_method(live, applier)]
        sides = {method.is_server_side for method in observed if method.applier is applier}
        if not sides:
            return ApplyMethod(applier, applier.is_server_side)
        return ApplyMethod(applier, sides.pop() if len(sides) == 1 else None)

    @cached_property
    def _live_methods(self) -> dict[tuple[str, ...], list[ApplyMethod]]:
        """The distinct methods with which the existing objects of each application were applied."""
        methods: dict[tuple[str, ...], list[ApplyMethod]] = {}
        for manifest in self._release.resources:
            if (live := self._release.live_object(manifest)) is None:
                continue
            method = _method_of_live(live, _marks(manifest.metadata))
            # A manifest that names no application may belong to any of them.
            for application in ((), _application_of(_marks(manifest.metadata))):
                if method not in methods.setdefault(application, []):
                    methods[application].append(method)
        return methods

    def _choice(
        self, setting: ApplySetting, marks: Mapping[str, Any], own_marks: Mapping[str, Any], *, is_install: bool
    ) -> bool | None:
        """Return whether a manifest, or the resource that deploys it, asks for a server-side apply."""
        values: list[object] = [value.strip() for value in str(own_marks.get(setting.annotation, "")).split(",")]
        default = None
        if resource := self._resource(setting, marks):
            field = resource.at(setting.install_path if is_install and setting.install_path else setting.path)
            values += field.value if isinstance(field.value, list) else [field.value]
            # `render` strips the settings of a resource that it could not evaluate.
            if resource.at("metadata.annotations")[RENDERED].text in ("", "true"):
                default = setting.default
        return next((choice for value, choice in setting.choices.items() if value in values), default)

    def _resource(self, setting: ApplySetting, marks: Mapping[str, Any]) -> Field | None:
        """Return the Application or HelmRelease that an object names, from the manifests or else an export."""
        name = str(marks.get(setting.name_key, "")).partition(":")[0]
        namespace = marks.get(setting.namespace_key)
        for resource in self._resources.get((setting.kind, name), ()):
            if not namespace or resource.at("metadata.namespace").text in ("", namespace):
                return resource
        return None

    @cached_property
    def _resources(self) -> dict[tuple[str, str], list[Field]]:
        resources: dict[tuple[str, str], list[Field]] = {}
        written = ((skipped.kind, skipped.data) for skipped in self._manifests.skipped_objects)
        for kind, data in (*written, *((each["kind"], each) for each in self._manifests.live_bundles)):
            resource = Field("", data)
            resources.setdefault((kind, resource.at("metadata.name").text), []).append(resource)
        return resources


def _marks(metadata: ObjectMeta) -> dict[str, str]:
    return metadata.labels | metadata.annotations


def _application_of(marks: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the names by which an object's labels and annotations assign it to a Helm release or an application."""
    keys = [RELEASE_LABEL, *(marker for applier in APPLIERS for marker in applier.markers)]
    return tuple(str(marks[key]).partition(":")[0] for key in keys if key in marks)


def _marked_applier(marks: Mapping[str, Any]) -> Applier | None:
    return next((applier for applier in APPLIERS if marks.keys() & applier.markers), None)


def _method_of_live(live: TopLevel, marks: Mapping[str, Any]) -> ApplyMethod:
    """Return how the expected tool has last applied a live object. `marks` are those of its manifest."""
    return _last_method(live, _possible_appliers(live, marks)[0])


def _last_method(live: TopLevel, applier: Applier) -> ApplyMethod:
    fields = _fields_of(live, applier)
    return ApplyMethod(applier, (applier.is_server_side or fields.server_side) if fields else applier.is_server_side)


def _fields_of(live: TopLevel, applier: Applier) -> ToolFields | None:
    """Return the summary for a tool, if it has written the object."""
    ownership = live.metadata.kschedctl_ownership
    fields = ownership.for_tool(applier.manager) if ownership else None
    return fields if fields and fields.manager == applier.manager else None


def _possible_appliers(live: TopLevel, marks: Mapping[str, Any]) -> list[Applier]:
    """Return the tools that may deploy a live object next, the most likely first."""
    ownership = live.metadata.kschedctl_ownership
    latest = applier_of(ownership.manager) if ownership else None
    live_marks = _marks(live.metadata)
    if ownership is None or latest is None or not ownership.earlier_tools:
        # Nothing shows when a mark was set, so precedence decides.
        shown = (latest, _marked_applier(live_marks))
        return [next((applier for applier in APPLIERS if applier in shown), KUBECTL)]

    def remains_possible(applier: Applier) -> bool:
        is_marked = bool(live_marks.keys() & applier.markers)
        if applier.reconciles:
            return is_marked
        # `kubectl replace` erases what other tools have recorded, unless it only edits a copy of the live object.
        if applier is KUBECTL:
            return latest.replaces and ownership.unapplied is not None
        # A chart's manifest may also be for `helm template | kubectl apply`.
        return is_marked and (latest.replaces or (latest is KUBECTL and CHART_LABEL in marks.items()))

    others = [applier for applier in APPLIERS if applier is not latest and remains_possible(applier)]
    return [*others, latest] if latest in KUBECTL_COMMANDS else [latest, *others]


def _likely_applier(marks: Mapping[str, Any], observed: Sequence[ApplyMethod]) -> Applier:
    """Return the tool of the live objects, or else the one for which a manifest is written."""
    shown = [method.applier for method in observed if method.applier is not KUBECTL or method.is_server_side]
    if shown:
        return min(shown, key=APPLIERS.index)
    for applier in APPLIERS:
        if applier.setting and applier.setting.annotation in marks:
            return applier
    # If objects of a chart exist without Helm's annotation, they come from `helm template | kubectl apply`.
    return HELM_CLI if CHART_LABEL in marks.items() and not observed else KUBECTL
