"""Convert legacy scheduler configurations to KubeSchedulerConfiguration v1."""

from __future__ import annotations

from collections.abc import Mapping
from io import BytesIO
from typing import BinaryIO

from kschedctl.control_plane.scheduler.framework.configuration import field_path_from_error, load_configuration
from kschedctl.control_plane.scheduler.framework.configuration.legacy import Translation, policy_text, translate
from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.control_plane.scheduler.framework.versions import DEFAULT, feature_gates, parse_version
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.errors import ConfigurationError
from kschedctl.sources.files.content import STDIN
from kschedctl.sources.parsing.document import load_document


def translation_of(
    path: str,
    *,
    version: str | None = None,
    gates: Mapping[str, bool] | None = None,
    stdin: BinaryIO | None = None,
    registry: Registry = IN_TREE,
) -> Translation:
    """Convert a Policy, a ConfigMap that holds one, or a v1beta1 to v1beta3 configuration to v1.

    Args:
        path: The file to convert.
        version: The target kube-scheduler version, or None for the default.
        gates: Feature gate overrides.
        stdin: The stream to read for the path `-`.
        registry: The available plugins.

    Raises:
        ConfigurationError: The file is invalid or of another kind, or kube-scheduler would reject the result.
        InputError: The file cannot be read.
        UnsupportedError: The version is invalid.
        UsageError: A gate is unknown or locked.
    """
    target_version = DEFAULT if version is None else parse_version(version)
    resolved_gates = feature_gates(target_version, gates or {})
    document = load_document(path, stdin)
    embedded_text = policy_text(document.data)
    policy_document = document if embedded_text is None else load_document(STDIN, BytesIO(embedded_text.encode()))
    try:
        translation = translate(policy_document.data, target_version, resolved_gates, registry)
        load_configuration(translation.configuration, target_version, resolved_gates, registry)
    except ConfigurationError as error:
        error_field_path = field_path_from_error(error.message) if embedded_text is None else ("data",)
        location = document.position.place_of_object(error_field_path)
        raise ConfigurationError(error.message, place=location, hint=error.hint) from error
    return translation
