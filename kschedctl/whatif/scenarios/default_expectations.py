"""The expectations that hold for every release or change, unless its scenario states or turns off its own."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.whatif.scenarios.scenario import Scenario
from kschedctl.whatif.scenarios.values import ALL, MANIFEST_PODS

_REPLACE_SCHEDULABLE: Final = frozenset({"schedulable", "maxPending", "maxNewNodes", "nodesNeeded", "cost"})
"""The keys that say by themselves which pods must get a node."""


def with_default_expectations(
    scenario: Scenario, *, has_manifests: bool, has_changes: bool, ignore_pending: bool
) -> Scenario:
    """Add `schedulable`, `noPreemption` and `noUnread`. None of them blames what other workloads already lack.

    `ignore_pending` is the caller's option, which holds for every expectation.
    """
    if not (has_manifests or has_changes):
        return scenario
    stated = scenario.document.data.get("expectations", {})
    expectations = scenario.expectations
    if "noUnread" not in stated:
        expectations = replace(expectations, no_unread=True)
    if "noPreemption" not in stated:
        expectations = replace(expectations, no_preemption=True, tolerates_other_preemptors=True)
    if stated.get("noPreemption") is not False and stated.get("schedulable") is not False:
        expectations = replace(expectations, keeps_running_pods=True)
    if stated.get("schedulable") is True or _REPLACE_SCHEDULABLE.isdisjoint(stated):
        # Changes such as drains also concern pods outside the release.
        expectations = replace(expectations, schedulable=ALL if has_changes else MANIFEST_PODS)
        if has_changes and not ignore_pending and "ignorePending" not in scenario.document.data:
            scenario = replace(scenario, is_about_change=True)
            expectations = replace(expectations, grows_pending_workloads=True)  # a default must not loosen `growth`
    return replace(scenario, expectations=expectations)
