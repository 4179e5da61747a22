"""Build the cluster of a seed, and record its experiments."""

import random
from collections.abc import Callable

from tests.accuracy.faults import builders as b
from tests.accuracy.faults import healthy, node_plugins
from tests.accuracy.faults.names import key
from tests.accuracy.latent_faults import experiments, kinds, truth
from tests.accuracy.latent_faults.watched_cluster import UnusableClusterError, WatchedCluster
from tests.support.manifests import ZONE, manifest, workload

_RANDOM_EXPERIMENTS = {
    "faulty": {"pod-deletion": 2, "rollout": 2, "node-loss": 1, "drain": 1},
    "healthy": {},
    "tight": {"pod-deletion": 2, "rollout": 4, "node-loss": 2, "drain": 2, "zone-loss": 1},
}
_TWIN_EXPERIMENTS = 2
_REPEATS = 2
"""How many experiments on the nodes of a tight cluster run twice, to measure how much the real outcome varies."""
_LATE_KINDS = ("Deployment", "StatefulSet", "ResourceQuota")


def record_fault(cluster: WatchedCluster, module_name: str, seed: int) -> dict:
    case = kinds.new_case(seed)
    kind, steps = kinds.for_seed(module_name, seed)
    injection = steps(case)
    victim = key(next(injection))
    _build(cluster, seed, healthy.namespaces() + case.objects)
    if short := _incomplete(cluster.final_states()):
        raise UnusableClusterError(f"the healthy cluster lacks pods of {', '.join(short)}")
    twin, saved_twin = _observe(cluster)
    case.pods = cluster.pods
    next(injection, None)
    cluster.send(case.edits)
    faulty, saved = _observe(cluster)
    faulty["experiments"] = _experiment(cluster, faulty, saved, "faulty", seed, victim)
    effects = {trial.effect for trial in truth.trials(faulty) if trial.workload == victim}
    if effects <= {None, "interrupted"}:
        raise UnusableClusterError(f"{kind} had no effect")
    cluster.restore(saved_twin)
    cluster.wait_for_admission()
    twin["experiments"] = _experiment(cluster, twin, saved_twin, "healthy", seed, victim)
    if outages := truth.outages(twin):
        raise UnusableClusterError(f"the twin is not healthy: {outages[0]}")
    clusters = {"healthy": twin, "faulty": faulty}
    return {"seed": seed, "kind": kind, "victim": victim, "edits": case.edits, "clusters": clusters}


def record_tight(cluster: WatchedCluster, generator: dict[str, Callable], seed: int) -> dict:
    """Record a cluster without a fault. `generator` has `cluster` and `policies`, as in the differential tests."""
    objects = _tight_objects(generator["cluster"](seed))
    _build(cluster, seed, objects)
    _shrink_to_fit(cluster, objects)
    for item in generator["policies"](seed, objects):
        cluster.put(item)
    tight, saved = _observe(cluster)
    tight["experiments"] = _experiment(cluster, tight, saved, "tight", seed, None)
    return {"seed": seed, "kind": "tight", "victim": None, "edits": [], "clusters": {"tight": tight}}


def _tight_objects(generated):
    """Accept a list of objects, or a mapping with the `objects` and the Pod Security `levels` of namespaces."""
    objects, levels = (generated, {}) if isinstance(generated, list) else (generated["objects"], generated["levels"])
    namespaces = []
    for name in sorted({item["metadata"].get("namespace") for item in objects} - {None}):
        namespaces.append(namespace := manifest("v1", "Namespace", name))
        namespace["metadata"]["labels"] = {"pod-security.kubernetes.io/enforce": levels.get(name) or "privileged"}
    return namespaces + [_as_deployment(item) if item["kind"] == "Job" else item for item in objects]


def _as_deployment(job):
    """Keep a Job's load. Its controller doubles a delay with each lost pod, and a checkpoint cannot reset that."""
    metadata = job["metadata"]
    spec = b.pod_spec(job) | {"restartPolicy": "Always"}
    replicas = job["spec"].get("parallelism", 1)
    return workload("Deployment", metadata["name"], spec, metadata["namespace"], replicas=replicas)


def _build(cluster, seed, objects):
    cluster.start_over(seed, objects)
    for item in objects:
        if item["kind"] not in _LATE_KINDS:
            cluster.put(item)
    cluster.final_states()  # DaemonSet pods need their nodes before those fill up
    node_plugins.sync(cluster.plane)
    for item in objects:
        if item["kind"] in _LATE_KINDS:
            cluster.put(item)


def _incomplete(states):
    return [name for name, state in states.items() if not state["complete"]]


def _shrink_to_fit(cluster, objects):
    for _ in range(4):
        states = cluster.final_states()
        if not (short := _incomplete(states)):
            return
        for item in objects:
            if key(item) in short and item["kind"] != "DaemonSet":
                item["spec"]["replicas"] = len(states[key(item)]["pods"])
                cluster.put(item)
    raise UnusableClusterError("the workloads do not fit")


def _observe(cluster):
    saved = cluster.save()
    return {"snapshot": cluster.snapshot(), "workloads": cluster.states()}, saved


def _experiment(cluster, observed, saved, role, seed, victim):
    """Run the experiments of a seed, each from the saved state, which must be the current one."""

    def run(experiment):
        cluster.restore(saved)
        return experiments.run(cluster, experiment)

    rng = random.Random(f"experiments-{seed}")
    zones = {node["metadata"]["name"]: node["metadata"]["labels"].get(ZONE) for node in cluster.items("Node")}
    chosen = experiments.choose(rng, observed["workloads"], zones, victim, _RANDOM_EXPERIMENTS[role])
    if role == "healthy":
        chosen = rng.sample(chosen, min(_TWIN_EXPERIMENTS, len(chosen)))
    for experiment in chosen:
        experiment["outcome"] = run(experiment)
    if role == "tight":
        for experiment in rng.sample([experiment for experiment in chosen if "nodes" in experiment], _REPEATS):
            experiment["repeat"] = run(experiment)
    return chosen
