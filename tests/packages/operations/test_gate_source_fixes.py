"""A failing chart gets the same fixes whether it is gated alone or as a part of a repository."""

import json
from pathlib import Path

import pytest
import yaml

from kschedctl.diagnosis.advice.search_budget import SearchBudget
from kschedctl.gitops.pull_request import PullRequest
from kschedctl.gitops.tracing import source
from tests.support import manifests as m
from tests.support.budgets import limit_gate, spend_optional_cycles
from tests.support.charts import DEFAULTS, RELEASE, WEB, snapshot, with_pod_fields
from tests.support.gitops import NEEDS_HELM, NEEDS_KUSTOMIZE, deployment, git, kustomization, write_pull_request
from tests.support.repository_gate import gate, verdict, write_cluster

pytestmark = [pytest.mark.needs("git"), pytest.mark.usefixtures("in_tmp_path")]

ARGUMENTS = f"chart --values prod.yaml --release {RELEASE} -n {m.NAMESPACE}"
OWN_VALUES = "# Production.\nlogin: swordfish\n"
SELECTOR = with_pod_fields("nodeSelector: {{ toJson .Values.nodeSelector }}")
TOLERATIONS = with_pod_fields("tolerations: {{ toJson .Values.tolerations }}", SELECTOR)
TWO_WORKLOADS = WEB + "---\n" + WEB.replace("web", "worker")
CASES = {
    "own name": (SELECTOR, {"nodeSelector": {}}, "nodeSelector:\n  pool: generl\n"),
    "default name": (SELECTOR, {"nodeSelector": {"pool": "generl"}}, ""),
    "key of a template": (with_pod_fields('nodeSelector: {pool: {{ .Values.nodePool | default "generl" }}}'), {}, ""),
    "new list": (TOLERATIONS, {"tolerations": [], "nodeSelector": {}}, "nodeSelector:\n  pool: batch\n"),
    "replicas": (WEB, {}, "replicas: 7\n"),
    "own amount": (WEB, {}, "cpu: 8000m\n"),
    "default amount": (WEB, {"cpu": "8000m"}, ""),
    "shared amount": (TWO_WORKLOADS, {}, "cpu: 8000m\n"),
}


def write_new_release(template, defaults, values):
    """The chart is merged first and renders nothing, so that the pull request changes only the release's values."""
    Path("cluster.json").write_text(json.dumps(snapshot([m.node("b1", "b", tainted=True)])))
    chart = {
        "chart/Chart.yaml": "{apiVersion: v2, name: web, version: 1.0.0}",
        "chart/values.yaml": yaml.safe_dump(DEFAULTS | defaults),
        "chart/templates/web.yaml": "{{ if .Values.enabled }}\n" + template + "{{ end }}\n",
        "prod.yaml": OWN_VALUES,
    }
    write_pull_request(chart, {"prod.yaml": OWN_VALUES + "enabled: true\n" + values})


def summary(fix):
    changes = [(change["object"], change["patch"]) for change in fix["changes"]]
    diff = (fix["filePatch"] or {}).get("diff", "")
    return fix["kinds"], fix["proof"], changes, [line for line in diff.splitlines() if line.startswith(("+", "-"))]


@NEEDS_HELM
@pytest.mark.parametrize("case", CASES)
def test_chart_and_repository_offer_the_same_fixes(case):
    write_new_release(*CASES[case])

    alone, in_repository = (gate(f"{ARGUMENTS} -o json", base_ref=base_ref) for base_ref in ("", "main"))

    fixes = in_repository.report["fixes"]
    assert list(map(summary, fixes)) == list(map(summary, alone.report["fixes"]))
    assert "swordfish" not in alone.stdout + in_repository.stdout
    patch = next(fix["filePatch"] for fix in fixes if fix["filePatch"])
    git("apply", "--unidiff-zero", stdin=patch["diff"].encode())
    assert (patch["files"], verdict(ARGUMENTS)) == (["prod.yaml"], "yes")


def test_spent_budget_tests_only_the_first_edit(monkeypatch):
    write_cluster(deployment(cpu="1000m"))
    write_pull_request({"prod/web.yaml": [deployment(cpu="1000m")]}, {"prod/web.yaml": [deployment(cpu="4500m")]})
    whole = gate("prod -o json").report
    monkeypatch.setattr(SearchBudget, "charge_question", spend_optional_cycles)

    cut = gate("prod -o json").report

    patches, cut_patches = ([fix["filePatch"] for fix in each["fixes"] if fix["filePatch"]] for each in (whole, cut))
    assert cut_patches[0] == patches[0]
    assert len(cut_patches) < len(patches)
    assert "search-cut" in [finding["code"] for finding in cut["findings"]]


@pytest.fixture
def renderings(monkeypatch):
    """The trial edits that are rendered."""
    edits = []
    render = PullRequest._render_trial
    monkeypatch.setattr(PullRequest, "_render_trial", lambda self, texts: edits.append(texts) or render(self, texts))
    return edits


def test_edit_is_untested_unless_the_budget_covers_its_renderings(renderings, monkeypatch):
    write_cluster(deployment(cpu="1000m"))
    write_pull_request({"prod/web.yaml": [deployment(cpu="1000m")]}, {"prod/web.yaml": [deployment(cpu="4500m")]})
    monkeypatch.setattr(source, "_CYCLES_PER_RENDERING", 1000)
    proofs = []

    for count in range(4):
        limit_gate(monkeypatch, 1000 * count + 900)
        renderings.clear()
        result = gate("prod -o json")
        edit = next(fix for fix in result.report["fixes"] if any(change["file"] for change in fix["changes"]))
        proofs.append(edit["proof"])

        assert (result.report["verdict"], result.stderr) == ("no", "")
        assert len(renderings) <= count
        assert bool(edit["filePatch"]) == (edit["proof"] == "passes")

    assert (proofs[0], proofs[-1]) == ("untested", "passes")


@pytest.mark.parametrize("flag", ["", "--no-fixes"])
def test_lines_in_a_large_repository_get_twice_the_renderings_of_the_verdict(flag, renderings, monkeypatch):
    write_cluster()
    names = [f"app-{number}" for number in range(8)]
    base = {f"apps/{name}/web.yaml": [deployment(name)] for name in names}
    base |= {f"prod/{name}.yaml": [kustomization(name, path=f"./apps/{name}")] for name in names}
    moved = {f"prod/{name}.yaml": [kustomization(name, path=f"./aps/{name}")] for name in names}
    write_pull_request(base, moved)
    whole = gate(f"prod -o json {flag}").report
    whole_count = len(renderings)
    renderings.clear()
    monkeypatch.setattr(source, "_CYCLES_PER_RENDERING", 10**5)

    cut = gate(f"prod -o json {flag}").report

    assert cut["summary"] == whole["summary"]
    assert len(renderings) == 4 < whole_count


@NEEDS_HELM
def test_new_key_of_a_list_entry_goes_into_the_file_with_that_list():
    template = with_pod_fields("topologySpreadConstraints: {{ toJson .Values.spread }}")
    constraints = m.zone_spread("web")["topologySpreadConstraints"]
    write_new_release(template, {"spread": []}, yaml.safe_dump({"replicas": 2, "spread": constraints}))

    (step,) = gate(f"{ARGUMENTS} -o json", base_ref="").report["fixes"][0]["steps"]

    assert [(edit["file"], edit["added"]) for edit in step["edits"]] == [("prod.yaml", ["nodeTaintsPolicy: Honor"])]


@NEEDS_HELM
@pytest.mark.parametrize("base_ref", ["", "main"], ids=["chart", "repository"])
@pytest.mark.parametrize(
    ("expression", "values"),
    [
        ('(splitList " " .Values.link | last)', {"link": "token=swordfish generl"}),
        ("(first .Values.sites).pool", {"sites": [{"pool": "generl", "word": "swordfish"}]}),
    ],
    ids=["text", "list"],
)
@pytest.mark.parametrize("is_default", [True, False], ids=["default", "own"])
def test_step_shows_nothing_that_shares_a_value_with_its_field(expression, values, is_default, base_ref):
    template = with_pod_fields(f"nodeSelector: {{pool: {{{{ {expression} }}}}}}")
    write_new_release(template, *((values, "") if is_default else ({}, yaml.safe_dump(values))))

    result = gate(f"{ARGUMENTS} -o json", base_ref=base_ref)

    assert result.report["fixes"]
    assert "swordfish" not in result.stdout + result.stderr


@NEEDS_KUSTOMIZE
def test_unchanged_line_that_another_overlay_reads_gets_an_override():
    write_cluster(deployment("api"))
    files = {
        "base/web.yaml": [deployment(cpu="99000m")],
        "base/kustomization.yaml": "resources: [web.yaml]\n",
        "test/kustomization.yaml": "resources: [../base]\n",
        "prod/api.yaml": [deployment("api")],
        "prod/kustomization.yaml": "resources:\n- api.yaml\n",
    }
    write_pull_request(files, {"prod/kustomization.yaml": "resources:\n- api.yaml\n- ../base\n"})

    patch = next(fix["filePatch"] for fix in gate("prod -o json").report["fixes"] if fix["filePatch"])
    git("apply", "--unidiff-zero", stdin=patch["diff"].encode())

    assert (patch["files"], patch["otherReaders"], verdict("prod")) == (["prod/kustomization.yaml"], [], "yes")
