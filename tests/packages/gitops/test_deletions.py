"""Each kind of owner deletes by its own rule, and passes its own deletion on."""

import random

import pytest

from kschedctl.control_plane.workloads.deletion import Fate, Trigger
from kschedctl.gitops.checkout import RenderedApplication
from kschedctl.gitops.deletions import OwnerDeletions
from kschedctl.gitops.documents import key_of
from tests.support.cases import annotated, patched
from tests.support.gitops import application, deployment, helm_release, kustomization, resource

WEB = deployment()
OTHER = deployment("other")
CRD = resource("apiextensions.k8s.io/v1", "CustomResourceDefinition", "caches.example.com", "")
PRUNES = {"automated": {"prune": True}}
FINALIZER = "resources-finalizer.argocd.argoproj.io"
SYNC_OPTIONS = "argocd.argoproj.io/sync-options"
HELM_KEEP = {"helm.sh/resource-policy": "keep"}
FLUX_KEEP = {"kustomize.toolkit.fluxcd.io/prune": "disabled"}


def named(owner, name):
    return patched(owner, metadata={"name": name})


def argo(policy=PRUNES, finalizers=(FINALIZER,)):
    return patched(application(syncPolicy=policy), metadata={"finalizers": list(finalizers)})


def application_set(**policy):
    return resource("argoproj.io/v1alpha1", "ApplicationSet", "all", "argocd", syncPolicy=policy)


def revision(*owners):
    """Each argument is an owner with its objects. A path has the owners that no other one has."""
    applications = [RenderedApplication(owner, objects) for owner, *objects in owners]
    owned = {key for each in applications for key in each.keys}
    roots = [each.resource for each in applications if key_of(each.resource) not in owned]
    return {"root": RenderedApplication(documents=roots)} | {each.name: each for each in applications}


def deletion_of(obj, base, head):
    deletions = OwnerDeletions(base, head, base.keys() | head.keys())
    return (deletions.removed | deletions.recreated).get(key_of(obj))


def fate_of(obj, base, head):
    deletion = deletion_of(obj, base, head)
    return deletion.fate if deletion else Fate.KEPT


DROPPED = {
    "Flux prunes": (kustomization(), WEB, Fate.DELETED),
    "Flux does not prune": (kustomization(prune=False), WEB, Fate.KEPT),
    "Flux annotation": (kustomization(), annotated(WEB, FLUX_KEEP), Fate.KEPT),
    "Flux ignores Helm's annotation": (kustomization(), annotated(WEB, HELM_KEEP), Fate.DELETED),
    "Helm": (helm_release(), WEB, Fate.DELETED),
    "Helm annotation": (helm_release(), annotated(WEB, HELM_KEEP), Fate.KEPT),
    "Helm hook": (helm_release(), annotated(WEB, {"helm.sh/hook": "pre-install"}), Fate.KEPT),
    "Argo CD prunes": (argo(), WEB, Fate.DELETED),
    "Argo CD prunes a CRD": (argo(), CRD, Fate.DELETED),
    "Argo CD does not prune": (argo({"automated": {}}), WEB, Fate.KEPT),
    "Argo CD syncs by hand": (argo({}), WEB, Fate.KEPT),
    "Argo CD automation is off": (argo({"automated": {"prune": True, "enabled": False}}), WEB, Fate.KEPT),
    "Argo CD asks": (argo(PRUNES | {"syncOptions": ["Prune=confirm"]}), WEB, Fate.UNCONFIRMED),
    "Prune=false": (argo(), annotated(WEB, {SYNC_OPTIONS: "Prune=false"}), Fate.KEPT),
    "Delete=false": (argo(), annotated(WEB, {SYNC_OPTIONS: "Delete=false"}), Fate.DELETED),
    "Argo CD ignores Helm's annotation": (argo(), annotated(WEB, HELM_KEEP), Fate.DELETED),
}
WITH_OWNER = {
    "Flux prunes": (kustomization(), WEB, Fate.DELETED),
    "Flux does not prune": (kustomization(prune=False), WEB, Fate.KEPT),
    "Orphan": (kustomization(deletionPolicy="Orphan"), WEB, Fate.KEPT),
    "Delete": (kustomization(prune=False, deletionPolicy="Delete"), WEB, Fate.DELETED),
    "suspended Kustomization": (kustomization(suspend=True), WEB, Fate.KEPT),
    "Flux annotation": (kustomization(prune=False, deletionPolicy="Delete"), annotated(WEB, FLUX_KEEP), Fate.KEPT),
    "Helm": (helm_release(), WEB, Fate.DELETED),
    "suspended HelmRelease": (helm_release(suspend=True), WEB, Fate.KEPT),
    "Helm annotation": (helm_release(), annotated(WEB, HELM_KEEP), Fate.KEPT),
    "finalizer": (argo(), WEB, Fate.DELETED),
    "background finalizer": (argo(finalizers=[f"{FINALIZER}/background"]), WEB, Fate.DELETED),
    "no finalizer": (argo(finalizers=[]), WEB, Fate.KEPT),
    "Argo CD leaves a CRD": (argo(), CRD, Fate.KEPT),
    "Prune=false": (argo(), annotated(WEB, {SYNC_OPTIONS: "Prune=false"}), Fate.DELETED),
    "Delete=false": (argo(), annotated(WEB, {SYNC_OPTIONS: "Delete=false"}), Fate.KEPT),
    "Delete=confirm": (argo(), annotated(WEB, {SYNC_OPTIONS: "Delete=confirm"}), Fate.UNCONFIRMED),
    "Argo CD reads Helm's annotation": (argo(), annotated(WEB, HELM_KEEP), Fate.KEPT),
}


def if_adopted(fate):
    return Fate.KEPT if fate is Fate.KEPT else Fate.RACE


@pytest.mark.parametrize(("owner", "obj", "expected"), DROPPED.values(), ids=DROPPED)
def test_object_that_its_owner_drops(owner, obj, expected):
    base = revision([owner, obj, OTHER])

    assert fate_of(obj, base, revision([owner, OTHER])) is expected
    assert fate_of(obj, base, revision([owner, OTHER], [named(owner, "new"), obj])) is if_adopted(expected)
    assert deletion_of(OTHER, base, revision([owner, OTHER])) is None


@pytest.mark.parametrize(("owner", "obj", "expected"), WITH_OWNER.values(), ids=WITH_OWNER)
def test_object_whose_owner_goes(owner, obj, expected):
    base = revision([owner, obj])

    assert fate_of(obj, base, revision()) is expected
    assert fate_of(obj, base, revision([named(owner, "new"), obj])) is if_adopted(expected)


def test_owner_that_is_synced_by_hand_adopts_nothing():
    owner = argo({})

    deletion = deletion_of(WEB, revision([owner, WEB]), revision([named(owner, "new"), WEB]))

    assert (deletion.fate, deletion.awaited_owner.name) == (Fate.DELETED, "new")


@pytest.mark.parametrize("owners", [(kustomization(), kustomization(prune=False)), (argo(), argo({"automated": {}}))])
@pytest.mark.parametrize("direction", [1, -1])
def test_switch_of_pruning_is_a_race(owners, direction):
    before, after = owners[::direction]

    deletion = deletion_of(WEB, revision([before, WEB, OTHER]), revision([after, OTHER]))

    assert (deletion.fate, deletion.trigger) == (Fate.RACE, Trigger.SWITCHES_PRUNING)


@pytest.mark.parametrize(
    ("spec", "chart", "expected"),
    [
        ({"releaseName": "other"}, "api", Fate.DELETED),
        ({"storageNamespace": "flux-system"}, "api", Fate.DELETED),
        ({}, "other", Fate.DELETED),
        ({"upgrade": {"chartNameChangeStrategy": "InPlaceUpdate"}}, "other", Fate.KEPT),
        ({"releaseName": "api", "storageNamespace": "shop", "targetNamespace": "shop"}, "api", Fate.KEPT),
    ],
)
def test_flux_reinstalls_a_release_with_another_target(spec, chart, expected):
    base, head = revision([helm_release(), WEB]), revision([helm_release(**spec), WEB])
    base["HelmRelease_shop_api"].chart_name = "api"
    head["HelmRelease_shop_api"].chart_name = chart

    assert fate_of(WEB, base, head) is expected


@pytest.mark.parametrize(("preserves", "expected"), [(False, Fate.DELETED), (True, Fate.KEPT)])
def test_application_set_adds_the_finalizer(preserves, expected):
    parent = application_set(preserveResourcesOnDeletion=preserves)
    child = argo(finalizers=[])
    renamed = named(child, "new")
    base = revision([parent, child], [child, WEB])

    assert fate_of(WEB, base, revision([parent])) is expected
    assert fate_of(WEB, base, revision([parent, renamed], [renamed, WEB])) is if_adopted(expected)
    assert fate_of(WEB, base, revision([named(parent, "new"), child], [child, WEB])) is if_adopted(expected)


@pytest.mark.parametrize(("policy", "expected"), [("sync", Fate.DELETED), ("create-update", Fate.KEPT)])
def test_policy_of_an_application_set_keeps_its_applications(policy, expected):
    parent = application_set(applicationsSync=policy)
    finalized = patched(parent, metadata={"finalizers": [FINALIZER]})
    child = argo(finalizers=[])

    assert fate_of(WEB, revision([parent, child], [child, WEB]), revision([parent])) is expected
    assert fate_of(WEB, revision([finalized, child], [child, WEB]), revision()) is expected
    assert fate_of(WEB, revision([parent, child], [child, WEB]), revision()) is Fate.DELETED


def test_release_goes_with_its_namespace():
    namespace = resource("v1", "Namespace", "shop", "")
    owner, release = kustomization(), helm_release()
    releases = [kustomization("releases"), release], [release, WEB]

    base, head = revision([owner, namespace], *releases), revision([named(owner, "new"), namespace], *releases)

    assert fate_of(WEB, base, head) is Fate.RACE


def test_other_cluster_has_no_say():
    staging = named(argo(), "staging")
    base, head = revision([argo(), WEB], [staging, WEB]), revision([argo(), WEB])

    assert OwnerDeletions(base, head, head.keys()).recreated == {}


@pytest.mark.parametrize("seed", range(40))
def test_deletion_reaches_an_object_only_through_owners_that_all_delete(seed):
    rng = random.Random(seed)
    owners = [kustomization(f"level-{depth}", prune=rng.random() < 0.75) for depth in range(rng.randint(1, 5))]
    chain = [[owner, obj] for owner, obj in zip(owners, [*owners[1:], WEB], strict=True)]
    renamed = [[named(owners[0], "new"), chain[0][1]], *chain[1:]]
    base = revision(*rng.sample(chain, len(chain)))
    expected = Fate.DELETED if all(owner["spec"]["prune"] for owner in owners) else Fate.KEPT

    assert fate_of(WEB, base, revision()) is expected
    assert fate_of(WEB, base, revision(*renamed)) is if_adopted(expected)
    assert deletion_of(WEB, base, revision(*chain)) is None
