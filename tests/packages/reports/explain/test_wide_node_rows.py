"""`explain -o wide` has one table of the rejected nodes."""

import re

import pytest

from tests.support import cli
from tests.support.builders import node, pod
from tests.support.input_files import write_list


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize("cpu", ["1", "100"], ids=["fits", "pending"])
@pytest.mark.parametrize("count", [2, 30])
@pytest.mark.parametrize("output", ["wide", "table"])
def test_rejected_node_is_listed_once(cpu, count, output):
    reserved = [node(f"reserved-{index}", taints=[f"team-{index % 2}=x:NoSchedule"]) for index in range(count)]
    write_list("cluster.json", [node("free"), *reserved])
    write_list("pod.json", [pod("p", cpu=cpu)])

    screen = cli.run("explain", "pod.json", "-c", "cluster.json", "--no-fixes", "-o", output).stdout

    assert len(re.findall(r"^  (NODE +PLUGIN|NODES +WHY)", screen, re.MULTILINE)) == 1
    assert "team-1" in screen
