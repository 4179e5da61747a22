"""Only Kueue's own words are quoted as the status of a Workload."""

import pytest

from tests.support import cli
from tests.support import kueue as q
from tests.support import manifests as m

pytestmark = pytest.mark.usefixtures("in_tmp_path")


@pytest.mark.parametrize("queues", [[], [q.flavor(), q.cluster_queue(), q.local_queue()]], ids=["no queues", "queues"])
def test_recorded_status_is_quoted_without_a_prefix(queues):
    output = cli.ask("explain", [m.node("a1"), *queues, *q.waiting_job("train", 1)]).stdout

    assert "Its status says: couldn't assign flavors to pod set main." in " ".join(output.split())
