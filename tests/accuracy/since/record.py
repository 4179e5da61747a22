"""Record faults on a real control plane whose nodes and pods are all replaced after the `healthy` snapshot."""

import argparse
import json
import random
import signal
import tempfile
from importlib import import_module
from pathlib import Path

from tests.accuracy.faults import builders as b
from tests.accuracy.faults import kinds
from tests.accuracy.faults.live_cluster import FLAGS, LiveCluster
from tests.accuracy.faults.names import key, object_path
from tests.accuracy.faults.record import find_binaries
from tests.accuracy.faults.recorder import UnusableSeedError, make_record, require_health
from tests.support.control_plane import ControlPlane


class _Replacement:
    """Replaces every node by one with another name, and makes a few harmless changes."""

    def __init__(self, plane, cluster, seed):
        self._plane = plane
        self._cluster = cluster
        self._rng = random.Random(f"replacement-{seed}")
        self._new_names = {}

    def renamed(self, value):
        text = json.dumps(value)
        for old_name, new_name in self._new_names.items():
            text = text.replace(old_name, new_name)
        return json.loads(text)

    def run(self, case):
        items = {key(item): item for item in case.objects + case.setup}.values()
        nodes = [item for item in items if item["kind"] == "Node"]
        for node, number in zip(nodes, self._rng.sample(range(250), len(nodes)), strict=True):
            self._new_names[node["metadata"]["name"]] = f"ip-10-1-{number}-7.eu-west-1.compute.internal"
            replacement = self.renamed(node)
            replacement["metadata"]["labels"]["eks.amazonaws.com/nodegroup-image"] = "ami-0b7c1"
            self._cluster.put(replacement)
        self._cluster.settle(quiet_polls=3)
        self._cluster.run_node_plugins()
        for node in nodes:
            self._plane.request("DELETE", object_path(node))
            self._plane.request("DELETE", f"/apis/storage.k8s.io/v1/csinodes/{node['metadata']['name']}", allow=(404,))
        for item in items:
            if item["kind"] == "ResourceSlice":
                self._plane.request("DELETE", object_path(item), allow=(404,))
                self._cluster.put(self.renamed(item))
        self._cluster.run_node_plugins()
        self._cluster.put(b.workload("Deployment", "status-page", "platform", 10, 32, replicas=2))
        self._cluster.put(b.storage_class("archive"))
        self._cluster.settle()
        self._cluster.run_node_plugins()
        require_health(self._cluster)
        for steps in (case.edits, case.release, case.drain, case.afterwards):
            steps[:] = self.renamed(steps)
        self.snapshot = self._cluster.snapshot()


def _record(plane, cluster, module_name, seed):
    replacement = _Replacement(plane, cluster, seed)
    record = make_record(cluster, module_name, seed, on_healthy=replacement.run)
    if not record["faults"]:
        raise UnusableSeedError("the change is no fault")
    record["snapshots"].setdefault("before", replacement.snapshot)
    return record | {"faults": replacement.renamed(record["faults"])}


def _shuffled_kinds(seed):
    """Return a module and a seed for every kind of fault, in random order."""
    choices = []
    for number, module_name in enumerate(kinds.MODULES):
        first_seed = 1000 * seed + 100 * number
        kind_count = len(import_module(f"{kinds.__name__}.{module_name}").KINDS)
        choices += [(module_name, first_seed + index) for index in range(kind_count)]
    return random.Random(seed).sample(choices, len(choices))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.since.record", description=__doc__)
    parser.add_argument("out", type=Path, metavar="OUT", help="the directory for the records")
    parser.add_argument("--count", type=int, default=40, help="default: %(default)s")
    parser.add_argument("--seed", type=int, default=1, help="default: %(default)s")
    options = parser.parse_args()
    if not ((binaries := find_binaries()) / "kube-apiserver").exists():
        parser.error(f"kube-apiserver not found in {binaries}; run .ci/e2e to install it, or set E2E_BINARIES")
    options.out.mkdir(parents=True, exist_ok=True)
    for number in (signal.SIGTERM, signal.SIGHUP):  # these must stop the servers too
        signal.signal(number, signal.default_int_handler)
    with tempfile.TemporaryDirectory() as logs, ControlPlane(binaries, Path(logs), FLAGS) as plane:
        cluster = LiveCluster(plane)
        for module_name, seed in _shuffled_kinds(options.seed):
            path = options.out / f"{seed}.json"
            if path.exists() or len(list(options.out.glob("*.json"))) >= options.count:
                continue
            try:
                path.write_text(json.dumps(_record(plane, cluster, module_name, seed), separators=(",", ":")) + "\n")
                print(f"{seed}: recorded", flush=True)
            except (UnusableSeedError, IndexError, StopIteration, OSError, RuntimeError) as error:
                print(f"{seed}: skipped: {error!r}", flush=True)


if __name__ == "__main__":
    main()
