"""Accept a caveat: all findings of a check, as `ID`, or its doubts about one kind or object, as `ID=TARGET`."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from kschedctl.errors import Place, UsageError

ONLY_AS_A_WHOLE: Final = frozenset(
    {"base-outdated", "larger-replacements", "long-wait", "not-fully-checked", "order-dependent", "under-way"}
)
"""The checks that stop at their first example. Accepting its objects would hide the doubts about others."""
LOSSES: Final = frozenset({"lost-by-change", "volume-deleted"})
"""The checks whose failures can be accepted for one object too. They judge the end, so the simulation needs no say."""
_MAX_NAMED_OBJECTS: Final = 3
_KIND: Final = r"(?P<kind>[A-Za-z][A-Za-z0-9-]*)(?:\.(?P<group>[a-z0-9.-]+))?"
_TARGET_FORMS: Final = (
    re.compile(rf"{_KIND}(?:/(?P<name>[^/\s*]+))?"),
    re.compile(rf"(?P<namespace>[^/\s*]+)/{_KIND}/(?P<name>[^/\s*]+)"),
)


class Target(NamedTuple):
    """An object, or without a name a whole kind. Without a group, it is that kind in any group."""

    kind: str
    namespace: str = ""
    name: str = ""
    group: str = ""

    @classmethod
    def parse(cls, text: str) -> Target | None:
        """Convert `KIND[.GROUP]` or `[NAMESPACE/]KIND[.GROUP]/NAME`."""
        match = next(filter(None, (form.fullmatch(text) for form in _TARGET_FORMS)), None)
        return cls(**match.groupdict(default="")) if match else None

    def includes(self, obj: Target) -> bool:
        """Return whether an object is this one, or of this kind."""
        if self.kind.lower() != obj.kind.lower() or self.group not in ("", obj.group):
            return False
        return not self.name or (self.name, self.namespace or "default") == (obj.name, obj.namespace or "default")

    def __str__(self) -> str:
        namespace = "" if self.namespace == "default" else self.namespace
        return "/".join(filter(None, (namespace, f"{self.kind}.{self.group}" if self.group else self.kind, self.name)))


class Acceptance(NamedTuple):
    """Whether a finding is accepted, with the values of `--allow-caveat` that do so, or that are still needed."""

    is_accepted: bool
    values: list[str]


def acceptance_of(
    ids: Sequence[str], targets: Sequence[Target], allowed: Collection[str], *, by_kind: bool = False
) -> Acceptance:
    """Decide on a finding. Each of its `targets` must be accepted, unless one of its `ids` is, the narrowest first.

    With `by_kind`, the values that are still needed name kinds and not objects.
    """
    if given_ids := [caveat_id for caveat_id in ids if caveat_id in allowed]:
        return Acceptance(True, given_ids)
    if not targets or not ONLY_AS_A_WHOLE.isdisjoint(ids):
        return Acceptance(False, [ids[0]])
    given = [[value for caveat_id in ids for value in values_for(caveat_id, obj, allowed)] for obj in targets]
    if all(given):
        return Acceptance(True, sorted(set[str]().union(*given)))
    remaining = [obj for obj, values in zip(targets, given, strict=True) if not values]
    if by_kind or len(remaining) > _MAX_NAMED_OBJECTS:
        remaining = [Target(obj.kind, group=obj.group) for obj in remaining]
    is_spelled = all(Target.parse(str(target)) for target in remaining)
    values = [f"{ids[0]}={target}" for target in dict.fromkeys(remaining)]
    return Acceptance(False, values if is_spelled else [ids[0]])


def values_for(caveat_id: str, obj: Target, allowed: Collection[str]) -> list[str]:
    """Return those of the `allowed` values that accept a check's doubts about an object by its kind or name."""
    values = []
    for value in allowed:
        given_id, _, text = value.partition("=")
        if given_id == caveat_id and (target := Target.parse(text)) and target.includes(obj):
            values.append(value)
    return values


def check_target(caveat_id: str, text: str, place: Place | None = None) -> None:
    """Reject what cannot follow `ID=`.

    Raises:
        UsageError: The text names no kind or object, or the check cannot be accepted for one.
    """
    if Target.parse(text) is None:
        hint = "Write KIND, KIND.GROUP or NAMESPACE/KIND/NAME. An uncertain report prints the value to use."
        raise UsageError(f"cannot accept {caveat_id} for {text!r}: not a kind or an object", place=place, hint=hint)
    if caveat_id in ONLY_AS_A_WHOLE:
        hint = f"Its report names only the first example. Accept {caveat_id} as a whole."
        raise UsageError(f"cannot accept {caveat_id} for one kind or object", place=place, hint=hint)
