"""A stored outcome holds only while the values that its expression compares stay the same."""

import pytest

from kschedctl.control_plane.admission.policy_reads import reads_of
from kschedctl.objects.admission_policies import PolicySpec


@pytest.mark.parametrize(
    "form", ["{} == params.x", "params.x == {}", "params.x!={}", "params.x in {}", "{} in params.x"]
)
def test_value_on_either_side_of_a_comparison_is_read_whole(form):
    document = {"spec": {"tolerations": [{"key": "gpu"}]}}
    assert reads_of(PolicySpec(), form.format("object.spec.tolerations")).part_of(document) == document
