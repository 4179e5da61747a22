"""General next steps for failures that have no fix verified by simulation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Final

from kschedctl.framework.cause import Cause, CauseCode

FAILURE_ADVICE: Final = (
    "To see fixes, reproduce the failure: kschedctl simulate --fail-domain KEY=VALUE "
    "(the zone or hostname label), with the same inputs and --fail-mode"
)

ADVICE_BY_RULE: Final = MappingProxyType(
    {
        "headroom": "Add nodes or lower requests to restore the headroom",
        "survives": FAILURE_ADVICE,
        "drainable": "To see fixes for a blocked drain: kschedctl drain NODE",
        "upgradable": "To see the steps and fixes: kschedctl drain -l POOL --replace",
    }
)
"""Next steps for failed gate expectations."""

_ADVICE_BY_CAUSE: Final[Mapping[str, str]] = {
    CauseCode.INSUFFICIENT_RESOURCE: "Add a node with more {key}, or request less if the workload allows it",
    CauseCode.STORAGE_CAPACITY: "Add storage capacity for the StorageClass, or request a smaller volume",
    CauseCode.NO_MATCHING_VOLUME: "Create a PersistentVolume that matches the PVC",
    CauseCode.VOLUME_ATTACH_LIMIT: "Add nodes, or use an instance type that allows more attached volumes",
    CauseCode.DEVICES: "Add a node with matching devices, or wait until other ResourceClaims release theirs",
}


def general_advice(causes: Iterable[Cause]) -> Iterator[tuple[str, str]]:
    """Yield a next step for the first cause that has one."""
    for cause in causes:
        if advice := _ADVICE_BY_CAUSE.get(cause.code):
            yield "next step", f"{advice.format(key=cause.key)} (not simulated)"
            return
