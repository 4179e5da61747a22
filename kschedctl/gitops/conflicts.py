"""Find objects that a revision defines twice with different content. Keeping one copy would hide the other."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Final, NamedTuple

from kschedctl.errors import InputError, Place
from kschedctl.gitops.checkout import Checkout
from kschedctl.gitops.documents import SOURCE, Key, LocatedObject, Object, get, key_of, objects_in
from kschedctl.gitops.flux.references import HELM_GROUP, KUSTOMIZE_GROUP
from kschedctl.gitops.revision import RENDERERS
from kschedctl.objects.kinds import kind_of
from kschedctl.sources.parsing.untyped_data import mapping_at

_OWNER_LABELS: Final = (HELM_GROUP, KUSTOMIZE_GROUP, "app.kubernetes.io/", "helm.sh/")


class Copy(NamedTuple):
    """One definition of an object, in an application or directly in a PATH."""

    obj: Object
    application: str
    is_in_path: bool

    @property
    def place(self) -> Place:
        """Its file if that is known, or else its application."""
        if isinstance(self.obj, LocatedObject):
            return self.obj.place
        return Place(self.application, template=self.obj.get(SOURCE))

    @property
    def content(self) -> Object:
        """The fields that must be equal in all copies."""
        return {
            name: value for name, value in self.obj.items() if name not in (SOURCE, "metadata", "status") and value
        }

    @property
    def labels(self) -> Object:
        """Its labels, without those that only say what has applied it."""
        labels = mapping_at(self.obj, "metadata", "labels")
        return {name: value for name, value in labels.items() if not str(name).startswith(_OWNER_LABELS)}


class Conflict(NamedTuple):
    """All copies of an object, and the error that names two that differ."""

    objects: list[Object]
    error: InputError


def find_conflicts(checkout: Checkout, names: Iterable[str]) -> dict[Key, Conflict]:
    """Return the conflicts within and between some applications."""
    copies_by_key: dict[Key, list[Copy]] = defaultdict(list)
    for name in names:
        if application := checkout.applications.get(name):
            for obj in objects_in(application.documents):
                if get(obj, "metadata.name") and _can_affect_pods(checkout, obj):
                    copies_by_key[key_of(obj)].append(Copy(obj, name, not application.resource))
    conflicts = {}
    for key, copies in copies_by_key.items():
        if len(copies) > 1 and (error := next(filter(None, map(_first_difference, _rivals(key, copies))), None)):
            conflicts[key] = Conflict([copy.obj for copy in copies], error)
    return conflicts


def _can_affect_pods(checkout: Checkout, obj: Object) -> bool:
    """Leave out CRDs, RBAC rules and the like, which charts often share and whose copies the gate accepts too."""
    if obj["kind"] == "CustomResourceDefinition":
        return False
    is_known = kind_of(str(obj["apiVersion"]), str(obj["kind"])) is not None
    return is_known or "spec" in obj or key_of(obj) in checkout.references


def _rivals(key: Key, copies: list[Copy]) -> list[list[Copy]]:
    """Return the groups of copies that must agree. A bootstrap applies its own PATH again, and may patch it."""
    groups = [[copy for copy in copies if copy.is_in_path], [copy for copy in copies if not copy.is_in_path]]
    if key[:2] not in RENDERERS:
        groups.append([copy for copy in copies if copy.place.line])  # plain files, which nothing has patched
    return groups


def _first_difference(copies: list[Copy]) -> InputError | None:
    first_by_label: dict[str, Copy] = {}
    for copy in copies:
        earlier_copies = [copies[0], *(first_by_label.setdefault(label, copy) for label in copy.labels)]
        if earlier := next((earlier for earlier in earlier_copies if not _agree(earlier, copy)), None):
            _, kind, namespace, name = key_of(copy.obj)
            full_name = f"{namespace}/{name}" if namespace else name
            return InputError(
                f"{kind} {full_name} is given twice with different content; first at {earlier.place}",
                place=copy.place,
                hint="Remove one copy, or pass only the paths that one cluster applies.",
            )
    return None


def _agree(first: Copy, second: Copy) -> bool:
    if first.obj["kind"] == "Namespace":  # applications share it, and each adds its labels
        return first.labels | second.labels == second.labels | first.labels
    return (first.content, first.labels) == (second.content, second.labels)
