"""What kschedctl keeps of Cluster Autoscaler's ConfigMaps and command line."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from kschedctl.errors import UnsupportedError
from kschedctl.objects.meta import Int32, KubeObject, TopLevel

STATUS_CONFIG_MAP: Final = "cluster-autoscaler-status"
PRIORITY_CONFIG_MAP: Final = "cluster-autoscaler-priority-expander"

SAFE_TO_EVICT: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict"
SAFE_LOCAL_VOLUMES: Final = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
SCALE_DOWN_DISABLED: Final = "cluster-autoscaler.kubernetes.io/scale-down-disabled"
DAEMON_SET_POD: Final = "cluster-autoscaler.kubernetes.io/daemonset-pod"


class NodeGroupStatus(KubeObject, frozen=True):
    """A node group, as the status ConfigMap or a `--nodes` flag describes it."""

    name: str = ""
    min_size: Int32 = 0
    max_size: Int32 = 0
    target: Int32 | None = None
    registered: Int32 | None = None
    long_unregistered: Int32 = 0
    unhealthy: bool = False
    backoff: bool = False
    backoff_code: str = ""
    backoff_message: str = ""


class AutoscalerStatus(KubeObject, frozen=True):
    """The `status` key of the status ConfigMap. It has no groups while the autoscaler is initializing."""

    node_groups: tuple[NodeGroupStatus, ...] = ()
    time: str = ""
    initializing: bool = False


class GroupPriority(KubeObject, frozen=True):
    """An entry of the priority expander. Redaction replaces `patterns` with the `groups` that match."""

    priority: int = 0
    patterns: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()


class AutoscalerConfigMap(TopLevel, frozen=True):
    """One of Cluster Autoscaler's two ConfigMaps, parsed. No other ConfigMap is read."""

    kschedctl_status: AutoscalerStatus | None = None
    kschedctl_priorities: tuple[GroupPriority, ...] | None = None


class AutoscalerCommand(KubeObject, frozen=True):
    """The command line of a Cluster Autoscaler Deployment.

    Attributes:
        minor: The minor version in the image tag, or 0.
        flags: The flags that affect results, as `--name=value`.
        node_groups: The `--nodes` flags.
    """

    minor: Int32 = 0
    flags: tuple[str, ...] = ()
    node_groups: tuple[NodeGroupStatus, ...] = ()


def resolve_priorities(rules: Sequence[GroupPriority], groups: Sequence[str]) -> tuple[GroupPriority, ...]:
    """Replace patterns with the groups that match. As upstream, drop all rules if a pattern is invalid.

    Raises:
        UnsupportedError: The library that provides RE2 is not installed.
    """
    if not any(rule.patterns for rule in rules):
        return tuple(rules)
    try:
        from kschedctl.objects.go.regex import RegexError, find, pattern_error  # slow to import
    except ImportError as error:
        message = "the priority expander's patterns require the CEL library, which is not installed"
        raise UnsupportedError(message, hint="pip install cel-expr-python") from error

    def matching_groups(patterns: Sequence[str]) -> tuple[str, ...]:
        return tuple(group for group in groups if any(find(pattern, group) is not None for pattern in patterns))

    if any(pattern_error(pattern) for rule in rules for pattern in rule.patterns):
        return ()
    try:
        return tuple(GroupPriority(rule.priority, (), matching_groups(rule.patterns)) for rule in rules)
    except RegexError:
        return ()
