"""Pruning an object that a remaining workload needs is a no, although its running pods stay."""

import json

import pytest

from tests.support import manifests as m
from tests.support.input_files import write_list
from tests.support.references import BASE, MOUNTS, NEEDS, SPEC, annotated, named, runtime_class, volume, web

CLAIM = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC)
CASES = {
    "PVC": ("pvc-missing", CLAIM, SPEC | MOUNTS),
    "PriorityClass": ("priority-class-missing", m.priority_class("a", 0), SPEC | {"priorityClassName": "a"}),
    "RuntimeClass": ("runtime-class-missing", runtime_class("a"), SPEC | {"runtimeClassName": "a"}),
    "ServiceAccount": ("service-account-missing", named("ServiceAccount"), NEEDS["ServiceAccount"]),
    "ConfigMap": ("config-missing", named("ConfigMap"), NEEDS["ConfigMap"]),
    "Secret": ("config-missing", named("Secret"), NEEDS["Secret"]),
}
STORAGE = volume()[:-1]
PASSES = (0, set())


@pytest.fixture
def gate(run_on):
    def run(cluster, base, head):
        other = named("ConfigMap", "other")
        write_list("base.json", [other, *base])
        # The loss of a PVC's data has its own check.
        flags = ("--no-fixes", "--allow-caveat", "volume-deleted", "-o", "json")
        scenario = {"base": ["base.json"]}
        code, out = run_on("gate", [*BASE, *STORAGE, *cluster], [other, *head], *flags, scenario_fields=scenario)
        findings = [finding for finding in json.loads(out)["findings"] if not finding["accepted"]]
        return code, {finding["code"] for finding in findings if finding["weight"] != "note"}

    return run


@pytest.mark.parametrize("is_in_release", [True, False])
@pytest.mark.parametrize("kind", CASES)
def test_pruned_object_blocks_only_while_a_workload_needs_it(gate, kind, is_in_release):
    code, needed, spec = CASES[kind]
    cluster = [*web(spec), *([needed] if needed is not CLAIM else [])]
    manifest = m.deployment("web", 1, spec)
    kept = [manifest] if is_in_release else []

    assert gate(cluster, [*kept, needed], kept) == (1, {code})
    assert gate(cluster, [*kept, needed], [*kept, needed]) == PASSES
    assert gate(cluster, [manifest, needed], []) == PASSES
    # The live Deployment keeps a serviceAccountName that is only omitted.
    independent = m.deployment("web", 1, SPEC | {"serviceAccountName": "", "serviceAccount": ""})
    assert gate(cluster, [manifest, needed], [independent]) == PASSES


def test_pvc_may_be_kept_or_unused(gate):
    assert gate(web(SPEC | MOUNTS), [annotated(CLAIM, {"helm.sh/resource-policy": "keep"})], []) == PASSES
    assert gate([m.deployment("web", 0, SPEC | MOUNTS)], [CLAIM], []) == PASSES


def test_workload_may_go_with_a_removed_custom_resource(gate):
    widget = m.manifest("example.com/v1", "Widget", "web", m.NAMESPACE)

    assert gate(web(SPEC | MOUNTS), [CLAIM, widget], []) == PASSES
    assert gate(web(SPEC | MOUNTS), [CLAIM, widget], [widget]) == (1, {"pvc-missing"})


@pytest.mark.parametrize("namespace", ["other", None])
def test_namesake_in_another_namespace_is_not_pruned(gate, namespace):
    assert (
        gate([*web(NEEDS["ConfigMap"]), named("ConfigMap")], [named("ConfigMap", namespace=namespace)], []) == PASSES
    )


def external_secret(name="orders", namespace=m.NAMESPACE, **target):
    return m.manifest("external-secrets.io/v1", "ExternalSecret", name, namespace, spec={"target": target})


CERTIFICATE = m.manifest("cert-manager.io/v1", "Certificate", "tls", m.NAMESPACE, spec={"secretName": "orders"})
SEALED = m.manifest("bitnami.com/v1alpha1", "SealedSecret", "orders", m.NAMESPACE)


@pytest.mark.parametrize(
    ("before", "after", "code"),
    [
        (named("Secret"), [external_secret()], 0),
        (named("Secret"), [external_secret("vault") | {"spec": {"target": {"name": "orders"}}}], 0),
        (named("Secret"), [CERTIFICATE], 0),
        (named("Secret"), [external_secret(creationPolicy="Merge")], 2),
        (named("Secret"), [external_secret(namespace="other")], 2),
        (named("Secret"), [SEALED], 2),
        (named("Secret"), [external_secret("other")], 1),
        (external_secret(), [], 1),
        (external_secret(), [external_secret("other")], 1),
        (external_secret(), [named("Secret")], 0),
        (external_secret(), [external_secret(creationPolicy="Orphan")], 0),
        (external_secret(creationPolicy="Orphan"), [], 0),
        (annotated(external_secret(), {"helm.sh/resource-policy": "keep"}), [], 0),
        (CERTIFICATE, [], 0),
    ],
)
def test_generated_secret_follows_its_custom_resource(gate, before, after, code):
    manifest = m.deployment("web", 1, NEEDS["Secret"])

    result = gate(web(NEEDS["Secret"]), [manifest, before], [manifest, *after])

    assert result == (code, {"config-missing"} if code else set())
