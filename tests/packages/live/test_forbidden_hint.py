"""The hint for a user who may not list a required kind."""

import pytest

from kschedctl.live.errors import forbidden
from kschedctl.objects.kind_names import find_kind


@pytest.mark.parametrize("resource", ["nodes", "pods"])
def test_namespace_flag_comes_before_the_cluster_role(resource):
    hint = forbidden("context prod", find_kind(resource), "forbidden").hint
    assert hint.index("-n NAMESPACE") < hint.index("ClusterRole")
