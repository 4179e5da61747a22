"""What a new pod names must exist in the cluster or the release. Each failure has a healthy twin."""

import json
from pathlib import Path

import pytest

from kschedctl.objects.references import required_references
from tests.support import manifests as m
from tests.support.input_files import write_list
from tests.support.references import (
    BASE,
    LISTED_KINDS,
    NEEDS,
    PROBE,
    SPEC,
    annotated,
    container,
    mounted,
    named,
    runtime_class,
    web,
)
from tests.support.report_json import read_report

CODES = ("service-account-missing", "config-missing")
HOOK = "helm.sh/hook"
WAVE = "argocd.argoproj.io/sync-wave"


LISTS = [named("ServiceAccount", "default"), named("ConfigMap", "kube-root-ca.crt")]
PASSES = (0, set())
BLOCKED = (1, {"blocker"})
UNKNOWN = (2, {"unknown"})
NOTED = (0, {"note"})


def api(kind):
    return m.deployment("api", 1, NEEDS[kind])


def outcome(code, out):
    return code, {finding["weight"] for finding in read_report(out)["findings"] if finding["code"] in CODES}


@pytest.fixture
def strict_outcome(run_on):
    def run(cluster, manifests, *flags, command="gate", **fields):
        return outcome(*run_on(command, [*BASE, *cluster], manifests, "-o", "json", *flags, **fields))

    return run


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        (SPEC | {"serviceAccount": "a"}, {"ServiceAccount/a": "/spec/serviceAccount"}),
        (mounted(secret={"secretName": "a"}), {"Secret/a": "/spec/volumes/0/secret/secretName"}),
        (
            mounted(
                projected={"sources": [{"configMap": {"name": "a"}}, {"secret": {"name": "b", "optional": True}}]}
            ),
            {"ConfigMap/a": "/spec/volumes/0/projected/sources/0/configMap/name"},
        ),
        (
            {"initContainers": [{"env": [{"name": "A"}, {"valueFrom": {"secretKeyRef": {"name": "a"}}}]}]},
            {"Secret/a": "/spec/initContainers/0/env/1/valueFrom/secretKeyRef/name"},
        ),
        (container(envFrom=[{"configMapRef": {"name": "a", "optional": True}}]), {}),
        (SPEC | {"imagePullSecrets": [{"name": "a"}], "volumes": [{"name": "v", "configMap": {"name": "a"}}]}, {}),
        ({"containers": [None, {"env": 1, "envFrom": [{"secretRef": {"name": []}}]}], "volumes": "x"}, {}),
    ],
)
def test_required_references(spec, expected):
    assert required_references({"spec": spec}) == expected


@pytest.mark.parametrize("kind", LISTED_KINDS)
@pytest.mark.rotates("kind")
def test_listed_kind_blocks_in_every_command(strict_outcome, command, kind):
    assert strict_outcome(LISTS, [api(kind)], command=command) == BLOCKED
    assert strict_outcome([*LISTS, named(kind)], [api(kind)], command=command) == PASSES
    assert strict_outcome(LISTS, [api(kind), named(kind)], command=command) == PASSES


@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_namespace_must_match_unless_the_manifest_has_none(strict_outcome, kind):
    assert (
        strict_outcome([*LISTS, named(kind, namespace="other")], [api(kind), named(kind, namespace="default")])
        == BLOCKED
    )
    assert strict_outcome(LISTS, [api(kind), named(kind, namespace=None)]) == PASSES


@pytest.mark.parametrize(("kind", "expected"), [("ServiceAccount", UNKNOWN), ("ConfigMap", NOTED), ("Secret", NOTED)])
def test_unlisted_kind_is_proven_by_a_running_pod(strict_outcome, kind, expected):
    assert strict_outcome(web(), [api(kind)]) == expected
    assert strict_outcome(web(NEEDS[kind]), [api(kind)]) == PASSES


def test_template_without_running_pods_proves_nothing(strict_outcome):
    assert strict_outcome([m.deployment("idle", 0, NEEDS["ServiceAccount"])], [api("ServiceAccount")]) == UNKNOWN


@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_part_of_a_list_is_no_proof_of_absence(strict_outcome, kind):
    assert strict_outcome([named(kind, "other")], [api(kind)]) == UNKNOWN


def test_default_output_shows_the_note(run_on):
    assert "Secret shop/orders" in run_on("gate", BASE, [api("Secret")])[1]


def test_custom_resource_may_create_it(strict_outcome, run_on):
    def creator(**spec):
        return m.manifest("cert-manager.io/v1", "Certificate", "tls", m.NAMESPACE, spec=spec)

    assert strict_outcome([], [api("Secret"), creator(secretName="orders")])[1] == set()
    assert strict_outcome(LISTS, [api("ConfigMap"), creator(target={"name": "orders"})]) == UNKNOWN
    assert strict_outcome(LISTS, [api("ConfigMap"), creator(target={"name": "other"})]) == BLOCKED


@pytest.mark.parametrize(("name", "expected"), [("kube-root-ca.crt", PASSES), ("mesh-ca", PASSES), ("own", BLOCKED)])
def test_new_namespace_gets_what_all_others_have(strict_outcome, name, expected):
    system = m.manifest("v1", "Namespace", "kube-system")
    system["metadata"]["creationTimestamp"] = "2026-03-01T10:00:00Z"
    lists = [
        named(kind, object_name, namespace)
        for namespace in ("kube-system", m.NAMESPACE)
        for kind, object_name in (
            ("ServiceAccount", "default"),
            ("ConfigMap", "kube-root-ca.crt"),
            ("ConfigMap", "mesh-ca"),
        )
    ]
    pod = m.pod("probe", mounted(configMap={"name": name}) | {"serviceAccountName": "default"}, "new")
    assert (
        strict_outcome([system, *lists, named("ConfigMap", "own")], [m.manifest("v1", "Namespace", "new"), pod])
        == expected
    )


@pytest.mark.parametrize(("kind", "late"), [("ServiceAccount", BLOCKED), ("ConfigMap", BLOCKED), ("Secret", UNKNOWN)])
def test_order_of_the_release(strict_outcome, kind, late):
    job = m.workload("Job", "migrate", NEEDS[kind] | {"restartPolicy": "Never"}) | {"apiVersion": "batch/v1"}
    del job["spec"]["selector"]
    release = [annotated(job, {HOOK: "pre-install,pre-upgrade"}), m.deployment("web", 1, SPEC)]
    assert strict_outcome(LISTS, [*release, named(kind)]) == late
    assert (
        strict_outcome(LISTS, [*release, named(kind, **{HOOK: "pre-install"})]) == late
    )  # migrate sorts before orders
    assert strict_outcome(LISTS, [*release, named(kind, **{HOOK: "pre-install", f"{HOOK}-weight": "-1"})]) == PASSES
    assert strict_outcome(LISTS, [api(kind), named(kind, **{HOOK: "pre-install"})]) == PASSES
    expiring = named(kind, **{HOOK: "pre-install", f"{HOOK}-delete-policy": "hook-succeeded"})
    assert strict_outcome([*LISTS, named(kind)], [api(kind), expiring]) == BLOCKED
    assert strict_outcome(web(), [*release, named(kind)]) == PASSES  # an upgrade
    assert strict_outcome(LISTS, [api(kind), named(kind, **{WAVE: "1"})]) == late
    assert strict_outcome(LISTS, [api(kind), named(kind, **{WAVE: "-1"})]) == PASSES
    assert (
        strict_outcome(LISTS, [api(kind), named(kind, **{HOOK: "post-install"})]) == UNKNOWN
    )  # it fails only with --wait
    assert strict_outcome(LISTS, [annotated(job, {HOOK: "test"}), PROBE]) == PASSES


@pytest.mark.parametrize("kind", NEEDS)
@pytest.mark.parametrize(("annotations", "expected"), [({}, BLOCKED), ({"helm.sh/resource-policy": "keep"}, PASSES)])
def test_pruned_object(strict_outcome, run, kind, annotations, expected):
    write_list("base.json", [named(kind, **annotations)])
    for release, result in (([api(kind)], expected), ([api(kind), named(kind)], PASSES)):
        strict_outcome([*LISTS, named(kind), *web(NEEDS[kind])], release)
        arguments = ("-f", "m.json", "--base", "base.json", "-c", "c.json", "-o", "json")
        done = run("gate", *arguments)
        assert outcome(done.code, done.out) == result


@pytest.mark.parametrize("kind", LISTED_KINDS)
@pytest.mark.parametrize("question", [{"drain": "a1"}, {"expectations": {"survives": {"nodes": 1}}}])
def test_replacement_needs_what_was_deleted(strict_outcome, kind, question):
    cluster = web(NEEDS[kind])
    assert strict_outcome([*cluster, *LISTS], [named("Secret", "other"), m.deployment("api", 1, SPEC)], **question)[
        1
    ] == {"blocker"}
    assert strict_outcome([*cluster, *LISTS], [named(kind), PROBE], **question)[1] == set()
    assert strict_outcome(cluster, [PROBE], **question)[1] == set()


@pytest.mark.parametrize("kind", LISTED_KINDS)
@pytest.mark.rotates("kind")
def test_release_repairs_a_live_workload(strict_outcome, command, kind):
    cluster = [*web(NEEDS[kind]), *LISTS]
    assert strict_outcome(cluster, [m.deployment("web", 2, NEEDS[kind]), named(kind)], command=command)[1] == set()
    independent = m.deployment("web", 2, SPEC | {"serviceAccountName": "", "serviceAccount": ""})
    assert strict_outcome(cluster, [independent], command=command)[1] == set()


@pytest.mark.parametrize("redact", [(), ("--redact", "names")])
@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_snapshot_keeps_names_and_references(strict_outcome, run, kind, redact):
    for supplied, expected in (([], {"blocker"}), ([named(kind) | {"data": {"key": "hunter2"}}], set())):
        strict_outcome([*web(NEEDS[kind]), *LISTS, *supplied], [PROBE])
        run("snapshot", "convert", "c.json", "-o", "s.json", *redact)
        text = Path("s.json").read_text()
        assert "hunter2" not in text
        assert ("orders" in text) != bool(redact)
        done = run("drain", "node0001" if redact else "a1", "-c", "s.json", "-o", "json")
        assert outcome(done.code, done.out)[1] == expected


@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_redacted_names_prove_no_absence(strict_outcome, run, kind):
    cluster = [named(obj["kind"], obj["metadata"]["name"], "default") for obj in (*LISTS, named(kind))]
    strict_outcome(cluster, [m.pod("probe", NEEDS[kind], "default")])
    run("snapshot", "convert", "c.json", "-o", "s.json", "--redact", "names")
    done = run("gate", "-f", "m.json", "-c", "s.json", "-o", "json")
    assert outcome(done.code, done.out) == UNKNOWN


def test_snapshot_recognizes_a_secret_without_its_name(strict_outcome, run):
    strict_outcome(web(NEEDS["Secret"]), [api("Secret")])
    run("snapshot", "convert", "c.json", "-o", "s.json")
    assert "orders" not in Path("s.json").read_text()
    done = run("gate", "-f", "m.json", "-c", "s.json", "-o", "json")
    assert outcome(done.code, done.out) == PASSES


@pytest.mark.parametrize("kind", NEEDS)
def test_old_snapshot_raises_no_doubt_and_starts_no_rollout(strict_outcome, run, kind):
    strict_outcome(web(NEEDS[kind]), [m.deployment("web", 1, NEEDS[kind]), api(kind)])
    run("snapshot", "convert", "c.json", "-o", "s.json")

    def without_new_fields(fields):
        return {
            key: value for key, value in fields.items() if key not in ("serviceAccountName", "kschedctlReferences")
        }

    old = json.loads(Path("s.json").read_text(), object_hook=without_new_fields) | {"takenBy": "kschedctl 0.6.0"}
    Path("s.json").write_text(json.dumps(old))
    done = run("simulate", "-f", "m.json", "-c", "s.json", "-o", "json")
    assert (outcome(done.code, done.out), read_report(done.out)["wanted"]) == (PASSES, 1)


@pytest.mark.parametrize("command", ["gate", "simulate"])
@pytest.mark.parametrize(
    ("field", "known"),
    [("serviceAccountName", named("ServiceAccount")), ("runtimeClassName", runtime_class("orders"))],
)
def test_misspelled_name_is_a_no_with_a_verified_fix(run_on, command, field, known):
    release = [m.deployment("web", 1, SPEC | {field: "ordrs"})]
    code, out = run_on(command, [*BASE, *LISTS, *web(), known], release, "-o", "json")
    report = read_report(out)
    path = f"/spec/template/spec/{field}"
    assert (code, report["blocked"][0]["cause"]["settings"][0]["path"]) == (1, path)
    assert [(operation["path"], operation["value"]) for operation in report["fixes"][0]["changes"][0]["patch"]] == [
        (path, "orders")
    ]
    assert "ordrs to orders" in run_on(command, [*BASE, *LISTS, *web(), known], release)[1]


@pytest.mark.parametrize("command", ["gate", "simulate"])
def test_new_service_account_is_created_before_it_is_given_up(run_on, command):
    release = [m.deployment("web", 1, NEEDS["ServiceAccount"])]

    _, out = run_on(command, [*BASE, *LISTS, *web()], release, "-o", "json")

    steps = [fix["steps"][0] for fix in read_report(out)["fixes"]]
    assert steps[0]["kind"] == "new-service-account"
    assert all(step["consequence"] for step in steps)


def test_undoing_another_change_does_not_bring_back_a_pruned_object(strict_outcome, run):
    write_list("base.json", [named("ServiceAccount")])
    changed = NEEDS["ServiceAccount"] | {"nodeSelector": {m.HOSTNAME: "a2"}}
    strict_outcome([*LISTS, named("ServiceAccount"), *web(NEEDS["ServiceAccount"])], [m.deployment("web", 1, changed)])
    done = run("gate", "-f", "m.json", "--base", "base.json", "-c", "c.json", "-o", "json")
    assert (outcome(done.code, done.out), read_report(done.out)["fixes"]) == (BLOCKED, [])
