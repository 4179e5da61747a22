"""Static plugin metadata, declared next to each plugin's code."""

from __future__ import annotations

from enum import Enum, auto
from typing import TYPE_CHECKING

from msgspec import Struct

from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoints

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import PluginArgs
else:  # help() evaluates field annotations
    PluginArgs = object


class Reads(Enum):
    """What a plugin's results depend on, from most to least cacheable."""

    NODES = auto()
    """Only Node objects. Adding or removing pods never changes the result."""
    USAGE = auto()
    """Only `Rows.requested`, `non_zero`, `pod_count`, `allocatable` and `allowed_pods`.

    Rows with equal values get the same result.
    """
    ROW = auto()
    """A node's own pods. Assuming a pod changes the result only for that node."""
    PODS = auto()
    """Pods on any node, through `ClusterState.counts`. The state is rebuilt for each pod, which is cheap."""
    ANYTHING = auto()
    """Other objects too, such as PVCs or devices. Results are never cached."""


class PluginSpec(Struct, frozen=True, kw_only=True):
    """A plugin's metadata. Its default position and weight are defined per version, in `versions`.

    Attributes:
        name: The plugin's name in scheduler configurations.
        points: The extension points that it implements in any version. Versions list those that they lack.
        args: Its argument type, or None if it takes no arguments.
        reads: What its verdicts and raw scores depend on besides the pod, which decides what is recomputed
            after an assume.
        ignores_pods: Whether it ignores all other pods, even though it reads more than nodes.
        narrows_to: The phrase that reports print before the nodes that its PreFilter allows. If empty, a
            generic phrase with its name is used.
        keeps_scores: Whether `normalize` returns raw scores unchanged.
        has_row_state: Whether it tracks hypothetical pods through `row_state` and `change`.
        judges_deferred_pods: Whether it runs for a bound pod whose in-place resize is deferred.
        filter_state_missing: The error from Filter, Reserve and PreBind if the profile disables PreFilter.
            None if they work without it.
        score_state_missing: The error from Score if the profile disables PreScore. None if it works without
            it.
        score_title: The heading of its score column. Defaults to `name`.
        annotations: The annotation keys that a custom plugin reads on cluster objects (`*` is a wildcard).
            None means any, so a snapshot that dropped annotations gets a caveat.
        reads_only_taints: Whether it reads only tolerations, taints and `spec.unschedulable`, and never skips.
            Pods with equal tolerations share its results.
        details_are_amounts: Whether rows that it rejects for the same reasons differ only in the `free` and `total`
            of their details, and `detail_inputs` returns three columns for each: whether it applies, `free` and
            `total`. A summary then describes only the extremes.
    """

    name: str
    points: ExtensionPoints
    args: type[PluginArgs] | None = None
    reads: Reads = Reads.ANYTHING
    ignores_pods: bool = False
    narrows_to: str = ""
    keeps_scores: bool = True
    has_row_state: bool = False
    judges_deferred_pods: bool = False
    filter_state_missing: str | None = None
    score_state_missing: str | None = None
    score_title: str = ""
    annotations: tuple[str, ...] | None = None
    reads_only_taints: bool = False
    details_are_amounts: bool = False

    @property
    def refuses_for_pods(self) -> bool:
        """Whether other pods can cause a rejection, so that removing them may resolve it."""
        return self.reads is not Reads.NODES and not self.ignores_pods
