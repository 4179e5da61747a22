"""Helm and Flux fail on some manifests that kubectl could apply. Each failure has a healthy twin."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support.own_formats import caveats
from tests.support.releases import (
    CHART,
    CLAIM,
    CLUSTER,
    COMPLETE,
    RUNNING,
    SIMULATE,
    VOLUMES,
    WITH_DISK,
    annotated,
    deployment,
    helm_hook,
    job,
    labeled,
    member,
    web,
    with_live,
    with_spec,
)

POLICY = "helm.sh/hook-delete-policy"
MANAGED = {"meta.helm.sh/release-name": "shop"}


@pytest.fixture
def findings(ask):
    def run(cluster, chart):
        _, report = ask(SIMULATE, cluster=cluster, chart=chart)
        codes = caveats(report)
        assert (report["verdict"] == "yes") == (not codes)
        return codes

    return run


@pytest.mark.parametrize(("policy", "expected"), [("before-hook-creation", []), ("hook-failed", ["object-exists"])])
def test_previous_run_of_a_hook_is_in_the_way(findings, policy, expected):
    job = annotated(helm_hook("pre-upgrade", "1"), {POLICY: policy})
    assert findings([*RUNNING, job | COMPLETE], [web(), job]) == expected
    assert findings(RUNNING, [web(), job]) == []


@pytest.mark.parametrize(("annotations", "expected"), [(MANAGED, []), ({}, ["object-exists"])])
def test_helm_adopts_only_its_own_objects(findings, annotations, expected):
    live = annotated(deployment("api", 0), annotations)
    live["metadata"]["uid"] = "1"
    assert findings([*CLUSTER, live], [labeled(deployment("api", 0), CHART)]) == expected


@pytest.mark.parametrize(("annotations", "is_foreign"), [(MANAGED, False), ({}, True)])
def test_object_of_another_owner_is_not_deleted_for_an_immutable_field(ask, annotations, is_foreign):
    live = annotated(deployment("api", 0), annotations)
    live["metadata"]["uid"] = "1"
    manifest = labeled(deployment("api", 0), CHART)
    manifest["spec"]["selector"] = {"matchExpressions": [{"key": "app", "operator": "Exists"}]}

    exit_code, report = ask(SIMULATE, cluster=[*CLUSTER, live], chart=[manifest])

    (refusal,) = (caveat for caveat in report["cluster"]["caveats"] if caveat["code"] == "apply-rejected")
    assert exit_code == 1
    assert ("another name" in refusal["nextStep"], not refusal["proposals"]) == (is_foreign, is_foreign)


@pytest.mark.parametrize(
    ("labels", "volumes", "expected"), [(CHART, VOLUMES, []), ({}, [], []), (CHART, [], ["helm-wait-times-out"])]
)
def test_helm_waits_for_an_unused_pvc(findings, labels, volumes, expected):
    assert findings(WITH_DISK, [labeled(CLAIM, labels), deployment("db", 1, volumes=volumes)]) == expected


@pytest.mark.parametrize(("volumes", "expected"), [(VOLUMES, []), ([], ["helm-wait-times-out"])])
def test_post_hook_is_too_late_to_bind_a_pvc(findings, volumes, expected):
    chart = [
        labeled(CLAIM, CHART),
        deployment("db", 1, volumes=volumes),
        helm_hook("post-install", "1", volumes=VOLUMES),
    ]
    assert findings(WITH_DISK, chart) == expected


@pytest.mark.parametrize(("policy", "expected"), [("hook-succeeded", []), ("before-hook-creation", ["wave-deadlock"])])
def test_completed_hook_pod_protects_its_pvc(findings, policy, expected):
    claim = annotated(CLAIM, {"helm.sh/hook": "pre-install", POLICY: "hook-succeeded"})
    job = annotated(helm_hook("pre-install", volumes=VOLUMES), {POLICY: policy})
    assert findings(WITH_DISK, [web(), claim, job]) == expected


@pytest.mark.parametrize(("limit", "expected"), [(1, []), ("25%", ["apply-rejected"])])
def test_server_side_apply_keeps_the_defaults_of_a_rolling_update(findings, limit, expected):
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": limit, "maxUnavailable": limit}}
    cluster = with_live(RUNNING, lambda obj, entries: with_spec(annotated(obj, entries), strategy=strategy), MANAGED)
    assert findings(cluster, [with_spec(web(), strategy={"type": "Recreate"})]) == expected


@pytest.mark.parametrize(("old_limit", "expected"), [("2", []), ("1", ["apply-rejected"])])
def test_flux_tries_new_objects_against_the_old_quota(findings, old_limit, expected):
    def quota(limit):
        spec = {"hard": {"count/deployments.apps": limit}}
        return member({"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q"}, "spec": spec}, "apps")

    assert findings([*RUNNING, quota(old_limit)], [quota("3"), web(), deployment("api", 1)]) == expected


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(("name", "expected"), [("other", []), ("api", ["object-exists"])])
def test_template_without_labels_is_not_adopted_either(name, expected):
    cluster = [*with_live(RUNNING, annotated, MANAGED), labeled(deployment("api", 0), {}, uid="1")]
    documents = (f"---\n# Source: shop/templates/a.yaml\n{json.dumps(obj)}\n" for obj in (web(), deployment(name, 0)))
    Path("chart.yaml").write_text("".join(documents))
    assert caveats(cli.ask_json("simulate -f chart.yaml", cluster).report) == expected


@pytest.mark.parametrize(
    ("others", "expected"), [([deployment("db", 1, volumes=VOLUMES)], []), ([], ["helm-wait-times-out"])]
)
def test_next_run_of_a_cron_job_is_too_late_to_bind_a_pvc(findings, others, expected):
    spec = {"schedule": "0 3 * * *", "jobTemplate": {"spec": job("1", volumes=VOLUMES)["spec"]}}
    backup = {"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "backup"}, "spec": spec}
    assert findings(WITH_DISK, [labeled(CLAIM, CHART), backup, *others]) == expected
