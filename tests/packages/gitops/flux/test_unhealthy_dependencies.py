"""A Kustomization waits for the health checks of its dependencies, even if the change leaves those alone."""

import pytest

from tests.support.cases import labeled, patched
from tests.support.check_clusters import running
from tests.support.gitops import NEEDS_KUSTOMIZE, deployment, kustomization, write_pull_request
from tests.support.repository_gate import verdict, write_cluster

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), NEEDS_KUSTOMIZE]
HEALTHY = deployment("db")
STUCK = patched(HEALTHY, spec={"template": {"spec": {"nodeSelector": {"pool": "retired"}}}})
OWNER = {"kustomize.toolkit.fluxcd.io/name": "db", "kustomize.toolkit.fluxcd.io/namespace": "flux-system"}
CHECK = {"kind": "Deployment", "namespace": "shop", "name": "db"}


@pytest.mark.parametrize(
    ("workload", "spec", "dependency", "expected"),
    [
        (STUCK, {"wait": True}, "db", "unknown"),
        (STUCK, {"wait": True}, "cache", "unknown"),
        (STUCK, {"healthChecks": [CHECK]}, "db", "unknown"),
        (STUCK, {}, "db", "yes"),
        (STUCK, {"wait": True}, None, "yes"),
        (HEALTHY, {"wait": True}, "db", "yes"),
    ],
)
def test_pending_pod_of_a_dependency_holds_back_the_change(workload, spec, dependency, expected):
    owners = [
        kustomization(dependsOn=[{"name": dependency}] if dependency else []),
        kustomization("cache", dependsOn=[{"name": "db"}]),
        kustomization("db", **spec),
    ]
    files = {"apps/web.yaml": [deployment()], "cache/cache.yaml": [deployment("cache")], "db/db.yaml": [workload]}
    write_cluster(*running(labeled(workload, OWNER), "" if workload is STUCK else "a1"))
    write_pull_request(files | {"root/all.yaml": owners}, {"apps/web.yaml": [deployment(cpu="200m")]})

    assert verdict("root") == expected


def test_two_changed_kustomizations_share_a_dependency():
    owners = [kustomization(name, dependsOn=[{"name": "db"}]) for name in ("apps", "cache")]
    files = {"apps/web.yaml": [deployment()], "cache/cache.yaml": [deployment("cache")], "db/db.yaml": [HEALTHY]}
    changes = {"apps/web.yaml": [deployment(cpu="200m")], "cache/cache.yaml": [deployment("cache", "200m")]}
    write_cluster(*running(labeled(HEALTHY, OWNER), "a1"))
    write_pull_request(files | {"root/all.yaml": [*owners, kustomization("db", wait=True)]}, changes)

    assert verdict("root") == "yes"
