"""Compare gates with real upgrades by Helm 4 and by `kubectl apply --server-side`."""

import json
import os
import shutil
import subprocess
from collections import Counter
from pathlib import Path

import pytest

from kschedctl.control_plane.apiserver.server_side_apply import LIST_KEYS
from tests.e2e.generated_releases import generate
from tests.support import manifests as m

HELM = shutil.which("helm")
FIRST_SEED = int(os.environ.get("E2E_FIRST_SEED", "0"))


def deploy(cluster, release, objects):
    """Install or upgrade a revision with the release's tool, and return the finished process."""
    file = cluster.write(*objects)
    command = [cluster.plane.binaries / "kubectl", "apply", "--server-side", "-f", file]
    if release.tool != "kubectl":
        chart = cluster.directory / release.name
        (chart / "templates").mkdir(parents=True, exist_ok=True)
        (chart / "Chart.yaml").write_text("{apiVersion: v2, name: app, version: 1.0.0}")
        for index, obj in enumerate(json.loads(Path(file).read_text())["items"]):
            (chart / "templates" / f"{index}.yaml").write_text(json.dumps(obj, indent=1))
        command = [HELM, "upgrade", "--install", release.name, chart]
        if release.tool == "client-side helm" and objects is release.base:  # upgrades inherit it, as from Helm 3
            command.append("--server-side=false")
    environment = {"HOME": str(cluster.plane.directory), "KUBECONFIG": str(cluster.plane.kubeconfig), "GOGC": "off"}
    return subprocess.run(
        [*command, "-n", cluster.namespace], env=environment, capture_output=True, text=True, check=False
    )


@pytest.mark.timeout(1800)
def test_gate_agrees_on_100_generated_releases(cluster):
    if not HELM or not subprocess.check_output([HELM, "version", "--short"]).startswith(b"v4."):
        pytest.skip("needs Helm 4")
    releases = [generate(FIRST_SEED + number) for number in range(100)]
    cluster.add_nodes("a1", "a2", "b1")
    for release in releases:
        install = deploy(cluster, release, release.base)
        assert install.returncode == 0, install.stderr
        for command in release.commands:
            kubectl = [cluster.plane.binaries / "kubectl", "-n", cluster.namespace, "--cache-dir", cluster.directory]
            subprocess.run([*kubectl, *command], check=True, capture_output=True)
    snapshot = cluster.snapshot()

    outcomes = Counter()
    differences = []
    for number, release in enumerate(releases):
        base = ["--base", cluster.write(*release.base)] if number % 4 < 2 else []
        report = snapshot.predict("gate", "-f", cluster.write(*release.head), *base, "--no-fixes").report
        upgrade = deploy(cluster, release, release.head)
        is_applied = upgrade.returncode == 0
        outcomes[release.tool, "applied" if is_applied else "rejected", report["verdict"]] += 1
        # A snapshot lacks the variables that decide whether a client-side patch fails.
        rejection = "unknown" if release.tool == "client-side helm" else "no"
        if report["verdict"] != ("yes" if is_applied else rejection) or is_applied != release.is_healthy:
            differences.append(f"{release.name} {release.tool} {release.edits}: {report['verdict']} {upgrade.stderr}")
    print(*sorted(outcomes.items()), sep="\n")

    assert not differences, "\n".join(differences)


def test_list_keys_are_those_of_the_api_server(control_plane):
    definitions = control_plane.request("GET", "/openapi/v2").json()["definitions"]
    for type_name, keys in LIST_KEYS.items():
        [name] = [name for name in definitions if name.endswith(f".v1.{type_name.rpartition('/')[2]}")]
        fields = definitions[name]["properties"]
        real = {field: tuple(schema.get("x-kubernetes-list-map-keys", ())) for field, schema in fields.items()}
        real.pop("ephemeralContainers", None)  # no manifest may set them

        assert keys == {field: names for field, names in real.items() if names}


VALUE = {"name": "LEVEL", "value": "debug"}
NODE_NAME = {"name": "LEVEL", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}
CPU_LIMIT = {"name": "LEVEL", "valueFrom": {"resourceFieldRef": {"resource": "limits.cpu"}}}
VARIABLE_HISTORIES = [
    (applied, edited, new)
    for applied in ([], [VALUE], [NODE_NAME])
    for edited in (None, VALUE | {"value": "info"}, NODE_NAME)
    for new in (VALUE, NODE_NAME, CPU_LIMIT)
]
"""What was applied, what someone then wrote with a patch, and what is applied next."""


@pytest.mark.parametrize("flags", [[], ["--server-side", "--force-conflicts"]], ids=["client-side", "server-side"])
def test_gate_agrees_on_the_sources_of_variables(cluster, flags):
    def kubectl(*arguments):
        command = [cluster.plane.binaries / "kubectl", "-n", cluster.namespace, "--cache-dir", cluster.directory]
        return subprocess.run([*command, *arguments], capture_output=True, check=False).returncode == 0

    def manifest(number, variables):
        spec = m.pod_spec(10)
        spec["containers"][0]["env"] = variables
        return cluster.write(m.deployment(f"app{number}", 0, spec))

    cluster.add_nodes("a1")
    for number, (applied, edited, _) in enumerate(VARIABLE_HISTORIES):
        assert kubectl("apply", *flags, "-f", manifest(number, applied))
        if edited:
            patch = [{"op": "add", "path": "/spec/template/spec/containers/0/env", "value": [edited]}]
            assert kubectl("patch", f"deployment/app{number}", "--type=json", "-p", json.dumps(patch))
    files = [manifest(number, [new]) for number, (_, _, new) in enumerate(VARIABLE_HISTORIES)]
    report = cluster.snapshot().predict("gate", *(f"--filename={file}" for file in files), "--no-fixes").report

    rejections = [finding for finding in report["findings"] if finding["code"] == "apply-rejected"]
    predicted = {obj["name"] for finding in rejections for obj in finding["objects"]}
    real = {f"app{number}" for number, file in enumerate(files) if not kubectl("apply", *flags, "-f", file)}
    assert predicted == real
    assert 0 < len(real) < len(files)
