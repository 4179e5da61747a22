"""What each deploy tool keeps of a live object. `tests/accuracy/applies` compares the same with the real tools."""

import json
from pathlib import Path

import pytest

from kschedctl import Cluster
from kschedctl.control_plane.workloads.merge.stored_object import stored_object
from kschedctl.objects.digests.template_digest import compute_digest
from kschedctl.objects.manifest_spec import without_manifest
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.operations.shared.inputs.manifests import read_manifests
from kschedctl.products.appliers import KUBECTL
from kschedctl.sources.applied.field_managers import tool_fields
from kschedctl.sources.manifests.charts import HelmRun, RenderedChart
from tests.support import cli
from tests.support import manifests as m
from tests.support.applied_objects import deployed, edited, flux_controller, in_container, in_pod, marked, scaled
from tests.support.cases import annotated, labeled, patched, web
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
MEMORY = in_container(resources={"requests": {"memory": "6Gi"}})
MERGING_TOOLS = ["apply", "create", "server-side", "helm3", "helm4", "argo", "argo-server-side"]
WEB = patched(
    web(3), **in_pod(containers=[{"name": "main", "image": "web:1", "resources": {"requests": {"cpu": "1"}}}])
)
UNCOUNTED = patched(WEB, spec={"replicas": None})


def release_for(live, manifest, base=None, *, stored=None, snapshot=()):
    """Read a manifest for a cluster. `snapshot` has the options with which that is converted first."""
    path = write_list("cluster.json", [m.node("a1"), live])
    if snapshot != ():
        cli.run("snapshot", "convert", path, "-o", path := "snapshot.json", *snapshot)
    cluster = Cluster.load(str(path))
    source = write_list("head.json", [manifest])
    if stored is not None:
        source = RenderedChart("web")
        source.content = json.dumps(manifest).encode()
        source.stored = json.dumps(stored).encode()
        source.run = HelmRun(name="web", namespace="shop", action="upgrade", is_server_side=False)
    earlier = base and read_manifests(cluster, [write_list("base.json", [base])], is_base=True)
    return read_manifests(cluster, [source], base=earlier)


def pod_of(release):
    return to_document(without_manifest(release.objects[0].spec.template.spec))


def requests_of(release):
    return pod_of(release)["containers"][0]["resources"]["requests"]


@pytest.mark.parametrize("snapshot", [(), []], ids=["export", "snapshot"])
@pytest.mark.parametrize("tool", MERGING_TOOLS)
def test_field_that_only_someone_else_has_set_stays(tool, snapshot):
    release = release_for(edited(deployed(WEB, tool), MEMORY), marked(WEB, tool), snapshot=snapshot)

    assert requests_of(release) == {"cpu": "1", "memory": "6Gi"}


@pytest.mark.parametrize(
    ("tool", "manager", "stays"),
    [
        ("flux", "kubectl-set", False),
        ("flux", "k9s", True),
        ("argo-server-side", "kubectl-client-side-apply", False),
        ("argo-server-side", "kubectl-set", True),
    ],
)
def test_controller_first_takes_over_the_managers_that_it_adopts(tool, manager, stays):
    release = release_for(edited(deployed(WEB, tool), MEMORY, manager), marked(WEB, tool))

    assert ("memory" in requests_of(release)) == stays


@pytest.mark.parametrize(("earlier_tool", "stays"), [("apply", False), ("helm3", True)])
def test_new_tool_removes_only_the_fields_that_it_adopts(earlier_tool, stays):
    live = deployed(patched(WEB, **in_pod(priorityClassName="high")), earlier_tool)

    assert ("priorityClassName" in pod_of(release_for(live, marked(WEB, "flux")))) == stays


@pytest.mark.parametrize("tool", [*MERGING_TOOLS, "flux"])
def test_dropped_count_becomes_one_if_the_tool_had_applied_it(tool):
    [obj] = release_for(deployed(WEB, tool), marked(UNCOUNTED, tool)).objects

    assert obj.spec.replicas == (None if tool == "create" else 1)


@pytest.mark.parametrize(
    ("tool", "replicas"), [("apply", 1), ("server-side", None), ("helm4", None), ("flux", None), ("helm3", None)]
)
def test_dropped_count_that_someone_has_scaled(tool, replicas):
    [obj] = release_for(scaled(deployed(WEB, tool), 5), marked(UNCOUNTED, tool)).objects

    assert obj.spec.replicas == replicas


@pytest.mark.parametrize("source", ["base", "stored"])
@pytest.mark.parametrize(("previous", "replicas"), [(WEB, 1), (UNCOUNTED, None)], ids=["had it", "never had it"])
def test_previous_manifest_settles_helm_3(source, previous, replicas):
    release = release_for(scaled(deployed(previous, "helm3"), 5), UNCOUNTED, **{source: previous})

    assert release.objects[0].spec.replicas == replicas
    assert not any(merge.doubtful for merge in release.merges.values())


def test_base_that_is_behind_keeps_no_field_of_a_later_revision():
    live = deployed(patched(WEB, **in_pod(priorityClassName="high")), "helm3")

    assert "priorityClassName" not in pod_of(release_for(live, WEB, base=WEB))


@pytest.mark.parametrize(
    ("tool", "written", "selector"),
    [
        ("apply", {"disk": "hdd"}, {"disk": "hdd", "tier": "gold"}),
        ("apply", None, None),
        ("argo-server-side", {"disk": "hdd"}, {"disk": "hdd"}),
        ("argo-server-side", None, {"disk": "ssd", "tier": "gold"}),
    ],
)
def test_node_selector_is_a_map_only_for_a_patch(tool, written, selector):
    first = patched(WEB, **in_pod(nodeSelector={"disk": "ssd"}))
    live = edited(deployed(first, tool), in_pod(nodeSelector={"tier": "gold"}))

    release = release_for(live, marked(patched(first, **in_pod(nodeSelector=written)), tool))

    assert pod_of(release).get("nodeSelector") == selector


def test_manifest_keeps_its_positions_beside_a_kept_container():
    live = edited(deployed(WEB, "apply"), in_container("proxy", image="proxy:1"))
    assert live["spec"]["template"]["spec"]["containers"][0]["name"] == "proxy"

    assert [each["name"] for each in pod_of(release_for(live, WEB))["containers"]] == ["main", "proxy"]


NODE_TEMPLATE = {"spec": {"nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "main"}}}
POOL = m.manifest("karpenter.sh/v1", "NodePool", "main", spec={"limits": {"cpu": "100"}, "template": NODE_TEMPLATE})


@pytest.mark.parametrize(
    ("tool", "written", "limit"), [("helm3", "100", "500"), ("helm3", "200", "200"), ("apply", "100", "100")]
)
def test_helm_3_patches_a_custom_resource_two_way(tool, written, limit):
    live = edited(deployed(POOL, tool), {"spec": {"limits": {"cpu": "500"}}})

    [pool] = release_for(live, patched(POOL, spec={"limits": {"cpu": written}}), base=POOL).objects

    assert pool.spec.limits == {"cpu": limit}


def test_namespace_loses_an_applied_label_and_keeps_the_others():
    bare = m.manifest("v1", "Namespace", "shop")
    live = edited(deployed(labeled(bare, {"old": "yes"}), "apply"), {"metadata": {"labels": {"team": "a"}}})
    [merged] = release_for(live, labeled(bare, {"new": "yes"})).objects
    [typed_live] = Cluster.load("cluster.json").records.store.all(type(merged))

    labels = stored_object(merged, typed_live).metadata.labels

    assert labels.keys() - {"kubernetes.io/metadata.name"} == {"new", "team"}


def test_client_side_apply_is_the_later_of_two_in_one_second():
    live = deployed(WEB, "server-side")
    live["metadata"]["managedFields"].append({"manager": "kubectl-client-side-apply", "operation": "Update"})

    assert not tool_fields(live, KUBECTL).server_side


def test_replacing_sync_keeps_nothing():
    manifest = annotated(marked(UNCOUNTED, "argo"), {"argocd.argoproj.io/sync-options": "Replace=true"})

    release = release_for(edited(deployed(WEB, "argo"), MEMORY), manifest)

    assert (release.objects[0].spec.replicas, requests_of(release)) == (1, {"cpu": "1"})


@pytest.mark.parametrize(
    ("upgrade", "stays"),
    [({"force": True}, False), ({"force": False}, True), ({"force": True, "serverSideApply": "enabled"}, True)],
)
def test_forced_helm_release_replaces_its_objects_on_the_client_side(upgrade, stays):
    release = m.manifest("helm.toolkit.fluxcd.io/v2", "HelmRelease", "web", "shop", spec={"upgrade": upgrade})
    manifest = labeled(WEB, {"helm.toolkit.fluxcd.io/name": "web"})

    merged = release_for(edited(deployed(manifest, "helm3"), MEMORY), m.as_list([manifest, release]))

    assert ("memory" in requests_of(merged)) == stays


@pytest.mark.parametrize(
    ("live", "applied", "stays"),
    [
        ([], [flux_controller("--override-manager=k9s")], False),
        ([], [flux_controller("--override-manager=lens")], True),
        ([flux_controller("--override-manager=k9s", "--override-manager=lens")], [], False),
        ([flux_controller("--override-manager=lens")], [], True),
        ([flux_controller("--override-manager=k9s")], [flux_controller()], True),
        ([flux_controller("--override-manager=k9s", replicas=0)], [], True),
        ([flux_controller("--override-manager-before-dry-run=k9s")], [], False),
    ],
    ids=["manifest", "another manager", "cluster", "another one there", "flag is removed", "scaled to 0", "early"],
)
@pytest.mark.parametrize("snapshot", [(), []], ids=["export", "snapshot"])
def test_flux_takes_over_the_managers_that_its_flags_name(live, applied, stays, snapshot):
    cluster = m.as_list([edited(deployed(WEB, "flux"), MEMORY, "k9s"), *live])

    release = release_for(cluster, m.as_list([marked(WEB, "flux"), *applied]), snapshot=snapshot)

    assert ("memory" in requests_of(release)) == stays


@pytest.mark.parametrize(("overridden", "rolls_out"), [("k9s", True), ("lens", False)])
def test_flux_starts_a_rollout_by_removing_the_variable_of_an_overridden_manager(overridden, rolls_out):
    live = edited(deployed(WEB, "flux"), in_container(env=[{"name": "DEBUG", "value": "1"}]), "k9s")

    release = release_for(m.as_list([live, flux_controller(f"--override-manager={overridden}")]), marked(WEB, "flux"))

    _, digest = release.objects[0].spec.template.spec.digest_after_apply
    assert (digest != compute_digest(live["spec"]["template"])) == rolls_out


@pytest.mark.parametrize(("flags", "is_stored"), [([], True), (["--redact", "names"], False)])
def test_redaction_removes_the_overridden_managers(flags, is_stored):
    path = write_list("cluster.json", [m.node("a1"), flux_controller("--override-manager=acme-deployer")])

    cli.run("snapshot", "convert", path, "-o", "snapshot.json", *flags)

    assert ("acme-deployer" in Path("snapshot.json").read_text()) == is_stored


@pytest.mark.parametrize(("options", "stays"), [(["Replace=true"], False), (["Prune=false"], True)])
def test_application_can_replace_all_its_objects(options, stays):
    spec = {"syncPolicy": {"syncOptions": options}}
    application = m.manifest("argoproj.io/v1alpha1", "Application", "shop", "argocd", spec=spec)

    release = release_for(edited(deployed(WEB, "argo"), MEMORY), m.as_list([WEB, application]))

    assert ("memory" in requests_of(release)) == stays


@pytest.mark.parametrize(
    "live",
    [
        edited(deployed(WEB, "terraform"), MEMORY),
        patched(edited(deployed(WEB, "helm3"), MEMORY), metadata={"managedFields": None}),
    ],
    ids=["terraform", "no managed fields"],
)
def test_manifest_replaces_the_object_without_evidence(live):
    release = release_for(live, UNCOUNTED)

    assert (release.merges, release.objects[0].spec.replicas, requests_of(release)) == ({}, None, {"cpu": "1"})


@pytest.mark.parametrize(
    "annotation", ["{", "[]", '{"spec": 1}', '{"spec": {"template": {"spec": {"containers": [1]}}}}']
)
def test_damaged_annotation_is_no_error(annotation):
    live = annotated(deployed(WEB, "apply"), {"kubectl.kubernetes.io/last-applied-configuration": annotation})

    assert requests_of(release_for(live, WEB)) == {"cpu": "1"}


def test_snapshot_has_no_applied_value_and_redaction_drops_the_summary():
    first = patched(WEB, **in_container(image="web:1", env=[{"name": "TOKEN", "value": "correct-horse"}]))
    path = write_list("cluster.json", [m.node("a1"), edited(deployed(first, "apply"), MEMORY)])

    plain, redacted = (
        cli.run("snapshot", "convert", path, "-o", "-", *flags).stdout for flags in ([], ["--redact", "names"])
    )

    assert "unapplied" in plain
    assert "correct-horse" not in plain
    assert "TOKEN" not in plain
    assert "kschedctlOwnership" not in redacted
