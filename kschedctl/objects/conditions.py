"""Which conditions report a problem. The API does not say whether True is good, so the name has to."""

import re
from functools import lru_cache
from typing import Final

from kschedctl.objects.meta import Condition

_BAD_WHEN_TRUE: Final = re.compile(
    "Fail|Error|Problem|Pressure|Unavailable|Unhealthy|NotReady|Deadlock|Read[Oo]nly|Corrupt|Frequent|Pending|Limited"
    "|Suspended|Evicted|Terminating|Disruption(Target|Reason)"
)
_GOOD_WHEN_TRUE: Final = re.compile(
    "(Ready|Healthy|Succeeded)$|^(Available|Progressing|PodScheduled|Launched|Registered|Initialized|AbleToScale"
    "|ScalingActive)$"
)


def reports_problem(condition: Condition) -> bool:
    """Return whether a condition is known to report a problem."""
    return condition.status in _problem_statuses(condition.type)


@lru_cache(maxsize=256)
def _problem_statuses(condition_type: str) -> tuple[str, ...]:
    if _BAD_WHEN_TRUE.search(condition_type):
        return ("True",)
    return ("False", "Unknown") if _GOOD_WHEN_TRUE.search(condition_type) else ()
