"""`kschedctl view`: a saved report renders the same as the original in every format."""

import json
import webbrowser
from functools import cache
from pathlib import Path

import pytest

from tests.support import manifests as m
from tests.support.hostile_inputs import write_hostile_inputs
from tests.support.pull_requests import write
from tests.support.report_json import read_report

RELEASE = "fixtures/release-shop"
QUICK = "fixtures/quickstart"
VERBS = {
    "explain": (f"{QUICK}/pod.yaml", "-c", f"{QUICK}/cluster.yaml"),
    "explain of several": (f"{QUICK}/pod.yaml", f"{QUICK}/trainer.yaml", "-c", f"{QUICK}/cluster.yaml"),
    "preempt": ("fixtures/preempt-cascade/pod.yaml", "-c", "fixtures/preempt-cascade/cluster.yaml"),
    "simulate": ("-f", f"{RELEASE}/manifests", "-c", f"{RELEASE}/cluster.yaml"),
    "drain": ("w3", "w4", "-c", f"{RELEASE}/cluster.yaml"),
    "capacity overview": ("-c", "fixtures/shop/prod.yaml"),
    "check": ("-c", "fixtures/check/cluster.yaml", "--no-fixes"),
    "capacity": ("deploy/web", "-n", "shop", "-c", f"{RELEASE}/cluster.yaml"),
    "gate": ("fixtures/release-shop/tight.yaml",),
}
FORMATS = {"gate": ("table", "markdown", "html", "junit", "github")}

pytestmark = pytest.mark.usefixtures("in_the_root")


@pytest.mark.parametrize("verb", VERBS)
def test_saved_report_renders_like_the_original_in_every_format(run, verb):
    direct = cache(lambda form: run(verb.split()[0], *VERBS[verb], "--orders", "1", "-o", form).out)
    all_formats = FORMATS.get(verb, ("table", "wide", "name", "markdown", "html", "json"))
    # JSON output has the whole report, so it shows that YAML and HTML lose nothing.
    for saved, formats in {"json": all_formats, "yaml": ["json"], "html": ["json"]}.items():
        for form in formats:
            viewed = run("view", "-", "-o", form, stdin=direct(saved).encode())
            assert (viewed.code, viewed.err) == (0, ""), (saved, form)
            assert viewed.out == direct(form), (saved, form)


def test_default_output_format_is_html(run):
    report = run("explain", *VERBS["explain"], "-o", "json").out.encode()
    assert run("view", "-", stdin=report).out.startswith("<!doctype html>")


@pytest.mark.parametrize(
    ("text", "told"),
    [
        pytest.param("{}", "not a kschedctl.dev/v1alpha1 report", id="nothing"),
        pytest.param("[1, 2]", "not a kschedctl.dev/v1alpha1 report", id="a list"),
        pytest.param(
            "apiVersion: v1\nkind: Pod\n", "not a kschedctl.dev/v1alpha1 report", id="an object of Kubernetes"
        ),
        pytest.param(
            '{"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Snapshot"}',
            "unknown report kind; expected one of",
            id="kind",
        ),
        pytest.param(
            '{"apiVersion": "kschedctl.dev/v1alpha1", "kind": "List", "items": 1}',
            "unknown report kind",
            id="items",
        ),
        pytest.param(
            '{"apiVersion": "kschedctl.dev/v1alpha1", "kind": "List", "items": [], "verdict": "maybe"}',
            "invalid report",
            id="summary",
        ),
        pytest.param(
            '{"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Drain"}',
            "invalid report: Object missing required field `scheduler`",
            id="half of one",
        ),
        pytest.param("{", "error: stdin, line 1", id="broken"),
        pytest.param("<!doctype html><p>news</p>", "the page contains no", id="another page"),
        pytest.param(
            '<!doctype html><script type="application/json" class="report">{</script>',
            "the page contains no",
            id="broken page",
        ),
        pytest.param(
            '<!doctype html><script type="application/json" class="report">{"a": "\udcff"}</script>',
            "the page contains no",
            id="page that is no text",
        ),
        pytest.param(
            '<!doctype html><script type="application/json" class="report">{}</script>',
            "the page contains no",
            id="page of something else",
        ),
    ],
)
def test_input_that_is_not_a_report_is_rejected(run, text, told):
    result = run("view", "-", stdin=text.encode(errors="surrogateescape"))
    assert (result.code, result.out) == (2, "")
    assert told in result.err


def _emptied(report):
    report["versions"] = report["versions"][:1]


def _without_pods(report):
    report["pending"][0]["pods"] = []


def _odd_kind(report):
    report["kind"] = {"a": 1}


def _odd_time(report):
    report["snapshots"] = [{**report["snapshots"][0], "takenAt": "yesterday"}]


@pytest.mark.parametrize(
    ("command", "damage", "told"),
    [
        pytest.param(
            ("snapshot", "info", "tests/fixtures/snapshots/shop.json"), _odd_time, "inconsistent report", id="time"
        ),
        pytest.param(
            ("explain", *VERBS["explain"], "--kubernetes-version", "1.35,1.37"),
            _emptied,
            "inconsistent report",
            id="a version",
        ),
        pytest.param(("explain", *VERBS["explain"]), _odd_kind, "unknown report kind; expected one of", id="the kind"),
        pytest.param(("simulate", *VERBS["simulate"]), _without_pods, "inconsistent report", id="pods of a group"),
    ],
)
def test_inconsistent_edited_report_is_rejected(run, command, damage, told):
    report = read_report(run(*command, "-o", "json").out)
    damage(report)
    result = run("view", "-", "-o", "markdown", stdin=json.dumps(report).encode())
    assert (result.code, result.out) == (2, "")
    assert told in result.err
    assert "internal error" not in result.err


def test_list_of_mixed_report_kinds_is_rejected(run):
    kinds = [read_report(run(verb, *VERBS[verb], "-o", "json").out) for verb in ("drain", "capacity")]
    text = json.dumps({"apiVersion": "kschedctl.dev/v1alpha1", "kind": "List", "items": kinds})
    assert run("view", "-", stdin=text.encode()).code == 2


def test_html_report_round_trips_names_with_script_tags(run, tmp_path, monkeypatch):
    """Names cannot close the script element that embeds the report."""
    write_hostile_inputs(tmp_path, "</script><!-- \u2028 &lt; \\u003c")
    monkeypatch.chdir(tmp_path)
    command = ("explain", "-A", "-c", "cluster.json")
    page = run(*command, "-o", "html").out.encode()
    assert run("view", "-", "-o", "json", stdin=page).out == run(*command, "-o", "json").out


@pytest.mark.parametrize("opens", [True, False])
@pytest.mark.parametrize("verb", ["view", "drain"])
def test_open_flag_opens_html_report_in_browser(run, monkeypatch, tmp_path, verb, opens):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    opened = []

    def open_page(url):
        opened.append(url)
        return opens

    monkeypatch.setattr(webbrowser, "open", open_page)
    report = run("drain", *VERBS["drain"], "-o", "json").out.encode()
    command = ("drain", *VERBS["drain"]) if verb == "drain" else ("view", "-")
    result = run(*command, "--open", stdin=report)
    (page,) = tmp_path.iterdir()
    assert opened == [page.as_uri()]
    assert page.read_text().startswith("<!doctype html>")
    assert (result.code, result.out) == ((1 if verb == "drain" else 0) if opens else 2, "")
    assert str(page) in result.err


@pytest.mark.parametrize(
    "command", [("view", "-", "-o", "table"), ("drain", *VERBS["drain"], "-o", "json")], ids=["view", "drain"]
)
def test_open_flag_requires_html_output(run, command):
    report = run("explain", *VERBS["explain"], "-o", "json").out.encode()
    result = run(*command, "--open", stdin=report)
    assert (result.code, result.out) == (2, "")
    assert "--open requires -o html" in result.err


@pytest.mark.parametrize("saved_as", ["json", "yaml", "html"])
@pytest.mark.parametrize("pod_count", [0, 2])
@pytest.mark.rotates("saved_as")
def test_list_opens_whole(run, in_tmp_path, saved_as, pod_count):
    pods = [m.pod(f"pending-{i}", m.pod_spec(3000 + i)) for i in range(pod_count)]
    pods += [m.pod("running", m.pod_spec(3000, nodeName="a"))] if pods else []
    command = ("explain", "-c", write("cluster.yaml", [m.node("a"), *pods]), "-o")
    original = read_report(run(*command, "json").out)
    assert original["fixes"][0]["proof"] == "passes" if pods else original["verdict"] == "unknown"
    Path("saved").write_text(run(*command, saved_as).out)
    assert read_report(run("view", "saved", "-o", "json").out) == original
    assert run("view", "saved", "-o", "table").out[0] == ("✗" if pods else "!")
