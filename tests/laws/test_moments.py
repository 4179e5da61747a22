"""The answer does not depend on the step at which a rollout, a scaling or a deletion is saved."""

from random import Random

import msgspec
import pytest

from kschedctl import Cluster
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.stateful_set import REVISION_LABEL, expand_stateful_set
from kschedctl.objects.apps import StatefulSet
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.state.exported_objects import as_exported
from kschedctl.whatif.simulate import SimulationSpec, start_simulator
from tests.laws.questions import ask
from tests.support import manifests as m
from tests.support import moving_clusters as moving
from tests.support import recorded_states as s
from tests.support.cases import parsed, patched
from tests.support.input_files import write_files

_STRATEGIES = [
    {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}},
    {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}},
    {"rollingUpdate": {"maxSurge": 2, "maxUnavailable": 1}},
    {"type": "Recreate"},
]
_MAX_MOMENTS = 5


class Recorder(Controller):
    """Saves the cluster whenever a controller or the scheduler has changed it."""

    def __init__(self):
        self.moments = []

    def reconcile(self, api_state):
        rolled_out = [WorkloadKey("Deployment", m.NAMESPACE, "engine")]
        objects = api_state.objects_except(api_state.uncreated_pods)
        moment = [saved(as_exported(obj, api_state, rolled_out)) for obj in objects]
        if moment not in self.moments:
            self.moments.append(moment)


def saved(obj):
    """Return an object with the times and the status that an API server would have for it."""
    data = msgspec.json.decode(msgspec.json.encode(obj))
    metadata = data["metadata"]
    metadata.setdefault("creationTimestamp", s.ago(0.5))
    if "deletionTimestamp" in metadata:
        metadata["deletionTimestamp"] = s.ago(-0.5)
    if data["kind"] == "Pod" and not data["spec"].get("nodeName"):
        data["status"] = {"phase": "Pending"}
    if data["kind"] in ("Deployment", "StatefulSet"):
        data["status"] = {"observedGeneration": 1, "kschedctlChangedAt": s.ago(1)}
    if isinstance(obj, StatefulSet):
        data["status"]["updateRevision"] = expand_stateful_set(obj, [0]).pods[0].metadata.labels[REVISION_LABEL]
    return data


def random_motion(rng, kind, motion):
    """Return the live objects of a neighbor, and what starts its motion."""
    count = rng.randint(2, 4)
    cpu = rng.choice([600, moving.SLOT])
    is_stateful = kind == "StatefulSet"
    fields = {} if is_stateful else {"strategy": rng.choice(_STRATEGIES)}
    live = moving.stateful_set("engine", moving.hosts(count)) if is_stateful else None
    live = live or moving.deployment("engine", moving.hosts(count), cpu, **fields)
    manifest = patched(live[0], status=None)
    if is_stateful:
        (template,) = parsed(manifest)
        label = {REVISION_LABEL: expand_stateful_set(template, [0]).pods[0].metadata.labels[REVISION_LABEL]}
        live[1:] = [patched(pod, metadata={"labels": label}) for pod in live[1:]]
    if motion == "deletion":
        return live, SimulationSpec(pruned=parsed(manifest))
    if motion == "scaling":
        edit = {"replicas": rng.choice([other for other in range(1, 7) if other != count])}
    else:
        edit = {"template": {"spec": moving.spec(rng.choice([600, moving.SLOT]), tag=2)}}
    return live, SimulationSpec(parsed(patched(manifest, spec=edit)))


def moments_of(cluster_objects, spec):
    write_files(start=cluster_objects)
    cluster = Cluster.load("start.json")
    simulator = start_simulator(cluster.session, cluster.options, spec)
    recorder = Recorder()
    simulator.controllers.append(recorder)
    simulator.settle()
    recorder.reconcile(simulator.api_state)
    return recorder.moments


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(12))
@pytest.mark.parametrize("motion", ["rollout", "scaling", "deletion"])
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet"])
@pytest.mark.parametrize("is_tight", [True, False], ids=["tight", "roomy"])
def test_verdict_is_that_of_the_finished_cluster(is_tight, kind, motion, seed):
    rng = Random(f"{kind} {motion} {seed}")
    spare_nodes = [] if is_tight else [s.node(f"spare-{index}") for index in range(6)]
    neighbor, spec = random_motion(rng, kind, motion)
    web = moving.deployment("web", moving.hosts(3))
    # An export without any PDB or StatefulSet may have left those kinds out.
    other_kinds = [m.pdb("none", minAvailable=1), *moving.stateful_set("idle", [])]
    *moments, finished = moments_of([*moving.NODES, *spare_nodes, *other_kinds, *web, *neighbor], spec)
    write_files(release=[moving.web(rng.randint(4, 7), tag=rng.choice([1, 2]))])
    question = rng.choice(["gate release.json", "gate release.json", "simulate -f release.json", "drain a1"])

    def verdict(objects):
        write_files(cluster=objects)
        return ask(question).verdict

    expected = verdict(finished)
    allowed = {expected, "unknown"} if is_tight else {expected}
    if expected == "unknown":  # the finished cluster itself can go either way
        allowed = {"yes", "no", "unknown"}
    assert is_tight or expected == "yes"
    for moment in rng.sample(moments, min(len(moments), _MAX_MOMENTS)):
        assert verdict(moment) in allowed
