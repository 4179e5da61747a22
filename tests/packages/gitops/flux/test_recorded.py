"""Replay generated repositories against what Flux's own modules made of them. tools/flux_oracle records them."""

import pytest

from tests.support.gitops import compare_with_tool, recorded_cases


@pytest.mark.parametrize("case", recorded_cases(__file__))
def test_verdict_and_objects_equal_those_of_flux(in_tmp_path, case):
    apps, _, source = case["head"]["root/all.yaml"]
    # Only the cluster shows whether a source exists that neither revision has.
    has_unknown_source = apps["spec"]["sourceRef"]["name"] not in ("deploy", source["metadata"]["name"])

    assert compare_with_tool(case) == ("uncertain" if has_unknown_source else "agrees")
