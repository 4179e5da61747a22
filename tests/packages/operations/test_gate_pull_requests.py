"""The gate as a pull request check: no scenario, a base revision, the comment, and stale or guessed input."""

import json
import re
import subprocess
from pathlib import Path

import jsonschema
import pytest
import yaml

from kschedctl.reports.gate.model import Gate
from kschedctl.writers.schema import shipped_schema
from tests.support import manifests as m
from tests.support.own_formats import scenario
from tests.support.pull_requests import CONFIG_MAP, NAMESPACE, NODES, STUCK, app, deploy, key, write
from tests.support.report_json import read_report
from tests.support.screen_laws import assert_fits


def changes(result):
    return [finding["change"] for item in result["expectations"] for finding in (*item["findings"], *item["excused"])]


def margins(result):
    return [margin["kind"] for margin in result["impact"]["lostMargins"]]


MISSPELLED = app("web", nodeSelectr={"a": "b"})
URGENT = [m.priority_class("urgent", 1000), app("api", 1, 2000, priorityClassName="urgent")]


@pytest.mark.parametrize(
    ("running", "head", "flags", "failed"),
    [
        ([], [app("web")], (), []),
        ([], [CONFIG_MAP], (), []),
        ([STUCK], [app("web")], (), []),
        ([], [STUCK], (), ["schedulable"]),
        ([], [MISSPELLED], (), ["no-unread"]),
        ([app("web", 2, 3000)], URGENT, (), ["no-preemption"]),
        ([app("web", 2, 3000)], [CONFIG_MAP], ("--drain", "a1"), ["schedulable"]),
        ([app("web")], [CONFIG_MAP], ("--drain", "a1"), []),
    ],
)
def test_default_expectations(gate, running, head, flags, failed):
    done, result = gate(running, head, *flags, with_base=False)

    assert [item["rule"] for item in result["expectations"] if not item["passed"]] == failed
    assert done.code == bool(failed)


def test_gate_without_any_input_is_a_usage_error(run, in_tmp_path):
    deploy([])

    assert run("gate", "-c", "cluster.json").code == 2
    assert run("gate", "-c", "cluster.json", "--drain", "a1", "--base", "running.yaml").code == 2


@pytest.mark.parametrize(
    ("annotations", "code"),
    [({}, 0), ({"helm.sh/resource-policy": "keep"}, 1), ({"argocd.argoproj.io/sync-options": "Prune=false"}, 1)],
)
def test_renamed_workload_takes_the_place_of_the_old_one_unless_that_is_kept(gate, annotations, code):
    old = app("old", 2, 3000)
    old["metadata"]["annotations"] = annotations
    done, result = gate([old], [app("new", 2, 3000)])

    assert done.code == code
    assert [row["workload"] for row in result["impact"]["workloads"] if not row["after"]] == [key("old")][code:]


NO_SURGE = {"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}}
HEADROOM = {"headroom": {"cpu": "50%"}}
SURVIVES = {"survives": {"nodes": 1}}
DRAINABLE = {"drainable": "*"}
BLOCKED = [app("web"), m.pdb("web", maxUnavailable=0)]


def tight(replicas=4, cpu=1200, image="app:1"):
    return m.deployment("web", replicas, m.pod_spec(cpu, image=image), **NO_SURGE)


@pytest.mark.parametrize(
    ("expect", "base", "head", "expected"),
    [
        (HEADROOM, [tight()], [tight(cpu=1100)], {"existing"}),
        (HEADROOM, [tight()], [tight(cpu=1201)], {"worse"}),
        (HEADROOM, [tight(2)], [tight()], {"new"}),
        (SURVIVES, [tight()], [tight(image="app:2")], set()),
        (SURVIVES, [tight()], [tight(5)], {"worse"}),
        (SURVIVES, [tight()], [tight(cpu=1300)], {"worse"}),
        (SURVIVES, [tight(2)], [tight()], {"new"}),
        (DRAINABLE, BLOCKED, [app("web", 3), BLOCKED[1]], {"existing"}),
        (DRAINABLE, BLOCKED, [*BLOCKED, app("api"), m.pdb("api", minAvailable=2)], {"new", "existing"}),
        ({"upgradable": "*"}, BLOCKED, [app("web", 3), BLOCKED[1]], {"existing"}),
        ({"schedulable": "all"}, [STUCK], [STUCK, app("web")], {"existing"}),
        ({"schedulable": "all"}, [STUCK], [app("big", 2, 9000)], {"worse"}),
        ({"schedulable": "all"}, [STUCK], [STUCK, app("other", 1, 9000)], {"new", "existing"}),
        ({"maxPending": 0}, [STUCK], [app("other", 1, 9000)], {"worse"}),
        ({"noUnread": True}, [MISSPELLED], [app("api"), MISSPELLED], {"existing"}),
        ({"noUnread": True}, [MISSPELLED], [app("api", nodeSelectr={}), MISSPELLED], {"new", "existing"}),
        ({"nodesNeeded": {"shape": "like=a1", "atMost": 0}}, [tight(7)], [tight(10)], {"worse"}),
        ({"onNodes": [{"workload": key("api"), "nodes": "a1"}]}, [app("web")], [app("api")], {"new"}),
    ],
)
@pytest.mark.usefixtures("without_fixes")
def test_failure_of_the_base_counts_only_if_it_gets_worse(gate, expect, base, head, expected):
    done, result = gate(base, head, expect=expect)

    assert set(changes(result)) == expected
    assert done.code == bool(expected - {"existing"})


@pytest.mark.parametrize(
    ("head", "change"),
    [
        (STUCK, "existing"),
        (app("big", 1, 9000, image="app:2"), None),
        (app("big", 1, 8000), None),
        (app("big", 1, 9500), "worse"),
        (app("big", 1, nodeSelector={"a": "b"}), "worse"),
    ],
)
def test_pending_pod_is_compared_by_size_and_reason(gate, head, change):
    assert changes(gate([STUCK], [head], running=[])[1]) == [change]


def test_new_blocker_is_found_behind_many_existing_ones(gate):
    base = [obj for i in range(22) for obj in (app(f"a{i}", 1, 10), m.pdb(f"a{i}", minAvailable=1))]
    head = [*base, app("z", 1, 10, nodeSelector={m.HOSTNAME: "b1"}), m.pdb("z", minAvailable=1)]
    done, result = gate(base, head, expect=DRAINABLE)

    assert (done.code, changes(result).count("new"), changes(result).count("existing")) == (1, 1, 22)


def test_without_a_base_an_existing_failure_counts_and_is_labeled(gate):
    done, result = gate(BLOCKED, [app("api")], expect=DRAINABLE, with_base=False)

    assert (done.code, changes(result)) == (1, ["existing"])


def test_blocker_of_the_base_is_excused_but_not_a_new_one(gate):
    homeless = m.workload("Deployment", "api", m.pod_spec(100), "nowhere")
    nodes = [*NODES, m.manifest("v1", "Namespace", "kube-system"), m.manifest("v1", "Namespace", "default")]
    done, result = gate([homeless], [homeless, app("web")], running=[], nodes=nodes)

    assert (done.code, [caveat["code"] for caveat in result["excusedCaveats"]]) == (0, ["namespace-missing"])
    assert gate([], [homeless], running=[], nodes=nodes)[0].code != 0


def test_invalid_template_fails_unless_the_base_has_it(gate):
    invalid = app("api", restartPolicy="Sometimes")

    assert gate([], [invalid], running=[])[0].code == 1
    assert gate([invalid], [invalid, app("web")], running=[])[0].code == 0


def test_base_may_be_empty_or_invalid_but_not_missing(run, in_tmp_path):
    deploy([])
    Path("empty").mkdir()
    Path("broken.yaml").write_text("a: [")
    arguments = [
        "gate",
        "-c",
        "cluster.json",
        "-f",
        write("head.yaml", [app("web")]),
        "--kubernetes-version=1.37",
        "--base",
    ]

    assert [run(*arguments, path).code for path in ("empty", write("empty.yaml", []), "missing")] == [0, 0, 2]
    assert run(*arguments, "broken.yaml").code == 2
    assert run(*arguments, "broken.yaml", "--allow-caveat", "base-unreadable").code == 0


def test_change_may_delete_the_last_manifest(run, in_tmp_path):
    deploy([app("web")])
    Path("empty").mkdir()
    arguments = ["gate", "-c", "cluster.json", "-o", "json", "-f"]
    (result,) = read_report(run(*arguments, "empty", "--base", write("base.yaml", [app("web")])).out)["scenarios"]

    assert (result["passed"], [row["after"] for row in result["impact"]["workloads"]]) == (True, [None])
    assert run(*arguments, "empty").code == run(*arguments, write("empty.yaml", []), "--base", "base.yaml").code == 2


def custom(size):
    return m.manifest("example.com/v1", "Cache", "one", m.NAMESPACE, spec={"size": size, "from": {"name": "settings"}})


@pytest.mark.parametrize(
    ("head", "code"),
    [([custom(1), CONFIG_MAP], 0), ([custom(2), CONFIG_MAP], 2), ([custom(1), CONFIG_MAP | {"data": {}}], 2)],
)
def test_custom_resource_is_unknown_only_if_it_or_what_it_names_changes(gate, head, code):
    assert gate([custom(1), CONFIG_MAP], [*head, app("web")])[0].code == code


def test_scenario_names_its_base(run, in_tmp_path):
    deploy([app("old", 2, 3000)])
    write("ci/head.yaml", [app("new", 2, 3000)])
    fields = {"metadata": {"name": "one"}, "manifests": ["head.yaml"], "base": ["../running.yaml"]}

    assert (
        run("gate", write("ci/gate.yaml", [scenario({"schedulable": "all"}, **fields)]), "-c", "cluster.json").code
        == 0
    )


def test_impact_lists_only_what_changes(gate):
    base = [app("same"), app("scaled"), app("rolled", 1, 100), app("deleted", 1, 200)]
    head = [app("same"), app("scaled", 5), app("rolled", 1, 100, env={"A": "b"}), app("added", 1, 300)]
    _, result = gate(base, head)

    def cpu(side):
        return side and (side["pods"], side["requests"]["cpu"])

    assert [(row["workload"], cpu(row["before"]), cpu(row["after"])) for row in result["impact"]["workloads"]] == [
        (key("scaled"), (2, 1000), (5, 2500)),
        (key("added"), None, (1, 300)),
        (key("deleted"), (1, 200), None),
        (key("rolled"), (1, 100), (1, 100)),
    ]
    (pool,) = result["impact"]["pools"]
    assert (pool["before"]["requested"]["cpu"], pool["after"]["requested"]["cpu"]) == (2300, 3900)
    jsonschema.validate(json.loads(Path("report.json").read_text()), shipped_schema(Gate))


@pytest.mark.parametrize(
    ("base", "head", "expected"),
    [
        ([tight(2)], [tight(3)], []),
        ([tight(2)], [tight(4)], ["zone", "node"]),
        ([tight(4)], [tight(4, image="app:2")], []),
        ([], [tight(4)], ["zone", "node"]),
        ([], [app("web", nodeSelector={m.HOSTNAME: "a1"})], ["node"]),
        ([app("web")], [app("web", nodeSelector={m.HOSTNAME: "a1"})], ["zone", "node"]),
        ([app("web")], BLOCKED, ["drain"]),
        ([app("web")], [app("web"), m.pdb("web", maxUnavailable=1)], []),
        ([app("web"), m.pdb("web", minAvailable=1)], [app("web", 1), m.pdb("web", minAvailable=1)], ["drain"]),
        ([app("web")], [app("web"), m.pdb("web", minAvailable=1), m.pdb("web", "too", minAvailable=1)], ["drain"] * 2),
        (BLOCKED, [app("web", 3), BLOCKED[1]], []),
    ],
)
def test_lost_margins_are_reported_and_pass(gate, base, head, expected):
    done, result = gate(base, head)

    assert (done.code, margins(result)) == (0, expected)


def test_comment_for_a_change_without_effect_is_one_line(gate):
    done, _ = gate([app("web")], [app("web"), CONFIG_MAP], "-o", "markdown")

    assert (done.code, done.out.count("\n")) == (0, 1)


def test_changed_quota_is_an_effect(gate):
    done, result = gate([m.quota({"pods": "9"})], [m.quota({"pods": "5"})], "-o", "markdown")

    assert result["impact"]["otherObjects"] == [f"{m.NAMESPACE}/ResourceQuota/team"]
    assert "ResourceQuota/team" in done.out


@pytest.mark.slow
def test_comment_and_screen_stay_within_their_limits(gate, run):
    head = [
        app(f"w{i}", 1, 10, nodeSelector={f"{'k' * 50}{i}": "v" * 60}, **{f"{'x' * 900}{i}": 1}) for i in range(70)
    ]
    done, _ = gate(
        [],
        head,
        "--output-file",
        "markdown=comment.md",
        expect={**HEADROOM, "schedulable": "all", "noUnread": True, "maxPending": 0},
    )
    lines = done.out.splitlines()
    comment = Path("comment.md").read_text()

    assert len(lines) <= 40, done.out
    assert any("Next step" in line for line in lines[:24])
    assert len(comment) <= 60_000
    assert comment.count("<details>") == comment.count("</details>") > 0
    assert_fits(gate([], [app(f"w{i}", 1, 70) for i in range(70)])[0].out)


def test_oversized_comment_is_cut_outside_of_its_folds(gate, monkeypatch):
    monkeypatch.setattr("kschedctl.reports.gate.comment.MAX_CHARACTERS", 2_000)
    comment = gate([], [app(f"w{i}", 1, 10) for i in range(40)], "-o", "markdown")[0].out

    assert 1_500 < len(comment) <= 2_000
    assert comment.count("<details>") == comment.count("</details>") == 1


def test_names_stay_text_in_the_comment(gate):
    name = "</details><img src=x> @team https://example.com www.example.com :tada: &lt; [a](b)"
    comment = gate([], [app("web", schedulerName=name)], "--no-fixes", "-o", "markdown")[0].out

    assert "example.com" in comment
    assert not re.search(r"(?<!\\)<img|@team|://|www\.|:tada:|&lt;|(?<!\\)\[a", comment)


def annotated_locations(done):
    return re.findall(r"^::error file=(.*?),line=(\d+),", done.out, re.MULTILINE)


def line_with(path, text):
    return str(next(number for number, line in enumerate(Path(path).read_text().splitlines(), 1) if text in line))


@pytest.mark.parametrize(
    ("template", "expected"),
    [("shop/templates/web.yaml", "templates/web.yaml"), ("shop/charts/redis/templates/web.yaml", "values.yaml")],
)
def test_helm_findings_point_at_the_chart(run, in_tmp_path, template, expected):
    deploy([])
    write("deploy/chart/Chart.yaml", [{"name": "shop"}])
    write("deploy/chart/values.yaml", [{}])
    write("deploy/chart/templates/web.yaml", [app("big", 1, "{{ .Values.cpu }}")])
    rendered = f"---\n# Source: {template}\n{yaml.safe_dump(STUCK)}".encode()
    done = run(
        "gate", "-c", "cluster.json", "-f", "-", "-o", "github", "--output-file", "sarif=a.sarif", stdin=rendered
    )

    path = f"deploy/chart/{expected}"
    assert annotated_locations(done) == [(path, line_with(path, "cpu") if "web" in expected else "1")]
    (result,) = json.loads(Path("a.sarif").read_text())["runs"][0]["results"]
    assert result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"] == path


@pytest.mark.parametrize("flags", [("-k", "prod"), ("-f", "rendered.yaml")])
def test_kustomize_findings_point_at_the_file_that_sets_the_field(run, in_tmp_path, monkeypatch, flags):
    deploy([])
    write("base/big.yaml", [app("other"), app("big", 1, 100)])
    write("base/kustomization.yaml", [{"resources": ["big.yaml"]}])
    write("prod/size.yaml", [STUCK])
    write("prod/kustomization.yaml", [{"resources": ["../base"], "patches": [{"path": "size.yaml"}]}])
    subprocess.run("git init -q . && git add base prod", shell=True, check=True)
    write("rendered.yaml", [app("other"), STUCK])
    Path("kustomize").write_text("#!/bin/sh\ncat rendered.yaml\n")
    Path("kustomize").chmod(0o755)
    monkeypatch.setenv("PATH", str(Path.cwd()), prepend=":")
    done = run("gate", "-c", "cluster.json", *flags, "-o", "github")

    assert annotated_locations(done) == [("prod/size.yaml", line_with("prod/size.yaml", "cpu"))]


@pytest.mark.parametrize("command", ["gate", "simulate", "explain"])
@pytest.mark.parametrize(
    ("name", "flags", "is_guessed"),
    [("web", (), True), ("web", ("-n", m.NAMESPACE), False), ("web", ("-n", "default"), False), ("new", (), False)],
)
def test_manifest_without_namespace_is_unknown_if_its_namesake_runs_elsewhere(
    run, in_tmp_path, command, name, flags, is_guessed
):
    deploy([app("web")])
    path = write("head.yaml", [m.workload("Deployment", name, m.pod_spec(500), None)])
    done = run(command, "-c", "cluster.json", "-f", path, *flags, "-o", "json")

    assert ('"namespace-guessed"' in done.out, done.code) == (is_guessed, 2 * is_guessed)


@pytest.mark.parametrize(
    "expect",
    [
        {"onNodes": [{"workload": key("api"), "nodes": "*"}]},
        {"spread": [{"workload": key("api"), "over": m.ZONE, "minDomains": 2}]},
    ],
)
@pytest.mark.parametrize(("others", "replicas", "code"), [([], 3, 2), ([], 2, 0), ([STUCK], 2, 0)])
def test_placement_is_uncertain_while_pods_of_its_workload_are_pending(gate, expect, others, replicas, code):
    head = [app("api", replicas, 3000), *others]

    assert gate([], head, expect=expect | {"schedulable": False})[0].code == code


def test_pods_that_a_quota_refuses_anyway_lose_no_margin(gate):
    running = [app("web"), m.quota({"pods": "3"})]
    _, result = gate(running, [app("web", 4)], expect={"maxPending": 0}, with_base=False)

    # Its refused pods can take the quota from another workload's replacement, so only that one loses a margin.
    assert {margin["effect"].split()[2] for margin in result["impact"]["lostMargins"]} == {"shop/system"}


def test_cron_job_runs_again_on_a_saved_state(gate):
    run = {"spec": {"template": {"spec": m.pod_spec(10, restartPolicy="Never")}}}
    report = m.manifest("batch/v1", "CronJob", "report", m.NAMESPACE, spec={"schedule": "@daily", "jobTemplate": run})

    assert gate([report], [report], with_base=False)[0].code == 0


def test_pods_of_a_pruned_namespace_are_deleted_once(gate):
    _, result = gate([NAMESPACE, app("web")], [m.priority_class("low", 0)])

    assert len(result["simulation"]["removed"]) == 3  # two of web, and the one that `deploy` adds


@pytest.mark.parametrize(("overhead", "cpu", "names_class"), [("150", 300, True), ("3", 2000, False)])
def test_advice_names_an_overhead_that_fits_no_node(gate, overhead, cpu, names_class):
    kata = m.manifest("node.k8s.io/v1", "RuntimeClass", "kata", handler="a", overhead={"podFixed": {"cpu": overhead}})

    done, _ = gate([CONFIG_MAP], [kata, app("web", 1, cpu, runtimeClassName="kata")], "--no-fixes")

    assert done.code == 1
    assert ("overhead.podFixed.cpu" in done.out.partition("Next step")[2]) == names_class


@pytest.mark.parametrize(
    ("file", "directories", "annotated"),
    [
        ("app.rendered.yaml", ["prod"], "prod/big.yaml"),
        ("app.rendered.yaml", ["prod", "staging"], "app.rendered.yaml"),
        ("draft.yaml", ["prod"], "draft.yaml"),
    ],
)
def test_rendered_plain_directory_is_traced_to_its_only_source(run, in_tmp_path, file, directories, annotated):
    deploy([])
    for directory in directories:
        write(f"{directory}/big.yaml", [STUCK])
    subprocess.run("git init -q . && git add .", shell=True, check=True)
    write(file, [STUCK])
    done = run("gate", "-c", "cluster.json", "-f", file, "-o", "github", "--no-fixes")

    assert annotated_locations(done) == [(annotated, line_with(annotated, "cpu"))]
