"""The render functions of release 41910a7 work on the reports that it saved."""

import json
from pathlib import Path
from pkgutil import resolve_name

import pytest
import yaml

import kschedctl
from kschedctl.operations.shared.inputs.pod_selection import overview_of, requests_for_pending_pods
from kschedctl.whatif.simulate import SimulationSpec, simulate
from kschedctl.writers.formats import DisplayOptions, Format
from kschedctl.writers.report_kinds import REPORT_KINDS
from kschedctl.writers.saved_reports import read_saved_reports
from tests.support.compat import OPTIONS, URGENT, cluster_of
from tests.support.whatif import made, pod

pytestmark = pytest.mark.filterwarnings("ignore:kschedctl.*is deprecated")
LOOK = DisplayOptions()


def old(path):
    return resolve_name(f"kschedctl.reports.render.{path}")


def printed(parts):
    return old("text:print_text")(parts if isinstance(parts, list) else [parts], LOOK)


@pytest.mark.parametrize(
    ("saved", "loaders", "functions"),
    [
        (
            "simulate",
            "simulation:RENDERERS",
            "_table:table_text _table:wide_text _markdown:markdown_text :name_text",
        ),
        ("drain", "drain:RENDERERS", "_table:table_text _table:wide_text _markdown:markdown_text :name_text"),
        (
            "capacity",
            "capacity:RENDERERS",
            "_table:table_text _table:wide_text _markdown:markdown_text :name_text",
        ),
        (
            "explain",
            "explanation:RENDERERS",
            "_table:table_pieces _wide:wide_pieces _markdown:markdown_pieces _name:name_pieces",
        ),
        (
            "preempt",
            "preempt:RENDERERS",
            "_table:table_pieces _table:wide_pieces _markdown:markdown_pieces _name:name_pieces",
        ),
        ("gate", "gate:RENDERERS", "_table:table_text _markdown:markdown_text"),
        ("validate", "verdict:RENDERERS", "_table:table_text"),
        ("info", "snapshot:INFO_RENDERERS", "_table:info_text"),
        ("diff", "snapshot:DIFF_RENDERERS", "_table:diff_text"),
    ],
)
def test_legacy_renderers_match_current_writers(saved, loaders, functions):
    reports = read_saved_reports(str(Path(__file__).parent / f"releases/41910a7/reports/{saved}.json.gz")).reports
    writers = REPORT_KINDS[reports[0].kind].writers
    for function in functions.split():
        name, _, style = function.partition(":")[2].partition("_")
        form = Format.TABLE if name in ("info", "diff") else Format(name)
        expected = "".join(writers[form]()(reports, LOOK))
        for write in (old(loaders.partition(":")[0] + function), old(loaders)[form]()):
            result = write(reports, LOOK)
            assert (result + "\n" if style == "text" else "".join(result)) == expected
    as_json = old("lazy:renderers")(object, {})[Format.JSON]()(reports, LOOK)
    assert json.loads(as_json) == yaml.safe_load(old("structured:yaml_text")(reports, LOOK))


def test_legacy_helpers_render_simulate_report_sections():
    report = kschedctl.simulate(cluster_of(URGENT, pod("huge", cpu="9")), kschedctl.SimulationQuestion())
    tables = old("simulation_table")
    markdown = old("cluster_markdown")
    (group,) = report.pending
    section = old("why_table:Section")(lambda width: "mine", group.reasons, "")
    assert "pending" in tables.verdict_line(report).plain
    assert "urgent" in printed(tables.workload_table(report.workloads, LOOK, wide=False))
    assert "huge" in printed(tables.pending_parts(report.pending, LOOK, wide=True))
    assert "web" in printed(tables.eviction_table(report.evictions, LOOK, wide=False))
    assert "mine" in printed(old("why_table:sectioned_why_table")("why", [section], LOOK, wide=False))
    assert "100%" in printed(old("load_table:load_parts")(report, LOOK, wide=False))
    assert old("load_table:bar")(report.load[0].after, LOOK) == "▇" * 10
    assert "huge" in markdown.pending_block(group)
    assert "cpu" in markdown.reason_list(group.reasons)
    assert "web" in markdown.eviction_blocks(report.evictions)[0]
    assert "100%" in markdown.load_table(report)
    assert markdown.change_blocks(["drain *"]) == [r"After drain \*."]


def test_legacy_helpers_render_explain_report_sections():
    cluster = cluster_of(URGENT)
    spread = {
        "maxSkew": 1,
        "topologyKey": "kubernetes.io/hostname",
        "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {},
    }
    pods = [pod("p", topologySpreadConstraints=[spread]), pod("p", cpu="9"), pod("NOT_VALID")]
    fits, pending, invalid = (kschedctl.explain_pod(cluster, made(manifest)) for manifest in pods)
    assert "1 more node" in printed(old("score_table:score_table")(fits, LOOK, most=1))
    assert "hostname" in printed(old("background:background_parts")(fits.background, most_rows=1))
    assert "metadata.name" in printed(old("explanation_table:problem_lines")(invalid))
    (text,) = old("explanation_table:stacked")([pending], LOOK, lambda *a: [old("reason_table:reason_table")(*a)])
    assert text.index("pending") < text.index("REASON")
    overview = overview_of(requests_for_pending_pods(cluster))
    assert "urgent" in old("overview:overview_text")(overview, "title", Format.TABLE, LOOK)
    assert old("overview:overview_text")(overview, "title", Format.JSON, LOOK) == ""


def test_legacy_text_and_markdown_helpers_still_work():
    text = old("text")
    markdown = old("markdown")
    parts = [text.pairs([("a", "b")]), text.blank(), *text.left_out(2, "node"), *text.left_out(0, "node")]
    assert printed(parts) == "  A:  b\n\n2 more nodes, see -o wide"
    assert "short" in printed(text.table_or_lines(["a", "b"], [["x" * 50] * 2], lambda row: "short", LOOK))
    assert (text.to_ascii("✓ …"), text.fitted(["a"], 9)) == ("+ ...", "a")
    assert markdown.table(["a"], [["|"]], ["right"], 0) == "| a |\n| ---: |\n| **\\|** |"
    assert (markdown.notes([("a", "b")]), markdown.small("*")) == ("- **A**: b", r"_\*_")


def test_legacy_planning_and_node_loss_functions_still_work():
    cluster = cluster_of(pod("huge", cpu="9"))
    planning = resolve_name("kschedctl.planning")
    result = simulate(cluster.session, OPTIONS, SimulationSpec(changes=[kschedctl.Delete("pod/huge")]))
    assert planning.head_after(cluster, planning.head_of(cluster), result).cluster.already_pending == []
    survival = resolve_name("kschedctl.whatif.survival")
    assert [loss.failed for loss in survival.fatal_node_losses(cluster.session, None, 2)] == [("a", "b")]
    assert survival.too_few_nodes(cluster.session, 2) == "" != survival.too_few_zones(cluster.session, 1)
