"""Word the API server's refusal of a request or limit.

Its message has the amounts, as in "maximum cpu usage per Container is 1, but limit is 4". An Event has nothing else. A
simulated refusal also has a `LimitBreach`, with the names of the container and the LimitRange.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from kschedctl.control_plane.admission.rejection import FieldProblem, LimitBreach
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.reporting.wording import Wording

_AMOUNT: Final = r"\d+(?:\.\d+)?\w*"
_QUANTITY: Final = re.compile(r"\d{1,18}(?:\.\d{1,9})?(?:[KMGT]i|[mkMGT])?")
_BOUND: Final = re.compile(
    rf"(?P<rule>(?P<bound>minimum|maximum) (?P<resource>\S+) usage per (?P<type>\w+) is (?P<value>{_AMOUNT}))"
    rf"(?:, but (?P<side>\w+) is (?P<amount>{_AMOUNT})|\.\s+No (?P<unset>\w+))"
)
_RATIO: Final = re.compile(
    rf"(?P<rule>(?P<resource>[\w./-]{{1,253}}) max limit to request ratio per \w+ is (?P<value>{_AMOUNT})), but "
    r"(?:provided ratio is (?P<amount>\d+\.?\d*))?"
)
_ABOVE_LIMIT: Final = re.compile(
    rf'(spec\S+): Invalid value: "([^"]+)": must be less than or equal to (\S+) limit(?: of ({_AMOUNT}))?'
)


def limit_wording(message: str, namespace: str, problems: Sequence[FieldProblem] = ()) -> Wording | None:
    """Word a message about requests or limits, or return None for any other. `namespace` is in words."""
    if error := _worst_error(_BOUND, message):
        return _broken_bound(error, _breach_behind(error, problems), namespace)
    if error := _worst_error(_RATIO, message):
        return _broken_ratio(error, _breach_behind(error, problems), namespace)
    if error := _ABOVE_LIMIT.search(message):
        return _request_above_limit(error, _breach_behind(error, problems))
    return None


def _worst_error(pattern: re.Pattern[str], message: str) -> re.Match[str] | None:
    """Return the error of the container that is furthest from the first broken rule, since a fix must cover it."""
    errors = list(pattern.finditer(message))
    if not errors:
        return None
    first = errors[0]
    comparable = [
        error for error in errors if error["rule"] == first["rule"] and _QUANTITY.fullmatch(error["amount"] or "")
    ]
    if first not in comparable:
        return first
    comparable.sort(
        key=lambda error: parse_quantity(error["amount"]).nano, reverse=first.groupdict().get("bound") != "minimum"
    )
    return comparable[0]


def _breach_behind(error: re.Match[str], problems: Sequence[FieldProblem]) -> LimitBreach | None:
    """Return the facts of the simulated problem that has the same message."""
    for problem in problems:
        simulated = error.re.search(str(problem))
        if simulated and simulated[0] == error[0]:
            return problem.breach
    return None


def _limit_range_title(breach: LimitBreach | None, namespace: str) -> str:
    return f"LimitRange {breach.limit_range}" if breach else f"a LimitRange in {namespace}"


def _broken_bound(error: re.Match[str], breach: LimitBreach | None, namespace: str) -> Wording:
    resource = error["resource"]
    is_maximum = error["bound"] == "maximum"
    bound = f"{'at most' if is_maximum else 'at least'} {error['value']}"
    side = error["side"] or error["unset"]
    subject = breach.subject if breach else "it"
    if error["type"] == "PersistentVolumeClaim":
        subject = "its PVC"
    actual = f"has a {resource} {side} of {error['amount']}" if error["amount"] else f"sets no {resource} {side}"
    verb = "allows" if is_maximum else "requires"
    rule = f"That is the {error['bound']} {resource} usage per {error['type']}, which the API server enforces."
    return Wording(
        f"{subject} {actual}, but {_limit_range_title(breach, namespace)} {verb} {bound}",
        (rule,),
        f"Set resources.{side}s.{resource} to {bound}, or ask the owner of the LimitRange to change it",
        asides=(rule,) if breach else (),  # Without a breach, only the rule says what the bound applies to.
    )


def _broken_ratio(error: re.Match[str], breach: LimitBreach | None, namespace: str) -> Wording:
    resource = error["resource"]
    allowed = error["value"]
    subject = breach.subject if breach else "it"
    if not error["amount"]:
        actual = f"{subject} lacks a {resource} request or limit"
    elif breach and breach.default_limit:
        limit = f"the default {resource} limit of {breach.default_limit}"
        actual = f"{limit} is {round(float(error['amount']), 2):g} times its request"
    else:
        actual = f"the {resource} limit is {round(float(error['amount']), 2):g} times its request"
    return Wording(
        f"{actual}, but {_limit_range_title(breach, namespace)} allows a ratio of {allowed}",
        (f"The API server applies that maxLimitRequestRatio to {subject}.",),
        f"Set a {resource} request, and a limit of at most {allowed} times that request",
    )


def _request_above_limit(error: re.Match[str], breach: LimitBreach | None) -> Wording:
    field, request, resource, limit = error.groups()
    advice = f"Set resources.limits.{resource} to at least {request}, or lower the request"
    if breach is None:
        reason = f"its {resource} request of {request} is above its limit" + (f" of {limit}" if limit else "")
        return Wording(reason, (f"The API server says that {field} must be less than or equal to the limit.",), advice)
    return Wording(
        f"a container requests {request} {resource}, but LimitRange {breach.limit_range} gives it a limit of "
        f"{limit or breach.default_limit}",
        (
            f"That default applies because {breach.subject} sets no {resource} limit.",
            "A request must be less than or equal to its limit.",
        ),
        advice,
    )
