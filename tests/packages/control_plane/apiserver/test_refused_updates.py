"""What an apply removes or changes in an object that is not merged, and what a whole object may not lack."""

import json
from copy import deepcopy
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import other_kinds as o

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
POD = m.pod("shell", m.pod_spec(100, env={"A": "1"}, restartPolicy="Never"))
JOB_TEMPLATE = {"metadata": {"labels": {"app": "a", "team": "a"}}, "spec": POD["spec"]}
JOB = m.manifest("batch/v1", "Job", "setup", m.NAMESPACE, spec={"template": JOB_TEMPLATE})
CLAIM = m.manifest("v1", "PersistentVolumeClaim", "data", m.NAMESPACE, spec=m.CLAIM_SPEC | {"volumeMode": "Block"})
QUOTA = o.core("ResourceQuota", spec={"hard": {"pods": "9"}, "scopes": ["NotTerminating"]})
REQUEST = {"name": "gpu", "exactly": {"deviceClassName": "gpu", "count": 1, "allocationMode": "ExactCount"}}
DEVICES = m.manifest(
    "resource.k8s.io/v1",
    "ResourceClaimTemplate",
    "gpu",
    m.NAMESPACE,
    spec={"spec": {"devices": {"requests": [REQUEST]}}},
)
BINDING = m.manifest(
    "rbac.authorization.k8s.io/v1", "RoleBinding", "web", m.NAMESPACE, roleRef={"kind": "Role", "name": "web"}
)
REMOVALS = {
    "Pod": (POD, ("spec", "containers", 0, "env")),
    "Job": (JOB, ("spec", "template", "metadata", "labels", "team")),
    "PVC": (CLAIM, ("spec", "volumeMode")),
    "quota": (QUOTA, ("spec", "scopes")),
}


def edited(manifest, path, value=None):
    """Return a copy with another value at a path, or without that field."""
    parent = result = deepcopy(manifest)
    for key in path[:-1]:
        parent = parent[key]
    parent[path[-1]] = value
    if value is None:
        del parent[path[-1]]
    return result


def fields_of(value):
    """Return `fieldsV1`. All lists of objects here have the key `name`."""
    if isinstance(value, list) and isinstance(value[0], dict):
        return {f"k:{json.dumps({'name': item['name']})}": {".": {}} | fields_of(item) for item in value}
    return {f"f:{key}": fields_of(item) for key, item in value.items()} if isinstance(value, dict) else {}


def live(manifest, *managers, **metadata):
    """Return the stored object, of which each manager has applied the spec on the server side."""
    entry = {"operation": "Apply", "apiVersion": manifest["apiVersion"]}
    entries = [entry | {"manager": name, "fieldsV1": fields_of({"spec": manifest["spec"]})} for name in managers]
    return o.with_metadata(manifest, uid="1", resourceVersion="1", managedFields=entries, **metadata)


def weights(cluster, manifest, base=None, *, as_snapshot=False):
    """Return the weights of a gate's findings about the apply."""
    for name, objects in {"cluster": [m.node("a1"), *cluster], "release": [manifest], "base": base or []}.items():
        Path(f"{name}.json").write_text(json.dumps(m.as_list(objects)))
    if as_snapshot:
        cli.run("snapshot", "convert", "cluster.json", "-o", "snapshot.json")
    flags = ["-c", "snapshot.json" if as_snapshot else "cluster.json", *(["--base", "base.json"] if base else [])]
    findings = cli.run("gate", "-f", "release.json", *flags, "--no-fixes", "-o", "json").report["findings"]
    return sorted({finding["weight"] for finding in findings if finding["code"].startswith("apply-")})


@pytest.mark.parametrize("name", REMOVALS)
def test_server_side_apply_removes_an_immutable_field_that_only_its_tool_owns(name):
    manifest, path = REMOVALS[name]
    changed = edited(manifest, path)

    assert weights([live(manifest, "kubectl")], changed, as_snapshot=True) == ["blocker"]
    assert weights([live(manifest, "kubectl")], manifest, as_snapshot=True) == []
    assert weights([live(manifest, "kubectl", "other")], changed, as_snapshot=True) == []


@pytest.mark.parametrize("name", REMOVALS)
def test_base_revision_suggests_the_removal_of_an_immutable_field(name):
    manifest, path = REMOVALS[name]
    changed = edited(manifest, path)

    assert [weights([live(manifest)], changed, [base]) for base in (manifest, changed)] == [["unknown"], []]


@pytest.mark.parametrize(("count", "expected"), [(None, []), (2, ["blocker"])])
def test_claim_template_is_compared_with_a_snapshot(count, expected):
    changed = edited(DEVICES, ("spec", "spec", "devices", "requests", 0, "exactly", "count"), count)

    assert weights([live(DEVICES)], changed, as_snapshot=True) == expected


@pytest.mark.parametrize(("value", "expected"), [("1", []), ("2", ["blocker"])])
def test_admitted_job_of_a_queue_keeps_its_variables(value, expected):
    job = o.with_metadata(JOB, labels={"kueue.x-k8s.io/queue-name": "team"})
    stored = edited(job, ("spec", "template", "metadata", "annotations"), {"kueue.x-k8s.io/workload": "a"})
    changed = edited(job, ("spec", "template", "spec", "containers", 0, "env", 0, "value"), value)

    assert weights([live(stored)], changed, as_snapshot=True) == expected


def test_required_field_counts_only_if_the_manifest_is_the_whole_object():
    partial = edited(BINDING, ("roleRef",))

    assert weights([], partial, [o.core("ConfigMap")]) == ["unknown"]
    assert weights([], partial, [BINDING]) == ["unknown"]
    assert weights([], partial, [partial]) == []
    assert weights([live(BINDING)], partial, [o.core("ConfigMap")]) == []
    assert weights([], partial) == []


@pytest.mark.parametrize(
    ("size", "manager", "expected"),
    [
        (300_000, "kubectl-client-side-apply", ["unknown"]),
        (200_000, "kubectl-client-side-apply", []),
        (300_000, "a", []),
    ],
)
def test_large_manifest_does_not_fit_the_annotation_of_a_client_side_apply(size, manager, expected):
    entry = {"manager": manager, "operation": "Update", "fieldsV1": {}}
    stored = o.with_metadata(o.core("ConfigMap", data={"a": "a"}), uid="1", managedFields=[entry])

    assert weights([stored], o.core("ConfigMap", data={"a": "a" * size})) == expected


@pytest.mark.parametrize("is_pod", [True, False])
def test_client_side_apply_merges_a_repeated_constraint_into_the_live_one(is_pod):
    def manifest(count):
        constraint = {"maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway"}
        spec = m.pod_spec(100, env={"A": "1"}, topologySpreadConstraints=[constraint] * count)
        return m.pod("web", spec) if is_pod else m.deployment("web", 1, spec)

    applied = live(manifest(1), annotations={LAST_APPLIED: json.dumps(manifest(1))})

    assert [weights([each], manifest(2)) for each in (applied, live(manifest(1)))] == [[], ["blocker"]]


@pytest.mark.parametrize(("completions", "expected"), [(5, []), (2, ["unknown"])])
def test_snapshot_does_not_show_whether_a_cron_job_can_lose_indexes(completions, expected):
    job = {"completionMode": "Indexed", "completions": 4, "template": JOB_TEMPLATE}
    cron_job = m.manifest(
        "batch/v1", "CronJob", "a", m.NAMESPACE, spec={"schedule": "@daily", "jobTemplate": {"spec": job}}
    )
    patch = {"kind": "CronJob", "metadata": {"name": "a", "namespace": m.NAMESPACE}}
    changes = [{"patch": patch | {"spec": {"jobTemplate": {"spec": {"completions": completions}}}}}]
    Path("changes.json").write_text(json.dumps(changes))
    stored = o.with_metadata(cron_job, uid="1")

    report = cli.ask_json("simulate --no-fixes --changes changes.json", [m.node("a1"), stored]).report

    assert [finding["weight"] for finding in report["findings"] if finding["code"] == "apply-rejected"] == expected


@pytest.mark.parametrize(("text", "expected"), [('{"auths": {}}', []), ("${AUTH}", []), ('"auths": {}}', ["blocker"])])
def test_settings_of_a_registry_must_be_json(text, expected):
    secret = o.core("Secret", type="kubernetes.io/dockerconfigjson", stringData={".dockerconfigjson": text})

    assert weights([], secret) == expected


@pytest.mark.parametrize(("instances", "expected"), [(3, []), (4, ["blocker"])])
def test_resource_whose_operator_creates_claims_can_conflict_too(instances, expected):
    spec = {"instances": 3, "storage": {"size": "1Gi"}}
    database = m.manifest("postgresql.cnpg.io/v1", "Cluster", "db", m.NAMESPACE, spec=spec)

    assert weights([live(database, "kubectl", "other")], o.with_spec(database, instances=instances)) == expected
