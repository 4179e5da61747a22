"""Build a scheduler configuration from a file, a version, feature gates and what the cluster reveals."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from typing import BinaryIO, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.inferred_gates import INFERABLE_GATES
from kschedctl.control_plane.scheduler.cache.mutation.platform_admission import get_platform
from kschedctl.control_plane.scheduler.framework.configuration import (
    SchedulerConfiguration,
    field_path_from_error,
    load_configuration,
)
from kschedctl.control_plane.scheduler.framework.configuration.platforms import find_platform_configuration
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.framework.versions import (
    DEFAULT,
    Version,
    feature_gates,
    is_version,
    parse_version,
)
from kschedctl.control_plane.scheduler.plugins.out_of_tree import config_with_plugins, with_installed_plugins
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.errors import ConfigurationError, UsageError
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.products.platforms import Platform
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.parsing.document import Document, load_document

_KUBELET_RELEASE: Final = re.compile(r"v?1\.(\d{1,4})\.(\d{1,4})", re.ASCII)
_NO_GATES: Final[Mapping[str, bool]] = {}


class WrittenScheduler(Struct, frozen=True):
    """Scheduler settings as the user gave them. The final configuration also depends on the cluster.

    Attributes:
        path: The KubeSchedulerConfiguration file, or None for the defaults.
        document: The file's content.
        version: A version such as "1.34". If None, use the cluster's, its newest kubelet's, or the default.
        gates: Feature gate overrides.
        registry: The available plugins.
        ignore_unknown: Skip unknown plugins instead of raising an error.
        weights: Score weight overrides by plugin name, for every profile that enables the plugin.
        platform: A value of `--platform`; "auto" detects it from the cluster.
        learn_mutations: Whether new pods get the mutations of existing pods, and VPA recommendations.
    """

    path: str | None = None
    document: Document | None = None
    version: str | None = None
    gates: Mapping[str, bool] = _NO_GATES
    registry: Registry = IN_TREE
    ignore_unknown: bool = False
    weights: Mapping[str, int] = {}
    platform: str = "auto"
    learn_mutations: bool = True

    def check(self) -> None:
        """Validate the settings before a cluster is read, if the version is known.

        Raises:
            KschedError: `configuration` would fail for any cluster.
        """
        get_platform(self.platform)
        if self.version is not None:
            self.configuration(shown=INFERABLE_GATES)

    def configuration(
        self, running: str | None = None, shown: Collection[str] | None = None
    ) -> SchedulerConfiguration:
        """Return the configuration that kube-scheduler would run with.

        Args:
            running: The cluster's version, used if `version` is None.
            shown: Feature gates that the cluster's objects show to be enabled.

        Raises:
            ConfigurationError: kube-scheduler would not start with it.
            UnsupportedError: The version is invalid.
            UsageError: A gate is unknown or locked, or `weights` names a Score plugin that no profile
                enables.
        """
        return _with_score_weights(self._configuration(running, shown), self.weights)

    def with_exposed(self, platform: Platform, objects: Sequence[TopLevel]) -> WrittenScheduler:
        """Use the configuration in the cluster's objects, unless the user supplied a file or plugins."""
        is_custom = self.document is not None or set(self.registry) != set(IN_TREE)
        if is_custom or (exposed_configuration := find_platform_configuration(platform, objects)) is None:
            return self
        return replace(self, path=exposed_configuration[0], document=exposed_configuration[1])

    def plugin_annotations(self) -> tuple[str, ...]:
        """Return patterns for the annotations that custom plugins may read, which a live read must keep."""
        registry = with_installed_plugins(self.registry, self.document.data if self.document else None)
        declared = (plugin.spec.annotations for name, plugin in registry.items() if plugin is not IN_TREE.get(name))
        return tuple(key for keys in declared for key in (("*",) if keys is None else keys))

    def _configuration(
        self, cluster_version: str | None, inferred_gates: Collection[str] | None
    ) -> SchedulerConfiguration:
        version_text = self.version or cluster_version
        version = DEFAULT if version_text is None else parse_version(version_text)
        gates = feature_gates(
            version, {**self.gates, **_inferred_gates_to_enable(version, self.gates, inferred_gates or ())}
        )
        if self.path is None or self.document is None:
            out_of_tree_plugins = [plugin for name, plugin in self.registry.items() if name not in IN_TREE]
            generated_config = config_with_plugins(out_of_tree_plugins) if out_of_tree_plugins else None
            return load_configuration(generated_config, version, gates, self.registry)
        registry = with_installed_plugins(self.registry, self.document.data)
        try:
            return load_configuration(
                self.document.data, version, gates, registry, origin=self.path, ignore_unknown=self.ignore_unknown
            )
        except ConfigurationError as error:
            source_location = self.document.position.place_of_object(field_path_from_error(error.message))
            raise ConfigurationError(error.message, place=source_location, hint=error.hint) from error


def read_scheduler_settings(
    path: str | None = None,
    *,
    version: str | None = None,
    gates: Mapping[str, bool] | None = None,
    stdin: BinaryIO | None = None,
    registry: Registry = IN_TREE,
    ignore_unknown: bool = False,
) -> WrittenScheduler:
    """Read scheduler settings without resolving them. See `scheduler_of` for the arguments.

    Raises:
        InputError: the file cannot be read.
    """
    document = None if path is None else load_document(path, stdin)
    return WrittenScheduler(path, document, version, gates or {}, registry, ignore_unknown)


def scheduler_of(
    path: str | None = None,
    *,
    version: str | None = None,
    gates: Mapping[str, bool] | None = None,
    stdin: BinaryIO | None = None,
    registry: Registry = IN_TREE,
    ignore_unknown: bool = False,
) -> SchedulerConfiguration:
    """Build a scheduler configuration for `Cluster.load`.

    Args:
        path: A KubeSchedulerConfiguration file, or None for the defaults.
        version: A version such as "1.34". None selects the default version, not the cluster's (see
            `running_version`).
        gates: Feature gate overrides.
        stdin: The stream to read for the path `-`.
        registry: The available plugins, in addition to those from installed packages. Without `path`, its
            out-of-tree plugins are enabled.
        ignore_unknown: Skip unknown plugins instead of raising an error.

    Raises:
        ConfigurationError: kube-scheduler would not start with the file.
        InputError: The file cannot be read.
        UnsupportedError: The version is invalid.
        UsageError: A gate is unknown or locked.
    """
    return read_scheduler_settings(
        path, version=version, gates=gates, stdin=stdin, registry=registry, ignore_unknown=ignore_unknown
    ).configuration()


def parse_version_pair(version_text: str | None) -> tuple[str, str] | None:
    """Split a pair of versions such as `1.34,1.37`. Return None if there is no comma.

    Raises:
        UsageError: The list does not have exactly two versions.
    """
    versions = [version_part.strip() for version_part in (version_text or "").split(",")]
    if len(versions) < 2:
        return None
    if len(versions) > 2 or not all(versions):
        raise UsageError(f"expected two versions, got {version_text!r}", hint="Separate them with a comma: 1.34,1.37.")
    return versions[0], versions[1]


def running_version(loaded: LoadedObjects) -> str | None:
    """Return the Kubernetes version that the snapshot or API server reported, if any."""
    reported_versions = (header.kubernetes_version for header in loaded.headers)
    return next((version_text for version_text in reported_versions if is_version(version_text)), None)


def kubelet_version(objects: Sequence[TopLevel]) -> str | None:
    """Return the newest kubelet's release. A kubelet is never newer than the control plane, and usually as new."""
    node_infos = {obj.status.node_info for obj in objects if type(obj) is Node}
    matches = (_KUBELET_RELEASE.match(info.kubelet_version) for info in node_infos if info is not None)
    newest = max(((int(match[1]), int(match[2])) for match in matches if match), default=None)
    return None if newest is None else "1.{}.{}".format(*newest)


def _with_score_weights(
    configuration: SchedulerConfiguration, weight_by_plugin: Mapping[str, int]
) -> SchedulerConfiguration:
    """Return the configuration with score weights overridden."""
    if not weight_by_plugin:
        return configuration
    score_plugins = {plugin for profile in configuration.profiles for plugin in profile.plugins(ExtensionPoint.SCORE)}
    for plugin in weight_by_plugin.keys() - score_plugins:
        raise UsageError(
            f"no profile enables the Score plugin {plugin!r}",
            hint=f"Enabled Score plugins: {', '.join(sorted(score_plugins))}.",
        )
    profiles = []
    for profile in configuration.profiles:
        weights = {name: weight_by_plugin.get(name, weight) for name, weight in profile.score_weights.items()}
        profiles.append(replace(profile, score_weights=weights))
    return replace(configuration, profiles=tuple(profiles))


def _inferred_gates_to_enable(
    version: Version, explicit_gates: Mapping[str, bool], inferred_gates: Collection[str]
) -> dict[str, bool]:
    """Return the inferred gates to enable, except those that are set explicitly or lack a dependency."""
    to_enable = {name: True for name in inferred_gates if name in version.gates and name not in explicit_gates}
    enabled = {name for name, gate in version.gates.items() if explicit_gates.get(name, gate.default)}
    while incomplete := [
        name for name in to_enable if not enabled.union(to_enable).issuperset(version.gates[name].needs)
    ]:
        for name in incomplete:
            del to_enable[name]
    return to_enable
