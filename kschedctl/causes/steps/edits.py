"""The steps of a candidate for one pod, and their edits to API objects."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from msgspec import Struct

from kschedctl.causes.steps.kinds import FIX_KINDS, Risk
from kschedctl.objects.json_patch import Operation
from kschedctl.objects.meta import TopLevel

if TYPE_CHECKING:
    from kschedctl.causes.suspect import SuspectField
    from kschedctl.whatif.changes.changes import Change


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
    """Evicts the pod with ID `pod`. `is_recreated` is whether its controller replaces it."""

    pod: int
    target: Reference
    is_recreated: bool


Edit = PodPatch | ObjectPatch | ObjectCreation | ObjectReplacement | ControllerEffect | PodEviction


class FixStep(Struct, frozen=True):
    """One change that is part of a fix.

    Attributes:
        kind: A key of `FIX_KINDS`.
        text: An instruction, such as `Uncordon n6`.
        edits: What it does to the API objects that the screen sees.
        cost_factor: A multiplier for its cost.
        node_row: The only node that it can help, if there is just one.
        changes: Its public changes, if `edits` only show their effect.
        note: Its consequence, if that differs from its kind's.
        dedup_key: Only the cheapest fix of each topic is reported. Defaults to the text.
        risk: Its risk, if that differs from its kind's.
        is_manual: Whether only the user knows a value, so that there is no command.
        evidence: What shows that the settings which it changes are at fault.
        with_node_count: Returns the same change for another number of new nodes.
    """

    kind: str
    text: str
    edits: tuple[Edit, ...]
    cost_factor: float = 1.0
    node_row: int | None = None
    changes: tuple[Change, ...] = ()
    note: str = ""
    dedup_key: str = ""
    risk: Risk | None = None
    is_manual: bool = False
    evidence: tuple[SuspectField, ...] = ()
    with_node_count: Callable[[int], FixStep] | None = None


FixSteps = tuple[FixStep, ...]
"""Changes that are applied together."""


def highest_risk(steps: FixSteps) -> Risk:
    """Return the highest risk among the changes."""
    return max(step.risk or FIX_KINDS[step.kind].risk for step in steps)


def pod_patches(steps: FixSteps) -> list[list[Operation]]:
    """Return the patches of the pod itself, in order."""
    return [list(edit.operations) for step in steps for edit in step.edits if isinstance(edit, PodPatch)]
