"""The extension points: the steps of the scheduler that plugins take part in."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum


class ExtensionPoint(StrEnum):
    """A scheduling phase in which plugins run. The value is its key in a configuration file."""

    PRE_ENQUEUE = "preEnqueue"
    QUEUE_SORT = "queueSort"
    PRE_FILTER = "preFilter"
    FILTER = "filter"
    POST_FILTER = "postFilter"
    PRE_SCORE = "preScore"
    SCORE = "score"
    RESERVE = "reserve"
    PERMIT = "permit"
    PRE_BIND = "preBind"
    BIND = "bind"
    POST_BIND = "postBind"
    PLACEMENT_GENERATE = "placementGenerate"
    PLACEMENT_SCORE = "placementScore"
    POD_GROUP_POST_FILTER = "podGroupPostFilter"
    PLACEMENT_FEASIBLE = "placementFeasible"

    @property
    def plugin_type(self) -> str:
        """The name of the plugin interface in kube-scheduler's messages: `PreFilterPlugin`."""
        return f"{self.value[0].upper()}{self.value[1:]}Plugin"


ExtensionPoints = frozenset[ExtensionPoint]
PointsByPlugin = Mapping[str, ExtensionPoints]
"""The extension points that each registered plugin implements, by plugin name."""


FILTER_AND_SCORE = frozenset(
    {ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER, ExtensionPoint.PRE_SCORE, ExtensionPoint.SCORE}
)
"""The extension points of a plugin that both filters and scores nodes."""
