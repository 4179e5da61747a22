"""The page of a bare `explain` lists each workload with its cause, once."""

import html
import re

from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import input_options


def test_each_cause_is_in_its_workloads_row_and_the_reports_are_folded(in_tmp_path):
    specs = {"large": m.pod_spec(9000), "picky": m.pod_spec(100, nodeSelector={"disk": "ssd"})}
    pods = [{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": specs[name]} for name in specs]
    cluster = [m.node("a1", cpu=4000), *pods]
    blocked = cli.ask_json("explain --no-fixes", cluster).report["blocked"]

    page = cli.run("explain", "--no-fixes", "-o", "html", *input_options(cluster)).stdout

    index, *reports, _total = html.unescape(page.partition("<main>")[2]).lower().split("<details><summary>report on ")
    rows = re.findall(r"<tr.*?</tr>", index, re.DOTALL)[1:]
    assert len(rows) == len(reports) == len(blocked) == 2
    for entry in blocked:
        reason = entry["cause"]["reason"].lower()
        assert index.count(reason) == 1
        assert [entry["workload"]["name"] in row for row in rows] == [reason in row for row in rows]
