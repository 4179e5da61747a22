"""What `explain` says and draws about the scores of nodes."""

import pytest

from tests.support import cli
from tests.support import manifests as m

pytestmark = pytest.mark.usefixtures("in_tmp_path")

NODES = [m.node("small", cpu=2000), m.node("large", cpu=8000)]
WEB = m.pod("web", m.pod_spec(1000))


@pytest.mark.parametrize("has_requests", [True, False])
def test_each_gap_has_a_reason_that_names_any_default_request(has_requests):
    pod = WEB if has_requests else m.pod("web", {"containers": [{"name": "main", "image": "app:1"}]})

    reasons = [gap["why"] for gap in cli.ask_json("explain", NODES, [pod]).report["comparison"]["gaps"]]

    assert all(reasons)
    assert any("100m" in reason for reason in reasons) != has_requests


@pytest.mark.parametrize("are_equal", [True, False])
def test_scores_are_charted_only_if_they_differ(are_equal):
    nodes = [m.node("a1"), m.node("a2")] if are_equal else NODES

    assert ("Score by plugin" in cli.ask("explain -o html", nodes, [WEB]).stdout) != are_equal
