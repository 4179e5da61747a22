"""Replay generated repositories against what Flux's own modules made of them. tools/flux_oracle records them."""

import gzip
import json
from pathlib import Path

import pytest

from tests.support.gitops import NEEDS_HELM, NEEDS_KUSTOMIZE, compare_with_flux

DEFAULT_COUNT = 12


def cases():
    lines = gzip.decompress(Path(__file__).with_name("recorded.jsonl.gz").read_bytes()).splitlines()
    for index, case in enumerate(map(json.loads, lines)):
        marks = [NEEDS_HELM] * ("chart/Chart.yaml" in case["head"]) + [pytest.mark.slow] * (index >= DEFAULT_COUNT)
        yield pytest.param(case, id=str(case["seed"]), marks=marks)


@NEEDS_KUSTOMIZE
@pytest.mark.parametrize("case", list(cases()))
def test_verdict_and_objects_equal_those_of_flux(in_tmp_path, case):
    apps, _, source = case["head"]["root/all.yaml"]
    # Only the cluster shows whether a source exists that neither revision has.
    has_unknown_source = apps["spec"]["sourceRef"]["name"] not in ("deploy", source["metadata"]["name"])

    assert compare_with_flux(case) == ("uncertain" if has_unknown_source else "agrees")
