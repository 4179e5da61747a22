"""The `upgradable` expectation."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.objects.phrases import plural
from kschedctl.observer import SILENT, Observer
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.targets import ALL_NODES
from kschedctl.whatif.disruption.upgrade_search import UpgradeTrials
from kschedctl.whatif.disruption.upgrade_strategy import UpgradeSettings
from kschedctl.whatif.scenarios.check_results import ExpectationResult, ExpectationRule, Violation
from kschedctl.whatif.scenarios.drainable import drain_findings
from kschedctl.whatif.scenarios.registry import ExpectationType
from kschedctl.whatif.scenarios.values import UpgradableExpectation
from kschedctl.whatif.simulate import SimulationResult

_MAX_FINDINGS: Final = 20
_COUNT_OR_PERCENT: Final = [
    {"type": "integer", "minimum": 0, "maximum": 999999999},
    {"type": "string", "pattern": "^([0-9]{1,9}|(100|[0-9]{1,2})%)$", "examples": ["33%"]},
]


def check_upgradable(
    expectation: UpgradableExpectation, result: SimulationResult, observer: Observer = SILENT
) -> ExpectationResult:
    """Check that node pools can be upgraded after the simulation.

    Raises:
        UsageError: No node matches, or the settings are invalid.
    """
    settings = UpgradeSettings(expectation.max_surge, expectation.max_unavailable)
    result.api_state.commit_claims()  # once, not in every fork
    trials = UpgradeTrials(
        result.simulator.fork, result.spec, result.session, [expectation.nodes], observer=observer
    )
    upgrade, findings, surge = trials.run(settings), [], None
    if not upgrade.succeeds:
        blockers = drain_findings(upgrade, [node.name for node in upgrade.steps[-1].nodes])
        blockers += map(Violation, upgrade.karpenter_blockers)
        surge = trials.smallest_surge(settings, upgrade)
        fix = "" if surge is None else f"; the smallest maxSurge that works is {surge}"
        step = f"at step {len(upgrade.steps)} of {upgrade.step_count}"
        findings = [replace(b, message=f"{step}, {b.message}{fix}") for b in blockers[:_MAX_FINDINGS]]
        if (omitted_count := len(blockers) - _MAX_FINDINGS) > 0:
            findings.append(Violation(f"{plural(omitted_count, 'more blocker')} not shown"))
    title = f"{'every node pool' if expectation.nodes == ALL_NODES else expectation.nodes} can be upgraded"
    return ExpectationResult(
        ExpectationRule.UPGRADABLE,
        title,
        ("upgradable",),
        tuple(findings),
        upgrade=upgrade,
        smallest_surge=surge,
    )


def _parse(data: str | Mapping[str, Any], _: ChangeContext) -> UpgradableExpectation:
    if isinstance(data, str):
        return UpgradableExpectation(data)
    return UpgradableExpectation(data["nodes"], data.get("maxSurge"), data.get("maxUnavailable"))


UPGRADABLE: Final = ExpectationType[UpgradableExpectation](
    rule="upgradable",
    key="upgradable",
    description="Node pools can be upgraded with all pods scheduled at every step.",
    schema={
        "description": (
            "A node pool upgrade of these nodes must complete afterward, with "
            "every pod scheduled at every step."
        ),
        "anyOf": [
            {"$ref": "#/$defs/nodes"},
            {
                "type": "object",
                "required": ["nodes"],
                "additionalProperties": False,
                "properties": {
                    "nodes": {"$ref": "#/$defs/nodes"},
                    "maxSurge": {
                        "anyOf": _COUNT_OR_PERCENT,
                        "description": (
                            "Extra nodes, as a count or a percentage of the pool. Defaults to the platform's."
                        ),
                    },
                    "maxUnavailable": {
                        "anyOf": _COUNT_OR_PERCENT,
                        "description": (
                            "Nodes drained without a replacement, as a count or a percentage of "
                            "the pool. Defaults to the platform's."
                        ),
                    },
                },
            },
        ],
    },
    parse=_parse,
    check=lambda wanted, context: [check_upgradable(wanted, context.result, context.observer)],
    next_step="To see the steps and fixes, run kschedctl drain -l POOL --replace on the same cluster",
    attributes=("upgradable",),
    order=90,
)
