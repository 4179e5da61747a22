"""Functions and arguments of 41910a7. That release gives the same results."""

import json

import msgspec
import numpy as np
import pytest

from tests.support.builders import old
from tests.support.whatif import controlled, made, node, objects, pod, workload

pytestmark = pytest.mark.filterwarnings("ignore:kschedctl.*is deprecated")

CONFIGURATION = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
    "profiles": [
        {
            "plugins": {"preFilter": {"disabled": [{"name": "NodePorts"}]}},
            "pluginConfig": [{"name": "NodeResourcesFit", "args": {"ignoredResources": ["a.io/b"]}}],
        }
    ],
}


def cluster_of(*data):
    scheduler = old("api:scheduler_of")(version=old("framework.versions:Version").V1_36)
    return old("api:Cluster")(objects(node("a"), node("b"), *data), scheduler)


def test_scheduler_config_loads_without_registry_argument():
    version = old("framework.versions:Version").V1_34
    gates = old("framework.versions:feature_gates")(version)
    defaults = old("framework.default_plugins")
    (profile,) = old("framework.configuration:load_configuration")(CONFIGURATION, version, gates, origin="f").profiles
    _, ((args,),) = old("framework.configuration.decode:decode_configuration")(CONFIGURATION, version)
    assert profile.args(type(args).plugin).ignored_resources == args.ignored_resources == ("a.io/b",)
    assert old("framework.configuration.args_validation:validate_fit_args")(profile.args(args.plugin), version) == []
    (problem,) = old("framework.configuration.inconsistencies:inconsistencies")(profile)
    assert problem.startswith("NodePorts is enabled at")
    assert defaults.DefaultPlugin("TaintToleration", 3) in defaults.default_plugins(version, gates)
    assert defaults.points_of(version)["NodeName"] == {defaults.ExtensionPoint.FILTER}


def test_plugin_without_a_spec_replaces_an_in_tree_plugin():
    api = old("framework.plugin")
    seen = []

    class AvoidFirst(api.Plugin):
        name = "NodeName"
        reads = api.Reads.NODES

        def pre_filter(self, pod, cluster):
            seen.append((self.context.version.value, pod.klass.index == cluster.pods.klass[pod.id]))
            return api.PreFilterResult(0)

        def filter(self, state, rows):
            return api.Verdicts.reject(rows.index == 0, old("framework.status:Code").UNRESOLVABLE, "avoided")

    cluster = cluster_of(pod("p"))
    plugins = {**old("plugins.registry:PLUGINS"), "NodeName": AvoidFirst}
    configuration = cluster.scheduler
    scheduler = old("scheduling.cycle:Scheduler")(configuration, None, plugins)
    assert scheduler.decide(cluster.session.pending()[0], cluster.session.cluster).feasible.tolist() == [1]
    assert set(seen) == {("1.36", True)}
    framework = old("framework.runtime:Framework")(
        configuration.profiles[0], plugins, configuration.version, configuration.gates
    )
    assert isinstance(framework.plugin("NodeName"), AvoidFirst)


def test_legacy_sampling_and_node_choice_methods_still_work():
    cluster = cluster_of(pod("p"))
    options = old("scheduling.options")
    scheduler = old("scheduling.cycle:Scheduler")(
        cluster.scheduler, options.SchedulingOptions(sampling=options.Sampling.UPSTREAM)
    )
    framework = scheduler.framework("default-scheduler")
    record = cluster.session.pending()[0]
    assert scheduler.sampling_target(framework, 1000) == 420
    assert scheduler.candidate_limits(framework, record).percentage == 10
    assert scheduler.choose(record, np.array([1, 5]), np.array([0, 2]), list("abc")) == 2


SELECTOR = {"matchExpressions": [{"key": "k", "operator": "In"}]}
BROKEN = made(
    pod("p")
    | {
        "metadata": {"name": "P"},
        "spec": {
            "containers": [{"name": "c", "image": "i", "resources": {"requests": {"cpu": "-1"}}}],
            "restartPolicy": "Always",
            "resources": {"limits": {"memory": "-1"}},
            "affinity": {
                "podAffinity": {
                    "requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "k", "labelSelector": SELECTOR}]
                }
            },
            "resourceClaims": [{"name": "r"}],
            "tolerations": [{"key": "k", "operator": "Gt", "value": "1"}],
            "topologySpreadConstraints": [{"topologyKey": "k", "whenUnsatisfiable": "DoNotSchedule"}],
            "volumes": [{"name": "v"}, {"name": "v"}],
        },
    }
)
SPEC = BROKEN.spec
TERM = SPEC.affinity.pod_affinity.required_during_scheduling_ignored_during_execution[0]
VALIDATORS = {
    "affinity:validate_affinity": (["x", SPEC.affinity], "matchExpressions[0].values: Required"),
    "containers:validate_containers": ([SPEC], "spec.containers[0].resources.requests[cpu]: Invalid"),
    "labels:validate_label_key": (["x", "-"], 'x: Invalid value: "-"'),
    "labels:validate_label_values": (["x", ["a", "-"]], "x[1]: Invalid"),
    "labels:validate_labels": (["x", {"a": "-"}], 'x: Invalid value: "-"'),
    "labels:validate_label_selector": (["x", TERM.label_selector], "x.matchExpressions[0].values: Required"),
    "labels:validate_value_count": (["x", TERM.label_selector.match_expressions[0]], "x.values: Required"),
    "metadata:validate_metadata": ([BROKEN.metadata], "metadata.name: Invalid"),
    "problems:invalid_each": (["x", "v", ["why"]], 'x: Invalid value: "v": why'),
    "resource_claims:validate_resource_claims": (["x", SPEC.resource_claims], "x[0]: Invalid"),
    "resources:validate_container_resources": (
        ["x", SPEC.containers[0].resources, ()],
        "x.requests[cpu]: Invalid",
    ),
    "resources:validate_overhead": (["x", {"cpu": "-1"}], "x.limits[cpu]: Invalid"),
    "resources:validate_pod_resources": (["x", SPEC], "x.limits[memory]: Invalid"),
    "topology_spread:validate_spread_constraints": (
        ["x", SPEC.topology_spread_constraints],
        "x[0].maxSkew: Invalid",
    ),
    "volumes:validate_volumes": (["x", SPEC.volumes], "x[1].name: Duplicate"),
}


@pytest.mark.parametrize("path", VALIDATORS)
def test_legacy_validators_report_invalid_pod_fields(path):
    arguments, expected = VALIDATORS[path]
    (problem,) = old(f"admission.validation.{path}")(*arguments)
    assert expected in str(problem)


def test_legacy_validators_accept_feature_gate_arguments():
    validate = old("admission.validation.tolerations:validate_tolerations")
    assert [len(list(validate("x", SPEC.tolerations, ordered=on))) for on in (False, True)] == [1, 0]
    gates = old("admission.context:AdmissionContext").of(priority_classes=[]).gates
    assert len(list(old("admission.validation.pod_spec:validate_pod_spec")(SPEC, gates))) == 7


@pytest.mark.parametrize(
    ("name", "arguments", "expected"),
    [
        ("invalid", [1, "why"], "Invalid value: 1: why"),
        ("unsupported", ["a", ["b"]], 'Unsupported value: "a": supported values: "b"'),
        ("required", [], "Required value"),
        ("forbidden", ["why"], "Forbidden: why"),
        ("duplicate", ["a"], 'Duplicate value: "a"'),
        ("not_found", ["a", "why"], 'Not found: "a": why'),
    ],
)
def test_legacy_field_errors_use_api_server_wording(name, arguments, expected):
    assert str(old(f"admission.validation.problems:{name}")("x", *arguments)) == f"x: {expected}"


@pytest.mark.parametrize(("in_place", "millicores"), [(False, 1000), (True, 2000)])
def test_legacy_pod_requests_honor_in_place_resize(in_place, millicores):
    data = pod("p", "a") | {"status": {"resources": {"requests": {"cpu": "2"}}}}
    data["spec"]["resources"] = {"requests": {"cpu": "1"}}
    requests = old("objects.pod_requests")
    parts = (made(data).spec, made(data).status)
    assert requests.pod_requests_with_status(*parts, in_place_pod_level=in_place)["cpu"].milli_value() == millicores
    assert requests.pod_non_zero_requests(*parts, in_place_pod_level=in_place)[0] == millicores


def test_legacy_manifest_loading_and_explain_helpers_still_work(tmp_path):
    (file := tmp_path / "web.json").write_text(json.dumps(workload("Deployment", "web", 2)))
    cluster = cluster_of(pod("p"))
    loaded = old("whatif.candidates:load_manifests")([str(file)], cluster.objects, namespace="default")
    assert [candidate.workload.name for candidate in loaded.candidates] == ["web"]
    assert old("reports.candidate_caveats:candidate_caveats")(manifests=loaded, objects=cluster.objects) == [()]
    asked = old("asking:asked_pending")(cluster)
    assert old("asking:overview_of")(asked=asked) == old("asking:overview_of")(asked)
    assert old("reports.sentences:verdict")(old("explain:explain_asked")(asked[0])).startswith("default/p ")


@pytest.mark.parametrize(("replicas", "passed"), [(0, True), (8, True), (9, False)])
def test_legacy_check_all_evaluates_scenario_expectations(tmp_path, replicas, passed):
    data = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Scenario", "metadata": {"name": "s"}}
    data |= {"changes": [{"cordon": "a"}], "expectations": {"schedulable": ["deployment/web"]}}
    (file := tmp_path / "s.json").write_text(json.dumps(data))
    (scenario,) = old("whatif.scenario:load_scenarios")([str(file)])
    cluster = cluster_of()
    web = made(workload("Deployment", "web", replicas))
    simulate = old("whatif.simulate")
    result = simulate.simulate(cluster.session, cluster.options, simulate.Plan([web]))
    checks = old("whatif.expectations:check_all")(scenario.expectations, result, [old("workloads:key_of")(web)])
    assert ([check.passed for check in checks], scenario.told()) == ([passed], ["cordon a"])


@pytest.mark.parametrize("path", ["rolling:roll", "rolling_members:roll_members"])
def test_legacy_statefulset_rollout_and_resize_still_work(path):
    owner = workload("StatefulSet", "db", 2, cpu="4")
    replicas = [pod(f"db-{i}", on, owner=controlled("StatefulSet", "db"), cpu="1") for i, on in enumerate("ab")]
    session = cluster_of(owner, replicas).session
    module = old("whatif.world")
    world = module.World(session.objects)
    simulator = old("whatif.simulator:Simulator")(session, world.workload_of)
    pods = old("workloads.stateful_set:expand_stateful_set")(made(owner)).pods
    new = [old("whatif.simulate:enter")(session, world, module.Created(p, module.Origin.NEW)) for p in pods]
    before = old("whatif.rolling_update:old_pods")(simulator, world.pods)
    assert old(f"whatif.{path}")(simulator, made(owner), new, before).updated == 2
    assert [task.node for task in new] == ["a", "b"]
    old("whatif.scale:resize")(world, made(workload("StatefulSet", "db", 1)))
    assert [p.name for p in world.pods] == ["db-0"]


def test_renamed_symbols_work_under_old_names():
    assert list(map(old("objects.selectors:parse_int64"), ["-7", "x", str(2**63)])) == [-7, None, None]
    assert msgspec.json.decode(b'{"reason": "Gone"}', type=old("live.trouble:Status")).reason == "Gone"
    assert old("whatif.capacity:Question")(["pods"]).asks == ["pods"]
