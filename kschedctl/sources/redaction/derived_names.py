"""Replace names that are derived from other names, preserving their sort order."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace


class DerivedName(Struct, frozen=True):
    """A name built from another: `web-0` from `web`, or `data-web-0` from `web-0`."""

    prefix: str
    base_name: str
    suffix: str
    is_ephemeral_claim: bool = False
    """Whether the suffix is a volume name rather than an ordinal."""

    @property
    def is_claim(self) -> bool:
        """Whether this is a PVC that is looked up by its derived name. The order of PVCs decides nothing."""
        return bool(self.prefix) or self.is_ephemeral_claim

    def with_volume_name(self, rename: Callable[[str], str]) -> DerivedName:
        """Return the derivation with the volume name in its prefix or suffix replaced."""
        if self.is_ephemeral_claim:
            return replace(self, suffix=f"-{rename(self.suffix[1:])}")
        return replace(self, prefix=f"{rename(self.prefix[:-1])}-") if self.prefix else self


def ordered_tokens(
    names: Sequence[str], derivations: Mapping[str, DerivedName], first: int, width: int
) -> dict[str, str]:
    """Return a replacement for each name, preserving the sort order and how names derive from each other.

    A name that sorts between two derived names extends the first one's replacement. Because `-` sorts before
    every letter and digit, it still precedes the second. If order and derivation conflict, order wins for names
    that start with the name they derive from. The order of PVC names is not preserved.

    Args:
        names: The sorted, unique names, including every name that they derive from.
        derivations: The parts of each derived name. No name derives from itself.
        first: The number of the first replacement.
        width: The number of digits in each number.
    """
    tokens = _tokens(names, derivations, first, width)
    if _preserves_order(names, derivations, tokens):
        return tokens
    claims = {name: derived for name, derived in derivations.items() if derived.is_claim}
    return _tokens(names, claims, first, width)


def _tokens(
    names: Sequence[str], derivations: Mapping[str, DerivedName], first: int, width: int
) -> dict[str, str]:
    tokens: dict[str, str] = {}
    claims = []
    owner, anchor = "", ""  # the root owner of the last derived name, and that name's replacement
    for number, name in enumerate(names, start=first):
        derived = derivations.get(name)
        if derived is None or not (derived.is_claim or derived.base_name in tokens):
            sorts_under_owner = anchor and name.startswith(f"{owner}-")
            tokens[name] = f"{anchor}-x{number:0{width}d}" if sorts_under_owner else f"p{number:0{width}d}"
        elif derived.is_claim:
            claims.append((name, derived))
        else:
            owner = owner if derived.base_name in derivations else derived.base_name
            tokens[name] = anchor = f"{tokens[derived.base_name]}{derived.suffix}"
    for name, derived in sorted(claims, key=lambda entry: len(entry[0])):  # shorter inner names first
        tokens[name] = f"{derived.prefix}{tokens[derived.base_name]}{derived.suffix}"
    return tokens


def _preserves_order(
    names: Sequence[str], derivations: Mapping[str, DerivedName], tokens: Mapping[str, str]
) -> bool:
    ordered = [tokens[n] for n in names if n not in derivations or not derivations[n].is_claim]
    return ordered == sorted(ordered)
