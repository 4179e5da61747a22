"""A gate follows a deletion through owners, in a repository, in the output of `render` and in plain manifests."""

import contextlib

import pytest

from kschedctl.diagnosis.causes.steps.kinds import FixKind
from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import annotated, container, labeled, patched
from tests.support.check_clusters import app, nodes, running
from tests.support.gitops import (
    NEEDS_HELM,
    NEEDS_KUSTOMIZE,
    URL,
    application,
    config_map,
    helm_release,
    kustomization,
    write_checkout,
    write_pull_request,
)
from tests.support.input_files import write_list

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), NEEDS_KUSTOMIZE]

CLAIM = m.manifest("v1", "PersistentVolumeClaim", "uploads", m.NAMESPACE, spec=m.CLAIM_SPEC)
MOUNT = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "uploads"}}]}
WEB = app("web", "a1", pod=MOUNT, strategy={"type": "Recreate"})
API = app("api", "b1", pod=container(envFrom=[{"configMapRef": {"name": "settings"}}]))
DATABASE = running(m.stateful_set("db", 1, m.pod_spec(100), zonal=True), "a2")
NAMESPACE = m.manifest("v1", "Namespace", m.NAMESPACE)
CACHE = m.manifest("example.com/v1", "Cache", "sessions", m.NAMESPACE, spec={"size": 1})
CRD = m.manifest(
    "apiextensions.k8s.io/v1",
    "CustomResourceDefinition",
    "caches.example.com",
    spec={"group": "example.com", "names": {"kind": "Cache", "plural": "caches"}},
)
SETTINGS = config_map("settings", m.NAMESPACE)
AUTOMATED = {"automated": {"prune": True}}
FINALIZED = {"finalizers": ["resources-finalizer.argocd.argoproj.io"]}


def bound(claim):
    name = claim["metadata"]["name"]
    live = patched(claim, spec={"volumeName": f"pvc-{name}"}, status={"phase": "Bound"}, metadata={"uid": name})
    live = annotated(live, {"pv.kubernetes.io/bind-completed": "yes"})
    return [live, m.zonal_volume(live, "a")]


def cluster(policy="Delete", claim=CLAIM):
    owner = {"apiVersion": "example.com/v1", "kind": "Cache", "name": "sessions", "controller": True}
    owned = patched(CLAIM, metadata={"name": "sessions", "ownerReferences": [owner]})
    namespaces = [m.manifest("v1", "Namespace", name) for name in (m.NAMESPACE, "flux-system", "argocd")]
    objects = [*nodes(), *namespaces, m.storage_class(), *bound(claim), *bound(owned), *WEB, *API, *DATABASE]
    reclaimed = {"persistentVolumeReclaimPolicy": policy}
    return [patched(obj, spec=reclaimed) if obj["kind"] == "PersistentVolume" else obj for obj in objects]


def flux(name="shop", **spec):
    return kustomization(name, **{"path": "./apps"} | spec)


def repository(*objects, owners=None):
    return {"root/owners.yaml": [flux()] if owners is None else owners, "apps/all.yaml": [SETTINGS, *objects]}


def gate(base, changes, form="repository", live=None, options="--no-fixes"):
    write_list("cluster.json", live or cluster())
    head = {name: content for name, content in (base | changes).items() if content is not None}
    if form == "repository":
        write_pull_request(base, changes)
        inputs = "root --base-ref main"
    else:
        write_checkout("base", base)
        write_checkout("head", head)
        inputs = "-R -f . --base ../base"
    with contextlib.chdir("head"):
        if form == "render":
            cli.run("render", "--offline", "--repo", URL, "--base", "../base", "--output", "../out", "root")
            inputs = "-f ../out/head --base ../out/base"
        line = f"gate {inputs} -c ../cluster.json {options} -o json --allow-caveat kind-absent"
        return cli.run(*line.split(), exit_codes=(0, 1, 2)).report


def outcome(report):
    """Return the verdict, and the weight of each finding about a deletion."""
    findings = (each for each in report["findings"] if each["code"] in ("volume-deleted", "deleted-by-owner"))
    return report["verdict"], {(each["code"], each["weight"]) for each in findings}


UNTOUCHED = ("yes", set())
ERASED = ("no", {("volume-deleted", "blocker")})
AT_STAKE = ("unknown", {("volume-deleted", "unknown")})
ANNOUNCED = ("yes", {("volume-deleted", "note")})
RECREATED = ("yes", {("deleted-by-owner", "note")})
RENAME = {"root/owners.yaml": [flux("store")]}
WITH_DATA = repository(CLAIM, WEB[0])
OPERATOR = {"root/operator.yaml": [kustomization("operator")], "operator/all.yaml": [CRD, config_map("own", "shop")]}
NO_CRD = {"operator/all.yaml": [config_map("own", "shop")]}

CHANGES = {
    "renamed owner": (WITH_DATA, RENAME, AT_STAKE),
    "renamed owner of a Namespace": (repository(NAMESPACE, DATABASE[0]), RENAME, AT_STAKE),
    "renamed owner of a custom resource": (repository(CACHE), RENAME, AT_STAKE),
    "renamed owner without a PVC": (repository(API[0]), RENAME, RECREATED),
    "claims that a StatefulSet leaves": (repository(DATABASE[0]), RENAME, RECREATED),
    "renamed owner that does not prune": (
        repository(CLAIM, WEB[0], CACHE, owners=[flux(prune=False)]),
        {"root/owners.yaml": [flux("store", prune=False)]},
        UNTOUCHED,
    ),
    "PVC that moves to another owner": (
        WITH_DATA,
        repository(WEB[0], owners=[flux(), kustomization("data")]) | {"data/all.yaml": [CLAIM]},
        AT_STAKE,
    ),
    "removed application": (
        WITH_DATA,
        {"root/owners.yaml": [kustomization("rest")], "rest/all.yaml": [SETTINGS], "apps/all.yaml": None},
        ANNOUNCED,
    ),
    "removed custom resource": (repository(CACHE), repository(), ANNOUNCED),
    "pruning switched on": (
        repository(CLAIM, WEB[0], owners=[flux(prune=False)]),
        repository(app("web", "a1")[0]),
        AT_STAKE,
    ),
    "pruning switched off": (WITH_DATA, repository(app("web", "a1")[0], owners=[flux(prune=False)]), AT_STAKE),
    "only pruning switched": (repository(CLAIM, WEB[0], CACHE), {"root/owners.yaml": [flux(prune=False)]}, UNTOUCHED),
    "pruning switched, application removed": (WITH_DATA, repository(owners=[flux(prune=False)]), ANNOUNCED),
    "pruning switched, needed ConfigMap removed": (
        repository(API[0], owners=[flux(prune=False)]),
        repository() | {"apps/all.yaml": [API[0]]},
        ("unknown", {("deleted-by-owner", "unknown")}),
    ),
    "pruned CRD": (repository(CACHE) | OPERATOR, NO_CRD, ERASED),
    "pruned CRD of a resource from elsewhere": (repository() | OPERATOR, NO_CRD, ERASED),
    "CRD pruned with its resources": (repository(CACHE) | OPERATOR, repository() | NO_CRD, ANNOUNCED),
    "protected CRD": (
        repository(CACHE) | OPERATOR | {"root/operator.yaml": [kustomization("operator", prune=False)]},
        NO_CRD,
        UNTOUCHED,
    ),
    "pruned Namespace of another owner": (
        WITH_DATA | OPERATOR | {"operator/all.yaml": [NAMESPACE, config_map("own", "shop")]},
        NO_CRD,
        ERASED,
    ),
}


@pytest.mark.parametrize("form", ["repository", "render", "manifests"])
@pytest.mark.parametrize(("base", "changes", "expected"), CHANGES.values(), ids=CHANGES)
@pytest.mark.rotates("form")
def test_every_form_of_input_follows_the_owner(base, changes, expected, form):
    assert outcome(gate(base, changes, form)) == expected


def test_retained_volume_only_gets_a_warning():
    assert outcome(gate(WITH_DATA, RENAME, live=cluster("Retain"))) == RECREATED


@pytest.mark.parametrize(
    ("annotation", "expected"),
    [({"kustomize.toolkit.fluxcd.io/prune": "disabled"}, RECREATED), ({"helm.sh/resource-policy": "keep"}, AT_STAKE)],
)
def test_live_annotation_protects_only_from_its_own_tool(annotation, expected):
    assert outcome(gate(WITH_DATA, RENAME, live=cluster(claim=annotated(CLAIM, annotation)))) == expected


@pytest.mark.parametrize(("option", "expected"), [("Prune=false", AT_STAKE), ("Delete=false", RECREATED)])
def test_renamed_application_deletes_through_its_finalizer(option, expected):
    owner = patched(application(syncPolicy=AUTOMATED), metadata=FINALIZED)
    claim = annotated(CLAIM, {"argocd.argoproj.io/sync-options": option})
    renamed = {"root/owners.yaml": [patched(owner, metadata={"name": "store"})]}

    report = gate(repository(claim, WEB[0], owners=[owner]), renamed, live=cluster(claim=claim))

    assert outcome(report) == expected


def argo_cd(name, policy, path="apps"):
    return patched(application({"path": path}, syncPolicy=policy), metadata=FINALIZED | {"name": name})


def rename(old_policy, new_policy):
    base = repository(API[0], owners=[argo_cd("shop", old_policy)])
    return base, {"root/owners.yaml": [argo_cd("store", new_policy)]}


def move(old_policy, new_policy):
    owners = [argo_cd("shop", old_policy), argo_cd("store", new_policy, "store")]
    base = repository(API[0], owners=owners) | {"store/own.yaml": [config_map("own", "shop")]}
    return base, {"apps/all.yaml": [SETTINGS], "store/api.yaml": [API[0]]}


NEW_OWNERS = {
    "rename, both by hand": (*rename({}, {}), True),
    "rename, to one by hand": (*rename(AUTOMATED, {}), True),
    "rename, automation disabled": (*rename(AUTOMATED, {"automated": {"enabled": False}}), True),
    "rename, to an automated one": (*rename({}, AUTOMATED), False),
    "move, to one by hand": (*move(AUTOMATED, {}), True),
    "move, both automated": (*move(AUTOMATED, AUTOMATED), False),
    "move, both by hand": (*move({}, {}), False),
    "suspended Kustomization": (repository(API[0]), {"root/owners.yaml": [flux("store", suspend=True)]}, True),
}


@pytest.mark.parametrize("form", ["repository", "render", "manifests"])
@pytest.mark.parametrize(("base", "changes", "stays_down"), NEW_OWNERS.values(), ids=NEW_OWNERS)
@pytest.mark.rotates("form")
def test_new_owner_adopts_only_if_it_syncs_by_itself(base, changes, stays_down, form):
    report = gate(base, changes, form)

    lost = [obj["name"] for each in report["findings"] if each["code"] == "lost-by-change" for obj in each["objects"]]
    assert (report["verdict"], lost) == (("no", ["api"]) if stays_down else ("yes", []))


def chart(*objects):
    files = {"chart/Chart.yaml": "{apiVersion: v2, name: api, version: 1.0.0}", "chart/templates/all.yaml": [*objects]}
    return files | repository(helm_release())


REINSTALLS = {
    "chart name": {"chart/Chart.yaml": "{apiVersion: v2, name: other, version: 1.0.0}"},
    "release name": repository(helm_release(releaseName="other")),
    "storage namespace": repository(helm_release(storageNamespace="flux-system")),
}


@NEEDS_HELM
@pytest.mark.parametrize("changes", REINSTALLS.values(), ids=REINSTALLS)
def test_reinstall_erases_what_the_chart_does_not_keep(changes):
    kept = annotated(CLAIM, {"helm.sh/resource-policy": "keep"})

    assert outcome(gate(chart(CLAIM, WEB[0]), changes)) == ERASED
    assert outcome(gate(chart(kept, WEB[0]), changes)) == RECREATED


@NEEDS_HELM
@pytest.mark.parametrize("changes", [RENAME, repository(patched(helm_release(), metadata={"name": "other"}))])
def test_release_may_be_uninstalled_with_its_resource(changes):
    assert outcome(gate(chart(CLAIM, WEB[0]), changes)) == AT_STAKE


def test_malformed_mark_is_an_error():
    write_list("cluster.json", cluster())
    write_list("web.json", [annotated(API[0], {"kschedctl.dev/deletion": "yes"})])

    assert "kschedctl.dev/deletion" in cli.run("gate", "web.json", "-c", "cluster.json", exit_codes=(2,)).stdout


SMALLER = patched(CLAIM, spec={"resources": {"requests": {"storage": "1Mi"}}})
GROWN = patched(CLAIM, status={"capacity": m.CLAIM_SPEC["resources"]["requests"]})
NEW_IMAGE = m.deployment("new", 1, m.pod_spec(100))
TWO_OWNERS = repository(SMALLER, WEB[0], owners=[flux(), kustomization("rest")]) | {"rest/all.yaml": [API[0]]}


@pytest.mark.parametrize("form", ["repository", "render", "manifests"])
@pytest.mark.parametrize(
    ("changes", "verdict"),
    [
        ({"apps/new.yaml": [NEW_IMAGE]}, "no"),
        ({"apps/all.yaml": [labeled(SETTINGS, {"team": "a"}), SMALLER, WEB[0]]}, "no"),
        ({"rest/new.yaml": [NEW_IMAGE]}, "yes"),
        ({"apps/all.yaml": [SETTINGS, CLAIM, WEB[0], NEW_IMAGE]}, "yes"),
    ],
    ids=["new workload", "edited ConfigMap", "other Kustomization", "repaired"],
)
@pytest.mark.rotates("form")
def test_refused_object_stops_its_kustomization(changes, verdict, form):
    assert gate(TWO_OWNERS, changes, form, cluster(claim=GROWN))["verdict"] == verdict


def test_taking_the_change_back_is_no_fix_for_an_old_refusal():
    changes = {"apps/all.yaml": [SETTINGS, SMALLER, patched(WEB[0], spec={"replicas": 0})]}

    report = gate(TWO_OWNERS, changes, live=cluster(claim=GROWN), options="")

    assert report["verdict"] == "no"
    assert not any(FixKind.UNDO.value in fix["kinds"] for fix in report["fixes"])
