"""A difference from a state that worked, or a value that is nearly right, is the cause and gives the first fix."""

import json
from collections import Counter

import pytest

from kschedctl.objects.text.similar_names import closest_name
from tests.accuracy.consistency import same_causes
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import NODES, SPEC, first_paths, rolling_out, running
from tests.support.input_files import write_list

SYSTEM_CLASS = m.priority_class("system-node-critical", 2_000_001_000)
ON_BATCH = {"nodeSelector": {"pool": "batch"}, "tolerations": [m.POOL_TAINT]}


def first_setting(report):
    return report["blocked"][0]["cause"]["settings"][0]


def with_cpu(cpu):
    spec = m.pod_spec(1)
    spec["containers"][0]["resources"]["requests"]["cpu"] = cpu
    return spec


SLIPS = {
    "unit": (with_cpu("600m"), with_cpu("600"), "a1", "/containers/0/resources/requests/cpu"),
    "value": (
        m.pod_spec(1, nodeSelector={"pool": "general"}),
        m.pod_spec(1, nodeSelector={"pool": "retired"}),
        "a1",
        "/nodeSelector/pool",
    ),
    "lost": (m.pod_spec(1, **ON_BATCH), m.pod_spec(1, nodeSelector={"pool": "batch"}), "c1", "/tolerations"),
}


@pytest.mark.parametrize("command", ["gate -f r.json", "simulate -f r.json", "explain", "preempt"])
@pytest.mark.parametrize(("old", "new", "node", "path"), SLIPS.values(), ids=SLIPS)
@pytest.mark.rotates("command")
def test_slip_is_named_and_reverted_before_and_after_the_release(report_for, command, old, new, node, path):
    cluster = running(old, node) if "-f" in command else rolling_out(old, new, node)
    report = report_for(command, cluster, [m.deployment("web", 1, new)])
    assert first_setting(report)["path"] == SPEC + path
    assert first_setting(report)["before"]
    assert (report["fixes"][0]["proof"], first_paths(report)) == ("passes", [SPEC + path])


def test_only_the_difference_that_blocks_is_reverted(report_for):
    new = with_cpu("600") | {"nodeSelector": {"pool": "general"}, "priority": 0}
    report = report_for("gate -f r.json", running(with_cpu("600m")), [m.deployment("web", 1, new)])
    assert first_paths(report) == [f"{SPEC}/containers/0/resources/requests/cpu"]


def test_change_that_looks_meant_is_named_and_gets_nodes_first(report_for):
    report = report_for("gate -f r.json", running(m.pod_spec(3000)), [m.deployment("web", 3, m.pod_spec(3000))])
    assert (first_setting(report)["path"], first_setting(report)["before"]) == ("/spec/replicas", "1")
    assert [change["object"]["kind"] for change in report["fixes"][0]["changes"]] == ["NewNode"]


def test_output_says_what_changed(in_tmp_path):
    write_list("c.json", [*NODES, *rolling_out(with_cpu("600m"), with_cpu("600"))])
    text = " ".join(cli.run("explain", "-c", "c.json").stdout.split())
    assert all(part in text for part in ("resources.requests.cpu", "from 600m to 600", "new version"))


def test_running_pods_show_a_label_that_their_node_has_lost(report_for):
    spec = m.pod_spec(1, nodeSelector={"disk": "ssd"})
    report = report_for("simulate -f r.json", running(spec), [m.deployment("web", 2, spec)])
    assert (first_setting(report)["object"]["name"], first_setting(report)["path"]) == ("a1", "/metadata/labels/disk")
    assert [change["object"]["name"] for change in report["fixes"][0]["changes"]] == ["a1"]


@pytest.mark.parametrize(
    ("fields", "path"),
    [
        ({"priorityClassName": "hihg-priority"}, "/priorityClassName"),
        ({"nodeSelector": {"pool": "General"}}, "/nodeSelector/pool"),
        (m.zone_spread("web", topologyKey="kubernetes.io/zone"), "/topologySpreadConstraints/0/topologyKey"),
        (ON_BATCH | {"tolerations": [m.POOL_TAINT | {"value": "bacth"}]}, "/tolerations/0/value"),
        (with_cpu("600"), "/containers/0/resources/requests/cpu"),
    ],
)
def test_near_miss_is_corrected_in_a_new_workload(report_for, fields, path):
    release = [m.deployment("web", 1, m.pod_spec(1) | fields)]
    report = report_for("gate -f r.json", [SYSTEM_CLASS, m.priority_class("high-priority", 9)], release)
    assert first_setting(report)["path"] == SPEC + path
    assert (report["fixes"][0]["proof"], first_paths(report)) == ("passes", [SPEC + path])


def test_system_priority_class_is_no_near_miss(report_for):
    release = [m.deployment("web", 1, m.pod_spec(1, priorityClassName="system-node-critcal"))]
    assert report_for("gate -f r.json", [SYSTEM_CLASS], release)["fixes"] == []


@pytest.mark.parametrize(("name", "known"), [("data-1", "data-2"), ("m5.large", "m5.xlarge"), ("team-a", "team-b")])
def test_names_of_different_things_are_no_near_misses(name, known):
    assert closest_name(name, [known]) is None


@pytest.mark.parametrize(
    ("message", "code", "kind", "path"),
    [
        ('violates PodSecurity "restricted:latest": x', "pod-security", "Namespace", "/metadata/labels/pod-security"),
        ("exceeded quota: compute, requested: pods=1", "quota-exceeded", "ResourceQuota", "/spec/hard"),
        ("no PriorityClass with name x was found", "priority-class-missing", "Deployment", f"{SPEC}/priorityClass"),
        ("error looking up service account shop/x", "service-account-missing", "Deployment", f"{SPEC}/serviceAcc"),
    ],
)
def test_recorded_refusal_has_the_code_and_setting_of_a_simulated_one(report_for, message, code, kind, path):
    report = report_for("explain", s.deployment("web", failure=message))
    assert (report["blocked"][0]["cause"]["code"], first_setting(report)["object"]["kind"]) == (code, kind)
    assert first_setting(report)["path"].startswith(path)


@pytest.mark.parametrize(("rule", "deleted"), [({"minAvailable": 1}, "second"), ({"minAvailable": 3}, "web")])
def test_the_weaker_of_two_overlapping_pdbs_is_deleted(report_for, rule, deleted):
    deployment, replica_set = s.deployment("web", 4, m.pod_spec(1))
    pods = [s.pod(f"web-abc-{index}", replica_set, on=node) for index, node in enumerate(["a1", "b1", "b1", "b1"])]
    report = report_for(
        "drain a1", [deployment, replica_set, *pods, m.pdb("web", minAvailable=2), m.pdb("web", "second", **rule)]
    )
    (change,) = report["fixes"][0]["changes"]
    assert (change["object"]["name"], report["fixes"][0]["proof"]) == (deleted, "passes")


def test_patch_can_remove_the_selected_node_of_a_pvc(report_for):
    claim = s.pvc("data", storageClassName="zonal")
    claim["metadata"]["annotations"] = {"volume.kubernetes.io/selected-node": "gone"}
    csi_node = m.manifest("storage.k8s.io/v1", "CSINode", "a1", spec={"drivers": []})
    pod = s.pod("web", on="", spec=s.with_pvc("data"))
    report = report_for("explain", [m.storage_class(), csi_node, claim, pod])
    assert (report["fixes"][0]["proof"], first_setting(report)["object"]["name"]) == ("passes", "data")


def test_question_about_a_workload_says_how_many_pods_are_ready(report_for):
    report = report_for("explain deployment/web -n shop", running(m.pod_spec(1)))
    screen = cli.run("explain", "deployment/web", "-n", "shop", "-c", "c.json").stdout
    assert report["verdict"] == "yes"
    assert "1 of 1 pods ready" in " ".join(screen.split())


def test_commands_agree_on_the_causes_in_generated_clusters(in_tmp_path):
    counts = Counter()
    assert [problem for seed in range(4) for problem in same_causes.check(seed, counts)] == []
    assert counts[4]


@pytest.mark.parametrize(("other_value", "kind"), [("blue", "Node"), ("batch", "Deployment")])
def test_running_pods_show_the_earlier_value_of_a_taint(report_for, other_value, kind):
    def tolerating(value):
        return m.pod_spec(1, nodeSelector={"pool": "batch"}, tolerations=[m.POOL_TAINT | {"value": value}])

    cluster = [*running(tolerating("blue"), "c1"), s.pod("other", on="c1", spec=tolerating(other_value))]
    report = report_for("gate -f r.json", cluster, [m.deployment("web", 2, tolerating("blue"))])
    assert [change["object"]["kind"] for change in report["fixes"][0]["changes"]] == [kind]


def test_only_the_added_rule_that_blocks_is_removed(report_for):
    rules = [{"key": "pool", "operator": "In", "values": [value]} for value in ("general", "retired")]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchExpressions": rules}]}}
    release = [m.deployment("web", 1, m.pod_spec(1, affinity={"nodeAffinity": required}))]
    assert first_setting(report_for("gate -f r.json", running(m.pod_spec(1)), release))["path"].endswith(
        "matchExpressions/1"
    )


def test_request_that_only_the_pod_has_does_not_end_the_search(report_for):
    def with_limit(name):
        spec = m.pod_spec(1)
        spec["containers"][0]["resources"]["limits"] = {name: "1"}
        return spec

    node = m.node("g1")
    node["status"]["allocatable"] = node["status"]["allocatable"] | {"example.com/gpu": "2"}
    cluster = rolling_out(with_limit("example.com/gpu"), with_limit("example.com/gpus"), "g1")
    cluster[-1] = json.loads(json.dumps(cluster[-1]))
    cluster[-1]["spec"]["containers"][0]["resources"]["requests"]["example.com/gpus"] = "1"
    assert report_for("explain", [node, *cluster])["fixes"][0]["proof"] == "passes"


@pytest.mark.parametrize("demanded", ["requests.cpu", "limits.memory"])
def test_new_container_gets_the_amounts_that_a_quota_demands(report_for, demanded):
    spec = m.pod_spec(100)
    spec["containers"].append({"name": "proxy", "image": "proxy"})
    report = report_for("gate -f r.json", [m.quota({demanded: "9Gi"})], [m.deployment("web", 1, spec)])
    assert [fix["proof"] for fix in report["fixes"]] == ["passes"]
    assert f"{SPEC}/containers/1/resources" in first_paths(report)


def test_maximum_of_a_limit_range_is_raised(report_for):
    limits = [{"type": "Container", "max": {"cpu": "500m"}}]
    spec = m.pod_spec(900)
    spec["containers"][0]["resources"]["limits"] = {"cpu": "1"}
    limit_range = m.manifest("v1", "LimitRange", "bounds", m.NAMESPACE, spec={"limits": limits})
    report = report_for("gate -f r.json", [limit_range], [m.deployment("web", 2, spec)])
    assert first_setting(report)["path"] == "/spec/limits/0/max/cpu"
    assert (report["fixes"][0]["proof"], report["fixes"][0]["changes"][0]["patch"][0]["value"]) == ("passes", "1")


@pytest.mark.parametrize(("memory", "is_slip"), [("100Gi", False), ("512Gi", True)])
def test_memory_is_a_slip_only_far_beyond_every_node(report_for, memory, is_slip):
    spec = m.pod_spec(1)
    spec["containers"][0]["resources"]["requests"]["memory"] = memory
    fixes = report_for("gate -f r.json", [], [m.deployment("web", 1, spec)])["fixes"]
    values = [operation.get("value") for fix in fixes for change in fix["changes"] for operation in change["patch"]]
    assert (memory.replace("Gi", "Mi") in values) is is_slip


def test_field_of_a_list_entry_is_named_with_its_list(report_for):
    new = m.pod_spec(1, **ON_BATCH | {"tolerations": [m.POOL_TAINT | {"key": "dedicted"}]})
    report = report_for("gate -f r.json", running(m.pod_spec(1, **ON_BATCH), "c1"), [m.deployment("web", 1, new)])
    assert first_setting(report)["label"] == "tolerations[0].key"


def test_two_slips_in_one_release_are_reverted_together(report_for):
    new = with_cpu("600") | {"nodeSelector": {"pool": "retired"}}
    old = with_cpu("600m") | {"nodeSelector": {"pool": "general"}}
    report = report_for("gate -f r.json", running(old), [m.deployment("web", 1, new)])
    assert sorted(first_paths(report)) == [f"{SPEC}/containers/0/resources/requests/cpu", f"{SPEC}/nodeSelector/pool"]


def test_change_is_found_among_many_other_objects(report_for):
    def classes(pool):
        fields = {"handler": "runc", "scheduling": {"nodeSelector": {"pool": pool}}}
        return [m.manifest("node.k8s.io/v1", "RuntimeClass", f"c{index}", **fields) for index in range(30)]

    release = [*classes("batch"), m.deployment("web", 1, m.pod_spec(1, runtimeClassName="c27"))]
    setting = first_setting(report_for("gate -f r.json", classes("general"), release))
    assert (setting["object"]["name"], setting["before"]) == ("c27", "general")
