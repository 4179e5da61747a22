"""A comment shows memory limits first, and the deepest cuts at the top."""

import pytest

from tests.support import cli
from tests.support.gitops import deployment
from tests.support.input_files import write_list
from tests.support.repository_gate import write_cluster


def workload(name, cpu, *limits):
    obj = deployment(name)
    obj["spec"]["template"]["spec"]["containers"] = [
        {
            "name": f"c{index}",
            "image": "a",
            "resources": {
                "requests": {"cpu": cpu, "memory": "1Mi"},
                "limits": {"cpu": cpu} | ({"memory": limit} if limit else {}),
            },
        }
        for index, limit in enumerate(limits)
    ]
    return obj


@pytest.mark.usefixtures("in_tmp_path")
def test_no_cut_is_hidden_and_the_deepest_leads():
    limits = {"raised": (["1Gi"], ["2Gi"]), "new": ([None], ["1Gi"]), "many": (["1Gi"] * 8, ["900Mi"] * 7 + ["800Mi"])}
    limits["db"] = (["384Mi"], ["154Mi"])
    write_cluster(*(workload(name, "20m", *old) for name, (old, _) in limits.items()))
    write_list("new.json", [workload(name, "10m", *new) for name, (_, new) in limits.items()])

    comment = cli.run("gate", "-f", "new.json", "-c", "cluster.json", "-o", "markdown", exit_codes=(0, 2)).stdout

    rows = [line for line in comment.splitlines() if line.startswith("|") and "Deployment/" in line]
    assert [name for row in rows for name in limits if f"/{name}" in row] == ["db", "many", "new", "raised"]
    assert rows[1].count("limits.memory") == 8
    assert rows[1].index("800Mi") < rows[1].index("900Mi")
