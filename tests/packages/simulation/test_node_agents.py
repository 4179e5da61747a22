"""An added node has only what its agents give it."""

import json
from pathlib import Path

import pytest

from kschedctl.objects.dra import ResourceSlice
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.changes import AddNode
from tests.support import agent_clusters as a
from tests.support import cli
from tests.support import manifests as m
from tests.support.autoscaled_nodes import AUTOSCALERS, cluster_autoscaler, karpenter
from tests.support.cases import Case, parsed, with_fix

pytestmark = pytest.mark.usefixtures("in_tmp_path")

UPGRADE = "drain g1 --replace"
GROW = "--scale shop/sts/model=2"
ADD = f"simulate --add-node like=g1=1 {GROW}"
PLUGIN = "kube-system/ds/nvidia-device-plugin"


def answer(command, cluster, release=(), *flags, **files):
    result = cli.ask_json(f"{command} --no-fixes --orders 1", cluster, release, *flags, **files)
    return result.report


def verdict(command, cluster, release=(), *flags, **files):
    return answer(command, cluster, release, *flags, **files)["verdict"]


def blamed(report):
    return [blocked["cause"]["settings"][0]["object"]["name"] for blocked in report["blocked"]]


def codes(report):
    return {caveat["code"]: caveat["weight"] for caveat in report["cluster"]["caveats"]}


def with_autoscaler(name, cluster):
    return [*cluster, *AUTOSCALERS[name]([obj for obj in cluster if obj["kind"] == "Node"], 3)]


@pytest.mark.parametrize("command", [UPGRADE, ADD, f"plan {GROW}"])
def test_node_gets_no_device_if_a_taint_keeps_the_plugin_off(command):
    report = answer(command, a.gpu_pool())

    assert (report["verdict"], blamed(report)) == ("no", ["nvidia-device-plugin"])
    assert verdict(command, a.gpu_pool(a.GPU_TAINT)) == "yes"
    assert verdict(command, a.gpu_pool(), [a.plugin(a.GPU_TAINT)]) == "yes"


@pytest.mark.parametrize("command", ["explain", "simulate"])
def test_agent_that_a_change_starts_is_still_blamed(command):
    plugin = a.plugin()
    plugin["metadata"]["creationTimestamp"] = a.CREATED
    cluster = [a.node("g1", a.GPU_TAINT, gpus=0), plugin, a.model()]
    operation = {"op": "add", "path": "/spec/template/spec/tolerations", "value": [a.GPU_TAINT]}
    Path("fix.json").write_text(json.dumps([{"json-patch": {"object": PLUGIN, "patch": [operation]}}]))

    assert blamed(answer(f"{command} --changes fix.json", cluster)) == ["nvidia-device-plugin"]


@pytest.mark.parametrize("autoscaler", AUTOSCALERS)
def test_autoscaler_adds_one_node_in_vain(autoscaler):
    command = f"simulate --autoscale {GROW}"
    report = answer(command, with_autoscaler(autoscaler, a.gpu_pool()))

    assert (report["verdict"], blamed(report)) == ("no", ["nvidia-device-plugin"])
    assert [len(group["nodes"]) for group in report["cluster"]["scaleUp"]["newNodes"]] == [1]
    assert not answer(command, with_autoscaler(autoscaler, a.gpu_pool(a.GPU_TAINT)))["blocked"]


@pytest.mark.parametrize("command", ["explain", "capacity"])
def test_question_about_one_pod_blames_the_agent(command):
    cluster = with_autoscaler("cluster-autoscaler", a.gpu_pool())
    release = [m.deployment("other", 1, a.model()["spec"]["template"]["spec"])]

    assert blamed(cli.ask_json(f"{command} --autoscale --no-fixes", cluster, release).report) == [
        "nvidia-device-plugin"
    ]


@pytest.mark.parametrize("command", [f"simulate --add-node new.json=1 {GROW}", f"simulate -f new.json {GROW}"])
def test_node_from_a_file_needs_the_agent_of_similar_nodes(command):
    cluster = a.gpu_pool(a.GPU_TAINT, nodeSelector={"feature.node.kubernetes.io/pci-10de.present": "true"})
    cluster[0]["metadata"]["labels"]["feature.node.kubernetes.io/pci-10de.present"] = "true"

    assert verdict(command, cluster, new=a.node("n1", a.OTHER_TAINT)) == "no"
    assert verdict(command, cluster, new=a.node("n1", a.GPU_TAINT)) == "yes"


@pytest.mark.parametrize(
    ("release", "flags"),
    [
        pytest.param([a.plugin()], [], id="toleration removed"),
        pytest.param([a.plugin(a.GPU_TAINT, nodeSelector={"pool": "other"})], [], id="selector changed"),
        pytest.param([], ["--delete", PLUGIN], id="deleted"),
        pytest.param([], ["--taint", "g1 team=ml:NoSchedule"], id="new taint"),
        pytest.param([], ["--label", "g1 pool=other"], id="label changed"),
        pytest.param([], ["--label", "g1 pool-"], id="label removed"),
    ],
)
def test_edit_keeps_the_plugin_off(release, flags):
    cluster = a.gpu_pool(a.GPU_TAINT, nodeSelector={"pool": "general"})

    assert verdict(UPGRADE, cluster, release, *flags) == "no"


def test_edit_counts_after_the_node_is_added():
    assert verdict(ADD, a.gpu_pool(a.GPU_TAINT), [], "--delete", PLUGIN) == "no"
    assert verdict(ADD, a.gpu_pool(), [], "--patch", "repair.json", repair=a.plugin(a.EVERY_TAINT)) == "yes"


@pytest.mark.parametrize(
    ("cluster", "release"),
    [
        pytest.param([a.node("g1", a.GPU_TAINT), a.plugin(), *a.running(a.model(), "g1")], [], id="from the image"),
        pytest.param(a.gpu_pool(), [a.daemon_set("nvidia-device-plugin-v2", a.GPU_TAINT)], id="successor"),
        pytest.param(a.gpu_pool(taints=[a.GPU_TAINT | {"effect": "PreferNoSchedule"}]), [], id="soft taint"),
        pytest.param([*a.gpu_pool(a.GPU_TAINT), *a.running(a.daemon_set("nvidia-dcgm"), "g1")], [], id="exporter"),
        pytest.param(
            a.gpu_pool(a.GPU_TAINT),
            [
                a.plugin(a.GPU_TAINT, nodeSelector={"feature.node.kubernetes.io/pci-10de.present": "true"}),
                a.daemon_set("nfd-worker", a.GPU_TAINT),
            ],
            id="label set after boot",
        ),
    ],
)
def test_node_keeps_its_device(cluster, release):
    assert not answer(UPGRADE, cluster, release)["blocked"]


def test_device_needs_its_kernel_driver_too():
    def with_driver(*tolerations):
        return [*a.gpu_pool(a.GPU_TAINT), *a.running(a.daemon_set("nvidia-driver", *tolerations), "g1")]

    assert blamed(answer(UPGRADE, with_driver())) == ["nvidia-driver"]
    assert verdict(UPGRADE, with_driver(a.GPU_TAINT)) == "yes"


@pytest.mark.parametrize("volume_label", [m.ZONE, a.EBS_ZONE])
def test_volume_needs_its_driver_on_the_new_node(volume_label):
    assert verdict(UPGRADE, a.disk_pool(volume_label=volume_label)) == "no"
    assert verdict(UPGRADE, a.disk_pool(a.OTHER_TAINT, volume_label=volume_label)) == "yes"


@pytest.mark.parametrize(
    ("agent", "expected"),
    [
        (a.network_plugin(a.NOT_READY), "no"),
        (a.network_plugin(a.EVERY_TAINT), "yes"),
        (a.network_plugin(a.NOT_READY, name="istio-cni"), "yes"),
        (a.network_plugin(), "yes"),  # It starts only on Ready nodes, so something else makes them Ready.
    ],
)
def test_upgrade_needs_the_network_plugin(agent, expected):
    cluster = [a.node("g1", a.OTHER_TAINT, gpus=0), m.node("other"), *a.running(agent, "g1")]

    assert verdict(UPGRADE, cluster) == expected


@pytest.mark.parametrize(("tolerations", "blamed_names"), [([a.STARTUP_TAINT], ["cilium"]), ([a.EVERY_TAINT], [])])
def test_startup_taint_stays_without_its_agent(tolerations, blamed_names):
    node = a.node("g1", a.OTHER_TAINT, gpus=0)
    (pool,) = karpenter([node], 3)
    pool["spec"]["template"]["spec"]["startupTaints"] = [a.STARTUP_TAINT]
    agent = a.running(a.daemon_set("cilium", *tolerations), "g1")
    envoy = a.running(a.daemon_set("cilium-envoy", a.EVERY_TAINT), "g1")
    cluster = [node, pool, *agent, *envoy, *a.running(a.model(gpus=0, cpu=3000), "g1")]

    assert blamed(answer(f"simulate --autoscale {GROW}", cluster)) == blamed_names


def test_dra_devices_need_their_plugin():
    def slices_after_adding(*tolerations):
        spec = {"driver": "gpu.example.com", "nodeName": "g1", "pool": {"name": "g1"}, "devices": [{"name": "gpu-0"}]}
        cluster = [
            a.node("g1", a.OTHER_TAINT, gpus=0),
            m.manifest("resource.k8s.io/v1", "ResourceSlice", "g1", spec=spec),
            *a.running(a.daemon_set("dra-example-driver", *tolerations), "g1"),
        ]
        api_state = ApiState(parsed(*cluster))
        AddNode(1, "g1").apply(api_state)
        return [device_slice.spec.node_name for device_slice in api_state.all(ResourceSlice)]

    assert slices_after_adding() == ["g1"]
    assert slices_after_adding(a.OTHER_TAINT) == ["g1", "g1-new-1"]


@pytest.mark.parametrize(
    ("command", "kinds"), [(UPGRADE, ["node-agent"]), (f"simulate {GROW}", ["node-agent", "new-node"])]
)
def test_fix_repairs_the_agent_before_it_counts_on_new_nodes(command, kinds):
    case = Case(f"{command} --orders 1", a.gpu_pool())

    fix = case.run().report["fixes"][0]

    assert ([step["kind"] for step in fix["steps"]], fix["proof"]) == (kinds, "passes")
    assert with_fix(case, fix)["verdict"] == "yes"


def test_check_points_out_that_the_nodes_cannot_be_replaced():
    def check(*tolerations):
        return codes(answer("check", [*a.gpu_pool(*tolerations), a.node("g2", a.GPU_TAINT)]))

    assert check()["node-agent-kept-off"] == "note"
    assert "node-agent-kept-off" not in check(a.GPU_TAINT)


def with_bare_node(*others, instance_type="g5.xlarge", model_type="g5.xlarge"):
    """Return node g1, which works, and the tainted node g2, to which the plugin has never come."""
    first = a.node("g1", instance_type=model_type)
    bare = a.node("g2", a.GPU_TAINT, gpus=0, instance_type=instance_type, labels={"pool": "other"})
    served = ["g1", *(node["metadata"]["name"] for node in others)]
    return [first, bare, *others, *a.running(a.plugin(), *served), *a.running(a.model(), "g1")]


@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        pytest.param(with_bare_node(), "yes", id="same type"),
        pytest.param(with_bare_node(instance_type="g5.2xlarge"), "no", id="other type"),
        pytest.param(with_bare_node(instance_type="n1-standard-4", model_type="n1-standard-4"), "no", id="attached"),
        pytest.param(with_bare_node(a.node("g3", gpus=0)), "no", id="plugin finds none on a third"),
    ],
)
def test_repaired_agent_gives_only_what_the_type_offers(cluster, expected):
    assert verdict(f"simulate {GROW}", cluster, [a.plugin(a.GPU_TAINT)]) == expected


@pytest.mark.parametrize(("instance_type", "is_tested"), [("g5.xlarge", True), ("g5.2xlarge", False)])
def test_repair_is_tested_only_with_a_node_of_that_type(instance_type, is_tested):
    cluster = with_bare_node(instance_type=instance_type)[:-2]
    release = [a.model(nodeSelector={m.HOSTNAME: "g2"})]

    fix = cli.ask_json("simulate --orders 1", cluster, release).report["fixes"][0]

    assert (fix["steps"][0]["kind"], fix["proof"] == "passes") == ("node-agent", is_tested)


@pytest.mark.parametrize("autoscaler", AUTOSCALERS.values())
def test_waiting_pods_can_take_the_slot_of_a_daemon_set(autoscaler):
    report = answer("simulate --autoscale", a.small_nodes(autoscaler), [a.model(9, gpus=0)])

    assert codes(report)["daemonset-slot-at-risk"] == "note"
    assert not report["blocked"]


@pytest.mark.parametrize("command", ["simulate --autoscale", "simulate --no-autoscale --add-node like=g1=2"])
@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        pytest.param(a.with_backlog(cluster_autoscaler, 4), "unknown", id="they can fill a node"),
        pytest.param(a.with_backlog(cluster_autoscaler, 3), "yes", id="room for all"),
        pytest.param(a.with_backlog(cluster_autoscaler, 4, a.NOT_READY), "yes", id="created early"),
        pytest.param(
            a.with_backlog(cluster_autoscaler, 4, priorityClassName="system-node-critical"), "yes", id="preempts"
        ),
    ],
)
def test_pending_pods_that_can_take_the_slot_of_a_daemon_set_are_a_doubt(command, cluster, expected):
    report = answer(command, cluster)

    assert (report["verdict"], codes(report).get("daemonset-slot-at-risk", "yes")) == (expected, expected)


@pytest.mark.parametrize(("cpu", "weight"), [(10, "note"), (20, "unknown")])
def test_slot_is_a_doubt_if_the_release_changes_the_daemon_set(cpu, weight):
    release = [a.model(9, gpus=0), a.daemon_set("logs", cpu=cpu)]

    report = answer("simulate --autoscale", a.small_nodes(cluster_autoscaler), release)

    assert codes(report)["daemonset-slot-at-risk"] == weight


@pytest.mark.parametrize("command", ["plan --catalogue catalogue.yaml", "gate"])
def test_slot_is_no_doubt_in_a_plan_or_for_the_pods_of_others(command):
    catalogue = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Catalogue", "shapes": [{"name": "s", "like": "g1"}]}
    Path("catalogue.yaml").write_text(json.dumps(catalogue))

    report = answer(command, a.with_backlog(cluster_autoscaler, 4), [a.model(1, gpus=0)] if command == "gate" else [])

    assert report["verdict"] == "yes"


@pytest.mark.parametrize(
    ("cluster", "workload"),
    [
        pytest.param(a.small_nodes(cluster_autoscaler), a.model(6, gpus=0), id="room for all"),
        pytest.param(a.small_nodes(cluster_autoscaler, a.NOT_READY), a.model(9, gpus=0), id="created early"),
        pytest.param(
            a.small_nodes(cluster_autoscaler, priorityClassName="system-node-critical", priority=2000001000),
            a.model(9, gpus=0),
            id="preempts",
        ),
        pytest.param(a.small_nodes(cluster_autoscaler), a.model(6, gpus=0, **m.one_per_node("model")), id="one each"),
    ],
)
def test_slot_of_a_daemon_set_is_safe(cluster, workload):
    report = answer("simulate --autoscale", cluster, [workload])

    assert report["verdict"] == "yes"
    assert "daemonset-slot-at-risk" not in codes(report)
