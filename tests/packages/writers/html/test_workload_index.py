"""The page of a bare `explain` lists each workload with its cause, once."""

import html
import re

from tests.gallery import causes
from tests.support import cli
from tests.support import manifests as m

LARGE = m.pod("large", m.pod_spec(9000))
PICKY = m.pod("picky", m.pod_spec(100, nodeSelector={"disk": "ssd"}))


def page_sections(cluster):
    """Return the index and each folded report, in lowercase."""
    page = cli.ask("explain --no-fixes -o html", cluster).stdout
    return html.unescape(page.partition("<main>")[2]).lower().split("<details><summary>report on ")


def table_rows(index):
    return re.findall(r"<tr.*?</tr>", index, re.DOTALL)[1:]


def test_each_cause_is_in_its_workloads_row_and_the_reports_are_folded(in_tmp_path):
    cluster = [m.node("a1", cpu=4000), LARGE, PICKY]
    blocked = cli.ask_json("explain --no-fixes", cluster).report["blocked"]

    index, *reports, _total = page_sections(cluster)

    rows = table_rows(index)
    assert len(rows) == len(reports) == len(blocked) == 2
    for entry in blocked:
        reason = entry["cause"]["reason"].lower()
        assert index.count(reason) == 1
        assert [entry["workload"]["name"] in row for row in rows] == [reason in row for row in rows]


def test_index_names_a_pending_pod_that_fits(in_tmp_path):
    index, *_ = page_sections([m.node("a1", cpu=4000), LARGE, PICKY, m.pod("modest", m.pod_spec(100))])

    assert "modest" in index
    assert len(table_rows(index)) == 2


def test_row_of_a_waiting_workload_has_the_cause_of_the_one_that_it_waits_for(in_tmp_path):
    cluster = [*causes.CASES["ScaledToZero"].files["cluster"], LARGE]
    (entry,) = [entry for entry in cli.ask_json("explain --no-fixes", cluster).report["blocked"] if entry.get("root")]

    index, *_ = page_sections(cluster)

    (row,) = [row for row in table_rows(index) if f"shop/{entry['workload']['name']}<" in row]
    assert entry["root"]["cause"]["reason"].lower() in row
