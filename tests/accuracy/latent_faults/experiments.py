"""Choose experiments, and run one on a cluster."""

import contextlib
import random
import subprocess

from tests.accuracy.faults.builders import WORKLOAD_KINDS
from tests.accuracy.faults.names import key
from tests.accuracy.latent_faults.watched_cluster import UnusableClusterError, WatchedCluster, workload_key
from tests.support.manifests import manifest
from tests.support.node_agents import pod_path


def choose(rng: random.Random, states: dict, zones: dict, victim: str | None, counts: dict[str, int]) -> list[dict]:
    """Return one experiment of each event that touches the victim, and `counts` random other ones.

    `zones` has the zone of each node.
    """
    complete = {name: state for name, state in states.items() if state["complete"] and state["pods"]}
    victim_nodes = set(states[victim]["pods"].values()) if victim in states else set()
    candidates = {
        "pod-deletion": [
            {"workload": name, "target": rng.choice(sorted(state["pods"]))} for name, state in complete.items()
        ],
        "rollout": [{"workload": name} for name in complete if "/Pod/" not in name],
        "node-loss": [{"target": node, "nodes": [node]} for node in sorted(zones)],
        "drain": [{"target": node, "nodes": [node]} for node in sorted(zones)],
        "zone-loss": [
            {"target": zone, "nodes": sorted(node for node in zones if zones[node] == zone)}
            for zone in sorted(set(zones.values()) - {None})
        ],
    }

    def touches_victim(option):
        return option["workload"] == victim if "workload" in option else victim_nodes & set(option["nodes"])

    chosen = []
    for event, options in candidates.items():
        rng.shuffle(options)
        aimed = list(filter(touches_victim, options))[:1]
        others = [option for option in options if option not in aimed][: counts.get(event, 0)]
        chosen += [{"event": event, **option} for option in aimed + others]
    return chosen


def run(cluster: WatchedCluster, experiment: dict) -> dict:
    """Return the outcome: the number of `running` pods of each workload, and the details of the event."""
    details = _ACTIONS[experiment["event"]](cluster, experiment)
    states = cluster.final_states()
    if experiment["event"] == "rollout":
        details["finished"] = states[experiment["workload"]]["complete"]
    return details | {"running": {name: len(state["pods"]) for name, state in states.items()}}


def _delete_pod(cluster, experiment):
    namespace = experiment["workload"].split("/")[0]
    name = experiment["target"]
    uid = next(pod["metadata"]["uid"] for pod in cluster.pods if key(pod) == f"{namespace}/Pod/{name}")
    _run_kubectl(cluster, "delete", "pod", name, "-n", namespace, "--wait=false")
    cluster.run_until(lambda: all(pod["metadata"]["uid"] != uid for pod in cluster.pods))
    return {}


def _restart(cluster, experiment):
    def generation():
        workloads = cluster.items(*WORKLOAD_KINDS)
        return next(item["metadata"]["generation"] for item in workloads if key(item) == experiment["workload"])

    namespace, kind, name = experiment["workload"].split("/")
    previous = generation()
    _run_kubectl(cluster, "rollout", "restart", f"{kind}/{name}", "-n", namespace)
    cluster.run_until(lambda: generation() > previous)
    return {}


def _lose_nodes(cluster, experiment):
    cluster.delete_nodes(experiment["nodes"])
    return {}


def _drain(cluster, experiment):
    """Return the workloads whose evictions are `refused` for good, or the `unmanaged` pods that stop kubectl early."""
    node = experiment["target"]

    def remaining():
        pods = [pod for pod in cluster.pods if pod["spec"].get("nodeName") == node]
        return [pod for pod in pods if "/DaemonSet/" not in workload_key(pod)]

    with _kubectl(cluster, "drain", node, "--ignore-daemonsets", "--delete-emptydir-data") as (process, log):
        cluster.run_until(lambda: process.poll() is not None or "evicting pod" in log.read_text())
        if "declare no controller" in log.read_text():
            return {"unmanaged": sorted(key(pod) for pod in remaining() if "ownerReferences" not in pod["metadata"])}

        def has_ended():
            cluster.final_states()
            if not remaining():
                return True
            cluster.settle(1, check_queues=True)  # a PDB's status may lag behind its pods
            return all(_eviction_is_refused(cluster, pod) for pod in remaining())

        cluster.run_until(has_ended)
    return {"refused": sorted({workload_key(pod) for pod in remaining()})}


def _eviction_is_refused(cluster, pod):
    """Check for the status of a PDB that allows no disruption (429), or of several PDBs for one pod (500)."""
    eviction = manifest("policy/v1", "Eviction", pod["metadata"]["name"], pod["metadata"]["namespace"])
    path = f"{pod_path(pod)}/eviction?dryRun=All"
    return cluster.plane.request("POST", path, eviction, allow=(404, 409, 429, 500)).status_code in (429, 500)


def _run_kubectl(cluster, *arguments):
    with _kubectl(cluster, *arguments) as (process, log):
        cluster.run_until(lambda: process.poll() is not None)
        if process.returncode:
            raise UnusableClusterError(f"kubectl {' '.join(arguments)}: {log.read_text()}")


@contextlib.contextmanager
def _kubectl(cluster, *arguments):
    plane = cluster.plane
    log = cluster.plane.directory / "kubectl.log"
    command = [plane.binaries / "kubectl", f"--kubeconfig={plane.kubeconfig}", *arguments]
    environment = {"HOME": str(plane.directory), "GOGC": "off"}
    with log.open("wb") as output:
        process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    try:
        yield process, log
    finally:
        process.kill()
        process.wait()


_ACTIONS = {
    "pod-deletion": _delete_pod,
    "rollout": _restart,
    "node-loss": _lose_nodes,
    "zone-loss": _lose_nodes,
    "drain": _drain,
}
