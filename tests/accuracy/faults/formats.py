"""Check that a snapshot, a kubectl export and a cluster-info dump of one real state never contradict each other.

Run `python -m tests.accuracy.faults.formats FIRST_SEED COUNT`. Each seed has two states: before and after its change.
"""

import argparse
import contextlib
import json
import re
import subprocess
import sys
import tempfile
from collections import Counter
from pathlib import Path

from tests.accuracy.faults import program
from tests.accuracy.faults.live_cluster import FLAGS, LiveCluster
from tests.accuracy.faults.record import find_binaries
from tests.accuracy.faults.recorder import UnusableSeedError, make_record
from tests.support.control_plane import ControlPlane
from tests.support.manifests import as_list

_GUIDE = Path(__file__).parents[3] / "docs" / "guides" / "snapshots.md"


def write_inputs(plane: ControlPlane, cluster: LiveCluster) -> list[str]:
    """Write the state in each format, with the export command of the manual."""
    Path("snapshot.json").write_text(json.dumps(cluster.snapshot()))
    exports = re.findall(r"^kubectl (get .* -o yaml) >", _GUIDE.read_text(), re.MULTILINE)
    kubectl = [plane.binaries / "kubectl", f"--kubeconfig={plane.kubeconfig}", "--cache-dir=cache"]
    Path("export.yaml").write_bytes(
        b"---\n".join(subprocess.check_output([*kubectl, *export.split()]) for export in exports)
    )
    # The stand-in nodes have no address, so kubectl gets an error at once for each log.
    dump = subprocess.run([*kubectl, "cluster-info", "dump", "-A"], capture_output=True, check=True)
    Path("dump.txt").write_bytes(dump.stdout)
    return ["snapshot.json", "export.yaml", "dump.txt"]


def verdict(arguments: list[str], path: str) -> str:
    # These clusters have no pod in kube-system. An export would seem partial, and so could never say yes.
    flags = ["--allow-caveat", "namespace-only", "--no-fixes", "--kubernetes-version", "1.34", "-o", "json"]
    _, output = program.run(*arguments, "-c", path, *flags)
    return json.loads(output)["verdict"] if output.startswith("{") else "error"


def check(plane: ControlPlane, cluster: LiveCluster, seed: int, counts: Counter) -> None:
    def compare(*questions):
        paths = write_inputs(plane, cluster)
        counts["states"] += 1
        for arguments in questions:
            verdicts = {path: verdict(arguments, path) for path in paths}
            counts["questions"] += 1
            counts.update(f"{verdict} in {path}" for path, verdict in verdicts.items())
            if {"yes", "no"} <= set(verdicts.values()):
                counts["contradictions"] += 1
                print(f"seed {seed}: {' '.join(arguments)}: {verdicts}", flush=True)

    def before_change(case):
        Path("release.json").write_text(json.dumps(as_list(case.release)))
        compare(["drain", *case.drain] if case.drain else ["gate", "-f", "release.json"], ["explain"])

    with contextlib.suppress(UnusableSeedError, IndexError, StopIteration):
        make_record(cluster, "basic", seed, before_change)
        compare(["explain"], ["drain", min(pod["spec"].get("nodeName") or "~" for pod in cluster.pods())])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("first_seed", type=int)
    parser.add_argument("count", type=int)
    options = parser.parse_args()
    counts = Counter()
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory):
        (logs := Path(directory, "plane")).mkdir()
        with ControlPlane(find_binaries(), logs, FLAGS) as plane:
            cluster = LiveCluster(plane)
            for seed in range(options.first_seed, options.first_seed + options.count):
                check(plane, cluster, seed, counts)
    print(", ".join(f"{count} {name}" for name, count in counts.items()))
    return int(counts["contradictions"] > 0)


if __name__ == "__main__":
    sys.exit(main())
