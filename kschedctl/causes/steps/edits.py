"""The edits with which the screen tries a step for one pod, without the controllers that would make them."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.objects.json_patch import Operation
from kschedctl.objects.meta import TopLevel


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
        prefix = f"{self.namespace}/" if self.namespace else ""
        return f"{self.kind} {prefix}{self.name}"

    @property
    def path(self) -> str:
        """The object as a `Change` names it."""
        return "/".join(filter(None, [self.namespace, self.kind, self.name]))


class PodPatch(Struct, frozen=True):
    """Patches the unschedulable pod."""

    operations: tuple[Operation, ...]


class ObjectPatch(Struct, frozen=True):
    """Patches another object."""

    target: Reference
    operations: tuple[Operation, ...]


class ObjectCreation(Struct, frozen=True):
    """Creates objects."""

    objects: tuple[TopLevel, ...]


class ObjectReplacement(Struct, frozen=True):
    """Deletes and recreates an object."""

    obj: TopLevel


class ControllerEffect(Struct, frozen=True):
    """A controller's reaction to the other edits. It is simulated but not reported."""

    edit: ObjectPatch | ObjectCreation


class PodEviction(Struct, frozen=True):
    """Evicts the pod with ID `pod`, or a pending one. `is_recreated` is whether its controller replaces it."""

    pod: int | None
    target: Reference
    is_recreated: bool


Edit = PodPatch | ObjectPatch | ObjectCreation | ObjectReplacement | ControllerEffect | PodEviction
