"""Follow a change down the owners of the base revision, to find the objects that it deletes.

An owner deletes an object if it no longer has it, if the owner itself is deleted, or if it is reinstalled. If the new
revision has that object under another owner, the two race: the new one may adopt it first. One that waits for a
person adopts nothing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.deletion import Deletion, Fate, Trigger
from kschedctl.gitops.checkout import RenderedApplication
from kschedctl.gitops.documents import Key, Object, application_name, get, key_of, objects_in
from kschedctl.gitops.flux.helm_releases import is_reinstalled
from kschedctl.gitops.owner_rules import fate_in_sync, fate_with_owner, syncs_by_itself

Applications = Mapping[str, RenderedApplication]


class OwnerDeletions:
    """The deletions between two revisions, in the cluster to which the applications in `names` deploy.

    An object that only a path has, and no resource, gets no deletion. The gate prunes it if the change removes it.

    Attributes:
        removed: The fate of the objects that only the base has.
        recreated: The objects of both revisions that are deleted first, or may be.
    """

    def __init__(self, base: Applications, head: Applications, names: Container[str]) -> None:
        self._base = base
        self._head = head
        self._names = names
        self._head_keys = {name: application.keys for name, application in head.items()}
        self._remaining = {key for name, keys in self._head_keys.items() if name in names for key in keys}
        self._owners: dict[Key, list[tuple[str, Object]]] = defaultdict(list)
        for name, application in base.items():
            for obj in objects_in(application.documents) if application.resource else ():
                self._owners[key_of(obj)].append((name, obj))
        self._of_owners: dict[str, Deletion | None] = {}
        self._find_deleted_owners()

        self.removed: dict[Key, Deletion] = {}
        self.recreated: dict[Key, Deletion] = {}
        for key, owners in self._owners.items():
            deletion = _most_certain(self._by(name, obj) for name, obj in owners if name in names)
            if deletion and key not in self._remaining:
                self.removed[key] = deletion
            elif deletion and deletion.fate is not Fate.KEPT:
                self.recreated[key] = deletion

    def dependent_names(self) -> set[str]:
        """Return the applications that still have an object whose Namespace or CRD may be deleted."""
        namespaces = set[str]()
        kinds = set[tuple[str, str]]()
        for obj in self._endangered_objects():
            if key_of(obj)[:2] == ("", "Namespace"):
                namespaces.add(key_of(obj)[3])
            elif obj["kind"] == "CustomResourceDefinition":
                kinds.add((str(get(obj, "spec.group")), str(get(obj, "spec.names.kind"))))
        return {
            name for name, keys in self._head_keys.items() for key in keys if key[2] in namespaces or key[:2] in kinds
        }

    def _endangered_objects(self) -> Iterator[Object]:
        for name, application in self._base.items():
            for obj in objects_in(application.documents) if name in self._names else ():
                key = key_of(obj)
                is_kept = key in self.removed and self.removed[key].fate is Fate.KEPT
                if key in self.recreated or not (is_kept or key in self._remaining):
                    yield obj

    def _find_deleted_owners(self) -> None:
        """Repeat until no fate changes, since an owner may deploy its parent's Namespace. Fates only get worse."""
        has_changed = True
        while has_changed:
            has_changed = False
            for name in (name for name, application in self._base.items() if application.resource):
                known = self._of_owners.get(name)
                self._of_owners[name] = _most_certain([known, self._of_owner(name)])
                has_changed |= self._of_owners[name] is not known

    def _of_owner(self, name: str) -> Deletion | None:
        """Return how an owner is deleted, if it is, from what is known so far about its own owners."""
        before = self._base[name]
        parents = [(parent, obj) for parent, obj in self._owners.get(key_of(before.resource), ()) if parent != name]
        deletions = [self._by(parent, obj) for parent, obj in parents]
        for parent, namespace in self._owners.get(("", "Namespace", "", before.namespace), ()):
            if (deletion := self._by(parent, namespace)) and deletion.fate is not Fate.KEPT:
                deletions.append(_at_most(deletion, Fate.RACE if name in self._head else Fate.DELETED))
        deletion = _most_certain(deletions)
        if name in self._head:
            return deletion
        own = _started_by(before, Trigger.DELETES_OWNER, Fate.DELETED)
        if not parents:
            return own
        if deletion and deletion.trigger is Trigger.DROPS_OBJECT and deletion.owner.kind != "ApplicationSet":
            return replace(own, fate=deletion.fate)  # The setting that decides is the owner's, unless it is generated.
        return deletion

    def _by(self, name: str, obj: Object) -> Deletion | None:
        """Return what one owner does with its object. Of several owners, any may have applied it last."""
        before = self._base[name]
        after = self._head.get(name)
        key = key_of(obj)
        stays_with_owner = after is not None and key in self._head_keys[name]
        deletions = []
        if after and is_reinstalled(before, after):
            deletion = self._with_owner(name, obj, _started_by(before, Trigger.REINSTALLS, Fate.DELETED))
            deletions.append(deletion if stays_with_owner else self._unless_adopted(deletion, obj))
        elif after and not stays_with_owner:
            is_by_hand = not (syncs_by_itself(before.resource) or syncs_by_itself(after.resource))
            deletions.append(self._unless_adopted(_pruning(before, after, obj), obj, is_by_hand=is_by_hand))
        if of_owner := self._of_owners.get(name):
            deletions.append(self._unless_adopted(self._with_owner(name, obj, of_owner), obj))
        return _most_certain(deletions)

    def _unless_adopted(self, deletion: Deletion, obj: Object, *, is_by_hand: bool = False) -> Deletion:
        """Make a deletion a race if a new owner may come first. Whoever deletes by hand can sync that one first."""
        key = key_of(obj)
        if key not in self._remaining:
            return _at_most(deletion, Fate.RACE) if application_name(obj) in self._head else deletion
        is_unattended = deletion.fate is not Fate.UNCONFIRMED and not is_by_hand
        if is_unattended and (awaited := self._awaited_owner(key)):
            return replace(deletion, awaited_owner=awaited)
        return _at_most(deletion, Fate.RACE)

    def _awaited_owner(self, key: Key, visited: frozenset[str] = frozenset()) -> WorkloadKey | None:
        """Return an owner that someone has to sync, unless the new revision applies an object by itself."""
        heirs = (name for name, keys in self._head_keys.items() if key in keys and name not in visited)
        # A plain path beside an owner is only another view of that owner's manifests.
        awaited = [self._awaited_for(name, visited) for name in heirs if self._head[name].resource]
        return awaited[0] if awaited and all(awaited) else None

    def _awaited_for(self, name: str, visited: frozenset[str]) -> WorkloadKey | None:
        """An owner that syncs by itself still waits for whatever has to create it."""
        resource = self._head[name].resource
        if not syncs_by_itself(resource):
            return WorkloadKey(*key_of(resource)[1:])
        deletion = self._of_owners.get(name)
        stays = name in self._base and (deletion is None or deletion.fate is Fate.KEPT)
        return None if stays else self._awaited_owner(key_of(resource), visited | {name})

    def _with_owner(self, name: str, obj: Object, of_owner: Deletion) -> Deletion:
        """Pass the deletion of an owner on to one of its objects."""
        resource = self._base[name].resource
        parents = (self._base[parent].resource for parent, _ in self._owners.get(key_of(resource), ()))
        deletion = _at_most(of_owner, fate_with_owner(resource, obj, parents))
        return replace(deletion, deleted_by=resource["kind"], goes_with_owner=True, awaited_owner=None)


def _pruning(before: RenderedApplication, after: RenderedApplication, obj: Object) -> Deletion:
    """An owner syncs the new revision by its old settings or by its new ones, whichever it has by then."""
    old, new = (fate_in_sync(each.resource, obj, is_emptied=not after.documents) for each in (before, after))
    if (old is Fate.KEPT) != (new is Fate.KEPT):
        return _started_by(before, Trigger.SWITCHES_PRUNING, Fate.RACE)
    return _started_by(before, Trigger.DROPS_OBJECT, new)


def _started_by(owner: RenderedApplication, trigger: Trigger, fate: Fate) -> Deletion:
    return Deletion(fate, trigger, WorkloadKey(*key_of(owner.resource)[1:]), owner.resource["kind"])


def _at_most(deletion: Deletion, fate: Fate) -> Deletion:
    return replace(deletion, fate=fate) if fate.certainty < deletion.fate.certainty else deletion


def _most_certain(deletions: Iterable[Deletion | None]) -> Deletion | None:
    return max(filter(None, deletions), key=lambda deletion: deletion.fate.certainty, default=None)
