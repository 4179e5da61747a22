"""`helm whatif` lets Helm settle what a snapshot leaves open, agrees with the real command, and changes nothing."""

import json
import subprocess
from pathlib import Path

import pytest

from tests.e2e.cluster import Pods
from tests.support import manifests as m
from tests.support.cases import annotated
from tests.support.charts import WEB, with_pod_fields, write_chart

pytestmark = pytest.mark.needs("helm", "kschedctl")
PLUGIN = Path(__file__).parents[2] / "contrib/helm-whatif"
INDEXER = "{{ if .Values.indexer }}\n" + json.dumps(
    m.deployment("indexer", 1, m.pod_spec(1000), namespace=None), indent=1
)
ACCOUNT = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: runner}\n"


class Helm:
    def __init__(self, cluster):
        self.cluster = cluster

    def run(self, line):
        command = ["helm", *line.split(), *([] if " -n " in line else ["-n", self.cluster.namespace])]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def deploy(self, line):
        result = self.run(line)
        assert result.returncode == 0, result.stderr
        self.cluster.settle()

    @property
    def is_version_3(self):
        return self.run("version --short").stdout.startswith("v3.")

    def agrees(self, line):
        """Check that the plugin predicts whether a command succeeds, and return the ids of its findings."""
        exit_code, codes = self.whatif(line)
        result = self.run(line)
        assert exit_code == result.returncode, (codes, result.stderr)
        return codes

    def whatif(self, line):
        """Return the exit code, and the ids of the blockers and unknowns."""
        before = self._state()
        result = self.run(f"whatif {line} --no-fixes --jobs 1 -o json")
        assert self._state() == before
        assert result.stdout, result.stderr
        findings = json.loads(result.stdout)["findings"]
        return result.returncode, {finding["code"] for finding in findings if finding["weight"] != "note"}

    def _state(self):
        kinds = "secrets,serviceaccounts,configmaps,deployments"
        items = json.loads(self.cluster.kubectl("get", kinds, "-o", "json"))["items"]
        return [item["metadata"]["resourceVersion"] for item in items]


@pytest.fixture
def helm(cluster, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HELM_DATA_HOME", str(tmp_path / "helm"))
    subprocess.run(["helm", "plugin", "install", PLUGIN], check=True)
    cluster.add_nodes("a1", cpu=2000)
    return Helm(cluster)


def test_history_decides_the_action_and_the_values(helm, cluster):
    write_chart()
    assert helm.whatif("upgrade api ./web") == (1, {"helm-refuses"})
    assert helm.whatif("upgrade --install api ./web") == (0, set())
    helm.deploy("install api ./web --set cpu=1500m")
    assert helm.whatif("install api ./web")[0] == 1

    write_chart({"web": WEB.replace("app:1", "app:2")})
    assert helm.whatif(f"upgrade api ./web -c {cluster.snapshot().path}") == (2, {"helm-values-reused"})
    assert helm.whatif("upgrade api ./web --reset-values") == (0, set())
    assert helm.whatif("upgrade api ./web")[0] == 1
    helm.deploy("upgrade api ./web")
    cluster.expect(web=Pods(running=1, pending=1))


@pytest.mark.parametrize("is_stored", [True, False])
def test_stored_manifest_decides_what_is_deleted(helm, cluster, is_stored):
    write_chart({"indexer": INDEXER + "\n{{ end }}"})
    helm.deploy(f"install api ./web --set indexer={is_stored}")
    if not is_stored:
        names = {"meta.helm.sh/release-name": "api", "meta.helm.sh/release-namespace": cluster.namespace}
        copy = m.deployment("indexer", 1, m.pod_spec(1000))
        cluster.apply(copy | {"metadata": copy["metadata"] | {"annotations": names}})

    line = "upgrade api ./web --set replicas=4"
    assert helm.whatif(f"{line} -c {cluster.snapshot().path}") == (2, {"helm-history-unknown"})
    assert helm.whatif(line)[0] == (0 if is_stored else 1)
    helm.deploy(line)
    cluster.expect(**({"web": Pods(running=4)} if is_stored else {"web": Pods(2, 2), "indexer": Pods(running=1)}))


def test_lookup_that_drops_a_service_account_blocks_the_rollout(helm, cluster):
    guard = '{{ if not (lookup "v1" "ServiceAccount" .Release.Namespace "runner") }}\n'
    write_chart({"account": guard + ACCOUNT + "{{ end }}", "web": with_pod_fields("serviceAccountName: runner")})
    assert helm.whatif("install api ./web") == (0, set())
    helm.deploy("install api ./web")

    line = "upgrade api ./web --set replicas=2"
    assert helm.whatif(f"{line} -c {cluster.snapshot().path}") == (2, {"helm-lookup"})
    assert helm.whatif(line)[0] == 1
    helm.deploy(line)
    assert "runner" not in cluster.kubectl("get", "serviceaccounts")


def test_dry_run_refuses_an_object_of_another_release(helm, cluster):
    write_chart({"account": ACCOUNT})
    cluster.apply(m.manifest("v1", "ServiceAccount", "runner", m.NAMESPACE))
    assert helm.whatif("install api ./web") == (1, {"helm-refuses", "object-exists"})
    assert helm.whatif("install api ./web --take-ownership") == (0, set())
    assert helm.run("install api ./web").returncode == 1


def test_install_may_use_its_own_crds(helm):
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    names = {"kind": "ServiceMonitor", "plural": "servicemonitors"}
    spec = {"group": "monitoring.coreos.com", "names": names, "scope": "Namespaced", "versions": [version]}
    name = "servicemonitors.monitoring.coreos.com"
    crd = m.manifest("apiextensions.k8s.io/v1", "CustomResourceDefinition", name, spec=spec)
    write_chart({"crds/monitor.yaml": crd, "monitor": m.manifest("monitoring.coreos.com/v1", "ServiceMonitor", "web")})
    assert helm.whatif("install api ./web --skip-crds")[0] == 1
    assert helm.whatif("install api ./web") == (0, set())
    helm.deploy("install api ./web")
    assert helm.whatif("upgrade api ./web --set replicas=2") == (0, set())
    helm.deploy("uninstall api")
    helm.cluster.kubectl("delete", "crd", name)


@pytest.mark.parametrize(
    "template",
    [
        "{{ fail .Values.password }}",
        '{{ fail (index (lookup "v1" "Secret" .Release.Namespace "db").data "password" | b64dec) }}',
        with_pod_fields('hostname: {{ (lookup "v1" "Secret" .Release.Namespace "db").data.password | b64dec }}'),
    ],
)
def test_no_password_of_the_cluster_is_shown(helm, cluster, template):
    write_chart()
    helm.deploy("install api ./web --set password=Swordfish_1")
    cluster.kubectl("create", "secret", "generic", "db", "--from-literal=password=Swordfish_2")
    write_chart({"web": template})
    result = helm.run("whatif upgrade api ./web --no-fixes --jobs 1 -o json")
    assert result.returncode != 0
    assert json.loads(result.stdout)["verdict"] != "yes"
    assert "Swordfish" not in result.stdout + result.stderr


def test_upgrade_takes_over_what_its_last_revision_has(helm, cluster):
    write_chart()
    helm.deploy("install api ./web")
    cluster.kubectl("annotate", "deployment", "web", "meta.helm.sh/release-name-", "meta.helm.sh/release-namespace-")
    assert helm.whatif(f"upgrade api ./web --set cpu=1 -c {cluster.snapshot().path}")[0] == 2
    assert helm.agrees("upgrade api ./web --set cpu=1") == set()


@pytest.mark.parametrize(
    ("kind", "api_version"), [("ClusterRole", "rbac.authorization.k8s.io/v1"), ("ConfigMap", "v1")]
)
def test_hook_that_is_left_stops_helm_3(helm, cluster, kind, api_version):
    policy = {"helm.sh/hook": "pre-upgrade", "helm.sh/hook-delete-policy": "hook-succeeded"}
    leftover = m.manifest(api_version, kind, "migrate")
    write_chart({"hook": annotated(leftover, policy)})
    helm.deploy("install api ./web")
    assert helm.agrees("upgrade api ./web --set cpu=100m") == set()
    cluster.apply(leftover)
    assert helm.agrees("upgrade api ./web --set cpu=200m") == ({"object-exists"} if helm.is_version_3 else set())
    cluster.kubectl("delete", kind, "migrate", "--ignore-not-found")


def test_quota_counts_the_secret_of_each_revision(helm, cluster):
    write_chart()
    helm.deploy("install api ./web")
    cluster.kubectl("create", "quota", "objects", "--hard=secrets=2")
    used = ("get", "quota", "objects", "-o", "jsonpath={.status.used.secrets}")
    cluster.wait("the quota's status", lambda: cluster.kubectl(*used) == "1")
    assert helm.agrees("upgrade api ./web --set cpu=100m") == set()
    assert helm.agrees("upgrade api ./web --set cpu=200m") == {"quota-object-count"}
    # Helm then races with the quota controller.
    assert helm.whatif("upgrade api ./web --set cpu=200m --history-max 2") == (2, {"quota-object-count"})


def test_created_namespace_is_refused_without_a_server_side_apply(helm, cluster):
    namespace = f"{cluster.namespace}-own"
    write_chart({"namespace": m.manifest("v1", "Namespace", namespace)}, {"replicas": 0})
    line = f"install api ./web --create-namespace -n {namespace}"
    assert helm.agrees(line) == ({"helm-refuses"} if helm.is_version_3 else set())


def test_config_map_may_hold_one_mebibyte(helm):
    write_chart(
        {"big": ACCOUNT.replace("ServiceAccount", "ConfigMap") + 'data: {a: {{ repeat (int .Values.n) "x" }}}'}
    )
    assert helm.agrees(f"install api ./web --set n={2**20}") == set()
    assert helm.agrees(f"upgrade api ./web --set n={2**20 + 1}") == {"apply-rejected"}
