"""The incremental order of NodeClaims equals sorting all of them after every pod."""

from random import Random

import pytest

from kschedctl.control_plane.autoscaling.karpenter.claim_order import ClaimOrder
from kschedctl.objects.go.sort import go_sort


@pytest.mark.parametrize("new_claim_share", [0.05, 0.2, 0.5])
def test_incremental_node_claim_order_equals_a_full_sort(new_claim_share):
    random = Random(1)
    order = ClaimOrder()
    expected = []
    pods = {}
    for step in range(600):
        if not pods or random.random() < new_claim_share:
            pods[step] = 1
            expected.append(step)
            order.append(step)
        else:
            claim = random.choice(expected)
            pods[claim] += 1
            order.increment(claim)
        go_sort(expected, lambda a, b: pods[a] < pods[b])
        assert order.items == expected
