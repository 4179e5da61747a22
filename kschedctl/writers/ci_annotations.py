"""The locations and text of gate findings in CI formats."""

from __future__ import annotations

from typing import Final

from kschedctl.reports.gate.model import Expectation, GateFinding, Margin, ScenarioResult
from kschedctl.reports.gate.sentences import advice_rows, source_location_text
from kschedctl.reports.model import Caveat, SourcePlace
from kschedctl.sources.content import KUSTOMIZE_PREFIX
from kschedctl.writers.headings import sentence_case

_STDIN_NAME: Final = "stdin"


def finding_annotation(
    finding: GateFinding | Caveat | Margin, owner: Expectation | ScenarioResult, scenario: ScenarioResult | None = None
) -> tuple[SourcePlace, str]:
    """Return a finding's location and message.

    Annotations need a file in the repository. If that of a finding in stdin or kustomize output is not known, the
    finding is attached to its expectation or scenario.
    """
    scenario = owner if isinstance(owner, ScenarioResult) else scenario
    locate = scenario.in_repository if scenario else lambda place: place
    source_location = locate(finding.source or owner.source)
    if source_location.file == _STDIN_NAME or (source_location.file or "").startswith(KUSTOMIZE_PREFIX):
        return locate(owner.source), f"{finding.message}, at {source_location_text(source_location)}"
    template_suffix = f" ({source_location.template})" if source_location.template else ""
    return source_location, finding.message + template_suffix


def advice_text(scenario: ScenarioResult) -> str:
    """Format a scenario's fixes and already pending pods as plain lines. Empty if it has neither."""
    return "\n".join(
        f"{sentence_case(label)}: {text}" if label else f"  {text}" for label, text in advice_rows(scenario)
    )
