"""What a change leaves alone never stops the gate, and never hides what the change itself does."""

import json
import os
import random
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.support import manifests as m
from tests.support.cases import labeled
from tests.support.pull_requests import CONFIG_MAP, NAMESPACE, NODES, SYSTEM, app, deploy, job, resource, save


def with_container(name, **fields):
    workload = app(name, 1, 10)
    workload["spec"]["template"]["spec"]["containers"][0] |= fields
    return workload


def helm_release(name):
    secret = m.manifest("v1", "Secret", name, m.NAMESPACE, stringData={"values.yaml": "ENC[a]"}, sops={"mac": "b"})
    values = [{"kind": "Secret", "name": name}]
    return [secret, resource("helm.toolkit.fluxcd.io/v2", "HelmRelease", name, valuesFrom=values)]


# Each returns documents, as data or as text, that stop a gate if they are new.
TROUBLES = {
    "gateway": lambda n: [resource("gateway.networking.k8s.io/v1", "Gateway", n, gatewayClassName="other")],
    "custom": lambda n: [resource("example.com/v1", "Widget", n, target={"name": "web"})],
    "helm-release": helm_release,
    "application": lambda n: [resource("argoproj.io/v1alpha1", "Application", n, source={"path": "x"})],
    "mutator": lambda n: [resource("mutations.gatekeeper.sh/v1", "Assign", n, location="spec.nodeSelector")],
    "unread-version": lambda n: [resource("policy/v9", "PodDisruptionBudget", n)],
    "removed-version": lambda n: [resource("extensions/v1beta1", "Ingress", n)],
    "removed-workload": lambda n: [app(n) | {"apiVersion": "extensions/v1beta1"}],
    "misspelled-kind": lambda n: [app(n) | {"kind": "Deploymnet"}],
    "unknown-field": lambda n: [app(n, 1, 10, nodeSelectr={})],
    "too-large": lambda n: [app(n, 1, 9000)],
    "millibytes": lambda n: [with_container(n, resources={"requests": {"memory": "512m"}})],
    "bad-quantity": lambda n: [with_container(n, resources={"requests": {"cpu": "lots"}})],
    "gated": lambda n: [app(n, 1, 10, schedulingGates=[{"name": "example.com/wait"}])],
    "node-name": lambda n: [app(n, 1, 10, nodeName="gone")],
    "other-scheduler": lambda n: [app(n, 1, 10, schedulerName="other")],
    "no-priority-class": lambda n: [app(n, 1, 10, priorityClassName=n)],
    "no-namespace": lambda n: [m.workload("Deployment", n, m.pod_spec(10), n)],
    "no-claim": lambda n: [app(n, 1, 10, volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": n}}])],
    "invalid-template": lambda n: [app(n, 1, 10, restartPolicy="Sometimes")],
    "invalid-pod": lambda n: [m.pod(n, {"containers": []})],
    "invalid-workload": lambda n: [app(n, -1)],
    "wrong-type": lambda n: [app(n, "two")],
    "suspended": lambda n: [resource("batch/v1", "Job", n, **job(n, m.pod_spec(10))["spec"], managedBy="a.b/c")],
    "cron-job": lambda n: [
        resource(
            "batch/v1", "CronJob", n, schedule="0 0 * * *", jobTemplate={"spec": job(n, m.pod_spec(9000))["spec"]}
        )
    ],
    "twice": lambda n: [app(n, 1, 10), app(n, 2, 10)],
    "no-name": lambda n: [app(n) | {"metadata": {"labels": {"a": n}}}],
    "values": lambda n: [{"replicas": 2, "name": n}],
    "encrypted": lambda n: [{"apiVersion": f"ENC[{n}]", "kind": "ENC[AES256_GCM,data:b]", "sops": {}}],
    "list": lambda n: [[n]],
    "syntax": lambda n: [f"{n}: [\n"],
}
STORED = ("too-large", "node-name", "other-scheduler", "no-priority-class", "no-claim", "cron-job")
"""The failing workloads that the API server accepts, so a cluster that runs the base revision has them."""
HARMLESS = {
    "nothing": [app("web")],
    "image": [app("web", image="app:2")],
    "config-map": [app("web"), CONFIG_MAP],
    "service": [app("web"), resource("v1", "Service", "web", ports=[{"port": 80}])],
    "new-workload": [app("web"), app("api", 1, 10)],
    "deletion": [CONFIG_MAP],
}


@pytest.fixture
def strict(run, in_tmp_path):
    deploy([app("web")], [*NODES, *SYSTEM])
    flags = ("-c", "cluster.json", "--kubernetes-version=1.37", "--orders=1", "--no-fixes")
    return lambda *arguments: run("gate", *flags, *arguments)


@pytest.fixture
def check(strict):
    return lambda base, head: strict("-f", save("head.yaml", head), "--base", save("base.yaml", base), "-o", "wide")


def deploy_troubles(named_troubles):
    stored = [obj for name, objects in named_troubles if name in STORED for obj in objects]
    if not stored:
        return
    deploy([app("web"), *stored], [*NODES, *SYSTEM])
    cluster = json.loads(Path("cluster.json").read_text())
    for obj in cluster["items"]:
        if obj["kind"] in ("Deployment", "ReplicaSet"):  # without a status, missing pods look like a gap in the input
            obj["status"] = {"observedGeneration": 1}
    Path("cluster.json").write_text(json.dumps(cluster))


@pytest.mark.parametrize("name", TROUBLES)
def test_trouble_stops_only_the_change_that_adds_it(check, name):
    old = TROUBLES[name]("old")
    new = TROUBLES[name]("new")
    base = [app("web"), *old]
    deploy_troubles([(name, old)])

    assert (done := check(base, [CONFIG_MAP, app("web", image="app:2"), *old])).code == 0, done.out
    assert (done := check(base, [app("web")])).code == 0, done.out
    assert (done := check(base, [*new, *base])).code != 0, done.out
    assert (done := check(base, [*old, app("web", 9, 3000)])).code == 1, done.out


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(int(os.environ.get("GATE_SEEDS", "40"))))
def test_harmless_change_passes_whatever_the_rest_is(check, seed):
    generator = random.Random(seed)
    names = generator.choices(list(TROUBLES), k=6)
    troubles = [TROUBLES[name](f"t{i}") for i, name in enumerate(names)]
    deploy_troubles(zip(names, troubles, strict=True))
    kept = generator.sample(troubles, generator.choice([5, 6]))
    change = generator.choice(list(HARMLESS.values()))
    done = check([app("web"), *sum(troubles, [])], [*change, *sum(kept, [])])  # noqa: RUF017

    assert done.code == 0, done.out


def test_later_pods_that_fail_alike_in_the_base_are_excused(check):
    target = {"kind": "Deployment", "name": "burst"}
    scaler = resource("keda.sh/v1alpha1", "ScaledObject", "burst", scaleTargetRef=target, maxReplicaCount=2)

    def revision(image, **fields):
        return [app("web"), app("burst", 0, 10, image=image, **fields), scaler]

    absent_pool = {"nodeSelector": {"pool": "burst"}}
    assert check(revision("app:1", **absent_pool), revision("app:2", **absent_pool)).code == 0
    assert check(revision("app:1"), revision("app:2", **absent_pool)).code == 2


def test_object_that_helm_cannot_apply_stops_the_rest_of_its_release(check):
    rejected = [with_container("old", env={"MODE": "fast"})]
    hook = job("migrate", m.pod_spec(10), **{"helm.sh/hook": "pre-upgrade"})
    assert check([app("web"), hook, *rejected], [app("web", image="app:2"), hook, *rejected]).code == 1
    assert check([app("web"), hook, *rejected], [app("web"), hook, *rejected]).code == 0
    invalid = TROUBLES["invalid-workload"]("old")
    assert check([app("web"), hook, *invalid], [app("web", image="app:2"), hook, *invalid]).code == 2
    assert check([app("web"), hook], [app("web", image="app:2"), hook]).code == 0


def test_changed_secret_changes_the_release_that_names_it(check):
    secret, release = helm_release("db")

    assert check([secret, release], [secret | {"stringData": {"values.yaml": "ENC[c]"}}, release]).code == 2


@pytest.mark.parametrize("labels", [{}, {"kustomize.toolkit.fluxcd.io/name": "apps"}])
def test_document_with_a_known_repeated_key_is_evaluated(check, labels):
    def repeated(cpu):
        return [yaml.safe_dump(labeled(app("web", cpu=cpu), labels)) + "kind: Deployment\n"]

    assert [check(repeated(500), repeated(cpu)).code for cpu in (400, 9000)] == [0, 1]


def test_change_may_repair_an_invalid_document(check):
    assert check([app("web", "two")], [app("web")]).code == 0
    assert check(["kind: [\n"], [app("web")]).code == 2  # nothing shows what such a base had


@pytest.mark.parametrize(
    "documents",
    [
        ["Error: the render failed\n"],
        [{"replicas": 2}],
        [CONFIG_MAP, {"apiVersion": "kustomize.config.k8s.io/v1beta1", "kind": "Kustomization"}],
        [CONFIG_MAP, "a: {{ .Values.a }}\n"],
    ],
)
def test_input_that_was_not_rendered_is_never_excused(check, documents):
    assert check(documents, documents).code == 2


def test_unread_subdirectory_is_never_excused(strict):
    for root, cpu in (("base", 500), ("head", 9000)):
        save(f"{root}/namespace.YAML", [NAMESPACE])
        save(f"{root}/web/web.yaml", [app("web", cpu=cpu)])

    assert [strict("-f", "head", "--base", "base", *flags).code for flags in ((), ("-R",))] == [2, 1]


@pytest.fixture
def checkouts(in_tmp_path, monkeypatch):
    """A change that adds `new`, deletes `web` and repairs `broken`, with untracked files in each revision."""
    for root, name in (("base", "web"), ("head", "new")):
        save(f"{root}/apps/{name}/all.yaml", [app(name)])
        save(f"{root}/apps/broken/{'all' if root == 'head' else 'other'}.yaml", [CONFIG_MAP])
        commit = "git init -q && git add . && git -c user.name=a -c user.email=a@example.com commit -qm a"
        subprocess.run(commit, shell=True, cwd=root, check=True)
        save(f"{root}/{root}-rendered.yaml", [app(name)])
    Path("kustomize").write_text('#!/bin/sh\ncat "$2/all.yaml"\n')
    Path("kustomize").chmod(0o755)
    monkeypatch.setenv("PATH", str(Path.cwd()), prepend=":")


@pytest.mark.parametrize(("flag", "base_flag"), [("-f", "--base"), ("-k", "--base-kustomize")])
@pytest.mark.parametrize(
    ("head", "base", "expected"),
    [
        ("head/apps/new", "base/apps/new", [(False, True)]),
        ("head/apps/web", "base/apps/web", [(True, False)]),
        ("head/apps/new", "base/new", None),
        ("head/apps/new", "bsae/apps/new", None),
        ("head/apps/new", "head/base/apps/new", None),
        ("head/apps/wbe", "base/apps/web", None),
        ("head/apps/wbe", "base/apps/wbe", None),
        ("head/head-rendered.yaml", "base/head-rendered.yaml", None),
        ("head/base-rendered.yaml", "base/base-rendered.yaml", None),
    ],
)
@pytest.mark.rotates("flag", "base_flag")
def test_application_may_be_new_or_deleted_but_not_mistyped(strict, checkouts, flag, base_flag, head, base, expected):
    done = strict(flag, head, base_flag, base, "-o", "json")

    assert done.code == (0 if expected else 2), done.out
    if expected:
        workloads = json.loads(done.out)["scenarios"][0]["impact"]["workloads"]
        assert [(bool(row["before"]), bool(row["after"])) for row in workloads] == expected


def test_base_that_does_not_build_can_be_accepted(strict, checkouts):
    arguments = ("-k", "head/apps/broken", "--base-kustomize", "base/apps/broken")

    assert [strict(*arguments, *flags).code for flags in ((), ("--allow-caveat=base-unreadable",))] == [2, 0]
