"""Releases and drains recorded on real control planes: which pods end up running and which pending.

A real cluster chooses randomly among tied nodes, and among equivalent replicas to remove, so the tests
compare pod counts per node.
"""

import json
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final

import pytest

from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.framework.versions import get_version
from kschedctl.objects.pod import Pod
from kschedctl.simulation.modes import RolloutMode
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.sources.load import load
from kschedctl.whatif.disruption.drain import drain
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support.builders import session

FOLDERS: Final = {"controllers": "1.36", "controllers-1.37": "1.37"}
OPTIONS = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM)
BY_CHANCE: Final = {
    "1.37 ds_surge": "which node gets its new daemon first, of which only some have room",
    "1.37 drain_job": "how many pods of the job had ended; it differs from run to run",
    "1.37 preempt_scale": "which of equal nodes a preemptor chooses",
}
"""Cases whose results differ because of randomness, with the reason."""

Ends = dict[str, tuple[int, int, Counter[str], list[int]]]
"""Maps each app to: scheduled pods, pending pods, pods per image/cpu, and pods per node in descending order."""


def recordings(corpus: Path) -> list[Any]:
    return [
        pytest.param(path, version, id=f"{version} {path.name}")
        for folder, version in FOLDERS.items()
        for path in sorted((corpus / folder).glob("*"))
        if path.is_dir()
    ]


def recorded_results(after: Any) -> Ends:
    return {
        app: (
            item["placed"],
            item["pending"],
            Counter(item["imgs"]),
            sorted(item["nodes"].values(), reverse=True),
        )
        for app, item in after.items()
    }


def image(pod: Pod) -> str:
    (container, *_) = pod.spec.containers
    return f"{container.image}/{container.resources.requests['cpu']}"


def simulated_results(tasks: Sequence[TrackedPod], at_end: Session) -> Ends:
    cluster = at_end.cluster
    placed = [record for record in cluster.pods.records if cluster.pods.node[record.id] >= 0]
    waiting = [task.pod for task in tasks if task.pending]
    apps = {record.pod.labels["app"] for record in placed} | {pod.metadata.labels["app"] for pod in waiting}
    result: Ends = {}
    for app in sorted(apps):
        on = [record for record in placed if record.pod.labels["app"] == app]
        off = [pod for pod in waiting if pod.metadata.labels["app"] == app]
        pods = [Pod("v1", "Pod", record.pod.metadata, record.pod.spec, record.pod.status) for record in on]
        nodes = Counter(int(cluster.pods.node[record.id]) for record in on)
        counts = sorted(nodes.values(), reverse=True)
        result[app] = (len(on), len(off), Counter(map(image, [*pods, *off])), counts)
    return result


@pytest.mark.corpus(["path", "version"], recordings)
def test_releases_and_drains_match_recordings_from_real_clusters(path, version):
    real = json.loads((path / "real.json").read_text())
    loaded = session(load([str(path / "cluster.json")]).objects, version=get_version(version))
    if "drained" in real:
        plan = drain(loaded, OPTIONS, real["drained"])
        actual = simulated_results(plan.tasks, plan.session)
    else:
        release = load([str(path / "release.json")]).objects
        result = simulate(loaded, OPTIONS, SimulationSpec(release, RolloutMode.ROLLING))
        actual = simulated_results(result.tasks, result.session)
    assert (actual == recorded_results(real["after"])) == (f"{version} {path.name}" not in BY_CHANCE)
