"""An object with a new owner is unchanged, unless it may be deleted or rendered differently on the way."""

import pytest

from tests.support.cases import patched
from tests.support.gitops import (
    NEEDS_KUSTOMIZE,
    URL,
    RenderedChange,
    application,
    config_map,
    deployment,
    helm_release,
    kustomization,
    resource,
)

pytestmark = pytest.mark.usefixtures("in_tmp_path")
CHARTS = resource("source.toolkit.fluxcd.io/v1", "HelmRepository", "charts", "shop", url="https://charts.example")
REMOTE = {"spec": {"chart": "api", "sourceRef": {"kind": "HelmRepository", "name": "charts"}}}
FINALIZERS = ["resources-finalizer.argocd.argoproj.io"]


def verdict(base, head):
    return RenderedChange(base, head).gate()["verdict"]


def flux_files(name, objects, **spec):
    owner = kustomization(name, path="./apps", **{"prune": False} | spec)
    return {"root/apps.yaml": [owner], "apps/all.yaml": objects}


def remote_release(values="a: 1", **spec):
    release = helm_release(chart=REMOTE, valuesFrom=[{"kind": "ConfigMap", "name": "values"}], **spec)
    return [CHARTS, config_map("values", "shop", **{"values.yaml": values}), release]


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize(
    ("prunes", "objects", "expected"),
    [
        (False, remote_release(), "yes"),
        (True, remote_release(), "unknown"),
        (False, remote_release("a: 2"), "unknown"),
        (False, remote_release(releaseName="other"), "unknown"),
        (False, remote_release(targetNamespace="flux-system"), "unknown"),
    ],
)
def test_release_that_cannot_be_rendered_gets_a_new_kustomization(prunes, objects, expected):
    base = flux_files("old", remote_release(), prune=prunes)

    assert verdict(base, flux_files("new", objects, prune=prunes)) == expected


def with_pod_spec(**fields):
    return patched(deployment(), spec={"template": {"spec": fields}})


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize(("prunes", "expected"), [(False, "yes"), (True, "unknown")])
def test_shared_doubt_about_a_workload_counts_only_if_it_may_be_deleted(prunes, expected):
    base, head = (
        flux_files(name, [with_pod_spec(serviceAccountName="absent")], prune=prunes) for name in ("old", "new")
    )

    assert verdict(base, head) == expected


@NEEDS_KUSTOMIZE
def test_refused_object_stops_the_kustomization_that_takes_it_over():
    refused = [with_pod_spec(restartPolicy="Never")]

    assert verdict(flux_files("old", refused), flux_files("new", refused)) == "no"


def argo_files(name, helm, finalizers=()):
    source = {"repoURL": "https://charts.example", "path": None, "chart": "api", "targetRevision": "1.0.0"}
    owner = application(source | {"helm": helm})
    own_source = patched(application({"repoURL": URL}), metadata={"name": "other"})
    owner = patched(owner, metadata={"name": name, "finalizers": list(finalizers)})
    return {"root/apps.yaml": [owner, own_source], "apps/web.yaml": [deployment()]}


@pytest.mark.parametrize(
    ("before", "after", "finalizers", "expected"),
    [
        ({"releaseName": "api"}, {"releaseName": "api"}, (), "yes"),
        ({"releaseName": "api"}, {"releaseName": "api"}, FINALIZERS, "unknown"),
        ({"releaseName": "api"}, {"releaseName": "api", "values": "a: 1"}, (), "unknown"),
        ({"values": "a: 1"}, {"values": "a: 1"}, (), "unknown"),
    ],
)
def test_application_that_cannot_be_rendered_gets_a_new_name(before, after, finalizers, expected):
    assert verdict(argo_files("old", before, finalizers), argo_files("new", after, finalizers)) == expected


@pytest.mark.parametrize(
    ("policy", "outcome"), [("", "rendered"), ("create-update", "rendered"), ("sync", "uncertain")]
)
def test_policy_of_the_controller_overrides_that_of_an_application_set(policy, outcome):
    def files(element):
        template = {"metadata": {"name": "{{name}}"}, "spec": application()["spec"]}
        spec = {"generators": [{"list": {"elements": [{"name": element}]}}], "template": template}
        spec["syncPolicy"] = {"applicationsSync": "create-update"}
        settings = config_map("argocd-cmd-params-cm", "argocd", **{"applicationsetcontroller.policy": policy})
        owner = resource("argoproj.io/v1alpha1", "ApplicationSet", "all", "argocd", **spec)
        return {"root/all.yaml": [owner, settings], "apps/web.yaml": [deployment()]}

    assert RenderedChange(files("old"), files("new")).outcome == outcome
