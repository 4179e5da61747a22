"""What a new pod names must exist in the cluster or the release. Each failure has a healthy twin."""

import json
from pathlib import Path

import pytest

from commands import main
from kschedctl.objects.references import required_references
from tests.support import manifests as m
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
    return code, {finding["weight"] for finding in json.loads(out)["findings"] if finding["code"] in CODES}


@pytest.fixture
def ask(run_on):
    def run(cluster, manifests, *flags, command="gate", **fields):
        return outcome(
            *run_on(command, [*BASE, *cluster], manifests, "--strict-caveats", "-o", "json", *flags, **fields)
        )

    return run


@pytest.fixture
def cli(capsys):
    def run(*arguments):
        with pytest.raises(SystemExit) as exit_:
            main.run(list(arguments))
        return int(exit_.value.code or 0), capsys.readouterr().out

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


@pytest.mark.slow(keep=3)
@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_listed_kind_blocks_in_every_command(ask, command, kind):
    assert ask(LISTS, [api(kind)], command=command) == BLOCKED
    assert ask([*LISTS, named(kind)], [api(kind)], command=command) == PASSES
    assert ask(LISTS, [api(kind), named(kind)], command=command) == PASSES


@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_namespace_must_match_unless_the_manifest_has_none(ask, kind):
    assert ask([*LISTS, named(kind, namespace="other")], [api(kind), named(kind, namespace="default")]) == BLOCKED
    assert ask(LISTS, [api(kind), named(kind, namespace=None)]) == PASSES


@pytest.mark.parametrize(("kind", "expected"), [("ServiceAccount", UNKNOWN), ("ConfigMap", NOTED), ("Secret", NOTED)])
def test_unlisted_kind_is_proven_by_a_running_pod(ask, kind, expected):
    assert ask(web(), [api(kind)]) == expected
    assert ask(web(NEEDS[kind]), [api(kind)]) == PASSES


def test_template_without_running_pods_proves_nothing(ask):
    assert ask([m.deployment("idle", 0, NEEDS["ServiceAccount"])], [api("ServiceAccount")]) == UNKNOWN


@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_part_of_a_list_is_no_proof_of_absence(ask, kind):
    assert ask([named(kind, "other")], [api(kind)]) == UNKNOWN


def test_default_output_shows_the_note(run_on):
    assert "Secret shop/orders" in run_on("gate", BASE, [api("Secret")])[1]


def test_custom_resource_may_create_it(ask, run_on):
    def creator(**spec):
        return m.manifest("cert-manager.io/v1", "Certificate", "tls", m.NAMESPACE, spec=spec)

    assert ask([], [api("Secret"), creator(secretName="orders")])[1] == set()
    assert ask(LISTS, [api("ConfigMap"), creator(target={"name": "orders"})]) == UNKNOWN
    assert ask(LISTS, [api("ConfigMap"), creator(target={"name": "other"})]) == BLOCKED


@pytest.mark.parametrize(("name", "expected"), [("kube-root-ca.crt", PASSES), ("mesh-ca", PASSES), ("own", BLOCKED)])
def test_new_namespace_gets_what_all_others_have(ask, name, expected):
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
    assert ask([system, *lists, named("ConfigMap", "own")], [m.manifest("v1", "Namespace", "new"), pod]) == expected


@pytest.mark.slow(keep=1)
@pytest.mark.parametrize(("kind", "late"), [("ServiceAccount", BLOCKED), ("ConfigMap", BLOCKED), ("Secret", UNKNOWN)])
def test_order_of_the_release(ask, kind, late):
    job = m.workload("Job", "migrate", NEEDS[kind] | {"restartPolicy": "Never"}) | {"apiVersion": "batch/v1"}
    del job["spec"]["selector"]
    release = [annotated(job, {HOOK: "pre-install,pre-upgrade"}), m.deployment("web", 1, SPEC)]
    assert ask(LISTS, [*release, named(kind)]) == late
    assert ask(LISTS, [*release, named(kind, **{HOOK: "pre-install"})]) == late  # migrate sorts before orders
    assert ask(LISTS, [*release, named(kind, **{HOOK: "pre-install", f"{HOOK}-weight": "-1"})]) == PASSES
    assert ask(LISTS, [api(kind), named(kind, **{HOOK: "pre-install"})]) == PASSES
    expiring = named(kind, **{HOOK: "pre-install", f"{HOOK}-delete-policy": "hook-succeeded"})
    assert ask([*LISTS, named(kind)], [api(kind), expiring]) == BLOCKED
    assert ask(web(), [*release, named(kind)]) == PASSES  # an upgrade
    assert ask(LISTS, [api(kind), named(kind, **{WAVE: "1"})]) == late
    assert ask(LISTS, [api(kind), named(kind, **{WAVE: "-1"})]) == PASSES
    assert ask(LISTS, [api(kind), named(kind, **{HOOK: "post-install"})]) == UNKNOWN  # it fails only with --wait
    assert ask(LISTS, [annotated(job, {HOOK: "test"}), PROBE]) == PASSES


@pytest.mark.slow(keep=2)
@pytest.mark.parametrize("kind", NEEDS)
@pytest.mark.parametrize(("annotations", "expected"), [({}, BLOCKED), ({"helm.sh/resource-policy": "keep"}, PASSES)])
def test_pruned_object(ask, cli, kind, annotations, expected):
    Path("base.json").write_text(json.dumps(m.as_list([named(kind, **annotations)])))
    for release, result in (([api(kind)], expected), ([api(kind), named(kind)], PASSES)):
        ask([*LISTS, named(kind), *web(NEEDS[kind])], release)
        arguments = ("-f", "m.json", "--base", "base.json", "-c", "c.json", "--strict-caveats", "-o", "json")
        assert outcome(*cli("gate", *arguments)) == result


@pytest.mark.slow(keep=2)
@pytest.mark.parametrize("kind", LISTED_KINDS)
@pytest.mark.parametrize("question", [{"drain": "a1"}, {"expectations": {"survives": {"nodes": 1}}}])
def test_replacement_needs_what_was_deleted(ask, kind, question):
    cluster = web(NEEDS[kind])
    assert ask([*cluster, *LISTS], [named("Secret", "other"), m.deployment("api", 1, SPEC)], **question)[1] == {
        "blocker"
    }
    assert ask([*cluster, *LISTS], [named(kind), PROBE], **question)[1] == set()
    assert ask(cluster, [PROBE], **question)[1] == set()


@pytest.mark.slow(keep=4)
@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_release_repairs_a_live_workload(ask, command, kind):
    cluster = [*web(NEEDS[kind]), *LISTS]
    assert ask(cluster, [m.deployment("web", 2, NEEDS[kind]), named(kind)], command=command)[1] == set()
    assert ask(cluster, [m.deployment("web", 2, SPEC)], command=command)[1] == set()


@pytest.mark.slow(keep=2)
@pytest.mark.parametrize("redact", [(), ("--redact", "names")])
@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_snapshot_keeps_names_and_references(ask, cli, kind, redact):
    for supplied, expected in (([], {"blocker"}), ([named(kind) | {"data": {"key": "hunter2"}}], set())):
        ask([*web(NEEDS[kind]), *LISTS, *supplied], [PROBE])
        cli("snapshot", "convert", "c.json", "-o", "s.json", *redact)
        text = Path("s.json").read_text()
        assert "hunter2" not in text
        assert ("orders" in text) != bool(redact)
        assert outcome(*cli("drain", "node0001" if redact else "a1", "-c", "s.json", "-o", "json"))[1] == expected


@pytest.mark.parametrize("kind", LISTED_KINDS)
def test_redacted_names_prove_no_absence(ask, cli, kind):
    cluster = [named(obj["kind"], obj["metadata"]["name"], "default") for obj in (*LISTS, named(kind))]
    ask(cluster, [m.pod("probe", NEEDS[kind], "default")])
    cli("snapshot", "convert", "c.json", "-o", "s.json", "--redact", "names")
    assert outcome(*cli("gate", "-f", "m.json", "-c", "s.json", "--strict-caveats", "-o", "json")) == UNKNOWN


def test_snapshot_recognizes_a_secret_without_its_name(ask, cli):
    ask(web(NEEDS["Secret"]), [api("Secret")])
    cli("snapshot", "convert", "c.json", "-o", "s.json")
    assert "orders" not in Path("s.json").read_text()
    assert outcome(*cli("gate", "-f", "m.json", "-c", "s.json", "--strict-caveats", "-o", "json")) == PASSES


@pytest.mark.parametrize("kind", NEEDS)
def test_old_snapshot_raises_no_doubt_and_starts_no_rollout(ask, cli, kind):
    ask(web(NEEDS[kind]), [m.deployment("web", 1, NEEDS[kind]), api(kind)])
    cli("snapshot", "convert", "c.json", "-o", "s.json")

    def without_new_fields(fields):
        return {
            key: value for key, value in fields.items() if key not in ("serviceAccountName", "kschedctlReferences")
        }

    old = json.loads(Path("s.json").read_text(), object_hook=without_new_fields) | {"takenBy": "kschedctl 0.6.0"}
    Path("s.json").write_text(json.dumps(old))
    code, out = cli("simulate", "-f", "m.json", "-c", "s.json", "--strict-caveats", "-o", "json")
    assert (outcome(code, out), json.loads(out)["wanted"]) == (PASSES, 1)


@pytest.mark.parametrize("command", ["gate", "simulate"])
@pytest.mark.parametrize(
    ("field", "known"),
    [("serviceAccountName", named("ServiceAccount")), ("runtimeClassName", runtime_class("orders"))],
)
def test_misspelled_name_is_a_no_with_a_verified_fix(run_on, command, field, known):
    release = [m.deployment("web", 1, SPEC | {field: "ordrs"})]
    code, out = run_on(command, [*BASE, *LISTS, *web(), known], release, "--strict-caveats", "-o", "json")
    report = json.loads(out)
    path = f"/spec/template/spec/{field}"
    assert (code, report["blocked"][0]["cause"]["settings"][0]["path"]) == (1, path)
    assert [(operation["path"], operation["value"]) for operation in report["fixes"][0]["changes"][0]["patch"]] == [
        (path, "orders")
    ]
    assert "ordrs to orders" in run_on(command, [*BASE, *LISTS, *web(), known], release)[1]


def test_undoing_another_change_does_not_bring_back_a_pruned_object(ask, cli):
    Path("base.json").write_text(json.dumps(m.as_list([named("ServiceAccount")])))
    changed = NEEDS["ServiceAccount"] | {"nodeSelector": {m.HOSTNAME: "a2"}}
    ask([*LISTS, named("ServiceAccount"), *web(NEEDS["ServiceAccount"])], [m.deployment("web", 1, changed)])
    code, out = cli("gate", "-f", "m.json", "--base", "base.json", "-c", "c.json", "-o", "json")
    assert (outcome(code, out), json.loads(out)["fixes"]) == (BLOCKED, [])
