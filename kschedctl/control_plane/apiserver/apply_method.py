"""Decide which tool applies each manifest of a release, and whether it does so on the server side.

The evidence is, in this order: the manifest's own labels, the field managers and labels of its live object, and the
other objects of the release. Without any, it is kubectl's client-side apply.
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
from kschedctl.objects.meta import ObjectMeta, TopLevel
from kschedctl.products.appliers import APPLIERS, HELM_CLI, KUBECTL, Applier, ApplySetting
from kschedctl.products.deploy_tools import CHART_LABEL, RELEASE_LABEL, Option
from kschedctl.products.sync_errors import RENDERED


class ApplyMethod(Struct, frozen=True):
    """How one manifest reaches the API server.

    Attributes:
        applier: The deploy tool.
        is_server_side: Whether it uses a server-side apply, or None if the input does not show that.
        replaces: Whether it overwrites the live object instead of merging into it.
    """

    applier: Applier
    is_server_side: bool | None
    replaces: bool = False


class ApplyMethods:
    """The methods for the manifests of one release."""

    def __init__(self, manifests: ManifestSet, release: Release) -> None:
        self._manifests = manifests
        self._release = release

    def of_object(self, manifest: TopLevel) -> ApplyMethod:
        """Return the method for a manifest of a simulated kind."""
        marks = _marks(manifest.metadata)
        live = self._release.live_object(manifest)
        method = self._decide(marks, live)
        is_replaced = self._release.has_option(manifest, Option.REPLACE)
        if (setting := method.applier.setting) and setting.replacing_value:
            resource = self._resource(setting, {**(_marks(live.metadata) if live else {}), **marks})
            values = [item.text for item in resource.at(setting.path).items] if resource else []
            is_replaced |= setting.replacing_value in values
        return replace(method, replaces=is_replaced)

    def of_document(self, document: Mapping[str, Any]) -> ApplyMethod:
        """Return the method for a manifest of another kind, whose live object the input does not have."""
        metadata = Field("", document)["metadata"]
        return self._decide({**metadata["labels"].mapping, **metadata["annotations"].mapping}, None)

    def _decide(self, marks: Mapping[str, Any], live: TopLevel | None) -> ApplyMethod:
        siblings = self._live_methods.get(_application_of(marks), [])
        observed = siblings if live is None else [_method_of_live(live)]
        applier = _marked_applier(marks) or _likely_applier(marks, observed)
        if helm := self._manifests.helm:
            applier = HELM_CLI
            if helm.is_server_side is not None:
                return ApplyMethod(applier, helm.is_server_side)
        if applier.setting:
            all_marks = marks if live is None else {**_marks(live.metadata), **marks}
            choice = self._choice(applier.setting, all_marks, marks, is_install=not siblings)
            if choice is not None:
                return ApplyMethod(applier, choice)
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
            method = _method_of_live(live)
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
        """Return the Application or HelmRelease that an object names, if the manifests have it."""
        name = str(marks.get(setting.name_key, "")).partition(":")[0]
        namespace = marks.get(setting.namespace_key)
        for resource in self._resources.get((setting.kind, name), ()):
            if not namespace or resource.at("metadata.namespace").text in ("", namespace):
                return resource
        return None

    @cached_property
    def _resources(self) -> dict[tuple[str, str], list[Field]]:
        resources: dict[tuple[str, str], list[Field]] = {}
        for skipped in self._manifests.skipped_objects:
            resource = Field("", skipped.data)
            resources.setdefault((skipped.kind, resource.at("metadata.name").text), []).append(resource)
        return resources


def _marks(metadata: ObjectMeta) -> dict[str, str]:
    return metadata.labels | metadata.annotations


def _application_of(marks: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the names by which an object's labels and annotations assign it to a Helm release or an application."""
    keys = [RELEASE_LABEL, *(marker for applier in APPLIERS for marker in applier.markers)]
    return tuple(str(marks[key]).partition(":")[0] for key in keys if key in marks)


def _marked_applier(marks: Mapping[str, Any]) -> Applier | None:
    return next((applier for applier in APPLIERS if marks.keys() & applier.markers), None)


def _method_of_live(live: TopLevel) -> ApplyMethod:
    """Return how a live object was last applied."""
    marked = _marked_applier(_marks(live.metadata))
    ownership = live.metadata.kschedctl_ownership
    for applier in APPLIERS:
        if ownership and ownership.manager == applier.manager:
            return ApplyMethod(applier, applier.is_server_side or ownership.server_side)
        if applier is marked:
            return ApplyMethod(applier, applier.is_server_side)
    return ApplyMethod(KUBECTL, KUBECTL.is_server_side)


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
