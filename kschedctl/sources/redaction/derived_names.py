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
    original_names: Sequence[str], derivations: Mapping[str, DerivedName], first_number: int, digit_count: int
) -> dict[str, str]:
    """Return a replacement for each name, preserving the sort order and how names derive from each other.

    A name that sorts between two derived names extends the first one's replacement. Because `-` sorts before
    every letter and digit, it still precedes the second. If order and derivation conflict, order wins for names
    that start with the name they derive from. The order of PVC names is not preserved.

    Args:
        original_names: The sorted, unique names, including every name that they derive from.
        derivations: The parts of each derived name. No name derives from itself.
        first_number: The number of the first replacement.
        digit_count: The number of digits in each number.
    """
    replacement_by_name = _assign_replacements(original_names, derivations, first_number, digit_count)
    if _preserves_order(original_names, derivations, replacement_by_name):
        return replacement_by_name
    derived_claims = {name: derived_name for name, derived_name in derivations.items() if derived_name.is_claim}
    return _assign_replacements(original_names, derived_claims, first_number, digit_count)


def _assign_replacements(
    original_names: Sequence[str], derivations: Mapping[str, DerivedName], first_number: int, digit_count: int
) -> dict[str, str]:
    replacements: dict[str, str] = {}
    derived_claims = []
    # The root owner of the last derived name, and that name's replacement.
    root_owner_name = last_derived_token = ""
    for number, name in enumerate(original_names, start=first_number):
        derived = derivations.get(name)
        if derived is None or not (derived.is_claim or derived.base_name in replacements):
            sorts_under_owner = last_derived_token and name.startswith(f"{root_owner_name}-")
            prefix = f"{last_derived_token}-x" if sorts_under_owner else "p"
            replacements[name] = f"{prefix}{number:0{digit_count}d}"
        elif derived.is_claim:
            derived_claims.append((name, derived))
        else:
            root_owner_name = root_owner_name if derived.base_name in derivations else derived.base_name
            replacements[name] = last_derived_token = f"{replacements[derived.base_name]}{derived.suffix}"
    for name, derived in sorted(derived_claims, key=lambda entry: len(entry[0])):  # shorter inner names first
        replacements[name] = f"{derived.prefix}{replacements[derived.base_name]}{derived.suffix}"
    return replacements


def _preserves_order(
    original_names: Sequence[str], derivations: Mapping[str, DerivedName], replacement_by_name: Mapping[str, str]
) -> bool:
    names = (name for name in original_names if name not in derivations or not derivations[name].is_claim)
    tokens = [replacement_by_name[name] for name in names]
    return tokens == sorted(tokens)
