"""DefaultTolerationSeconds, PodTolerationRestriction and ExtendedResourceToleration."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.admission.tolerations import extended_resource_tolerations, with_default_tolerations
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.core import Namespace
from kschedctl.objects.pod import Pod

_ALLOWED: Final = "scheduler.alpha.kubernetes.io/tolerationsWhitelist"


class DefaultTolerationSeconds(AdmissionPlugin):
    """Lets a pod stay for five minutes on a node that is not ready or unreachable."""

    name = "DefaultTolerationSeconds"

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        spec = request.pod.spec
        return request.with_spec(replace(spec, tolerations=with_default_tolerations(spec.tolerations)))


class PodTolerationRestriction(AdmissionPlugin):
    """It is off by default, so a namespace's allowed tolerations only leave a doubt. Only their keys are compared."""

    name = "PodTolerationRestriction"
    reads = (Namespace,)

    @property
    def is_enabled(self) -> bool:
        """See `AdmissionPlugin.is_enabled`."""
        return any(_ALLOWED in each.metadata.annotations for each in self.state.objects.all(Namespace).values())

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`. A pod that already has such a key shows that the list is not enforced."""
        pod = request.pod
        namespace = self.state.objects.find(Namespace, pod.namespace)
        allowed = _allowed_keys(namespace) if namespace and not request.is_answered else set()
        if not allowed or "" in allowed:
            return
        existing = (each for each in self.inputs.cluster.objects if type(each) is Pod)
        used = {key for each in existing if each.namespace == pod.namespace for key in _own_keys(each)}
        if used <= allowed and (keys := sorted(_own_keys(pod) - allowed)):
            yield RuleViolation(
                "spec.tolerations",
                f"namespace {pod.namespace} allows no toleration for {keys[0] or 'every taint'}, if the {self.name} "
                "admission plugin is enabled",
                next_step=f"Remove that toleration, or add it to the namespace's annotation {_ALLOWED}",
                is_certain=False,
            )


def _allowed_keys(namespace: Namespace) -> set[str]:
    """Return the keys that a namespace lists. The empty one allows all, and so does a list that cannot be read."""
    try:
        entries = msgspec.json.decode(namespace.metadata.annotations.get(_ALLOWED) or "[]", type=list[Toleration])
    except msgspec.DecodeError:
        return set()
    return {entry.key for entry in entries}


def _own_keys(pod: Pod) -> set[str]:
    """Return the keys of a pod's tolerations, without those that admission and the DaemonSet controller add."""
    return {each.key for each in pod.spec.tolerations if not each.key.startswith("node.kubernetes.io/")}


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
