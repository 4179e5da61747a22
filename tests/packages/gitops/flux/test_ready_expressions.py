"""A `readyExpr` that the manifests alone make false holds back its resource."""

import pytest

from tests.support.cases import labeled
from tests.support.gitops import NEEDS_KUSTOMIZE, RenderedChange, deployment, kustomization

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), NEEDS_KUSTOMIZE]
IS_READY = "dep.status.conditions.filter(e, e.type == 'Ready').all(e, e.status == 'True')"
LOCKSTEP = f"dep.metadata.labels['version'] == self.metadata.labels['version'] && {IS_READY}"


def files(expression, own_version, other_version):
    apps = kustomization(dependsOn=[{"name": "db", "readyExpr": expression}])
    resources = [labeled(apps, {"version": own_version}), labeled(kustomization("db"), {"version": other_version})]
    return {"root/all.yaml": resources, "apps/web.yaml": [deployment()], "db/db.yaml": [deployment("db")]}


@pytest.mark.parametrize(
    ("expression", "versions", "verdict"),
    [
        (LOCKSTEP, ("v2", "v2"), "yes"),
        (LOCKSTEP, ("v2", "v1"), "unknown"),
        (LOCKSTEP, ("v1", "v2"), "unknown"),
        ("dep.metadata.labels['verison'] == 'v1'", ("v1", "v1"), "unknown"),
        (f"has(dep.status) && {IS_READY}", ("v2", "v1"), "yes"),
    ],
)
def test_expression_is_evaluated_without_the_status(expression, versions, verdict):
    assert RenderedChange(files(LOCKSTEP, "v1", "v1"), files(expression, *versions)).gate()["verdict"] == verdict
