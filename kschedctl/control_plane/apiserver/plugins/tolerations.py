"""DefaultTolerationSeconds and ExtendedResourceToleration."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.control_plane.admission.tolerations import extended_resource_tolerations, with_default_tolerations
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest


class DefaultTolerationSeconds(AdmissionPlugin):
    """Lets a pod stay for five minutes on a node that is not ready or unreachable."""

    name = "DefaultTolerationSeconds"

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        spec = request.pod.spec
        return request.with_spec(replace(spec, tolerations=with_default_tolerations(spec.tolerations)))


class ExtendedResourceToleration(AdmissionPlugin):
    """Tolerates the taint of each extended resource that a pod requests, on the platforms that enable it."""

    name = "ExtendedResourceToleration"

    @property
    def is_enabled(self) -> bool:
        """See `AdmissionPlugin.is_enabled`."""
        return self.inputs.platform.tolerates_extended_resources

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        spec = request.pod.spec
        added = [
            toleration for toleration in extended_resource_tolerations(spec) if toleration not in spec.tolerations
        ]
        if not added:
            return request
        keys = ", ".join(toleration.key for toleration in added)
        note = f"added a toleration for {keys} ({self.name} on {self.inputs.platform.name})"
        return request.with_spec(replace(spec, tolerations=(*spec.tolerations, *added)), note)
