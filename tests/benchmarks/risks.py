"""Time `check` on a cluster with priorities, required anti-affinity, zonal volumes, PDBs and real risks.

python -m tests.benchmarks.risks --nodes 300 --baseline OLD/bin/kschedctl
"""

import argparse
import json
import random
import tempfile
from pathlib import Path

from tests.benchmarks import processes
from tests.support import manifests as m
from tests.support.check_clusters import running

ZONES = "abc"
NODE_CPU = 8000
PRIORITIES = {"batch": 0, "standard": 1000, "critical": 100000}


def cluster(node_count):
    """Fill the nodes to 60%, so that the loss of a zone is tight."""
    rng = random.Random(1)
    zones = {f"node-{index}": ZONES[index % len(ZONES)] for index in range(node_count)}
    used = dict.fromkeys(zones, 0)
    objects = [m.node(name, zone, NODE_CPU) for name, zone in zones.items()]
    objects += [m.storage_class(), *(m.priority_class(*entry) for entry in PRIORITIES.items())]
    objects += running(m.workload("DaemonSet", "agent", m.pod_spec(50, **_priority("critical"))), *zones)
    for index in range(100 * node_count):
        if sum(used.values()) > 0.6 * NODE_CPU * node_count:
            break
        name = f"app-{index}"
        cpu = rng.choice((100, 200, 250, 500, 1000))
        replicas = min(rng.choice((1, 2, 2, 3, 3, 5, 12)), node_count - 2)
        hosts = sorted(rng.sample(list(zones), min(4 * replicas, node_count)), key=used.get)[:replicas]
        fields = _priority(rng.choice(list(PRIORITIES))) | (m.one_per_node(name) if index % 3 == 0 else {})
        if index == 1:
            fields["nodeSelector"] = {"tier": "retired"}
        spec = m.pod_spec(cpu, **fields)
        is_stateful = index % 10 == 0
        workload = (
            m.stateful_set(name, replicas, spec, zonal=True) if is_stateful else m.deployment(name, replicas, spec)
        )
        objects += running(workload, *hosts, zones=zones)
        if index % 2 == 0:
            objects.append(m.pdb(name, maxUnavailable=0 if index == 2 else 1))
        for host in hosts:
            used[host] += cpu
    return m.as_list(objects)


def _priority(name):
    return {"priorityClassName": name, "priority": PRIORITIES[name]}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=300)
    parser.add_argument("--baseline", metavar="PROGRAM", help="another build of kschedctl")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "cluster.json")
        path.write_text(json.dumps(cluster(options.nodes)))
        command = ("check", "-c", str(path))
        runs = {f"--jobs {jobs}": processes.kschedctl(*command, "--jobs", jobs) for jobs in "12"}
        if options.baseline:
            runs["baseline"] = processes.execute(options.baseline, *command)
    for name, run in runs.items():
        ratio = run.processor / runs["--jobs 1"].processor
        print(f"{name}: {run.processor:.1f} s CPU ({ratio:.2f}x), {run.seconds:.1f} s wall, {run.megabytes:.0f} MB")
        print(f"  {run.output.splitlines()[0]}")


if __name__ == "__main__":
    main()
