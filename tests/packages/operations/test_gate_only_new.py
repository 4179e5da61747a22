"""With `--only-new` or `--base`, a gate fails for what a change makes worse, and for nothing else."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import cron_job, labeled, patched, web
from tests.support.check_clusters import app, running
from tests.support.input_files import write_files
from tests.support.own_formats import scenario

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SURVIVE = "--survive nodes=1"
LIMIT = "--max-utilization cpu=80%"
SPARE = f"{SURVIVE} {LIMIT}"
GENERAL = {"nodeSelector": {"pool": "general"}}
DATA = {"nodeSelector": {"pool": "data"}}
NO_SURGE = {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}}
KINDS = [m.pdb("nothing", maxUnavailable=1), m.manifest("v1", "Namespace", "shop"), m.storage_class()]
NODES = [m.node("a1"), m.node("b1", "b")]
DATA_NODES = [labeled(m.node(f"data-{zone}", zone), {"pool": "data"}) for zone in "ab"]
FULL_POOL = [*DATA_NODES, *app("db", "data-a", "data-b", cpu=3300, pod=DATA, **NO_SURGE)]
WEB = app("web", "a1", "b1", pod=GENERAL)
UNTIDY = [*NODES, *FULL_POOL, *WEB, *app("stuck", "", cpu=9000)]


def deployment(name, replicas, cpu, **pod):
    return m.deployment(name, replicas, m.pod_spec(cpu, **pod), **NO_SURGE)


def gate(options, cluster, release, **files):
    command = f"gate --jobs 1 {options}"
    return cli.ask_json(command, [*KINDS, *cluster], release, exit_codes=cli.ANY_VERDICT, **files)


@pytest.fixture(params=["--only-new", "--base base.json"])
def compared(request):
    """Run a gate in each mode. The base revision has the deployed versions of the release's objects."""

    def run(options, cluster, release):
        names = {(obj["kind"], obj["metadata"]["name"]) for obj in release}
        base = [obj for obj in cluster if (obj["kind"], obj["metadata"]["name"]) in names]
        return gate(f"--no-fixes {request.param} {options}", cluster, release, base=base)

    return run


def expectation(result, rule):
    return next(each for each in result.report["scenarios"][0]["expectations"] if each["rule"] == rule)


def failed_rules(result):
    return {each["rule"] for each in result.report["scenarios"][0]["expectations"] if not each["passed"]}


def doubts(result):
    return {finding["code"] for finding in result.report["findings"] if finding["weight"] == "unknown"}


RELEASES = {
    "new image": ([web(2, image="app:2", **GENERAL)], set()),
    "growth up to the spare node": ([web(8, **GENERAL)], set()),
    "growth into the spare node": ([web(9, **GENERAL)], {"survives"}),
    "growth past the limit": ([web(13, **GENERAL)], {"survives", "max-utilization"}),
    "restart in the full pool": ([deployment("db", 2, 3300, image="app:2", **DATA)], set()),
    "lower request in the full pool": ([deployment("db", 2, 3250, **DATA)], set()),
    "slight growth in the full pool": ([deployment("db", 2, 3301, **DATA)], {"survives", "max-utilization"}),
    "move into the full pool": ([web(2, **DATA)], {"survives", "max-utilization"}),
    "pinned to a node": ([web(2, nodeSelector={m.HOSTNAME: "a1"})], {"survives"}),
    "one replica on each node": ([deployment("web", 2, 500, **GENERAL, **m.one_per_node("web"))], {"survives"}),
    "quota below the usage": ([m.quota({"pods": "1"})], {"survives"}),
    "quota above the usage": ([m.quota({"pods": "50"})], set()),
    "unchanged pending workload": ([UNTIDY[-3], web(3, **GENERAL)], set()),
    "changed pending workload": ([deployment("stuck", 1, 9000, image="app:2")], {"schedulable"}),
    "lower request that starts a large pod": ([deployment("stuck", 1, 3400)], {"survives"}),
    "lower request that starts a small pod": ([deployment("stuck", 1, 1000)], set()),
    "misspelled field in a deployed workload": ([web(2, tolerationz=[], **GENERAL)], {"no-unread"}),
}


@pytest.mark.parametrize("name", RELEASES)
@pytest.mark.rotates("compared")
def test_release_fails_only_for_what_it_makes_worse(compared, name):
    release, rules = RELEASES[name]

    result = compared(SPARE, UNTIDY, release)

    assert (failed_rules(result), result.exit_code) == (rules, 1 if rules else 0)


@pytest.mark.parametrize(("replicas", "is_own"), [(3, False), (9, True)])
def test_whole_cluster_counts_without_a_comparison(replicas, is_own):
    inputs = [*KINDS, *UNTIDY], [web(replicas, **GENERAL)]

    findings = expectation(cli.ask_json(f"gate --no-fixes {SURVIVE}", *inputs), "survives")["findings"]
    screen = cli.ask(f"gate --no-fixes {SURVIVE}", *inputs).text

    assert [findings[0]["excusable"], findings[-1]["excusable"]] == [not is_own, True]
    assert "--only-new" in screen
    assert ("Next step (tested): add --only-new" in screen) != is_own
    assert (f"kschedctl gate --no-fixes {SURVIVE}" in screen) != is_own


def test_blocker_of_another_team_is_excusable(compared):
    limits = {"limits": [{"type": "Container", "min": {"cpu": "200m"}}]}
    cluster = [*NODES, *WEB, m.manifest("v1", "LimitRange", "sizes", "shop", spec=limits), *app("api", "a1", cpu=100)]

    assert gate(f"--no-fixes {SURVIVE}", cluster, [web(3, **GENERAL)]).report["scenarios"][0]["excusable"]
    assert compared(SURVIVE, cluster, [web(3, **GENERAL)]).exit_code == 0


@pytest.mark.parametrize(("replicas", "passes"), [(1, True), (2, False)], ids=["unchanged", "scaled"])
def test_configuration_in_the_release_does_not_make_an_old_crash_new(compared, replicas, passes):
    live, replica_set = s.deployment("chat")
    crashing = s.pod("chat-1", replica_set, waiting="CrashLoopBackOff", phase="Running")
    settings = m.manifest("v1", "ConfigMap", "settings", "shop", data={"level": "info"})
    cluster = [*NODES, *WEB, live, replica_set, crashing, settings]
    release = [web(2, image="app:2", **GENERAL), patched(live, spec={"replicas": replicas}), settings]

    assert compared("", cluster, release).passed == passes


def test_pass_does_not_claim_the_losses_that_it_left_out(compared):
    assert expectation(compared(SURVIVE, UNTIDY, [web(3, **GENERAL)]), "survives")["relativeTitle"]
    assert not expectation(compared(SURVIVE, [*NODES, *WEB], [web(3, **GENERAL)]), "survives")["relativeTitle"]


@pytest.mark.parametrize(("cpu", "exit_code"), [(1700, 0), (1701, 1)])
def test_restart_is_not_to_blame_for_leaving_a_cordoned_node(compared, cpu, exit_code):
    cluster = [NODES[0], NODES[1] | {"spec": {"unschedulable": True}}, *app("web", "a1", "b1", cpu=1700, **NO_SURGE)]

    result = compared(LIMIT, cluster, [deployment("web", 2, cpu, image="app:2")])

    (pool,) = expectation(result, "max-utilization")["pools"]
    assert (pool["requestedBefore"], pool["requested"], result.exit_code) == (1700, 2 * cpu, exit_code)


@pytest.mark.parametrize(("default", "exit_code"), [("500m", 0), ("2500m", 1)])
def test_restart_is_judged_by_the_admitted_pods(compared, default, exit_code):
    def without_request(obj, image):
        return patched(obj, spec={"template": {"spec": {"containers": [{"name": "main", "image": image}]}}})

    limits = {"limits": [{"type": "Container", "defaultRequest": {"cpu": default}}]}
    live, *owned = app("web", "a1", "b1", **NO_SURGE)
    cluster = [
        *NODES,
        m.manifest("v1", "LimitRange", "sizes", "shop", spec=limits),
        without_request(live, "app:1"),
        *owned,
    ]

    assert compared(SURVIVE, cluster, [without_request(live, "app:2")]).exit_code == exit_code


@pytest.mark.parametrize(("version", "exit_code"), [("1", 0), ("2", 1)])
def test_version_label_counts_if_an_affinity_selects_it(compared, version, exit_code):
    def cache(version, image):
        labels = {"labels": {"version": version}}
        return patched(deployment("cache", 2, 100, image=image), spec={"template": {"metadata": labels}})

    cluster = [*NODES, *running(cache("1", "app:1"), "a1", "b1"), *app("web", "a1", pod=near({"version": "1"}))]

    assert compared(SURVIVE, cluster, [cache(version, "app:2")]).exit_code == exit_code


def near(labels):
    term = {"labelSelector": {"matchLabels": labels}, "topologyKey": m.HOSTNAME}
    return {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


@pytest.mark.parametrize(("replicas", "exit_code"), [(1, 0), (0, 1)])
def test_lower_count_is_compared_if_other_pods_need_the_workload(compared, replicas, exit_code):
    cluster = [*NODES, *app("cache", "a1", "b1"), *app("web", "a1", pod=near({"app": "cache"}))]

    assert compared(SURVIVE, cluster, [deployment("cache", replicas, 500)]).exit_code == exit_code


@pytest.mark.parametrize(("priority_class", "exit_code"), [("higher", 0), ("low", 1)])
def test_same_shortage_is_new_for_a_workload_that_was_safe(compared, priority_class, exit_code):
    classes = [m.priority_class(name, value) for name, value in {"low": -1, "high": 10, "higher": 20}.items()]
    workloads = [*app("web", "a1", cpu=3000, pod={"priorityClassName": "high"}), *app("batch", "b1", cpu=3000)]

    release = patched(web(1, 3000, priorityClassName=priority_class), spec={"strategy": {"type": "Recreate"}})

    result = compared(SURVIVE, [*NODES, *classes, *workloads], [release])

    assert result.exit_code == exit_code


@pytest.mark.parametrize(("deleted", "exit_code"), [("unused", 0), ("high", 1)])
def test_base_decides_and_sees_deletions(deleted, exit_code):
    classes = {name: m.priority_class(name, 10) for name in ("high", "unused")}
    cluster = [*UNTIDY, *classes.values(), *app("api", "a1", pod=GENERAL | {"priorityClassName": "high"})]

    result = gate(
        f"--no-fixes --only-new --base base.json {SURVIVE}", cluster, WEB[:1], base=[WEB[0], classes[deleted]]
    )

    assert result.exit_code == exit_code


@pytest.mark.parametrize(("replicas", "expected"), [(8, set()), (9, {"base-not-deployed"})])
def test_restart_does_not_hide_a_base_that_takes_the_spare_node(replicas, expected):
    release = [web(replicas, image="app:2", **GENERAL)]

    result = gate(f"--no-fixes --base base.json {SURVIVE}", UNTIDY, release, base=[web(replicas, **GENERAL)])

    assert doubts(result) == expected


@pytest.mark.parametrize(
    ("change", "exit_code"), [("--scale shop/deploy/web=8", 0), ("--scale shop/deploy/web=9", 1), ("--cordon a1", 1)]
)
def test_changes_are_part_of_what_is_new(change, exit_code):
    assert gate(f"--no-fixes --only-new {SURVIVE} {change}", UNTIDY, ()).exit_code == exit_code


def test_empty_release_file_names_the_way_to_delete_everything(in_tmp_path):
    (in_tmp_path / "empty.yaml").touch()
    (in_tmp_path / "empty").mkdir()

    refused, deleted = (
        gate(f"-f {path} --base base.json {SPARE}", UNTIDY, (), base=WEB[:1]) for path in ("empty.yaml", "empty")
    )

    assert "empty directory" in refused.report["scenarios"][0]["error"]
    assert (refused.exit_code, deleted.exit_code) == (2, 0)


@pytest.mark.parametrize(("rollout", "exit_code"), [("rolling", 0), ("add", 1)])
def test_further_copy_of_a_deployed_workload_is_new(rollout, exit_code):
    result = gate(f"--no-fixes --only-new --rollout {rollout}", UNTIDY, [deployment("db", 2, 3300, **DATA)])

    assert result.exit_code == exit_code


def test_doubt_about_the_input_counts_for_a_deployed_release():
    live = WEB[0] | {"status": {"observedGeneration": 1}}

    assert gate("--only-new", [*NODES, live], WEB[:1]).exit_code == 2
    assert gate("--only-new", [*NODES, live, *WEB[1:]], WEB[:1]).exit_code == 0


def test_only_new_needs_something_to_compare():
    result = gate(f"--only-new {SURVIVE}", UNTIDY, ())

    assert (result.exit_code, result.stdout) == (2, "")


@pytest.mark.parametrize(("cpu", "exit_code"), [(500, 0), (501, 1)])
def test_next_run_of_a_live_cron_job_counts_on_both_sides(compared, cpu, exit_code):
    release = patched(cron_job(cpu, DATA), spec={"schedule": "@hourly"})

    assert compared(SPARE, [*UNTIDY, cron_job(500, DATA)], [release]).exit_code == exit_code


def test_loss_that_cannot_be_simulated_is_never_excused(compared):
    result = compared("--survive zones=2", [NODES[0], *app("web", "a1")], [web(1, image="app:2")])

    assert failed_rules(result) == {"survives"}


ON_C1 = {"weight": 100, "preference": {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": ["c1"]}]}}
PREFERS_C1 = {"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [ON_C1]}}}


def racing_pods(large_cpu):
    """If the large node fails and the small pods come first, they take one node each, and may leave no large gap."""
    return [*NODES, m.node("c1", cpu=16000), *app("api", "c1", cpu=large_cpu), *app("web", "c1", "c1", cpu=1500)]


@pytest.mark.parametrize(("large_cpu", "exit_code"), [(3000, 0), (2000, 2)])
def test_doubt_about_timing_counts_only_if_it_is_new(compared, large_cpu, exit_code):
    release = [deployment("api", 1, 3000, **PREFERS_C1)]

    assert gate(f"--no-fixes {SURVIVE}", racing_pods(large_cpu), release).exit_code != 0
    assert compared(SURVIVE, racing_pods(large_cpu), release).exit_code == exit_code


def test_shared_doubt_and_notes_about_others_stay_out_of_the_findings(compared):
    release = [deployment("tiny", 1, 10)]

    alone = gate(f"--no-fixes {SURVIVE}", racing_pods(3000), release).report
    report = compared(SURVIVE, racing_pods(3000), release).report

    assert {finding["code"] for finding in alone["findings"]} == {"order-dependent", "all-replicas-lost"}
    assert (report["verdict"], report["findings"]) == ("yes", [])
    assert [caveat["code"] for caveat in report["scenarios"][0]["excusedCaveats"]] == ["order-dependent"]


@pytest.mark.parametrize(("large_cpu", "exit_code"), [(2400, 0), (3000, 2)])
def test_loss_that_fails_on_both_sides_hides_no_new_doubt(compared, large_cpu, exit_code):
    pinned = app("pinned", "c1", cpu=10, pod={"nodeSelector": {m.HOSTNAME: "c1"}})
    release = [deployment("api", 1, large_cpu, **PREFERS_C1)]

    assert compared(SURVIVE, [*racing_pods(2000), *pinned], release).exit_code == exit_code


STORE = running(m.stateful_set("store", 1, m.pod_spec(100)), "a1")


@pytest.mark.parametrize(
    ("release", "expected"), [(web(3), set()), (m.stateful_set("queue", 1, m.pod_spec(100)), {"fail-mode-assumed"})]
)
def test_old_doubt_about_the_fail_mode_hides_no_new_one(compared, release, expected):
    assert doubts(compared(SURVIVE, [*NODES, *STORE], [release])) == expected


@pytest.mark.parametrize(
    ("question", "in_cloud"),
    [
        ("gate --survive nodes=1", 0),
        ("gate --survive nodes=1 --fail-mode unreachable", 1),
        ("gate --survive zones=1", 2),
        (f"simulate --fail-domain {m.HOSTNAME}=a1", 0),
        (f"simulate --fail-domain {m.ZONE}=a", 2),
        ("plan --grow 1% --survive nodes=1", 0),
    ],
)
def test_failed_node_of_a_cloud_pool_is_deleted(question, in_cloud):
    def exit_code(nodes):
        return cli.ask(question, [*KINDS, *nodes, *STORE, *WEB], exit_codes=cli.ANY_VERDICT).exit_code

    assert exit_code([labeled(node, {"eks.amazonaws.com/nodegroup": "general"}) for node in NODES]) == in_cloud
    assert exit_code(NODES) == (in_cloud or 2)


@pytest.mark.parametrize(
    ("options", "release", "path", "value"),
    [
        (SURVIVE, web(14, **GENERAL), "/spec/replicas", 8),
        (LIMIT, web(14, **GENERAL), "/spec/replicas", 12),
        (
            SURVIVE,
            deployment("web", 2, 2600, **GENERAL),
            "/spec/template/spec/containers/0/resources/requests/cpu",
            "2",
        ),
        (LIMIT, deployment("db", 2, 3400, **DATA), "/spec/template/spec/containers/0/resources/requests/cpu", "3300m"),
    ],
)
def test_largest_size_stands_beside_the_nodes(options, release, path, value):
    fixes = gate(f"--only-new {options}", UNTIDY, [release]).report["fixes"]
    nodes = next(fix for fix in fixes if fix["kinds"] == ["new-node"])
    size = next(fix for fix in fixes if fix is not nodes)

    assert fixes[0] is (nodes if path == "/spec/replicas" else size)  # More replicas are a need.
    assert size["changes"][0]["patch"] == [{"op": "replace", "path": path, "value": value}]
    assert (nodes["proof"], size["proof"]) == ("passes", "passes")


def test_largest_size_lowers_the_autoscaler_too():
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    bounds = {"scaleTargetRef": target, "minReplicas": 14, "maxReplicas": 14}
    autoscaler = m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", "shop", spec=bounds)
    _, size, *_ = gate(f"--only-new {LIMIT}", UNTIDY, [web(14, **GENERAL), autoscaler]).report["fixes"]

    edits = {operation["path"]: operation["value"] for change in size["changes"] for operation in change["patch"]}
    assert (edits, size["proof"]) == ({"/spec/replicas": 12, "/spec/minReplicas": 12}, "passes")


def test_worse_loss_has_the_figures_of_both_sides(compared):
    result = compared(SURVIVE, UNTIDY, [deployment("db", 2, 3400, **DATA)])

    figures = expectation(result, "survives")["findings"][0]["lossChange"]
    assert [figures[key] for key in ("pools", "resource", "missingBefore", "missingAfter")] == [
        ["data"],
        "cpu",
        3300,
        3400,
    ]


@pytest.mark.parametrize(("cpu_before", "own_doubts"), [(1700, set()), (500, {"order-dependent"})])
def test_drain_that_depends_on_timing_counts_only_if_it_did_not_before(compared, cpu_before, own_doubts):
    """If the small pod moves first, it takes the only node that has enough free cpu for the large one."""
    on_b1 = {"nodeSelector": {m.HOSTNAME: "b1"}}
    drained = [*app("large", "a1", cpu=2000), *app("small", "a1", cpu=1000)]
    others = [*app("cache", "b1", cpu=cpu_before, pod=on_b1, **NO_SURGE), *app("api", "c1", cpu=2800)]
    write_files(scenario=scenario({"drainable": "a1"}))

    cluster = [*NODES, m.node("c1", "c"), *drained, *others]
    result = compared("scenario.json", cluster, [deployment("cache", 1, 1800, **on_b1)])

    assert (doubts(result), result.exit_code) == (own_doubts, 2 if own_doubts else 0)
