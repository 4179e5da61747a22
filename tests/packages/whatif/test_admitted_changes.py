"""Changes and fixes meet the same decoding and admission as manifests."""

import json
import re
from pathlib import Path

import pytest

from kschedctl import Cluster, Scale, StrategicPatch
from kschedctl.whatif.scenarios.changes_file import changes_document
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import Case, annotated, container, cron_job, job, patched, web
from tests.support.check_cases.common import CLAIM, NODES, POD, core, enforcing
from tests.support.check_clusters import app
from tests.support.input_files import write_list
from tests.support.own_formats import VERSION, catalogue, scenario
from tests.support.reference_cluster import policy

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WEB = "shop/deploy/web"
MAIN = "/spec/template/spec/containers/0"
NAMES = [core("ConfigMap", "kube-root-ca.crt"), core("ServiceAccount", "default")]
OMITTED = container(
    env=[{"name": "MODE", "value": "fast"}],
    readinessProbe={"httpGet": {"port": 80}},
    volumeMounts=[{"name": "ca", "mountPath": "/ca"}],
) | {"volumes": [{"name": "ca", "configMap": {"name": "kube-root-ca.crt"}}]}
LIVE = app("web", "a1", pod=OMITTED)
PRIVILEGED = {"securityContext": {"privileged": True}}
CONFIGURED = {"envFrom": [{"configMapRef": {"name": "settings"}}]}
REJECTED = {"apply-rejected": "blocker"}
DENIED = {"admission-policy": "blocker"}


def template(**spec):
    return {"spec": {"template": {"spec": spec}}}


def main(**fields):
    return template(containers=[{"name": "main", **fields}])


def strategic(patch, reference=WEB):
    return {"strategic-patch": {"object": reference, "patch": patch}}


def merge(patch):
    return {"patch": {"kind": "Deployment", "metadata": {"name": "web", "namespace": "shop"}, **patch}}


def operation(path, value, reference=WEB, op="add", **fields):
    return {"json-patch": {"object": reference, "patch": [{"op": op, "path": path, "value": value}], **fields}}


def rule(resource, expression="false", verb="*"):
    objects = policy("rule", [resource], expression)
    objects[0]["spec"]["matchConstraints"]["resourceRules"][0]["operations"] = [verb]
    return objects


def case(cluster, changes, release=(), command="simulate --orders 1", **files):
    document = {"apiVersion": VERSION["apiVersion"], "kind": "Changes", "changes": changes}
    document = changes if isinstance(changes, dict) else document
    return Case(f"{command} --changes changes.json", [*NODES, *cluster], release, changes=document, **files)


def findings(cluster, changes, release=()):
    reported = case(cluster, changes, release).report()["findings"]
    return {f["code"]: f["weight"] for f in reported if f["weight"] != "note" and f["code"] != "kind-absent"}


def error(changes, release=()):
    with pytest.raises(AssertionError) as failure:
        case(LIVE, changes, release).report()
    return " ".join(str(failure.value).split())


@pytest.mark.parametrize("release", [(), LIVE[:1]], ids=["live", "manifest"])
@pytest.mark.parametrize(
    ("change", "words"),
    [
        (strategic(main(resources={"request": {}})), 'did you mean "requests"'),
        (strategic(main(securityContext={"privilged": True})), 'did you mean "privileged"'),
        (strategic(template(nodeselector=None)), 'did you mean "nodeSelector"'),
        (strategic(template(containers=[{"image": "a"}])), "containers[0]: add name"),
        (strategic({"spec": {"$patch": "drop"}}), "write replace or delete"),
        (strategic({"spec": {"replicas": -1}}), "spec.replicas"),
        (strategic({"metadata": {"name": "other"}}), "a patch cannot"),
        (merge(main(**{"$patch": "delete"})), "only a strategic merge patch"),
        (operation(f"{MAIN}/livenessProbe", {"httpget": {}}), 'did you mean "httpGet"'),
        ({"add-object": patched(POD, spec={"nodeselector": {}})}, 'did you mean "nodeSelector"'),
        ({"add-object": core("ConfigMap", "settings", date={}, binarydata={})}, 'did you mean "binaryData"'),
    ],
)
def test_malformed_change_is_an_error_with_its_place(change, words, release):
    message = error([change], release)
    assert words in message
    assert "changes.json" in message


def test_patch_can_remove_a_misspelled_field_of_a_manifest():
    release = [web(nodeselector={})]
    assert findings(LIVE, [strategic({"spec": {"replicas": 2}})], release) == {"unknown-fields": "unknown"}
    assert findings(LIVE, [strategic(template(nodeselector=None))], release) == {}


@pytest.mark.parametrize("release", [(), LIVE[:1]], ids=["live", "manifest"])
@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ([strategic(main(image="app:2"))], {}),
        ([strategic(main(**PRIVILEGED)), strategic(main(args=["-v"]))], {"pod-security": "blocker"}),
        ([strategic(main(**PRIVILEGED)), strategic(main(securityContext=None))], {}),
        ([merge(template(hostPID=True))], {"pod-security": "blocker"}),
        ([strategic(main(**CONFIGURED))], {"config-missing": "blocker"}),
        ([strategic(main(**CONFIGURED)), {"add-object": core("ConfigMap", "settings")}], {}),
        ([strategic(template(volumes=[{"name": "ca", "configMap": {"name": "a"}}]))], {"config-missing": "blocker"}),
        ([merge(template(serviceAccountName="runner"))], {"service-account-missing": "blocker"}),
        ([merge(template(serviceAccountName="runner")), {"add-object": core("ServiceAccount", "runner")}], {}),
        ([operation(f"{MAIN}/env/0/value", "slow", op="replace")], {}),
        ([operation(f"{MAIN}/readinessProbe/periodSeconds", 3)], {}),
        ([strategic({"spec": {"minReadySeconds": -1}})], REJECTED),
    ],
)
def test_admission_sees_what_a_patch_wrote(changes, expected, release):
    reported = findings([*LIVE, *NAMES, enforcing("baseline")], changes, release)
    assert expected.items() <= reported.items() if expected else not reported


def test_patch_keeps_the_stored_security_settings_and_references():
    change = strategic(main(env=[{"name": "MODE", "value": "slow"}]))
    assert "pod-security" in findings(
        [*app("web", "a1", pod=container(**PRIVILEGED)), enforcing("baseline")], [change]
    )
    assert "config-missing" in findings([*app("web", "a1", pod=container(**CONFIGURED)), *NAMES], [change])


@pytest.mark.parametrize("probe", [{"periodSeconds": 3}, {"httpGet": {"path": "/ready"}}])
def test_part_of_an_omitted_field_is_undecided_unless_the_template_is_known(probe):
    change = strategic(main(readinessProbe=probe))
    assert findings(LIVE, [change]) == {"apply-rejected": "unknown"}
    assert findings(LIVE, [change], LIVE[:1]) == {}
    assert findings(app("web", "a1"), [change]) == REJECTED


def test_omitted_schedule_is_no_error():
    assert findings([*LIVE, cron_job()], [strategic({"spec": {"suspend": True}}, "shop/cronjob/daily")]) == {}


@pytest.mark.parametrize(
    ("obj", "path", "value"),
    [
        (job(), f"{MAIN}/args", ["-v"]),
        (patched(POD, spec={"nodeSelector": {"pool": "gone"}}), "/spec/nodeSelector", {}),
    ],
)
def test_immutable_field_needs_recreate(obj, path, value):
    reference = f"shop/{obj['kind']}/{obj['metadata']['name']}"
    assert REJECTED.items() <= findings([*LIVE, obj], [operation(path, value, reference)]).items()
    assert "apply-rejected" not in findings([*LIVE, obj], [operation(path, value, reference, recreate=True)])
    saved = changes_document("a fix of 0.7.0", [operation(path, value, reference)])
    assert "apply-rejected" not in findings([*LIVE, obj], saved)
    typed = changes_document("not a fix", [operation(path, value, reference.lower())])
    assert REJECTED.items() <= findings([*LIVE, obj], typed).items()


@pytest.mark.parametrize("label", ["job-name", "batch.kubernetes.io/job-name"])
def test_update_keeps_the_name_label_of_a_job(label):
    live = patched(job(), spec={"suspend": True})
    name = live["metadata"]["name"]
    for value in (name, "other"):
        patch = {"spec": {"template": {"metadata": {"labels": {label: value}}}}}
        reported = findings([*LIVE, live], [strategic(patch, f"shop/job/{name}")])
        assert ("apply-rejected" in reported) == (value != name)


def test_object_quota_counts_manifests_and_earlier_changes():
    cluster = [*LIVE, m.storage_class(), m.quota({"persistentvolumeclaims": "1"})]
    addition = {"add-object": patched(CLAIM, metadata={"name": "more"})}
    assert findings(cluster, [addition]) == {}
    assert findings(cluster, [addition], [CLAIM]) == REJECTED
    assert findings([*cluster, CLAIM], [{"delete": "shop/pvc/data"}, addition]) == {}


@pytest.mark.parametrize(
    ("change", "resource", "verb"),
    [
        ({"scale": f"{WEB}=2"}, "deployments/scale", "UPDATE"),
        ({"priority": f"{WEB}=system-node-critical"}, "deployments", "UPDATE"),
        ({"delete": WEB}, "deployments", "DELETE"),
        ({"evict": "shop/pod/web-5d4f-0"}, "pods/eviction", "CREATE"),
        ({"drain": "a1"}, "pods/eviction", "CREATE"),
        ({"cordon": "b1"}, "nodes", "UPDATE"),
        ({"label": "b1 disk=ssd"}, "nodes", "UPDATE"),
        ({"taint": "b1 gpu:NoSchedule"}, "nodes", "UPDATE"),
        ({"add-object": core("Secret", "login")}, "secrets", "*"),
    ],
)
def test_write_is_a_request(change, resource, verb):
    assert findings([*LIVE, *rule(resource, verb=verb)], [change]) == DENIED
    assert findings([*LIVE, *rule(resource, verb="CONNECT")], [change]) == {}


def test_node_failure_is_no_request():
    assert findings([*LIVE, *rule("nodes")], [{"remove-node": "b1"}]) == {}


AT_MOST_ONE = rule("deployments", "object.spec.replicas < 2", "UPDATE")
TWO = strategic({"spec": {"replicas": 2}})


@pytest.mark.parametrize(
    "command",
    [
        "explain pod.json",
        "preempt pod.json",
        "capacity pod.json",
        "drain b1",
        "check",
        "gate -f pod.json",
        "gate scenario.json",
        "plan --shrink",
        "plan --catalogue catalogue.json -f pod.json",
        "compare -f pod.json",
    ],
)
def test_every_command_reports_a_refused_change(command):
    files = {"pod": POD, "catalogue": catalogue("a1"), "scenario": scenario({"schedulable": "all"})}
    report = case([*LIVE, *AT_MOST_ONE], [TWO], command=command, **files).run().report
    assert "admission-policy" in [finding["code"] for finding in report["findings"]]
    assert report["verdict"] == "no" or command.startswith("compare")


def test_sweep_reports_a_refused_change():
    sweep = VERSION | {"kind": "Sweep", "axes": [{"changes": [{"name": "two", "changes": [TWO]}]}]}
    assert Case("sweep sweep.json", [*NODES, *LIVE, *AT_MOST_ONE], sweep=sweep).run().report["verdict"] == "no"


def test_transaction_returns_the_objections():
    write_list("cluster.json", [*NODES, *LIVE, *AT_MOST_ONE])
    with Cluster.load("cluster.json").transaction() as trial:
        (objection,) = trial.apply(StrategicPatch(WEB, {"spec": {"replicas": 2}}))
        assert (objection.code, objection.is_certain) == ("admission-policy", True)
        assert trial.apply(Scale(WEB, 1)) == []


@pytest.mark.parametrize("value", ["named.json", f"{WEB}=bare.json", WEB + "={}"])
def test_flag_edits_the_manifest(value):
    patch = main(resources={"requests": {"cpu": "1"}})
    question = Case("explain", [*NODES, *app("db", "a1")], [web(cpu=9000)], bare=patch, named=merge(patch)["patch"])
    report = question.run("--strategic-patch", value.replace("{}", json.dumps(patch))).report
    assert report["verdict"] == "yes"


def test_strategic_patch_keeps_other_requests():
    cluster = app("web", "", pod=container(resources={"requests": {"cpu": "9", "memory": "9Ti"}}))
    assert case(cluster, [strategic(main(resources={"requests": {"cpu": "1"}}))]).report()["verdict"] == "no"
    assert findings(cluster, [strategic(main(resources={"requests": {"cpu": "1", "memory": None}}))]) == {}


def test_merge_patch_warns_about_dropped_fields():
    question = case(app("web", "a1"), [merge(main(image="app:2", resources={"requests": {"cpu": "1"}}))])
    assert question.report()["verdict"] == "unknown"
    assert "containers[main].resources.requests.memory" in cli.run(*question.arguments).stdout
    assert findings(app("web", "a1"), [merge(template(**container(1000)))]) == {}


def test_merge_patch_notes_a_replaced_list():
    question = case(
        app("web", "a1", pod={"tolerations": [{"key": "a"}]}), [merge(template(tolerations=[{"key": "b"}]))]
    )
    assert "patch-replaces-list" in [finding["code"] for finding in question.report()["findings"]]
    assert "tolerations" in cli.run(*question.arguments).stdout


UNDECIDED = "request.userInfo.username == 'alice'"
MISSPELLED = {"nodeSelector": {"kubernetes.io/hostnme": "a1"}}
BLOCKED = {
    "drain a1": ([*app("web", "a1"), m.pdb("web", minAvailable=1)], ()),
    "check": (app("web", "", pod=MISSPELLED), ()),
    "explain shop/pod/web-5d4f-0": (app("web", "", pod=MISSPELLED), ()),
}


@pytest.mark.parametrize("command", BLOCKED)
@pytest.mark.parametrize(("expression", "proofs"), [("true", {"passes"}), ("false", set()), (UNDECIDED, {"assumed"})])
def test_fix_needs_admission(command, expression, proofs):
    cluster, release = BLOCKED[command]
    report = Case(command, [*NODES, *cluster, *rule("deployments", expression, "UPDATE")], release).run().report
    fixes = [fix for fix in report["fixes"] if "json-patch" in str(fix) and "Deployment" in str(fix["changes"])]
    assert {fix["proof"] for fix in fixes} - {"partial"} == proofs or command == "check"  # it finds other risks
    assert ('"mayBeRefused": true' in json.dumps(report)) == (expression == UNDECIDED)
    assert bool(re.search("kubectl (patch|scale|set resources) deployment", json.dumps(report))) == bool(proofs)


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize(("exception", "is_offered"), [("false", False), ("true", True)])
def test_fix_of_a_manifest_needs_admission(command, exception, is_offered):
    fixed = rule("deployments", f"{exception} || 'kubernetes.io/hostnme' in object.spec.template.spec.nodeSelector")
    assert ("kubectl patch" in Case(command, [*NODES, *fixed], [web(**MISSPELLED)]).run().stdout) == is_offered


def test_fix_recreates_a_bare_pod():
    cluster = [m.pod("solo", m.pod_spec(500, **MISSPELLED))]
    fix = Case("simulate", [*NODES, *cluster]).run().report["fixes"][0]
    assert findings(cluster, [change["entry"] for change in fix["changes"]]) == {}


def applied(manifest):
    return annotated(manifest, {"kubectl.kubernetes.io/last-applied-configuration": json.dumps(manifest)})


@pytest.mark.parametrize(
    ("manifest", "field"),
    [
        (CLAIM, "storageClassName"),
        (job(completions=2), "completions"),
        (patched(POD, spec={"hostPID": True}), "hostPID"),
    ],
)
def test_apply_removes_an_immutable_field_only_if_kubectl_set_it(manifest, field):
    cluster = [*LIVE, m.storage_class()]
    release = [patched(manifest, spec={field: None})]
    assert "apply-rejected" in findings([*cluster, applied(manifest)], [], release)
    assert "apply-rejected" not in findings([*cluster, manifest], [], release)
    assert findings([*cluster, applied(manifest)], [], [manifest]) == {}


def test_job_template_cannot_lose_a_label():
    def labels(**values):
        return {"spec": {"template": {"metadata": {"labels": values}}}}

    manifest = patched(job(), **labels(chart="1"))
    live = patched(applied(manifest), **labels(**{"job-name": manifest["metadata"]["name"]}))
    patch = strategic(labels(chart=None), f"shop/job/{manifest['metadata']['name']}")
    assert findings([*LIVE, live], [], [job()]) == REJECTED
    assert findings([*LIVE, live], [patch]) == REJECTED
    assert findings([*LIVE, live], [], [manifest]) == {}
    assert findings([*LIVE, manifest], [], [job()]) == {}  # another field manager may own it


def test_suspended_job_can_change_only_where_it_runs():
    cluster = [*LIVE, job(suspend=True, pod=container(args=["-v"]))]
    assert findings(cluster, [], [job(suspend=True, pod=container(args=["-q"]))]) == REJECTED
    assert findings(cluster, [], [patched(cluster[-1], **template(nodeSelector={m.HOSTNAME: "a1"}))]) == {}


def test_empty_patch_file_is_an_error():
    Path("empty.yaml").touch()
    assert "contains no patch" in error([{"strategic-patch": "empty.yaml"}])


def test_removed_replica_count_becomes_one():
    assert case(app("web", "", ""), [strategic({"spec": {"replicas": None}})]).report()["placed"] == 1
