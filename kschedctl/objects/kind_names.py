"""kubectl's names for kinds (`deployment`, `deployments`, `deploy`, `deployment.apps`), and typo detection."""

from __future__ import annotations

from difflib import get_close_matches
from functools import lru_cache
from typing import Final
from unicodedata import normalize

from kschedctl.objects.kinds import KINDS, Kind, is_upstream_group

_BY_NAME: Final = {
    name: kind for kind in reversed(KINDS) for name in (kind.kind.lower(), kind.plural, *kind.short_names)
}
_BY_NAME_AND_GROUP: Final = {
    (name, kind.group): kind for kind in KINDS for name in (kind.kind.lower(), kind.plural, *kind.short_names)
}


def find_kind(kind_argument: str) -> Kind | None:
    """Look up a kind by a case-insensitive name with an optional `.group` or `.version.group` suffix.

    Returns:
        None if the kind is unsupported or belongs to another group.
    """
    name, _, group = kind_argument.lower().partition(".")
    if not group:
        return _BY_NAME.get(name)
    if (kind := _BY_NAME_AND_GROUP.get((name, group))) is not None:
        return kind
    version, _, group = group.partition(".")
    kind = _BY_NAME_AND_GROUP.get((name, group))
    return kind if kind is not None and version in kind.versions else None


_TYPO_SIMILARITY: Final = 0.85
"""The similarity at which a kind counts as a typo. Other built-in Kubernetes kinds score lower."""


@lru_cache(maxsize=1_000)
def suggest_kind(api_version: str, kind: str) -> str | None:
    """Return the supported kind, or List, that a misspelling such as `pod`, `Deploymnet` or `PDB` means.

    Returns:
        None if the kind is spelled correctly, is unrelated, or is an unknown custom resource.
    """
    if not is_upstream_group(api_version):  # an add-on may have similar kinds, so only correct the case
        group_kind_names = (known.kind for known in KINDS if api_version.startswith(f"{known.group}/"))
        return next((name for name in group_kind_names if name != kind and name.lower() == kind.lower()), None)
    kinds_by_lowercase = {known.kind.lower(): known.kind for known in KINDS if not known.is_add_on} | {"list": "List"}
    alias_match = _BY_NAME.get(kind.lower())
    if kind in kinds_by_lowercase.values() or (alias_match is not None and alias_match.kind == kind):
        return None
    if alias_match is not None:
        return alias_match.kind
    spelling = normalize("NFKC", kind).lower()  # an input method may type full-width letters
    close_matches = get_close_matches(spelling, kinds_by_lowercase, n=1, cutoff=_TYPO_SIMILARITY)
    return kinds_by_lowercase[close_matches[0]] if close_matches else None
