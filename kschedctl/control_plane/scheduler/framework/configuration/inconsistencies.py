"""Detection of partly enabled plugins, which kube-scheduler accepts at startup but which then fail pods."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.framework.configuration.profile import Profile
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.registry import Registry


def inconsistencies(profile: Profile, registry: Registry) -> tuple[str, ...]:
    """Return a warning for each Filter or Score plugin whose required Pre step is disabled, in profile order.

    kube-scheduler starts with such a profile, since enabling one extension point does not enable another,
    but a pod that reaches the plugin fails with an error.
    """
    plugin_specs = [plugin.spec for plugin in registry.values()]
    needs_pre_filter = {spec.name for spec in plugin_specs if spec.filter_state_missing is not None}
    needs_pre_score = {spec.name for spec in plugin_specs if spec.score_state_missing is not None}
    state_dependencies = (
        (ExtensionPoint.FILTER, ExtensionPoint.PRE_FILTER, needs_pre_filter),
        (ExtensionPoint.SCORE, ExtensionPoint.PRE_SCORE, needs_pre_score),
    )
    return tuple(
        f"{name} is enabled at {point} but not at {pre_point}: a pod that reaches it fails with an error"
        for point, pre_point, dependent_plugins in state_dependencies
        for name in profile.plugins(point)
        if name in dependent_plugins and name not in profile.plugins(pre_point)
    )
