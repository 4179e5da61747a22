"""kschedctl: the decision kube-scheduler would take, offline and explained.

    from kschedctl import Cluster, explain

    for answer in explain(Cluster.load("prod.json.gz"), "trainer.yaml"):
        print(answer.pod.full_name, answer.outcome, answer.selected_node)

The names in `__all__` are the public API, together with the modules listed in docs/reference/python-api.md.
Each name is imported on first use.
"""

from __future__ import annotations

from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

from kschedctl._version import __version__ as __version__

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
    from kschedctl.control_plane.scheduler.framework.registry import Registry
    from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
    from kschedctl.errors import KschedError, SuggestionWarning
    from kschedctl.gitops.charts.options import HelmOptions
    from kschedctl.gitops.options import RepositoryOptions
    from kschedctl.objects.node import Taint
    from kschedctl.observer import Observer
    from kschedctl.operations.capacity.api import capacity
    from kschedctl.operations.capacity.namespaces import NamespaceQuestion, capacity_by_namespace
    from kschedctl.operations.capacity.overview import OverviewQuestion, capacity_overview
    from kschedctl.operations.capacity.question import CapacityQuestion
    from kschedctl.operations.check.api import CheckQuestion, check
    from kschedctl.operations.cluster import Cluster
    from kschedctl.operations.compare.api import ComparisonQuestion, compare
    from kschedctl.operations.drain.api import DrainQuestion, drain
    from kschedctl.operations.explain.api import (
        ExplainQuestion,
        explain,
        explain_existing,
        explain_pending,
        explain_pod,
        explain_selection,
        explain_stuck,
    )
    from kschedctl.operations.explain.node import explain_node
    from kschedctl.operations.gate.api import gate
    from kschedctl.operations.plan.api import PlanQuestion, plan
    from kschedctl.operations.plan.calendar import CalendarQuestion, purchase_calendar
    from kschedctl.operations.plan.savings import savings
    from kschedctl.operations.plan.shrink import ConsolidationQuestion, consolidate
    from kschedctl.operations.preempt.api import preempt, preempt_existing, preempt_pending, preempt_pod
    from kschedctl.operations.scheduler import scheduler_of
    from kschedctl.operations.simulate.api import SimulationQuestion, simulate
    from kschedctl.operations.sweep.api import SweepQuestion, clusters_at, sweep
    from kschedctl.operations.transaction import pods_in
    from kschedctl.operations.translate_config import translation_of
    from kschedctl.parallel import Workers
    from kschedctl.simulation.modes import EffectsModel, FailMode, RolloutMode
    from kschedctl.whatif.capacity.headroom import Headroom
    from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes, SetPoolLimit
    from kschedctl.whatif.changes.changes import (
        AddNode,
        Change,
        Cordon,
        Delete,
        DrainNodes,
        EvictPod,
        FailDomain,
        LabelNodes,
        Patch,
        Prioritize,
        RemoveNode,
        Scale,
        TaintNodes,
    )
    from kschedctl.whatif.changes.growth import Grow
    from kschedctl.whatif.changes.object_changes import AddObject, JsonPatch, StrategicPatch
    from kschedctl.whatif.changes.replace_pool import ReplacePool
    from kschedctl.whatif.changes.right_size import RightSize
    from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings
    from kschedctl.whatif.transaction.transaction import Transaction
    from kschedctl.writers.default_view import summarize

__all__ = [
    "IN_TREE",
    "AddNode",
    "AddObject",
    "CalendarQuestion",
    "CapacityQuestion",
    "Change",
    "CheckQuestion",
    "Cluster",
    "ComparisonQuestion",
    "ConsolidationQuestion",
    "Cordon",
    "CountNewNodes",
    "Delete",
    "DrainNodes",
    "DrainQuestion",
    "EffectsModel",
    "EvictPod",
    "ExplainQuestion",
    "FailDomain",
    "FailMode",
    "Grow",
    "Headroom",
    "HelmOptions",
    "JsonPatch",
    "KschedError",
    "LabelNodes",
    "NamespaceQuestion",
    "Observer",
    "OverviewQuestion",
    "Patch",
    "PlanQuestion",
    "Prioritize",
    "Registry",
    "RemoveNode",
    "ReplacePool",
    "RepositoryOptions",
    "RightSize",
    "RolloutMode",
    "Sampling",
    "Scale",
    "SchedulingOptions",
    "SetPoolLimit",
    "SimulationQuestion",
    "StrategicPatch",
    "SuggestionWarning",
    "SweepQuestion",
    "Taint",
    "TaintNodes",
    "TieBreak",
    "Transaction",
    "UpgradeSettings",
    "Workers",
    "capacity",
    "capacity_by_namespace",
    "capacity_overview",
    "check",
    "clusters_at",
    "compare",
    "consolidate",
    "drain",
    "explain",
    "explain_existing",
    "explain_node",
    "explain_pending",
    "explain_pod",
    "explain_selection",
    "explain_stuck",
    "gate",
    "plan",
    "pods_in",
    "preempt",
    "preempt_existing",
    "preempt_pending",
    "preempt_pod",
    "purchase_calendar",
    "savings",
    "scheduler_of",
    "simulate",
    "summarize",
    "sweep",
    "translation_of",
]

_EXPORTS: Final = {
    "errors": ("KschedError", "SuggestionWarning"),
    "control_plane.scheduler.framework.registry": ("Registry",),
    "objects.node": ("Taint",),
    "observer": ("Observer",),
    "parallel": ("Workers",),
    "control_plane.scheduler.plugins.registry": ("IN_TREE",),
    "operations.capacity.api": ("capacity",),
    "operations.capacity.question": ("CapacityQuestion",),
    "operations.check.api": ("CheckQuestion", "check"),
    "operations.cluster": ("Cluster",),
    "operations.compare.api": ("ComparisonQuestion", "compare"),
    "operations.plan.shrink": ("ConsolidationQuestion", "consolidate"),
    "operations.drain.api": ("DrainQuestion", "drain"),
    "operations.explain.api": (
        "ExplainQuestion",
        "explain",
        "explain_existing",
        "explain_pending",
        "explain_pod",
        "explain_selection",
        "explain_stuck",
    ),
    "operations.explain.node": ("explain_node",),
    "operations.gate.api": ("gate",),
    "operations.plan.api": ("PlanQuestion", "plan"),
    "operations.plan.calendar": ("CalendarQuestion", "purchase_calendar"),
    "operations.plan.savings": ("savings",),
    "operations.preempt.api": ("preempt", "preempt_existing", "preempt_pending", "preempt_pod"),
    "operations.scheduler": ("scheduler_of",),
    "operations.simulate.api": ("SimulationQuestion", "simulate"),
    "operations.sweep.api": ("SweepQuestion", "clusters_at", "sweep"),
    "operations.transaction": ("pods_in",),
    "whatif.transaction.transaction": ("Transaction",),
    "writers.default_view": ("summarize",),
    "operations.translate_config": ("translation_of",),
    "gitops.charts.options": ("HelmOptions",),
    "gitops.options": ("RepositoryOptions",),
    "control_plane.scheduler.cycle.options": ("SchedulingOptions", "Sampling", "TieBreak"),
    "whatif.disruption.upgrade_strategy": ("UpgradeSettings",),
    "operations.capacity.namespaces": ("NamespaceQuestion", "capacity_by_namespace"),
    "operations.capacity.overview": ("OverviewQuestion", "capacity_overview"),
    "whatif.capacity.headroom": ("Headroom",),
    "whatif.changes.growth": ("Grow",),
    "simulation.modes": ("EffectsModel", "FailMode", "RolloutMode"),
    "whatif.changes.changes": (
        "AddNode",
        "Change",
        "Cordon",
        "Delete",
        "DrainNodes",
        "EvictPod",
        "FailDomain",
        "LabelNodes",
        "Patch",
        "Prioritize",
        "RemoveNode",
        "Scale",
        "TaintNodes",
    ),
    "whatif.changes.autoscaler_changes": ("CountNewNodes", "SetPoolLimit"),
    "whatif.changes.object_changes": ("AddObject", "JsonPatch", "StrategicPatch"),
    "whatif.changes.replace_pool": ("ReplacePool",),
    "whatif.changes.right_size": ("RightSize",),
}
"""Module -> the public names that it defines."""


def __getattr__(name: str) -> Any:
    """Import a public name on first use, so that `import kschedctl` stays cheap."""
    for module, names in _EXPORTS.items():
        if name in names:
            value = globals()[name] = getattr(import_module(f"kschedctl.{module}"), name)
            return value
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
