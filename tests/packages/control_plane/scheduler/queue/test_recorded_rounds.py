"""Replays rounds recorded on a real control plane and compares final placements, victims and messages."""

import gzip
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import pytest

from kschedctl.control_plane.scheduler.cycle.options import Sampling, TieBreak
from kschedctl.control_plane.scheduler.framework.versions import get_version
from kschedctl.control_plane.scheduler.queue.event_log import EventType
from kschedctl.control_plane.scheduler.queue.event_loop import SchedulerRun
from kschedctl.sources.load import load
from tests.support.builders import session

FILES: Final = {"rounds": "1.36", "rounds-1.35": "1.35", "rounds-1.37": "1.37"}

SLOW: Final = {
    "1.35 crowd-3",
    "1.36 crowd-2",
    "1.36 crowd-43",
    "1.37 crowd-3",
    "1.37 crowd-40",
    "1.37 gang-crowd-3",
    "1.37 tight-5",
}
"""Rounds in which victims terminated only after all other decisions, rather than immediately."""
DIFFERENT_PLACEMENTS: Final = {
    "1.35 crowd-1": "some victims were gone at once, others later",
    "1.36 crowd-6": "the same",
    "1.36 mixed-24-rtcr": "the same",
    "1.36 tight-52": "the same",
    "1.37 gang-victimall-1": "one of several equal candidates for preemption is drawn",
    "1.37 topo-preempt-1": "one of several equal placements is drawn",
    "1.37 topo-zone-1": "the same",
    "1.36 deploys-13-nospreadpack": "decided as without OpportunisticBatching, nobody knows why",
}
DIFFERENT_MESSAGES: Final = {"1.37 crowd-5", "1.37 tight-51"}
"""Rounds whose messages differ from the recording, although every pod ends up in the same place."""
GRACE: Final = '"terminationGracePeriodSeconds": '


def rounds(corpus: Path) -> Iterator[Any]:
    for name, version in FILES.items():
        path = corpus / "live" / f"{name}.jsonl.gz"
        if path.is_file():
            with gzip.open(path, "rt") as lines:
                for data in map(json.loads, lines):
                    yield pytest.param(version, data, id=f"{version} {data['name']}")


def replayed(version: str, data: Any, tmp_path: Path) -> SchedulerRun:
    path = tmp_path / "cluster.json"
    text = json.dumps(data["cluster"])
    slow = f"{version} {data['name']}" in SLOW
    path.write_text(text.replace(f"{GRACE}0", f"{GRACE}1") if slow else text)
    result = session(
        load([str(path)]).objects,
        config=data["config"],
        version=get_version(version),
        gates=data.get("featureGates"),
        tie_break=TieBreak.UPSTREAM,
        sampling=Sampling.UPSTREAM,
        score_single=False,
    )
    run = SchedulerRun(result.cluster, result.scheduler)
    run.run()
    return run


def first_failures(run: SchedulerRun) -> dict[str, str]:
    failures: dict[str, str] = {}
    for event in run.event_log.events:
        if event.event_type is EventType.FAILED:
            failures.setdefault(event.pod, event.message)
    return failures


@pytest.mark.corpus(["version", "data"], rounds)
def test_replay_matches_placements_recorded_on_a_real_cluster(version, data, tmp_path):
    run = replayed(version, data, tmp_path)
    real = data["real"]
    name = f"{version} {data['name']}"
    at_end = {key: pod.node_name or None for key, pod in run.api.pods.items()}
    assert (at_end == {key: pod["node"] for key, pod in real["pods"].items()}) == (name not in DIFFERENT_PLACEMENTS)
    recorded = {
        key: next((text for kind, text in events if kind == "FailedScheduling"), None)
        for key, events in real["events"].items()
    }
    simulated = first_failures(run)
    differs = any(
        recorded[key] != simulated.get(key) for key in recorded.keys() & real["pods"].keys() if recorded[key]
    )
    assert name in DIFFERENT_PLACEMENTS or differs == (name in DIFFERENT_MESSAGES)
