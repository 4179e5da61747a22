"""Find how much of a change can stay, once its undoing is known to unblock a workload.

A release raises a cpu request from 250m to 1678m, and no node has that much free. Setting it back passes, but so does
950m, which is nearer to what the user wanted. Likewise, a new required affinity can stay as a preference.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.last_resorts import SMALLER_REQUEST
from kschedctl.diagnosis.causes.rejection import FilterRejection
from kschedctl.diagnosis.causes.resources.request_fixes import quantity_text
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.suspect import REQUIRED, Suspect, SuspectField, field_label
from kschedctl.objects.patches.json_patch import add_op, pointer, remove_op, split_pointer, value_at
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity

_CPU_FIELDS: Final = ("/requests/cpu", "/limits/cpu")
_ROUND_MILLICORES: Final = (10, 50, 100, 250, 500, 1000)
_MAX_AMOUNTS: Final = 31
"""A bisection of that many amounts takes five trials."""
_PREFERRED: Final = "preferredDuringSchedulingIgnoredDuringExecution"
_RULES: Final = {
    "nodeAffinity": ("node affinity", FixKind.SELECTOR_RELAX, "The pods can then run on other nodes too."),
    "podAffinity": ("pod affinity", FixKind.AFFINITY_DROP, "The pods can then run apart from those that it selects."),
    "podAntiAffinity": (
        "anti-affinity",
        FixKind.AFFINITY_DROP,
        "The pods that it keeps apart can then fail together.",
    ),
}


def milder_edit(
    culprit: Suspect, document: Any, cause: BlockCause | None, passes: Callable[[Suspect], bool]
) -> Suspect | None:
    """Return an edit that `passes` and keeps a part of the change that `culprit` undoes in `document`, if one does."""
    return _nearest_request(culprit, document, cause, passes) or next(
        filter(passes, _preferred_rules(culprit, document)), None
    )


def _preferred_rules(culprit: Suspect, document: Any) -> Iterator[Suspect]:
    """Yield an edit for each required affinity that a change adds, which makes it preferred."""
    added, *others = culprit.evidence
    if others or added.before or "/affinity" not in added.path:
        return
    for rule, (name, kind, note) in _RULES.items():
        path = (*template_path(added.owner.kind), "spec", "affinity", rule)
        required = value_at(document, pointer(*path, REQUIRED))
        if required and pointer(*path, REQUIRED).startswith(added.path):
            if rule == "nodeAffinity":
                terms = [{"weight": 100, "preference": term} for term in required["nodeSelectorTerms"]]
            else:
                terms = [{"weight": 100, "podAffinityTerm": term} for term in required]
            preferred = [*(value_at(document, pointer(*path, _PREFERRED)) or ()), *terms]
            operations = (remove_op(*path, REQUIRED), add_op(preferred, *path, _PREFERRED))
            yield Suspect(f"Make the {name} preferred", (added,), operations, looks_meant=True, kind=kind, note=note)


def _cpu_fields(field: SuspectField, value: Any) -> Iterator[SuspectField]:
    """Yield a changed field, or the cpu amounts within it if it is new, such as those of a container."""
    if field.before or not isinstance(value, dict | list):
        yield field
        return
    for token, inner in value.items() if isinstance(value, dict) else enumerate(value):
        path = field.path + pointer(token)
        if isinstance(inner, dict | list) or path.endswith(_CPU_FIELDS):
            tokens = tuple(int(part) if part.isdecimal() else part for part in split_pointer(path))
            yield from _cpu_fields(replace(field, path=path, label=field_label(tokens), now=str(inner)), inner)


def _is_raised_cpu(field: SuspectField) -> bool:
    return field.path.endswith(_CPU_FIELDS) and _millicores(field.before) < _millicores(field.now)


def _millicores(quantity: str) -> int:
    return to_resource_units("cpu", parse_quantity(quantity or 0))


def _nearest_request(
    culprit: Suspect, document: Any, cause: BlockCause | None, passes: Callable[[Suspect], bool]
) -> Suspect | None:
    """Return the edit to the largest round cpu request that passes, between the old and the new one of a `culprit`.

    Return None if it is another change, or if so little of the request would be left that the old one is as good.
    """
    changed = [cpu for field in culprit.evidence for cpu in _cpu_fields(field, value_at(document, field.path))]
    if not changed or not all(map(_is_raised_cpu, changed)) or len({field.owner for field in changed}) > 1:
        return None
    requests = [field for field in changed if field.path.endswith("/requests/cpu")]
    largest = max(requests or changed, key=lambda field: _millicores(field.now))
    wanted = _millicores(largest.now)
    fields = tuple(field for field in changed if _millicores(field.now) == wanted)
    is_essential = culprit.kind is FixKind.WORKAROUND  # A new container has no old request to go back to.
    floor = 0 if is_essential else max(_millicores(largest.before), int(wanted * SMALLER_REQUEST.min_kept_share))
    ceiling = wanted - 1
    if isinstance(cause, FilterRejection) and cause.main.cause.key == "cpu" and cause.main.max_allocatable:
        ceiling = min(ceiling, cause.main.max_allocatable * 9 // 10)  # As in any cut, system pods keep a tenth.
    unit = next((unit for unit in _ROUND_MILLICORES if ceiling - floor <= unit * _MAX_AMOUNTS), _ROUND_MILLICORES[-1])
    largest_first = range(ceiling // unit * unit, floor, -unit)
    labels = " and ".join(dict.fromkeys(field.label for field in fields))
    if is_essential:
        labels += f" of container {value_at(document, largest.path.partition('/resources/')[0] + '/name')}"

    def lowered_to(amount: int) -> Suspect:
        value = quantity_text("cpu", amount)
        percent = max(1, round(100 * (1 - amount / wanted)))
        return Suspect(
            f"Lower {labels} to {value}",
            fields,
            tuple({"op": "replace", "path": field.path, "value": value} for field in fields),
            looks_meant=True,
            kind=FixKind.REQUEST,
            note=f"That is {percent}% less than {largest.now} cpu, so the pods may run slower on a busy node.",
        )

    index = bisect_left(largest_first, True, key=lambda amount: passes(lowered_to(amount)))
    return lowered_to(largest_first[index]) if index < len(largest_first) else None
