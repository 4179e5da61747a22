"""The edits with which a candidate fix is tested for one pod.

The test runs no workload controller, so an edit states the end result. To give a pod a toleration, a user would patch
its Deployment and wait for a rollout. The matching edit is a `PodPatch` of the pod itself.
"""

from __future__ import annotations

from msgspec import Struct

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import Operation


class Reference(Struct, frozen=True):
    """Identifies an object. The namespace of a cluster-scoped kind is empty.

    Attributes:
        template_path: The path of the pod template in a custom resource.
        group: The API group, if kubectl needs it.
        is_synthesized: Whether the template is synthesized from other fields and cannot be patched.
    """

    kind: str
    namespace: str
    name: str
    template_path: tuple[str | int, ...] | None = None
    group: str = ""
    is_synthesized: bool = False

    def __str__(self) -> str:
        return f"{self.kind} {self.key.full_name}"

    @property
    def key(self) -> WorkloadKey:
        """The object's kind, namespace and name."""
        return WorkloadKey(self.kind, self.namespace, self.name)

    @property
    def path(self) -> str:
        """The object as a `Change` names it, such as `shop/Deployment/web` or `Node/n1`."""
        return "/".join(filter(None, [self.namespace, self.kind, self.name]))


class PodPatch(Struct, frozen=True):
    """Patches the unschedulable pod."""

    operations: tuple[Operation, ...]


class ObjectPatch(Struct, frozen=True):
    """Patches an object other than the unschedulable pod, such as a node or a PVC."""

    target: Reference
    operations: tuple[Operation, ...]


class ObjectCreation(Struct, frozen=True):
    """Creates objects."""

    objects: tuple[TopLevel, ...]


class ObjectReplacement(Struct, frozen=True):
    """Deletes and recreates an object."""

    obj: TopLevel


class ControllerEffect(Struct, frozen=True):
    """A controller's reaction to the other edits, such as provisioning a PV. It is simulated but not reported."""

    edit: ObjectPatch | ObjectCreation


class PodEviction(Struct, frozen=True):
    """Evicts or deletes another pod.

    Attributes:
        pod: The pod's ID in the scheduler's cache, or None for a pending pod.
        target: The pod's namespace and name.
        is_recreated: Whether the pod's controller creates a replacement.
    """

    pod: int | None
    target: Reference
    is_recreated: bool


Edit = PodPatch | ObjectPatch | ObjectCreation | ObjectReplacement | ControllerEffect | PodEviction
