"""Fixes for the pod's own inter-pod affinity and anti-affinity."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import combinations, islice
from typing import Final

from kschedctl.advice.costs import COSTS, cheapest_first
from kschedctl.advice.json_patch import add, add_within, remove
from kschedctl.advice.measure import Measure, Measures, PodPatch
from kschedctl.advice.situation import Ints, Situation
from kschedctl.objects.constraints import PodAffinityTerm
from kschedctl.objects.selectors import SelectorError, parse_label_selector
from kschedctl.objects.well_known import HOSTNAME, REGION, ZONE
from kschedctl.plugins.explanations.wording import selector_text

_REQUIRED: Final = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_KINDS: Final = (("podAffinity", "pod affinity"), ("podAntiAffinity", "pod anti-affinity"))
_MOST_TOGETHER: Final = 12


def pod_affinity(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Make required terms preferred or change their topology key, fewest terms first."""
    ways = list(_terms(situation))
    for count in range(1, len(ways) + 1):
        for chosen in combinations(ways, count):
            yield from islice(cheapest_first(chosen, COSTS), _MOST_TOGETHER)


def _terms(situation: Situation) -> Iterator[list[Measures]]:
    """Yield the candidates for each required term."""
    affinity = situation.spec.affinity
    if affinity is None:
        return
    for (key, word), found in zip(_KINDS, (affinity.pod_affinity, affinity.pod_anti_affinity), strict=True):
        for at, term in enumerate(found.required if found else ()):
            where = ("spec", "affinity", key, _REQUIRED, at)
            what, key_now = f"{word} {_meant(term)}", term.topology_key
            text = f"Make the {what} over {key_now} preferred"
            soft = {
                "weight": 100,
                "podAffinityTerm": situation.document["spec"]["affinity"][key][_REQUIRED][at],
            }
            prefer = add_within(situation.document, soft, *where[:3], _PREFERRED, "-")
            dropped = Measure("affinity-drop", text, (PodPatch((remove(*where), prefer)),))
            ways: list[Measures] = [(dropped,)]
            for other in _other_keys(term.topology_key, wider=key == "podAffinity"):
                patch = PodPatch((add(other, *where, "topologyKey"),))
                text = f"Change the {what} from {key_now} to {other}"
                ways.append((Measure("affinity-relax", text, (patch,)),))
            yield ways


def _other_keys(key: str, *, wider: bool) -> tuple[str, ...]:
    """Return wider topology keys for affinity, or narrower ones for anti-affinity."""
    order = (HOSTNAME, ZONE, REGION)
    if key not in order:
        return ()
    at = order.index(key)
    return order[at + 1 :] if wider else order[:at][::-1]


def _meant(term: PodAffinityTerm) -> str:
    try:
        return f"to {selector_text(parse_label_selector(term.label_selector))}"
    except SelectorError:
        return "with a bad selector"
