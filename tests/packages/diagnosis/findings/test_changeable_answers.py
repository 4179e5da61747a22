"""An unknown withholds only the answer that it could reverse."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import patched
from tests.support.findings import BASE

pytestmark = pytest.mark.usefixtures("in_tmp_path")

FLEET = m.manifest("example.com/v1", "Fleet", "boats", m.NAMESPACE, spec={"size": 2})
MACHINES = m.manifest("cluster.x-k8s.io/v1beta1", "MachineDeployment", "large", m.NAMESPACE)
OWNER = {"apiVersion": "core.example.com/v1", "kind": "BoatSet", "name": "boats", "controller": True}
BOAT = patched(m.pod("boat", m.pod_spec(100, nodeName="a1")), metadata={"ownerReferences": [OWNER]})
TERM = {"labelSelector": m.selector("boat"), "topologyKey": "kubernetes.io/hostname"}
NEAR_BOAT = {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}}
SPREAD = {"topologySpreadConstraints": [TERM | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]}
GPU = {"containers": [{"name": "app", "image": "app:1", "resources": {"limits": {"example.com/gpu": "1"}}}]}


def web(cpu, fields=None):
    return m.deployment("web", 1, m.pod_spec(cpu) | (fields or {}))


def ask(command, cluster, release, *flags):
    return cli.ask(f"{command} --no-fixes", [*BASE, *cluster], release, *flags, exit_codes=cli.ANY_VERDICT)


UNCOUNTED = {
    "too large": ([], [web(9000), FLEET], 1, False),
    "fits": ([], [web(100), FLEET], 2, False),
    "quota": ([m.quota({"requests.cpu": "1"})], [web(2000), FLEET], 1, False),
    "affinity": ([], [web(100, NEAR_BOAT), FLEET], 1, True),
    "spread": ([], [web(9000, SPREAD), FLEET], 1, True),
    "a device plugin may come": ([], [web(100, GPU), FLEET], 1, True),
    "the operator may scale down": ([BOAT], [web(9000), FLEET], 1, True),
    "nodes may come": ([], [web(9000), MACHINES], 1, True),
}


@pytest.mark.parametrize("command", ["gate", "simulate", "explain"])
@pytest.mark.parametrize(("cluster", "release", "exit_code", "is_reversible"), UNCOUNTED.values(), ids=UNCOUNTED)
def test_uncounted_pods_cure_no_lack_of_resources(command, cluster, release, exit_code, is_reversible):
    result = ask(command, cluster, release)
    assert (result.exit_code, "Uncertain:" in result.stdout) == (exit_code, is_reversible)


@pytest.mark.parametrize(("cpu", "errors"), [(9000, 0), (100, 1)])
def test_junit_agrees_with_the_exit_code(cpu, errors):
    assert f'errors="{errors}"' in ask("gate", [], [web(cpu), FLEET], "-o", "junit").stdout


def knative_service(cpu):
    spec = {"template": {"spec": m.pod_spec(cpu)}}
    return m.manifest("serving.knative.dev/v1", "Service", "boat", m.NAMESPACE, spec=spec)


COUNTED_TWICE = {
    "fits": ([knative_service(100)], 0),
    "does not fit": ([knative_service(9000)], 1),
    "affinity": ([knative_service(100), web(100, NEAR_BOAT)], 2),
    "spread": ([knative_service(100), web(100, SPREAD)], 2),
    "PDB": ([knative_service(100), m.pdb("boat", minAvailable=0)], 2),
    "unrelated PDB": ([knative_service(100), web(100), m.pdb("web", maxUnavailable=1)], 0),
}


@pytest.mark.parametrize(("release", "exit_code"), COUNTED_TWICE.values(), ids=COUNTED_TWICE)
def test_pods_that_are_counted_twice_invent_no_capacity(release, exit_code):
    running = patched(BOAT, metadata={"labels": {"app": "boat", "serving.knative.dev/service": "boat"}})
    result = ask("gate", [running], release, "-o", "json")

    assert "custom-rollout" in [finding["code"] for finding in result.report["findings"]]
    assert result.exit_code == exit_code


@pytest.mark.parametrize("options", ["", "-q", "-o markdown"])
@pytest.mark.parametrize("manifest", [FLEET, m.manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "app", "shop")])
def test_unevaluated_release_is_not_said_to_fit(manifest, options):
    result = cli.ask(f"gate {options}", BASE, [manifest], exit_codes=cli.ANY_VERDICT)

    assert "Cannot tell" in result.text
    assert "The release fits" not in result.text
    assert result.exit_code == 2
