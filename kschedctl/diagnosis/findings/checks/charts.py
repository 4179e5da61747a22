"""The findings about a chart that a gate renders itself. `operations.gate.charts` raises them."""

from __future__ import annotations

from kschedctl.diagnosis.findings.finding import Weight
from kschedctl.diagnosis.findings.registry import register
from kschedctl.simulation.stages import Stage

_ASK_HELM = "Put whatif before the helm command, as in helm whatif upgrade, so that Helm reads the live cluster"

HELM_REFUSES = register(
    "helm-refuses",
    Stage.APPLY,
    Weight.BLOCKER,
    "Helm refuses the command, because of the release's history, its namespace or the result of a dry run.",
    "Helm refuses the release",
    "Correct what the error names, and run this again",
)
VALUES_REUSED = register(
    "helm-values-reused",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The upgrade of a chart reuses the values of the deployed revision, which no snapshot has.",
    "the upgrade reuses values that only Helm has",
    "Save them with helm get values, and pass that file with --values",
)
HELM_LOOKUP = register(
    "helm-lookup",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A chart's `lookup` finds nothing offline, and can reach its pods or stops its rendering.",
    "the chart looks up live objects",
    _ASK_HELM,
)
HELM_CAPABILITIES = register(
    "helm-capabilities",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A chart reads the list of APIs in an unusual way, so that offline it also sees those that were removed.",
    "the chart may see APIs that the cluster lacks",
    _ASK_HELM,
)
CHART_ASSUMED = register(
    "chart-assumed",
    Stage.APPLY,
    Weight.NOTE,
    "What was taken for a chart's revision number, APIs or deletions, which only Helm or a newer snapshot has.",
)
