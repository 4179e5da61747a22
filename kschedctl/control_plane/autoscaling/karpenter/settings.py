"""The settings of Karpenter's controller that affect provisioning."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct

from kschedctl.objects.apps import Deployment
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.products.add_on_versions import KARPENTER, READS_PREFERENCE_POLICY, Version


class KarpenterSettings(Struct, frozen=True, kw_only=True):
    """How to run a provisioning pass.

    Attributes:
        version: The controller's version. If it is empty, no `ChangedDefault` holds.
        ignore_preferences: `PREFERENCE_POLICY=Ignore`.
        relax_min_values: `MIN_VALUES_POLICY=BestEffort`.
        default_spread: The default spread constraints in `SCHEDULER_CONFIG`.
        now: Nanoseconds since 1970. If None, no do-not-disrupt duration has expired.
        try_all_ties: Try every topology domain that Karpenter could draw at random, as its repeated passes
            eventually do. Otherwise take the first by name.
    """

    version: Version = ()
    ignore_preferences: bool = False
    relax_min_values: bool = False
    default_spread: tuple[TopologySpreadConstraint, ...] = ()
    now: int | None = None
    try_all_ties: bool = False


def preference_policy(deployments: Sequence[Deployment]) -> str:
    """Return the PREFERENCE_POLICY that Karpenter's Deployment sets, if its version has that setting."""
    for deployment in deployments:
        if deployment.kschedctl_preference_policy and deployment.spec.replicas != 0:
            version = KARPENTER.version([deployment])
            is_too_old = bool(version) and version < READS_PREFERENCE_POLICY.since
            return "" if is_too_old else deployment.kschedctl_preference_policy
    return ""
