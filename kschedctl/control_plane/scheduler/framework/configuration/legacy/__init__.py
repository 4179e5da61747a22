"""Translation of legacy scheduler configurations (Policy, and v1beta1 to v1beta3) to v1."""

from kschedctl.control_plane.scheduler.framework.configuration.legacy.translate import (
    is_legacy,
    policy_text,
    translate,
)
from kschedctl.control_plane.scheduler.framework.configuration.legacy.translation import Translation

__all__ = ["Translation", "is_legacy", "policy_text", "translate"]
