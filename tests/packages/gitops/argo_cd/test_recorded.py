"""Replay generated Applications against Argo CD's repo server package. tools/argo_oracle records seeds 0 to 99."""

import pytest

from tests.support.gitops import compare_with_tool, recorded_cases


@pytest.mark.parametrize("case", recorded_cases(__file__))
def test_verdict_and_objects_equal_those_of_argo_cd(in_tmp_path, case):
    assert compare_with_tool(case) == "agrees"
