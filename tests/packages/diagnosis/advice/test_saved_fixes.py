"""A fix is a list of changes: it is made where an object is defined, and it can be saved and read back."""

import json
from collections import Counter
from pathlib import Path

import pytest
import yaml

import kschedctl
from commands import main
from kschedctl.diagnosis.advice.sources import table
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.errors import SuggestionWarning
from tests.accuracy.consistency import saved_fixes
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.mutated_workloads import FULL, PDB, apps, pool
from tests.support.own_formats import scenario
from tests.support.report_fixes import question_fixes

AUTOSCALING = Path(__file__).parents[4] / "fixtures/autoscaling"
CATALOGUE = AUTOSCALING.parent / "plan/one-shape.yaml"
NODES = [m.node("a1", "a"), m.node("b1", "b")]
WEB = m.deployment("web", 3, m.pod_spec(1000))
RUNNING = m.pod("dns", m.pod_spec(100, nodeName="a1"))
QUOTA = m.quota({"requests.cpu": "1"})
TYPO = m.deployment("web", 2, m.pod_spec(100, nodeSelector={"pool": "generel"}))
HOOK = m.pod("migrate", m.pod_spec(10))
HOOK["metadata"]["annotations"] = {"helm.sh/hook": "pre-install"}
SMALLER = {"op": "replace", "path": "/spec/template/spec/containers/0/resources/requests/cpu", "value": "100m"}


def first_fix(ask, command, **files):
    """Return the first fix, after checking that the same command passes with its file."""
    code, report = ask(f"{command} --save-fix fix.yaml", **files)
    assert (code, report["fixes"][0]["proof"]) == (1, "passes")
    assert ask(f"{command} --changes fix.yaml")[0] == 0
    return report["fixes"][0]


def with_changes(ask, command, entries, **files):
    Path("changes.yaml").write_text(yaml.safe_dump(entries))
    return ask(f"{command} --changes changes.yaml", **files)


@pytest.mark.parametrize("command", ["simulate", "gate"])
@pytest.mark.parametrize(
    ("cluster", "release", "file"), [([QUOTA], [], None), ([], [QUOTA], "r.json"), ([QUOTA], [QUOTA, HOOK], "r.json")]
)
def test_quota_is_raised_where_it_is_defined(ask, command, cluster, release, file):
    fix = first_fix(ask, f"{command} -c c.json -f r.json", c=[*NODES, *cluster], r=[WEB, *release])
    (change,) = fix["changes"]
    assert (change["object"]["kind"], change["file"]) == ("ResourceQuota", file)
    assert len(change["commands"]) == (file is None)
    assert fix["helps"] == [{"kind": "Deployment", "namespace": "shop", "name": "web"}]


def test_patch_of_a_single_manifest_has_a_local_command(ask):
    (change,) = first_fix(ask, "simulate -c c.json -f r.json", c=NODES, r=TYPO)["changes"]
    assert change["commands"][0].startswith("kubectl patch --local -f r.json ")


def test_fix_for_a_pdb_of_the_release_changes_the_release(ask):
    cluster = [*pool(), *apps({"web": "100m"}, on="a")]
    release = [obj for obj in cluster if obj["kind"] == "Deployment"] + [PDB]
    fix = first_fix(ask, "gate s.json -c c.json -f r.json", c=cluster, r=release, s=scenario({"drainable": "a"}))
    assert {change["file"] for change in fix["changes"]} == {"r.json"}


@pytest.mark.parametrize("question", ["simulate --remove-node a", "drain a"])
def test_new_nodes_can_copy_a_node_that_the_question_removes(ask, question):
    fix = first_fix(ask, f"{question} -c c.json", c=FULL)
    assert {change["object"]["kind"] for change in fix["changes"]} == {"NewNode"}


@pytest.mark.parametrize(("autoscaler", "kind"), [("karpenter", "json-patch"), ("cluster-autoscaler", "pool-limit")])
def test_higher_pool_limit_comes_with_counting_the_new_nodes(ask, autoscaler, kind):
    release = [m.deployment("large", 30, m.pod_spec(3000))]
    options = "--orders 1 --no-autoscale --allow-caveat autoscaler-not-modeled"
    fix = first_fix(ask, f"simulate -c {AUTOSCALING}/{autoscaler}.yaml -f r.json {options}", r=release)
    assert {key for change in fix["changes"] for key in change["entry"]} == {kind, "autoscale"}


def test_fix_for_a_stateful_set_deletes_its_pending_pod(ask):
    spec = TYPO["spec"]["template"]["spec"]
    stateful_set = m.stateful_set("db", 1, spec)
    stateful_set["metadata"]["uid"] = "db"
    pod = m.pod("db-0", spec) | {"status": {"phase": "Pending"}}
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "db", "controller": True}
    pod["metadata"] |= {"ownerReferences": [owner], "labels": {"app": "db"}}
    fix = first_fix(ask, "simulate -c c.json", c=[*NODES, stateful_set, pod])
    assert [(change["object"]["name"], len(change["commands"])) for change in fix["changes"]] == [
        ("db", 1),
        ("db-0", 1),
    ]


def test_one_step_corrects_the_same_setting_in_all_workloads(ask):
    same = [m.deployment(f"app{index}", 1, TYPO["spec"]["template"]["spec"]) for index in range(15)]
    other = m.deployment("other", 1, m.pod_spec(100, nodeSelector={"pool": "General"}))
    fix = first_fix(ask, "simulate -c c.json -f r.json", c=NODES, r=[*same, other])
    assert len(fix["helps"]) == len(fix["changes"]) == 16
    assert len(question_fixes(ask("simulate -c c.json -f r.json")[1])[0]["steps"]) == 2


def test_fix_that_helps_no_blocked_workload_is_not_shown(ask):
    code, report = ask(
        "simulate -c c.json -f r.json", c=[*NODES, QUOTA], r=[m.deployment("web", 1, m.pod_spec(600_000))]
    )
    assert (code, report["fixes"]) == (1, [])


def test_candidate_that_cannot_be_applied_is_a_warning(ask, monkeypatch):
    ask("simulate -c c.json -f r.json", c=NODES, r=TYPO)
    step = ChangeStep(FixKind.UNCORDON, "Uncordon", changes=(kschedctl.Cordon("missing"),))
    monkeypatch.setattr(table, "SOURCES", (table.StepSource(lambda *_: iter([(step,)]), step.kind), *table.SOURCES))
    with pytest.warns(SuggestionWarning):
        report = kschedctl.simulate(
            kschedctl.Cluster.load("c.json"), kschedctl.SimulationQuestion(manifests=["r.json"])
        )
    assert report.fixes[0].proof == "passes"


@pytest.mark.parametrize("command", ["simulate -f r.json", "gate -f r.json", "explain r.json"])
def test_no_fixes_keeps_the_verdict(ask, command):
    _, report = ask(f"{command} -c c.json", c=NODES, r=TYPO)
    _, plain = ask(f"{command} -c c.json --no-fixes")
    assert (plain["verdict"], plain["findings"]) == ("no", report["findings"])
    assert ('"kind": "typo"' in json.dumps(report), '"kind": "typo"' in json.dumps(plain)) == (True, False)


def test_verdict_is_reported_as_progress_before_the_search(ask, monkeypatch):
    ask("simulate -c c.json -f r.json", c=NODES, r=TYPO)
    events = []

    class Recorder(kschedctl.observer.SilentObserver):
        def progress(self, what, done, total):
            events.append(what)

    monkeypatch.setattr(
        "kschedctl.diagnosis.advice.pod_trial.PodTrial.passing", lambda *_, **__: events.append("search") or []
    )
    question = kschedctl.SimulationQuestion(manifests=["r.json"])
    kschedctl.simulate(kschedctl.Cluster.load("c.json"), question, observer=Recorder())
    assert events[events.index("search") - 1].startswith("The answer is no")


@pytest.mark.parametrize("command", ["explain", "preempt", "simulate", "gate -f", "capacity", "drain a1 -f"])
@pytest.mark.parametrize("cluster", [[], s.deployment("web", 0)], ids=["new", "updated"])
def test_every_command_patches_the_manifest(ask, command, cluster):
    files = {"c": [*NODES, *cluster], "r": m.deployment("web", 1, m.pod_spec(64_000))}
    assert ask(f"{command} r.json -c c.json --no-fixes", **files)[0] == 1
    patch = {"json-patch": {"object": "shop/deploy/web", "patch": [SMALLER]}}
    assert with_changes(ask, f"{command} r.json -c c.json", [patch])[0] == 0


def test_scenario_takes_the_same_entries(ask):
    patch = {"json-patch": {"object": "shop/deploy/web", "patch": [SMALLER]}}
    files = {"c": NODES, "r": m.deployment("web", 1, m.pod_spec(64_000))}
    assert ask("gate s.json -c c.json -f r.json", s=scenario({"schedulable": "all"}, changes=[patch]), **files)[0] == 0


def test_entries_add_objects_evict_pods_and_choose_a_zone(ask):
    running = m.pod("old", m.pod_spec(100, nodeName="a1")) | {"status": {"phase": "Running"}}
    entries = [
        {"add-node": {"like": "a1", "zone": "c", "name": "spare"}},
        {"add-object": m.pod("new", m.pod_spec(100, nodeSelector={m.ZONE: "c"}))},
        {"evict": "shop/pod/old"},
    ]
    _, report = with_changes(ask, "simulate -c c.json", entries, c=[*NODES, running])
    assert {pod["name"]: pod["node"][:5] for pod in report["pods"]} == {"new": "spare"}
    assert report["changes"] == ["add-node like=a1", "add-object shop/Pod/new", "evict shop/pod/old"]


@pytest.mark.parametrize(
    ("entry", "field"),
    [
        ("scael: deploy/web=1", "[1].scael"),
        ("scale: deploy/web", "[1].scale"),
        ("scale: shop/deploy/missing=1", "[1].scale"),
        ("evict: node/a1", "[1].evict"),
        ("add-node: {like: a1, count: many}", "[1].add-node.count"),
        ("add-object: {apiVersion: v1, kind: Pod, metadata: {name: p}, spec: 5}", "[1].add-object"),
        ("pool-limit: {nodeGroup: missing, maxSize: 3}", "[1].pool-limit"),
        ("json-patch: {object: web, patch: []}", "[1].json-patch"),
        ("json-patch: {object: shop/deploy/web, patch: [{op: add, path: /spec/replicas}]}", "[1].json-patch"),
        ("json-patch: {object: shop/deploy/web, patch: [{op: replace, path: /spec/x, value: 1}]}", "[1].json-patch"),
        (
            "json-patch: {object: shop/deploy/web, patch: [{op: add, path: /spec/replicas, value: a}]}",
            "[1].json-patch",
        ),
        (
            "json-patch: {object: shop/deploy/web, patch: [{op: add, path: /metadata/name, value: a}]}",
            "[1].json-patch",
        ),
        ("json-patch: {object: node/a1, patch: [{op: remove, path: /spec/taints/-1}]}", "[1].json-patch"),
    ],
)
def test_bad_entry_is_an_error_with_file_line_and_field(ask, entry, field):
    Path("bad.yaml").write_text(f"- cordon: b1\n- {entry}\n")
    with pytest.raises(cli.NoAnswerError, match="exit code 2") as raised:
        ask("simulate -c c.json -f r.json --changes bad.yaml", c=NODES, r=WEB)
    error = str(raised.value).partition("error: ")[2]
    assert error.startswith("bad.yaml")
    assert ("line 2" in error or ":2" in error, field in error, "internal" in error) == (True, True, False)


@pytest.mark.parametrize(
    ("options", "code"), [("", 0), ("--no-fixes", 2), ("--changes ./fix.yaml", 0), ("--scale shop/deploy/x=1", 2)]
)
def test_existing_file_stays_unless_there_is_a_fix_to_save(ask, options, code):
    ask("simulate -c c.json -f r.json", c=[*NODES, RUNNING], r=WEB)
    earlier_fix = json.dumps(
        {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Changes", "changes": [{"cordon": "b1"}]}
    )
    Path("fix.yaml").write_text(earlier_fix)
    with pytest.raises(SystemExit) as raised:
        main.run(f"simulate -c c.json -f r.json --save-fix fix.yaml {options}".split())
    assert (raised.value.code, Path("fix.yaml").read_text()) == (code, earlier_fix)


@pytest.mark.slow
def test_complete_fixes_of_generated_questions_pass_when_read_back(in_tmp_path):
    counts = Counter()
    assert [problem for seed in range(12) for problem in saved_fixes.check(seed, counts)] == []
    assert {command for command, proof in counts if proof == "passes"} == {
        "simulate",
        "drain",
        "gate",
        "explain",
        "preempt",
    }


def test_changes_file_is_something_to_compare(ask):
    _, report = with_changes(ask, "compare r.json -c c.json", [{"cordon": "a1"}], c=NODES, r=WEB)
    assert report["changes"] == ["cordon a1"]


@pytest.mark.parametrize("command", ["explain r.json", "preempt r.json", f"plan r.json --catalogue {CATALOGUE}"])
def test_single_pod_commands_and_plan_save_a_fix(ask, command):
    release = TYPO if "plan" not in command else m.deployment("web", 3, m.pod_spec(3000))
    ask(f"{command} -c c.json --save-fix fix.yaml", c=NODES, r=release)
    assert ask("simulate -c c.json -f r.json --no-fixes")[0] == 1
    assert ask("simulate -c c.json -f r.json --changes fix.yaml")[0] == 0


def test_capacity_saves_the_nodes_that_reach_its_target(ask):
    release = m.deployment("web", 1, m.pod_spec(3000))
    fix = first_fix(ask, "capacity r.json --target 5 --shape like=a1 -c c.json", c=NODES, r=release)
    assert sum(change["entry"]["add-node"]["count"] for change in fix["changes"]) == 3


def test_list_has_one_fix_for_all_items(ask):
    other = m.deployment("api", 1, m.pod_spec(100, nodeSelector={"pol": "general"}))
    fix = first_fix(ask, "explain r.json -c c.json", c=NODES, r=[TYPO, other])
    assert [workload["name"] for workload in fix["helps"]] == ["api", "web"]


@pytest.mark.parametrize("seed", [2030, 2033, 2052, 3041, 5019, 5053, 5076, 6077])
def test_fix_is_complete_only_if_its_own_command_passes(in_tmp_path, seed):
    """These have displaced pods, a blocker, a rollout, and pods that fail alone but not together."""
    assert list(saved_fixes.check(seed, Counter())) == []


def test_gate_has_one_fix_for_all_scenarios(ask):
    files = {"s": scenario(expectations={"survives": {"nodes": 1}}), "t": scenario(expectations={"drainable": "*"})}
    files["t"]["metadata"] = {"name": "other"}
    first_fix(ask, "gate s.json t.json -c c.json", c=[*FULL, *apps({"web": "1m"}, "a"), PDB], **files)


def test_pods_that_a_flag_displaces_do_not_take_the_nodes_of_a_fix(ask):
    cluster = [*pool("abc"), *apps({"web": "1500m", "api": "1500m"}), m.pod("large", m.pod_spec(3500))]
    first_fix(ask, "explain pod/large -n shop -c c.json --remove-node a", c=cluster)


def test_file_can_copy_a_node_that_a_flag_of_explain_removes(ask):
    entries = [{"add-node": {"like": "a1", "count": 1, "first": True}}]
    command = "explain r.json -c c.json --remove-node a1"
    assert with_changes(ask, command, entries, c=NODES[:1], r=m.pod("web", m.pod_spec(100)))[0] == 0


@pytest.mark.parametrize(("cpu", "code"), [(8, 0), ("5", 1), ("x", 2), (-1, 2)])
def test_added_node_can_have_other_allocatable_amounts(in_tmp_path, cpu, code):
    changes = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Changes"}
    changes["changes"] = [{"add-node": {"like": "a1", "allocatable": {"cpu": cpu}}}]
    release = [m.deployment("web", 1, m.pod_spec(6000))]

    result = cli.ask(
        "simulate --changes c.json", [m.node("a1"), RUNNING], release, c=changes, exit_codes=cli.ANY_VERDICT
    )

    assert result.exit_code == code
    assert ("allocatable.cpu" in result.stderr) == (code == 2)


@pytest.mark.parametrize("command", ["explain", "preempt"])
@pytest.mark.parametrize(("cpu", "proof"), [(1000, "passes"), (3000, "partial")])
def test_fix_of_one_manifest_is_tested_beside_the_others(in_tmp_path, command, cpu, proof):
    node = m.node("a1", "a")
    node["metadata"]["labels"]["pool"] = "general"
    mistyped = m.deployment("web", 1, m.pod_spec(cpu, nodeSelector={"pool": "generel"}))
    release = [mistyped, m.deployment("api", 1, m.pod_spec(cpu))]

    fix = cli.ask_json(f"{command} --save-fix fix.yaml", [node], release).report["fixes"][0]
    again = cli.ask_json(f"{command} --changes fix.yaml --no-fixes", [node], release)

    assert (fix["proof"], fix["removesCause"]) == (proof, True)
    assert again.passed == (proof == "passes")


@pytest.mark.parametrize("command", ["explain", "preempt"])
def test_nodes_for_the_replicas_of_one_manifest_also_hold_the_others(in_tmp_path, command):
    release = [m.deployment("api", 1, m.pod_spec(3000)), m.deployment("web", 3, m.pod_spec(3000))]

    fix = cli.ask_json(f"{command} --save-fix fix.yaml", [m.node("a1")], release).report["fixes"][0]

    assert fix["proof"] == "passes"
    assert cli.ask_json(f"{command} --changes fix.yaml --no-fixes", [m.node("a1")], release).passed


def test_list_omits_the_nodes_that_were_counted_for_one_failing_manifest(in_tmp_path):
    release = [m.deployment(name, 2, m.pod_spec(3000)) for name in ("api", "web")]

    report = cli.ask_json("explain", [m.node("a1")], release).report

    assert [len(fix["helps"]) for fix in report["fixes"] if "new-node" in fix["kinds"]] == [2]
    assert all(item["fixes"] for item in report["items"])
