"""Pass a request through the admission plugins."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.plugins.registry import PLUGINS
from kschedctl.control_plane.apiserver.request import AdmissionRequest, AdmissionResponse, Admitted, Refused, Undecided
from kschedctl.control_plane.apiserver.state import AdmissionInputs, AdmissionState
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.objects.meta import TopLevel

ObjectsOfKind = Callable[[type[TopLevel]], Mapping[tuple[str, str], TopLevel]]
_MAX_STATES: Final = 4
"""Forks and the steps of a release alternate between a few states."""


class AdmissionControl:
    """The enabled plugins for one state of a cluster."""

    def __init__(self, state: AdmissionState) -> None:
        self.state = state
        plugins = (plugin_type(state) for plugin_type in PLUGINS)
        self.plugins = [plugin for plugin in plugins if plugin.is_enabled]
        # kube-apiserver runs the built-in plugins again after a webhook changes the object. Only that pass matters.
        mutators = (plugin for plugin in self.plugins if type(plugin).mutate is not AdmissionPlugin.mutate)
        self._mutators = sorted(mutators, key=lambda plugin: not plugin.is_webhook)
        validators = (plugin for plugin in self.plugins if type(plugin).validate is not AdmissionPlugin.validate)
        self._validators = sorted(validators, key=attrgetter("phase"))

    @classmethod
    def of(cls, inputs: AdmissionInputs, objects_of: ObjectsOfKind) -> AdmissionControl:
        """Return the control for some current objects. It is the same one until a kind that plugins read changes."""
        kinds = inputs.cached(_kinds_to_read)
        recent = inputs.cached(_recent_controls)
        for control in recent:
            if all(objects_of(kind) == control.state.objects.all(kind) for kind in kinds):
                return control
        objects = ObjectStore(obj for kind in kinds for obj in objects_of(kind).values())
        recent.appendleft(cls(AdmissionState(inputs, objects, kinds)))
        return recent[0]

    def handles(self, request: AdmissionRequest) -> bool:
        """Return whether any plugin takes part in a request."""
        return any(plugin.handles(request) for plugin in self.plugins)

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """Return a request as the validating plugins get it."""
        for plugin in self._mutators:
            if plugin.handles(request) and not request.is_final:
                request = plugin.mutate(request)
        return request

    def admit(self, request: AdmissionRequest) -> AdmissionResponse:
        """Mutate and validate a request. Unlike kube-apiserver, go on after an error, so that all are reported."""
        request = self.mutate(request)
        for plugin in self._validators:
            if plugin.handles(request) and (violations := tuple(plugin.validate(request))):
                if request.is_final:
                    violations = tuple(violation for violation in violations if not violation.is_invalid)
                request = replace(request, violations=request.violations + violations)
        accepted = self.state.inputs.accepted
        counted = [violation for violation in request.violations if violation.rule not in accepted]
        if self.state.inputs.assumes_admitted:
            counted = [violation for violation in counted if violation.is_invalid]
        if reasons := tuple(violation for violation in counted if violation.is_certain):
            return Refused(request, reasons)
        return Undecided(request) if counted else Admitted(request)


def _kinds_to_read(_: AdmissionInputs) -> list[type[TopLevel]]:
    return list(dict.fromkeys(kind for plugin in PLUGINS for kind in plugin.reads))


def _recent_controls(_: AdmissionInputs) -> deque[AdmissionControl]:
    return deque(maxlen=_MAX_STATES)
