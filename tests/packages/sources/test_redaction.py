"""Redaction changes names but not scheduling decisions."""

import json
import re
from collections.abc import Mapping
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from kschedctl.conformance.replay import replay
from kschedctl.conformance.scenario import GoldenCase, GoldenScenario
from kschedctl.objects.pod import Pod
from kschedctl.sources.redaction import redact_names
from kschedctl.sources.snapshots.snapshot import Header, Snapshot
from kschedctl.sources.stored_forms.reduction import reduce_object
from tests.support.conformance import CATEGORIES, some_cases

NO_NAMES = re.compile(r'"(?:apiVersion|uid)":"[^"]*"')
"""Fields that hold no names, but whose values can coincide with a name, such as `v1`."""


def redacted_scenario(scenario: GoldenScenario) -> tuple[GoldenScenario, Mapping[str, str]]:
    """Reduce a scenario's cluster and pods to what a snapshot holds, and redact their names."""
    kept = map(reduce_object, (*scenario.objects, *scenario.pods))
    redacted = redact_names(Snapshot(Header(), list(kept)))
    objects = redacted.snapshot.objects
    count = len(objects) - len(scenario.pods)
    pods = tuple(obj for obj in objects[count:] if isinstance(obj, Pod))
    replaced = {name: token for token, name in redacted.originals.items() if token.startswith("text")}
    config = None if scenario.config is None else with_schedulers(scenario.config, replaced)
    return replace(scenario, objects=tuple(objects[:count]), pods=pods, config=config), redacted.originals


def with_schedulers(config: Mapping[str, Any], replaced: Mapping[str, str]) -> Mapping[str, Any]:
    """Apply the redacted scheduler names to the configuration, which is not part of a snapshot."""
    profiles = [
        profile | {"schedulerName": replaced.get(name, name)}
        for profile in config.get("profiles") or ()
        for name in [profile.get("schedulerName", "default-scheduler")]
    ]
    return {**config, "profiles": profiles} if profiles else config


def with_originals(results: Any, originals: Mapping[str, str]) -> Any:
    if not originals:
        return results
    longest_first = sorted(originals, key=len, reverse=True)
    tokens = re.compile(rf"(?<![A-Za-z0-9])(?:{'|'.join(map(re.escape, longest_first))})(?![A-Za-z0-9])")
    return json.loads(tokens.sub(lambda match: originals[match[0]], json.dumps(results)))


def is_about_names(case: GoldenCase) -> bool:
    """Check whether a case depends on something outside the cluster."""
    return bool(case.scenario.extender_replies or case.scenario.timeline) or any(
        word in str(case.scenario.config) for word in ("addedAffinity", "labelSelector")
    )


def names_come_from_outside(category: str) -> bool:
    """Check whether a timeline or extender responses refer to cluster objects by name."""
    scenario = next(some_cases(category, 1)).scenario
    return scenario is None or scenario.timeline is not None or bool(scenario.extender_replies)


WITHIN = [category for category in CATEGORIES if not names_come_from_outside(category)]


@pytest.mark.campaign
@pytest.mark.parametrize("category", WITHIN)
def test_redaction_does_not_change_scheduling_decisions(category, sample_size):
    compared = 0
    for case in some_cases(category, sample_size(40, at_least=14)):
        if is_about_names(case):
            continue
        other, originals = redacted_scenario(case.scenario)
        assert with_originals(replay(other), originals) == json.loads(json.dumps(replay(case.scenario))), (
            case.scenario.name
        )
        compared += 1
    assert compared >= (1 if category == "bigseq" else 5)  # bigseq has only a few large cases


@pytest.mark.parametrize("category", CATEGORIES)
def test_no_node_pod_or_pv_name_survives_redaction(category):
    for case in some_cases(category, 10):
        other, originals = redacted_scenario(case.scenario)
        text = " ".join(msgspec.json.encode(obj).decode() for obj in (*other.objects, *other.pods))
        text = NO_NAMES.sub("", text)
        for obj in (*case.scenario.objects, *case.scenario.pods):
            if obj.kind in ("Node", "Pod", "PersistentVolume"):
                assert f'"{obj.name}"' not in text, case.scenario.name
        assert originals
