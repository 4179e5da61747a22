"""Time `snapshot take` on a real control plane with many Events, with and without permission to list them.

python -m tests.benchmarks.snapshot_events ~/.cache/kschedctl/e2e/kubernetes-1.34.3/bin
"""

import argparse
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from kschedctl.sources.snapshots.missing_kinds import cluster_role
from tests.support import manifests as m
from tests.support.control_plane import ControlPlane

REASONS = ("Scheduled", "Pulling", "Pulled", "Created", "Started", "Killing", "SuccessfulCreate", "Unhealthy")
REASONS += ("BackOff", "FailedScheduling")
"""Equally frequent. The field selector passes the last two."""
RBAC = "/apis/rbac.authorization.k8s.io/v1"


def populate(plane, pod_count):
    plane.wait("the ServiceAccount", lambda: plane.items("/api/v1/namespaces/default/serviceaccounts"))
    for index in range(pod_count // 30 + 1):
        plane.request("POST", "/api/v1/nodes", m.node(f"n{index}"))
    for index in range(pod_count):
        spec = m.pod_spec(100, nodeName=f"n{index // 30}")
        spec["containers"][0]["env"] = [{"name": f"SETTING_{i}", "value": "x" * 40} for i in range(15)]
        plane.request("POST", "/api/v1/namespaces/default/pods", m.pod(f"p{index}", spec, "default"))
    for user in ("with", "without"):
        role = cluster_role() | {"metadata": {"name": user}}
        for rule in role["rules"] if user == "without" else ():
            rule["resources"] = [resource for resource in rule["resources"] if resource != "events"]
        plane.request("POST", f"{RBAC}/clusterroles", role)
        subjects = [{"kind": "User", "name": user}]
        reference = {"kind": "ClusterRole", "name": user}
        binding = {"metadata": {"name": user}, "subjects": subjects, "roleRef": reference}
        plane.request("POST", f"{RBAC}/clusterrolebindings", binding)


def add_events(plane, indexes):
    for index in indexes:
        event = {
            "metadata": {"name": f"e{index}"},
            "involvedObject": {"kind": "Pod", "namespace": "default", "name": f"p{index // len(REASONS)}"},
            "reason": REASONS[index % len(REASONS)],
            "message": "x" * 150,
            "source": {"component": "kubelet"},
        }
        plane.request("POST", "/api/v1/namespaces/default/events", event)


def measure(plane, runs):
    seconds = {"with": [], "without": []}
    for _ in range(runs):
        for user, samples in seconds.items():
            command = [sys.executable, "-m", "kschedctl", "snapshot", "take", "--as", user]
            command += ["--kubeconfig", str(plane.kubeconfig), "-o", str(plane.directory / f"{user}.json")]
            start = time.perf_counter()
            subprocess.run(command, check=True, capture_output=True)
            samples.append(time.perf_counter() - start)
    return {user: statistics.median(samples) for user, samples in seconds.items()}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", type=Path)
    parser.add_argument("--pods", type=int, default=2000)
    parser.add_argument("--events", type=int, nargs="+", default=[5000, 20000])
    parser.add_argument("--runs", type=int, default=7)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory, ControlPlane(options.binaries, Path(directory)) as plane:
        populate(plane, options.pods)
        for previous, count in zip([0, *options.events], options.events, strict=False):
            add_events(plane, range(previous, count))
            seconds = measure(plane, options.runs)
            increase = seconds["with"] / seconds["without"] - 1
            print(f"{count} Events: {seconds['without']:.2f} s without, {seconds['with']:.2f} s with, {increase:+.0%}")


if __name__ == "__main__":
    main()
