"""A gate applies a chart as Helm would. Each way to pass falsely has a healthy twin."""

import json
import subprocess
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import annotated, job
from tests.support.charts import WEB, deployed, gate, owned, snapshot, verdict, with_pod_fields, write_chart
from tests.support.input_files import write_files
from tests.support.own_formats import catalogue, scenario

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), pytest.mark.needs("helm")]

PASS = (0, [])
FAIL = (1, [])
HISTORY = (2, ["helm-history-unknown"])
LOOKUP = (2, ["helm-lookup"])
KEEP = {"helm.sh/resource-policy": "keep"}
ONE = ("--set", "replicas=1")


def core(kind, name):
    return m.manifest("v1", kind, name, m.NAMESPACE)


def large_hook(event):
    return {"hook": annotated(job(pod=m.pod_spec(9000)), {"helm.sh/hook": event})}


def with_cpu(expression):
    return {"web": WEB.replace(".Values.cpu", expression)}


@pytest.mark.parametrize(("replicas", "expected"), [(4, PASS), (5, FAIL)])
def test_chart_is_read_from_any_form_and_left_as_it_is(replicas, expected):
    write_chart()
    before = sorted(Path("web").rglob("*"))
    subprocess.run(["helm", "package", "web"], check=True, capture_output=True)
    write_files(values={"replicas": replicas}, scenario=scenario({"schedulable": "all"}, manifests=["web"]))
    for chart in ("web", "web-1.0.0.tgz", "--chart=web", "--filename=web", "scenario.json"):
        assert verdict(gate((), "--values", "values.json", "--no-fixes", chart=chart)) == expected
    assert sorted(Path("web").rglob("*")) == before


def test_chart_may_be_the_base_revision():
    write_chart({"old": m.deployment("old", 1, m.pod_spec(1500))}, directory="base")
    write_chart()
    cluster = [*deployed(), *deployed("old", 1500)]
    assert verdict(gate(cluster, "--set", "replicas=3", "--base", "base")) == PASS


@pytest.mark.parametrize(
    ("chart", "words"),
    [
        ({"dependencies": [{"name": "db", "version": "1.0.0"}]}, "helm dependency build web"),
        ({"templates": {"bad": '{{ required "set the host" .Values.host }}'}}, "bad.yaml:1:3): set the host"),
        ({"kubeVersion": "<1.30.0"}, "incompatible with Kubernetes v1.34.3"),
    ],
)
def test_chart_that_cannot_be_rendered_has_no_answer(chart, words):
    write_chart(**chart)
    result = gate()
    assert result.exit_code == 2
    assert words in result.report["scenarios"][0]["error"]


def test_missing_helm_is_named(monkeypatch):
    write_chart()
    monkeypatch.setenv("PATH", "")
    assert "requires helm on PATH" in gate().report["scenarios"][0]["error"]


def test_values_need_a_chart():
    write_files(release=[m.deployment("web", 1, m.pod_spec(500))])
    assert gate((), *ONE, chart="release.json").exit_code == 2


def test_release_must_be_named_if_the_chart_is_installed_under_another_name():
    write_chart()
    cluster = deployed()
    cluster[0]["metadata"]["labels"]["helm.sh/chart"] = "web-0.9.0"
    write_files(cluster=snapshot(cluster))
    result = cli.run("gate", "web", "-n", "shop", "-c", "cluster.json", exit_codes=[2])
    assert "--release api" in result.text


@pytest.mark.parametrize(
    ("cluster", "on_install", "on_upgrade"),
    [
        ([], FAIL, PASS),
        (deployed(), PASS, FAIL),
        (deployed("other", namespace="staging"), FAIL, PASS),
        (deployed(**KEEP), HISTORY, HISTORY),
        ([owned(core("ConfigMap", "settings"))], HISTORY, HISTORY),
    ],
)
def test_traces_decide_which_hooks_run(cluster, on_install, on_upgrade):
    for event, expected in (("pre-install", on_install), ("pre-upgrade", on_upgrade)):
        write_chart(large_hook(event))
        assert verdict(gate(cluster, *ONE, "--no-fixes")) == expected


def test_hook_of_a_failed_install_is_a_trace():
    check = annotated(core("ConfigMap", "check"), {"helm.sh/hook": "pre-install"})
    write_chart(large_hook("pre-upgrade") | {"check": check})
    assert verdict(gate([check], *ONE)) == HISTORY


@pytest.mark.parametrize(
    ("leftover", "replicas", "expected"),
    [({}, 2, PASS), ({}, 4, HISTORY), ({}, 5, FAIL), (KEEP, 4, FAIL), ({"release": "other"}, 4, FAIL)],
)
def test_pass_must_not_need_the_room_of_what_helm_may_keep(leftover, replicas, expected):
    write_chart({"web": WEB.replace("maxUnavailable: 0", "maxUnavailable: 1")})
    cluster = [*deployed(), *deployed("indexer", 1000, **leftover)]
    code, doubts = verdict(gate(cluster, "--set", f"replicas={replicas}", "--no-fixes"))
    assert (code, [doubt for doubt in doubts if doubt.startswith("helm")]) == expected


@pytest.mark.parametrize(("ownership", "expected"), [({}, HISTORY), (KEEP, PASS), ({"release": "other"}, PASS)])
@pytest.mark.parametrize(
    ("needed", "field"),
    [(core("ServiceAccount", "runner"), "serviceAccountName"), (m.priority_class("runner", 5), "priorityClassName")],
)
def test_pass_must_not_need_what_helm_may_delete(needed, field, ownership, expected):
    write_chart({"web": with_pod_fields(f"{field}: runner")})
    cluster = [*deployed(), core("ServiceAccount", "default"), owned(needed, **ownership)]
    assert verdict(gate(cluster, *ONE)) == expected


READS_SECRET = WEB + "        env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: password, key: value}}}]\n"
IS_NEW = 'not (lookup "v1" "Secret" .Release.Namespace "password")'


def secret_if(condition, annotations=None):
    secret = annotated(core("Secret", "password"), annotations or {}) | {"stringData": {"value": "x"}}
    return {"secret": f"{{{{ if {condition} }}}}\n{json.dumps(secret, indent=1)}\n{{{{ end }}}}"}


@pytest.mark.parametrize(
    ("condition", "doubt"),
    [(".Release.IsInstall", HISTORY), ("eq .Release.Revision 1", HISTORY), (IS_NEW, LOOKUP)],
)
def test_upgrade_may_delete_a_secret_that_only_the_install_renders(condition, doubt):
    def outcome(web, annotations=None, cluster=None):
        write_chart({"web": web} | secret_if(condition, annotations))
        return verdict(gate(deployed() if cluster is None else cluster, *ONE, "--no-fixes"))

    assert outcome(READS_SECRET) == doubt
    assert outcome(READS_SECRET, cluster=[]) == PASS
    assert outcome(READS_SECRET, KEEP) == PASS
    assert outcome(READS_SECRET, {"helm.sh/hook": "pre-install"}) == PASS
    assert outcome(WEB) == PASS


@pytest.mark.parametrize(
    ("in_base", "expected"), [(secret_if("true"), FAIL), (secret_if("true", KEEP), PASS), ({}, PASS)]
)
def test_upgrade_deletes_the_secret_of_its_base(in_base, expected):
    write_chart({"web": READS_SECRET} | in_base, directory="base")
    write_chart({"web": READS_SECRET})
    assert verdict(gate(deployed(), *ONE, "--base", "base", "--no-fixes")) == expected


@pytest.mark.parametrize("obj", [core("ConfigMap", "shared"), m.priority_class("shared", 5)])
@pytest.mark.parametrize(
    ("ownership", "expected"),
    [({}, PASS), ({"release": "other"}, (2, ["object-exists"])), ({"namespace": "staging"}, (2, ["object-exists"]))],
)
def test_object_of_another_release_is_not_adopted(obj, ownership, expected):
    write_chart({"shared": obj | {"metadata": {"name": "shared"}}})
    assert verdict(gate([*deployed(), owned(obj, **ownership)], *ONE)) == expected


def test_object_that_becomes_a_hook_may_be_deleted():
    account = core("ServiceAccount", "runner")
    write_chart({"account": annotated(account, {"helm.sh/hook": "pre-upgrade"})})
    assert verdict(gate([*deployed(), owned(account)], *ONE)) == HISTORY


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ((), (2, ["helm-values-reused"])),
        (("--values", "empty"), (2, ["helm-values-reused"])),
        (("--reset-values",), PASS),
    ],
)
def test_upgrade_without_values_reuses_the_deployed_ones(flags, expected):
    write_chart()
    Path("empty").write_text("# nothing\n{}\n")
    result = gate(deployed(), *flags)
    assert verdict(result) == expected
    assert ("helm get values api -n shop" in result.stdout) == (expected != PASS)


@pytest.mark.parametrize(("cpu", "expected"), [(2000, PASS), (900, FAIL)])
@pytest.mark.parametrize("revision", [".Release.Revision", "tpl .Values.revision ."])
def test_revision_number_in_a_pod_template_starts_a_rollout(revision, cpu, expected):
    template = WEB.replace("{labels: {app: web}}", f'{{labels: {{app: web, revision: "{{{{ {revision} }}}}"}}}}')
    write_chart({"web": template}, "revision" in revision and {"revision": "REVISION"})
    Path("web/values.yaml").write_text(
        Path("web/values.yaml").read_text().replace("REVISION", "{{ .Release.Revision }}")
    )
    cluster = deployed()
    for obj in cluster:
        obj["spec"].get("template", obj)["metadata"]["labels"]["revision"] = "1"
    assert verdict(gate(cluster, *ONE, "--no-fixes", cpu=cpu)) == expected


def test_revision_number_that_decides_is_a_doubt():
    write_chart(with_cpu('ternary "9" "1" (eq .Release.Revision 2)'))
    assert verdict(gate(deployed(), *ONE)) == HISTORY


@pytest.mark.parametrize(
    ("test", "expected"),
    [
        ('.Capabilities.APIVersions.Has "policy/v1/PodDisruptionBudget"', PASS),
        ('.Capabilities.APIVersions.Has "policy/v1beta1"', FAIL),
        ('$.Capabilities.APIVersions.Has (print "policy/v1" "beta1")', FAIL),
        ('has "policy/v1beta1" .Capabilities.APIVersions', FAIL),
        ('"apps/v1" | .Capabilities.APIVersions.Has', PASS),
        ('contains "1.34.3-eks" .Capabilities.KubeVersion.Version', PASS),
    ],
)
@pytest.mark.parametrize("header", [{}, {"servedKinds": {}}])
@pytest.mark.rotates("header")
def test_chart_sees_the_version_and_the_apis_of_the_cluster(test, expected, header):
    write_chart(with_cpu(f'ternary "1" "9" ({test})'))
    assert verdict(gate((), "--no-fixes", kubernetesVersion="v1.34.3-eks-1", **header)) == expected


SERVICE = "apiVersion: v1\nkind: Service\nmetadata: {name: web}\nspec: {ports: [{port: 80}]}\n"
FIND_SERVICE = '{{ $live := lookup "v1" "Service" .Release.Namespace (print "web") }}'
URGENT = "apiVersion: scheduling.k8s.io/v1\nkind: PriorityClass\nmetadata: {name: urgent}\nvalue: 5\n"
GUARDED = '{{ if not (lookup "scheduling.k8s.io/v1" "PriorityClass" "" "urgent") }}\n' + URGENT + "{{ end }}"
ACCOUNT = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: runner}\n"


@pytest.mark.parametrize(
    ("templates", "cluster", "expected"),
    [
        ({"service": f"{FIND_SERVICE}\n{SERVICE}"}, deployed(), PASS),
        ({"web": f"{FIND_SERVICE}\n{WEB}"}, [], LOOKUP),
        ({"web": f"{{{{ if false }}}}{FIND_SERVICE}{{{{ end }}}}\n{WEB}"}, [], PASS),
        (
            {
                "templates/_h.tpl": f'{{{{ define "h" }}}}{FIND_SERVICE}{{{{ end }}}}',
                "web": '{{ include "h" . }}\n' + WEB,
            },
            [],
            LOOKUP,
        ),
        ({"web": '{{ $_ := lookup "v1" "Secret" "shop" "password" }}\n' + WEB}, deployed(), PASS),
        ({"class": GUARDED}, [], PASS),
        ({"class": GUARDED}, [*deployed(), owned(m.priority_class("urgent", 5))], LOOKUP),
        (
            {
                "account": '{{ if not (lookup "v1" "ServiceAccount" "shop" "runner") }}\n' + ACCOUNT + "{{ end }}",
                "web": with_pod_fields("serviceAccountName: runner"),
            },
            [*deployed(), owned(core("ServiceAccount", "runner"))],
            LOOKUP,
        ),
        (with_cpu('ternary "1" "9" (empty (lookup "v1" "Secret" "shop" "size"))'), deployed(), LOOKUP),
        (
            {"secret": '{{ if .Release.IsUpgrade }}{{ required "no" (lookup "v1" "Secret" "" "a").a }}{{ end }}'},
            deployed(),
            LOOKUP,
        ),
    ],
)
def test_lookup_is_a_doubt_only_if_it_can_reach_the_pods(templates, cluster, expected):
    write_chart(templates)
    assert verdict(gate(cluster, *ONE)) == expected


def test_namespace_exists_only_if_helm_creates_it():
    write_chart()
    system = m.manifest("v1", "Namespace", "kube-system")
    system["metadata"]["creationTimestamp"] = "2024-01-01T00:00:00Z"
    assert gate([system], "--no-fixes").exit_code != 0
    assert verdict(gate([system], "--create-namespace")) == PASS


@pytest.mark.parametrize("command", ["simulate", "plan --catalogue types.json"])
def test_other_commands_take_a_chart_and_doubt_what_they_do_not_try(command):
    write_chart({"web": WEB.replace("maxUnavailable: 0", "maxUnavailable: 1")})
    line = f"{command} web --release api --set replicas=2 -n shop -c cluster.json -o json"
    for objects, expected in (([], PASS), ([*deployed(), *deployed("indexer")], HISTORY)):
        write_files(cluster=snapshot(objects), types=catalogue("a1"))
        assert verdict(cli.run(*line.split(), exit_codes=cli.ANY_VERDICT)) == expected


def test_chart_may_put_its_pods_into_another_namespace():
    write_chart({"web": WEB.replace("{name: web}", "{name: web, namespace: default}")})
    assert verdict(gate()) == PASS


def test_helm_downloads_a_reference(monkeypatch):
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    monkeypatch.setenv("HELM_CACHE_HOME", str(Path("cache").resolve()))
    write_chart()
    subprocess.run(["helm", "package", "web"], check=True, capture_output=True)
    with ThreadingHTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        results = [gate(chart=f"--chart=http://127.0.0.1:{server.server_port}/web-{n}.0.0.tgz") for n in (1, 2)]
        server.shutdown()
    assert verdict(results[0]) == PASS
    assert "cannot download the chart" in results[1].report["scenarios"][0]["error"]


def test_lookup_is_found_after_braces_in_a_string_and_in_a_value():
    write_chart({"web": '{{ $_ := list "}}" (lookup "v1" "Node" "" "") }}\n' + WEB})
    assert verdict(gate()) == LOOKUP
    write_chart({"web": "{{ $_ := tpl .Values.nodes . }}\n" + WEB})
    Path("prod.yaml").write_text(r'nodes: "{{ lookup \"v1\" \"Node\" \"\" \"\" }}"')
    assert verdict(gate((), "--values", "prod.yaml")) == LOOKUP
    assert verdict(gate((), "--set-literal", 'nodes={{ lookup "v1" "Node" "" "" }}')) == LOOKUP


@pytest.mark.parametrize(("user", "expected"), [("api", HISTORY), ("other", PASS)])
def test_older_snapshot_shows_the_release_of_a_service_account_by_its_user(user, expected):
    write_chart({"web": with_pod_fields("serviceAccountName: runner")})
    names = m.manifest("kschedctl.dev/v1alpha1", "ObjectNames", "names", m.NAMESPACE)
    names |= {"names": ["ServiceAccount/default", "ServiceAccount/runner"]}
    names |= {"managedByHelm": {"ServiceAccount/runner": True}}
    worker = deployed("worker", pod={"serviceAccountName": "runner"}, release=user, **KEEP)
    assert verdict(gate([*deployed(), *worker, names], *ONE)) == expected


@pytest.mark.parametrize(
    "flag", ["--set=cpu=9", "--set-string=cpu=9", "--set-json=cpu=9", "--set-literal=cpu=9", "--set-file=cpu=nine"]
)
def test_every_kind_of_setting_reaches_the_chart(flag):
    write_chart()
    Path("nine").write_text("9")
    assert verdict(gate((), flag, "--no-fixes")) == FAIL


@pytest.mark.parametrize(("deleted", "expected"), [("web", PASS), ("other", (2, ["object-exists"]))])
def test_object_that_is_deleted_first_is_not_adopted(deleted, expected):
    write_chart()
    cluster = [*deployed(release="other"), *deployed("other", release="other")]
    assert verdict(gate(cluster, *ONE, "--no-fixes", "--delete", f"shop/deployment/{deleted}")) == expected


@pytest.mark.parametrize("command", ["gate", "simulate", "plan --catalogue types.json"])
def test_values_among_the_manifests_get_a_hint_only_with_a_chart(command):
    write_chart()
    write_chart({"untyped": "metadata: {name: untyped}"}, directory="broken")
    write_files(cluster=snapshot(), types=catalogue("a1"), prod={"replicas": 2})
    cases = {"web -f prod.json": True, "web -f web/values.yaml": True, "-f prod.json": False, "broken": False}
    for manifests, has_hint in cases.items():
        result = cli.run(*f"{command} {manifests} -n shop -c cluster.json".split(), exit_codes=[2])
        output = " ".join((result.stdout + result.stderr).split())
        assert "apiVersion: missing" in output
        assert ("--values" in output) == has_hint, output
