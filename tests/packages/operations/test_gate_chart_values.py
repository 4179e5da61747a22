"""The steps for a chart are in its values, and nothing shows a value that may be secret."""

import random
import shlex
from pathlib import Path

import pytest

from kschedctl.operations.gate.source_edits.steps import SourceSteps
from tests.support import manifests as m
from tests.support.charts import WEB, deployed, gate, with_pod_fields, write_chart

pytestmark = [pytest.mark.usefixtures("in_tmp_path"), pytest.mark.needs("helm")]

SECRET = "hunter2-Swordfish"
SELECTOR = {"web": with_pod_fields("nodeSelector: {{ toJson .Values.nodeSelector }}")}
FORMATS = ("table", "wide", "json", "yaml", "markdown", "html", "junit", "sarif")


def edits(result):
    return [edit for fix in result.report["fixes"] for step in fix["steps"] for edit in step["edits"]]


def flags_of(result):
    return shlex.split(" ".join(edits(result)[0]["added"]))


def test_step_names_the_line_of_the_values_file():
    write_chart(SELECTOR, {"nodeSelector": {}, "other": {"nodeSelector": {"pool": "generl"}}})
    Path("prod.yaml").write_text("replicas: 2\nnodeSelector:\n  pool: generl\n")
    result = gate((), "--values", "prod.yaml")
    value = edits(result)[0]["value"]
    assert (value["key"], value["file"], value["line"], value["added"]) == (
        "nodeSelector.pool",
        "prod.yaml",
        3,
        ["pool: general"],
    )
    assert result.report["fixes"][0]["proof"] == "passes"


@pytest.mark.parametrize(
    ("defaults", "flags"), [({"pool": "generl"}, ()), ({}, ("--set", "replicas=2,nodeSelector.pool=generl"))]
)
def test_step_is_a_flag_for_a_default_or_a_flag(defaults, flags):
    write_chart(SELECTOR, {"nodeSelector": defaults})
    step = flags_of(gate((), *flags))
    assert step == ["--set", "nodeSelector.pool=general"]
    assert gate((), *flags, *step).exit_code == 0


def test_step_sets_a_key_that_only_a_template_has():
    write_chart(
        {"web": with_pod_fields('nodeSelector: {pool: {{ .Values.pod.nodePool | default "generl" }}}')}, {"pod": {}}
    )
    assert flags_of(gate()) == ["--set", "pod.nodePool=general"]


@pytest.mark.parametrize(
    ("template", "setting", "smaller"),
    [
        (WEB, "replicas=7", "replicas=4"),
        (WEB, "cpu=8", "cpu=2000m"),
        (WEB + "---\n" + WEB.replace("web", "worker"), "cpu=8", "cpu=1000m"),
    ],
)
def test_step_that_adds_nodes_comes_with_the_values_that_fit(template, setting, smaller):
    write_chart({"web": template})
    result = gate((), "--set", setting)
    assert result.report["fixes"][0]["kinds"] == ["new-node"]
    assert flags_of(result) == ["--set", smaller]


@pytest.mark.parametrize(
    "tolerations", [[], [{"key": "other", "operator": "Exists"}], [m.POOL_TAINT | {"value": "bath"}]]
)
def test_step_sets_a_list_as_a_whole(tolerations):
    template = with_pod_fields("tolerations: {{ toJson .Values.tolerations }}", SELECTOR["web"])
    write_chart({"web": template}, {"tolerations": tolerations, "nodeSelector": {"pool": "batch"}})
    nodes = [m.node("b1", "b", tainted=True)]
    step = flags_of(gate(nodes))
    assert (step[0], step[1].partition("=")[0]) == ("--set-json", "tolerations")
    assert gate(nodes, *step).exit_code == 0


def test_first_value_of_an_upgrade_must_not_drop_the_deployed_ones():
    write_chart(SELECTOR, {"nodeSelector": {"pool": "generl"}})
    assert flags_of(gate(deployed()))[-1] == "--reset-then-reuse-values"


def test_value_that_breaks_something_else_is_no_step():
    template = with_pod_fields("nodeSelector: {pool: {{ .Values.pool }}}", WEB.replace(".Values.cpu", "CPU"))
    write_chart({"web": template.replace("CPU", 'ternary "9" "1" (eq .Values.pool "general")')}, {"pool": "generl"})
    assert not [edit for edit in edits(gate()) if edit["added"] == ["--set pool=general"]]


def test_field_without_a_value_names_its_template_and_is_not_called_tested():
    write_chart({"web": with_pod_fields("nodeSelector: {pool: generl}")})
    result = gate()
    fixes = [fix for fix in result.report["fixes"] if fix["steps"][0]["edits"]]
    assert {(fix["proof"], fix["steps"][0]["edits"][0]["template"]) for fix in fixes} == {
        ("assumed", "web/templates/web.yaml")
    }
    assert result.report["fixes"][-len(fixes) :] == fixes
    assert result.report["blocked"][0]["cause"]["settings"][0]["file"] == str(Path("web/templates/web.yaml"))


@pytest.mark.parametrize(
    "template",
    [
        with_pod_fields("dnsPolicy: {{ .Values.db.url }}"),
        with_pod_fields("hostname: {{ .Values.db.url | b64enc }}"),
        with_pod_fields("terminationGracePeriodSeconds: {{ .Values.db.url }}"),
        '{{ fail (printf "cannot use %s or %s" .Values.db.url (upper .Values.db.url)) }}',
        "a: [{{ .Values.db.url }}\n",
        "{{ .Values.db.url }}\n",
    ],
)
def test_no_format_shows_a_value(template):
    write_chart({"web": template})
    Path("prod.yaml").write_text(f"db: {{url: {SECRET}}}")
    for index, output in enumerate(FORMATS):
        result = gate((), *(("--set", f"db.url={SECRET}") if index % 2 else ("--values", "prod.yaml")), output=output)
        assert result.exit_code != 0
        shown = (result.stdout + result.stderr).lower()
        assert not [word for word in ("hunter2", "swordfish", "ahvudgvy") if word in shown], output


@pytest.mark.parametrize(
    "flags", [("--set", "password=abc,Swordfish"), ("--set-json", "a={Swordfish"), ("--values", "bad")]
)
def test_error_about_a_value_does_not_quote_it(flags):
    write_chart()
    Path("bad").write_text("a: *Swordfish\n")
    result = gate((), *flags)
    assert result.exit_code == 2
    assert "Swordfish" not in result.stdout + result.stderr


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.slow("0", "3")
def test_size_that_fits_is_the_one_that_whole_gates_find(seed, monkeypatch):
    rng = random.Random(seed)
    is_upgrade = seed % 2  # It adds a workload, so that taking it back is no fix.
    write_chart({"worker": WEB.replace("web", "worker")} if is_upgrade else None)
    objects = deployed(cpu=rng.randrange(100, 700, 50)) if is_upgrade else ()
    settings = f"replicas={rng.randrange(2, 5)},cpu={rng.randrange(2100, 9000, 10)}m"
    flags = ["--set", settings, *(["--only-new"] if seed > 1 else [])]
    fixes = gate(objects, *flags).report["fixes"]
    monkeypatch.setattr(SourceSteps, "_rules_out", lambda *_: False)

    assert any("to what fits" in fix["text"] for fix in fixes)
    assert fixes == gate(objects, *flags).report["fixes"]


def test_search_for_the_size_that_fits_needs_no_gate_for_its_probes(monkeypatch):
    write_chart()
    monkeypatch.setattr(SourceSteps, "_passes", lambda *_: pytest.fail("a probe has run the whole gate"))

    assert flags_of(gate((), "--set", "cpu=8")) == ["--set", "cpu=2000m"]
