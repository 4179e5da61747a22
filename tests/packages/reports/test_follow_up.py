"""Commands suggested in a report name the report's cluster."""

import pytest

from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.wording.follow_up import follow_up_command


@pytest.mark.parametrize(
    ("source", "context", "command"),
    [
        pytest.param(["prod.json.gz"], None, "kschedctl simulate -c prod.json.gz", id="a file"),
        pytest.param(["a b.yaml", "dir/"], None, "kschedctl simulate -c 'a b.yaml' -c dir/", id="several"),
        pytest.param(["-"], None, "kschedctl simulate -c -", id="stdin"),
        pytest.param([], None, "kschedctl simulate", id="nothing is known"),
        pytest.param(
            ["context prod (https://prod:6443)"],
            "prod",
            "kschedctl simulate --context prod",
            id="a live cluster",
        ),
        pytest.param(
            ["nodes.yaml", "https://prod:6443"],
            "",
            "kschedctl simulate -c nodes.yaml",
            id="the live one by default",
        ),
    ],
)
def test_suggested_command_targets_the_same_cluster(source, context, command):
    cluster = ClusterSummary(
        source=source, taken_at=None, nodes=1, pods=0, pending=0, caveats=[], live_context=context
    )
    assert follow_up_command(["simulate"], cluster) == command
