"""Find the pods that cannot share a node for a reason other than capacity, without comparing all pairs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Hashable, Iterator, Sequence
from typing import Final

from kschedctl.control_plane.scheduler.cache.pod_class import PodClass
from kschedctl.control_plane.scheduler.volumes.legacy_disks import legacy_disks

_ANY_POD: Final = "any pod"
_HOST_PORT: Final = "host port"
_LEGACY_DISK: Final = "legacy disk"


def excludes_others(pod_class: PodClass) -> bool:
    """Return whether something other than capacity can keep a pod and another from sharing a node."""
    return bool(pod_class.ports or pod_class.terms.required_anti or legacy_disks(pod_class.spec))


def may_conflict(first: PodClass, second: PodClass, copied_labels: Container[str]) -> bool:
    """Return False if only capacity can keep two pods apart. A pod gets the `copied_labels` when it is bound."""
    if (first.ports and second.ports) or (legacy_disks(first.spec) and legacy_disks(second.spec)):
        return True
    return any(
        term.selector.matches(other.labels) or any(rule.key in copied_labels for rule in term.selector.requirements)
        for owner, other in ((first, second), (second, first))
        for term in owner.terms.required_anti
    )


class Conflicts:
    """Answers `may_conflict` for some `classes`. Two pods can conflict only if one avoids a trait of the other."""

    def __init__(self, classes: Sequence[PodClass], copied_labels: Container[str]) -> None:
        self._classes = classes
        self._copied_labels = copied_labels
        self._having: defaultdict[Hashable, list[int]] = defaultdict(list)
        self._avoiding: defaultdict[Hashable, list[int]] = defaultdict(list)
        for index, pod_class in enumerate(classes):
            for trait in _traits(pod_class):
                self._having[trait].append(index)
            for trait in self._avoided_traits(pod_class):
                self._avoiding[trait].append(index)

    def rivals_of(self, pod_class: PodClass) -> list[int]:
        """Return the indexes of the classes that may conflict with a pod, in ascending order."""
        suspects = {index for trait in _traits(pod_class) for index in self._avoiding.get(trait, ())}
        suspects.update(index for trait in self._avoided_traits(pod_class) for index in self._having.get(trait, ()))
        return sorted(
            index for index in suspects if may_conflict(pod_class, self._classes[index], self._copied_labels)
        )

    def _avoided_traits(self, pod_class: PodClass) -> Iterator[Hashable]:
        yield from _exclusive_traits(pod_class)
        for term in pod_class.terms.required_anti:
            rules = term.selector.requirements
            required = next((rule for rule in rules if rule.operator == "In"), None)
            if required is None or any(rule.key in self._copied_labels for rule in rules):
                yield _ANY_POD
            else:
                yield from ((required.key, value) for value in required.values)


def _traits(pod_class: PodClass) -> list[Hashable]:
    return [_ANY_POD, *_exclusive_traits(pod_class), *pod_class.labels.items()]


def _exclusive_traits(pod_class: PodClass) -> Iterator[str]:
    if pod_class.ports:
        yield _HOST_PORT
    if legacy_disks(pod_class.spec):
        yield _LEGACY_DISK
