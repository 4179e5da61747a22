"""Feature gate definitions: default, stage, lock and dependencies."""

from __future__ import annotations

from enum import Enum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace


class PreRelease(Enum):
    """The maturity of a feature gate."""

    ALPHA = "alpha"
    BETA = "beta"
    GA = "ga"
    DEPRECATED = "deprecated"


class FeatureGate(Struct, frozen=True):
    """One feature gate in one version."""

    default: bool
    stage: PreRelease
    locked: bool = False
    """Whether the gate is locked to its default."""
    needs: tuple[str, ...] = ()
    """The gates that this one depends on."""
    simulated: bool = True
    """Whether kschedctl implements the feature. If not, enabling it adds a caveat."""

    def depends_on(self, *gates: str) -> FeatureGate:
        """Return a copy that depends on `gates`."""
        return replace(self, needs=gates)


OFF_ALPHA: Final = FeatureGate(False, PreRelease.ALPHA)
NOT_SIMULATED: Final = FeatureGate(False, PreRelease.ALPHA, simulated=False)
OFF_BETA: Final = FeatureGate(False, PreRelease.BETA)
ON_BETA: Final = FeatureGate(True, PreRelease.BETA)
ON_GA: Final = FeatureGate(True, PreRelease.GA)
LOCKED: Final = FeatureGate(True, PreRelease.GA, locked=True)
OFF_DEPRECATED: Final = FeatureGate(False, PreRelease.DEPRECATED)
LOCKED_OFF: Final = FeatureGate(False, PreRelease.DEPRECATED, locked=True)
