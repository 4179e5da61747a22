"""Pods that controllers recreate during a run."""

import json
import re
from collections import Counter

import pytest

from kschedctl.control_plane.scheduler.cycle.options import Sampling, TieBreak
from kschedctl.objects.pod import Pod
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ShutdownMode
from kschedctl.sources.load import load
from kschedctl.whatif.simulate import SimulationSpec, simulate
from tests.support.builders import node, pod, session


def owned(name, kind, **parts):
    made = pod(name, priority=0, **parts)
    owner = {"apiVersion": "apps/v1", "kind": kind, "name": "owner", "uid": "u", "controller": True}
    made["metadata"]["ownerReferences"] = [owner]
    return made


def ended(objects, victims=("victim",)):
    """The names and nodes of all pods after some are evicted, one after the other."""
    simulator = Simulator.attach(session(objects))
    for name in victims:
        simulator.api_state.evict_pod(simulator.api_state.find(Pod, name, "default"), ShutdownMode.GRACEFUL)
        simulator.settle()
    return {made.name: made.spec.node_name for made in simulator.api_state.pods}


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        pytest.param("ReplicaSet", "victim-1", id="at once, by another name"),
        pytest.param("StatefulSet", "victim", id="once it is gone, by its name"),
    ],
)
def test_replica_set_pod_gets_a_new_name_and_stateful_set_pod_keeps_it(kind, name):
    objects = [node("a", cpu="2"), owned("victim", kind, on="a", cpu="1")]
    assert ended(objects) == {name: "a"}


def test_evicted_daemon_set_pod_is_recreated_on_its_node():
    objects = [node("a", cpu="2"), node("b", cpu="9"), owned("victim", "DaemonSet", on="a", cpu="1")]
    assert ended(objects) == {"victim": "a"}


def test_bare_pod_is_not_recreated():
    assert ended([node("a"), pod("victim", on="a")]) == {}


def test_replacement_name_suffix_increments():
    objects = [node("a"), owned("victim", "ReplicaSet", on="a")]
    assert ended(objects, ["victim", "victim-1"]) == {"victim-2": "a"}


def recorded_preemptions(corpus):
    folders = [corpus / "controllers" / name for name in ("preempt_pair", "preempt_scale")]
    return [pytest.param(folder, id=folder.name) for folder in folders if folder.is_dir()]


@pytest.mark.corpus(["folder"], recorded_preemptions)
def test_preemption_results_match_recordings_from_a_real_cluster(folder, tmp_path):
    """Each node loses one victim, not the first node both, because deletions outlasted the next cycles."""
    slow = tmp_path / "cluster.json"
    text = (folder / "cluster.json").read_text()
    slow.write_text(re.sub('"terminationGracePeriodSeconds": *0', '"terminationGracePeriodSeconds": 1', text))
    loaded = session(
        load([str(slow)]).objects, tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM, score_single=False
    )
    api_state = simulate(
        loaded, loaded.scheduler.options, SimulationSpec(load([str(folder / "release.json")]).objects)
    ).api_state
    real = json.loads((folder / "real.json").read_text())["after"]
    for app, expected in real.items():
        pods = [made for made in api_state.pods if made.metadata.labels["app"] == app]
        placed = Counter(made.spec.node_name for made in pods if made.spec.node_name)
        assert sorted(placed.values()) == sorted(expected["nodes"].values())  # ties are broken at random
        assert sum(not made.spec.node_name for made in pods) == expected["pending"]
