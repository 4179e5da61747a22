"""Choose the remark whose `reason` is the headline of a filter's rejection.

A headline claims only what is proved. A remark may offer one if the cluster recorded that cause, if the input shows
the fault itself, or if undoing it in a fork lets the pod get further. A guess goes into the remark's `text`, and is
worded as one. Without an offer, the headline is the filter's own comparison.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from kschedctl.causes.base import Remark

HEADLINE_CODES: Final = (
    # One field or revision is at fault.
    "OldTemplate",
    "Comparison",
    # No new node comes.
    "AutoscalerDown",
    "ScaleUpDeclined",
    "NoScaleUp",
    # The pod waits for other pods.
    "Strategy",
    "Terminating",
    "AwaitedPods",
    "PortHolder",
    # The pod is missing nodes that would take it.
    "MislabeledNodes",
    "RetiredPool",
    "ReservedVolume",
    "RemovedNodes",
    "NodesDown",
    # The filter's own reason has better words.
    "SeparateMatches",
    "OtherNamespace",
    "RepellingWorkload",
    "TooFewNodes",
    "LowPriority",
    "Growth",
    "EmptiestDomain",
    "SharedFault",
)
"""The codes of the remarks that offer a headline. The one that explains the most is first, and any other is last."""


def choose_headline(remarks: Iterable[Remark]) -> Remark | None:
    """Return the remark with the best headline, regardless of when it was found, or None if none offers one."""
    offer_by_code = {remark.code: remark for remark in remarks if remark.reason}
    return next((offer_by_code[code] for code in (*HEADLINE_CODES, *offer_by_code) if code in offer_by_code), None)
