"""A base revision excuses the failed sync of an edited application only if it fails in the same way."""

import pytest

from kschedctl.products.sync_errors import REASON, SYNC_ERROR
from tests.support import manifests as m
from tests.support.cases import annotated
from tests.support.moving_clusters import ask, deployment, hosts, web

pytestmark = pytest.mark.usefixtures("in_tmp_path")


def application(code="", reason="", project="default"):
    manifest = m.manifest("argoproj.io/v1alpha1", "Application", "shop", "argocd", spec={"project": project})
    return annotated(manifest, {SYNC_ERROR: code, REASON: reason} if code else {"kschedctl.dev/rendered": "true"})


BROKEN = application("build-failed", "a.yaml is invalid")


@pytest.mark.parametrize(
    ("base", "head", "verdict"),
    [
        pytest.param(BROKEN, BROKEN, "yes", id="unchanged"),
        pytest.param(BROKEN, application("build-failed", "a.yaml is invalid", "shop"), "yes", id="edited"),
        pytest.param(BROKEN, application(), "yes", id="repaired"),
        pytest.param(application(), BROKEN, "no", id="new"),
        pytest.param(BROKEN, application("not-permitted", "a.yaml is invalid", "shop"), "no", id="another code"),
        pytest.param(BROKEN, application("build-failed", "b.yaml is invalid"), "no", id="another reason"),
    ],
)
def test_failed_sync_is_compared_by_its_cause(base, head, verdict):
    report = ask("gate --base old.json", deployment("web", hosts(3)), [web(3), head], old=[web(3), base])

    assert report["verdict"] == verdict
