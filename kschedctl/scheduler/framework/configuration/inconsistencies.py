"""Detection of partly enabled plugins, which kube-scheduler accepts at startup but which then fail pods."""

from __future__ import annotations

from kschedctl.scheduler.framework.configuration.profile import Profile
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.registry import Registry


def inconsistencies(profile: Profile, registry: Registry) -> tuple[str, ...]:
    """Return a warning for each Filter or Score plugin whose required Pre step is disabled, in profile order.

    kube-scheduler starts with such a profile, since enabling one extension point does not enable another,
    but a pod that reaches the plugin fails with an error.
    """
    plugin_specs = [plugin.spec for plugin in registry.values()]
    state_dependencies = (
        (
            ExtensionPoint.FILTER,
            ExtensionPoint.PRE_FILTER,
            {spec.name for spec in plugin_specs if spec.filter_state_missing is not None},
        ),
        (
            ExtensionPoint.SCORE,
            ExtensionPoint.PRE_SCORE,
            {spec.name for spec in plugin_specs if spec.score_state_missing is not None},
        ),
    )
    return tuple(
        f"{plugin_name} is enabled at {extension_point} but not at {pre_point}: "
        "a pod that reaches it fails with an error"
        for extension_point, pre_point, dependent_plugins in state_dependencies
        for plugin_name in profile.plugins(extension_point)
        if plugin_name in dependent_plugins and plugin_name not in profile.plugins(pre_point)
    )
