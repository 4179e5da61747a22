"""An apply keeps the variables, annotations, probes and mounts that others have set, although no snapshot has them."""

import pytest

from kschedctl.objects.patches.strategic_merge import strategic_merge
from tests.support import cli
from tests.support import manifests as m
from tests.support.applied_objects import deployed, edited, flux_controller, in_container, in_pod, marked
from tests.support.cases import annotated, patched
from tests.support.check_cases.merges import PAIR, new_image
from tests.support.check_clusters import running
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")
FULL_NODE = m.node("a1", cpu=4000)
"""It has no room for a third pod, so that any rollout gets stuck."""
LARGE_NODE = m.node("a1", cpu=16000)
VARIABLE = in_container(env=[{"name": "STAKATER_WEB_CONFIGMAP", "value": "correct-horse"}])
ANNOTATION = {"spec": {"template": {"metadata": {"annotations": {"reloader.stakater.com/last-reloaded-from": "1"}}}}}
TOOLS = ["apply", "create", "server-side", "helm4", "flux", "argo"]


def snapshot_of(node, live):
    cluster = write_list("cluster.json", [node, *running(live, "a1", "a1")])
    cli.run("snapshot", "convert", cluster, "-o", "snapshot.json")
    return "snapshot.json"


def gate(node, live, manifest, *arguments):
    """Return the verdict, and the codes of the findings about the apply."""
    release = write_list("release.json", [manifest])
    options = [*arguments, "--no-fixes", "--only-new", "--allow-caveat", "namespace-only", "-o", "json"]
    report = cli.run("gate", release, "-c", snapshot_of(node, live), *options, exit_codes=cli.ANY_VERDICT).report
    return report["verdict"], {each["code"] for each in report["findings"] if each["code"].startswith("apply-")}


@pytest.mark.parametrize(
    ("tool", "edit"), [("helm3", VARIABLE), *((tool, edit) for tool in TOOLS for edit in (VARIABLE, ANNOTATION))]
)
def test_applying_what_is_deployed_starts_no_rollout(tool, edit):
    assert gate(FULL_NODE, edited(deployed(PAIR, tool), edit, "Reloader"), marked(PAIR, tool))[0] == "yes"


WITH_VARIABLE = strategic_merge(PAIR, VARIABLE)
RELOADED = edited(deployed(PAIR, "apply"), VARIABLE, "Reloader")
REPLACING = annotated(marked(PAIR, "argo"), {"argocd.argoproj.io/sync-options": "Replace=true"})
[CONTAINER] = PAIR["spec"]["template"]["spec"]["containers"]


@pytest.mark.parametrize(
    ("live", "manifest"),
    [
        (RELOADED, strategic_merge(PAIR, in_container(args=["--debug"]))),
        (RELOADED, patched(PAIR, **in_pod(containers=[CONTAINER | {"env": None}]))),
        (edited(deployed(WITH_VARIABLE, "apply"), ANNOTATION, "Reloader"), PAIR),
        (edited(deployed(WITH_VARIABLE, "helm4"), ANNOTATION, "Reloader"), marked(PAIR, "helm4")),
        (edited(deployed(PAIR, "flux"), VARIABLE, "kubectl-set"), marked(PAIR, "flux")),
        (edited(deployed(PAIR, "argo"), VARIABLE, "Reloader"), REPLACING),
    ],
    ids=["other change", "null", "dropped", "dropped on the server side", "adopted", "replaced"],
)
def test_apply_that_changes_or_removes_a_field_starts_a_rollout(live, manifest):
    assert gate(FULL_NODE, live, manifest)[0] == "no"


def probed(**handlers):
    return patched(PAIR, **in_pod(containers=[CONTAINER | {"readinessProbe": handlers}]))


HTTP, TCP = {"httpGet": {"port": 80}}, {"tcpSocket": {"port": 80}}
REJECTED, PASSED = ("no", {"apply-rejected"}), ("yes", set())
DOUBTED = ("unknown", {"apply-may-fail"})


@pytest.mark.parametrize(
    ("tool", "written", "expected"),
    [
        ("create", TCP, REJECTED),
        ("create", TCP | {"httpGet": None}, PASSED),
        ("create", {"httpGet": {"port": 81}}, PASSED),
        ("apply", TCP, PASSED),
        ("helm4", TCP, PASSED),
    ],
)
def test_new_handler_clashes_with_one_that_the_tool_has_not_applied(tool, written, expected):
    assert gate(LARGE_NODE, deployed(probed(**HTTP), tool), marked(probed(**written), tool)) == expected


@pytest.mark.parametrize(
    ("tool", "expected"), [("apply", REJECTED), ("helm4", REJECTED), ("flux", REJECTED), ("helm3", DOUBTED)]
)
def test_new_handler_clashes_with_one_that_was_set_by_hand(tool, expected):
    live = edited(deployed(PAIR, tool), in_container(readinessProbe=HTTP))

    assert gate(LARGE_NODE, live, marked(probed(**TCP), tool)) == expected


@pytest.mark.parametrize("tool", ["apply", "flux"])
@pytest.mark.parametrize(("written", "expected"), [({"sleep": {"seconds": 5}}, REJECTED), (HTTP, PASSED)])
def test_lifecycle_hook_has_one_handler(tool, written, expected):
    live = edited(deployed(PAIR, tool), in_container(lifecycle={"preStop": HTTP}))
    manifest = strategic_merge(PAIR, in_container(lifecycle={"preStop": written}))

    assert gate(LARGE_NODE, live, marked(manifest, tool)) == expected


@pytest.mark.parametrize(("memory", "expected"), [("2Gi", REJECTED), ("512Mi", PASSED)])
def test_dry_run_of_flux_meets_the_limit_that_kubectl_has_set(memory, expected):
    live = edited(deployed(PAIR, "flux"), in_container(resources={"limits": {"memory": "1Gi"}}), "kubectl-set")
    manifest = strategic_merge(PAIR, in_container(resources={"requests": {"memory": memory}}))

    assert gate(LARGE_NODE, live, marked(manifest, "flux")) == expected


@pytest.mark.parametrize(
    ("flag", "expected"),
    [
        ("--override-manager-before-dry-run=legacy", PASSED),
        ("--override-manager-before-dry-run=leg", REJECTED),
        ("--override-manager=legacy", REJECTED),
    ],
)
@pytest.mark.parametrize(
    ("edit", "change"),
    [
        ({"resources": {"limits": {"memory": "1Gi"}}}, {"resources": {"requests": {"memory": "2Gi"}}}),
        (
            {"env": [{"name": "NODE", "value": "a1"}]},
            {"env": [{"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}]},
        ),
    ],
    ids=["limit", "variable"],
)
def test_flux_can_take_a_manager_over_before_its_dry_run(flag, expected, edit, change):
    live = edited(deployed(PAIR, "flux"), in_container(**edit), "legacy")
    manifest = marked(strategic_merge(PAIR, in_container(**change)), "flux")
    controller = write_list("flux.json", [flux_controller(flag)])

    assert gate(LARGE_NODE, live, manifest, "-c", controller) == expected


def with_volume(manifest, name, **source):
    return patched(manifest, **in_pod(volumes=[{"name": name, **(source or {"emptyDir": {}})}]))


@pytest.mark.parametrize(("tool", "expected"), [("helm4", REJECTED), ("flux", REJECTED), ("apply", PASSED)])
def test_server_side_apply_keeps_a_volume_source_that_was_set_by_hand(tool, expected):
    by_hand = {"downwardAPI": {"defaultMode": 420}}
    live = edited(deployed(PAIR, tool), in_pod(volumes=[{"name": "logs", **by_hand}]))

    assert gate(LARGE_NODE, live, marked(with_volume(PAIR, "logs"), tool)) == expected
    assert gate(LARGE_NODE, live, marked(with_volume(PAIR, "logs", **by_hand), tool)) == PASSED


@pytest.mark.parametrize(("tool", "expected"), [("helm4", REJECTED), ("flux", REJECTED), ("apply", DOUBTED)])
def test_mount_that_was_added_by_hand_needs_its_volume(tool, expected):
    def mounting(name):
        return in_container(volumeMounts=[{"name": name, "mountPath": "/logs"}])

    live = edited(deployed(with_volume(PAIR, "logs"), tool), mounting("logs"))
    renamed = with_volume(new_image(PAIR), "scratch")

    assert gate(LARGE_NODE, live, marked(renamed, tool)) == expected
    overwritten = ("no", {"apply-conflict"}) if tool == "helm4" else PASSED
    assert gate(LARGE_NODE, live, marked(strategic_merge(renamed, mounting("scratch")), tool)) == overwritten
    assert gate(LARGE_NODE, live, marked(with_volume(new_image(PAIR), "logs"), tool)) == PASSED


def ports(*protocols):
    entries = [{"containerPort": 53, "protocol": protocol, "name": protocol.lower()} for protocol in protocols]
    return patched(PAIR, **in_pod(containers=[CONTAINER | {"ports": entries}]))


@pytest.mark.parametrize(
    ("tool", "before", "after", "expected"),
    [
        ("apply", ports("TCP"), ports("TCP", "UDP"), DOUBTED),
        ("apply", ports("TCP", "UDP"), ports("UDP"), DOUBTED),
        ("apply", ports("TCP", "UDP"), new_image(ports("TCP", "UDP")), PASSED),
        ("apply", PAIR, ports("TCP", "UDP"), PASSED),
        ("flux", ports("TCP"), ports("TCP", "UDP"), PASSED),
    ],
)
def test_client_side_apply_confuses_ports_with_one_number(tool, before, after, expected):
    base = write_list("base.json", [marked(before, tool)])

    assert gate(LARGE_NODE, deployed(before, tool), marked(after, tool), "--base", base) == expected


@pytest.mark.parametrize(("tool", "expected"), [("flux", REJECTED), ("helm4", REJECTED), ("helm3", DOUBTED)])
def test_apply_cannot_remove_an_immutable_field(tool, expected):
    def after_removing(policy):
        before = m.stateful_set("db", 2, m.pod_spec(100), podManagementPolicy=policy)
        after = before | {"spec": {key: value for key, value in before["spec"].items() if value != policy}}
        base = write_list("base.json", [marked(before, tool)])
        return gate(LARGE_NODE, deployed(before, tool), marked(after, tool), "--base", base)

    assert after_removing("Parallel") == expected
    assert after_removing("OrderedReady") == PASSED


@pytest.mark.parametrize("tool", ["apply", "helm4", "flux"])
@pytest.mark.parametrize(("name", "expected"), [("scratch", REJECTED), ("logs", PASSED)])
def test_container_that_was_added_by_hand_needs_its_volume(tool, name, expected):
    shipper = in_container("shipper", image="shipper:1", volumeMounts=[{"name": "logs", "mountPath": "/logs"}])
    live = edited(deployed(with_volume(PAIR, "logs"), tool), shipper)

    assert gate(LARGE_NODE, live, marked(with_volume(new_image(PAIR), name), tool)) == expected


def test_snapshot_has_neither_the_name_nor_the_value_of_a_kept_variable(in_tmp_path):
    text = (in_tmp_path / snapshot_of(FULL_NODE, RELOADED)).read_text()

    assert "ownDigest" in text
    assert "STAKATER" not in text
    assert "correct-horse" not in text
