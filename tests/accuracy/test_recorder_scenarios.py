"""The scenario generators are repeatable, and produce input that kschedctl can decide."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from kschedctl.conformance.case_result import ReplayFailure, replay_case
from kschedctl.conformance.scenario import parse_cases
from tools.recorder.scenarios import categories, generate

VERSIONS = ("1.34", "1.35", "1.36", "1.37", "1.38")
LARGE_CATEGORIES = ("bignative", "bigseq")
NEWEST_VERSION_BY_CATEGORY = {category: version for version in VERSIONS for category in categories(version)}

PRINT_DIGESTS = """
import hashlib, json, sys
from tools.recorder.scenarios import categories, generate
for version in sys.argv[1:]:
    for category in categories(version):
        scenarios = list(generate(category, 1 if category.startswith("big") else 30, 1, version))
        print(version, category, hashlib.sha256(json.dumps(scenarios).encode()).hexdigest())
"""


def _categories_and_versions():
    """Yield every pair. Without --full, only the newest version of the small categories runs."""
    for version in VERSIONS:
        for category in categories(version):
            is_quick = version == NEWEST_VERSION_BY_CATEGORY[category] and category not in LARGE_CATEGORIES
            yield pytest.param(category, version, marks=() if is_quick else pytest.mark.slow)


def _replay(scenario):
    [case] = parse_cases(iter([json.dumps({"scenario": scenario}).encode()]), scenario["name"])
    return replay_case(case)


@pytest.mark.parametrize(("category", "version"), list(_categories_and_versions()))
def test_scenarios_depend_only_on_the_arguments(category, version):
    first, second = generate(category, 2, 1, version)
    assert list(generate(category, 1, 1, version)) == [first]
    assert [first["name"], second["name"]] == [f"{category}-1-0000", f"{category}-1-0001"]
    assert first["kubernetesVersion"] == version
    assert first | {"name": ""} != second | {"name": ""}


@pytest.mark.parametrize(("category", "version"), list(_categories_and_versions()))
def test_kschedctl_decides_the_category(category, version):
    results = map(_replay, generate(category, 20, 1, version))
    if category.startswith(("gates", "config")):  # these include settings that kube-scheduler rejects
        results = (result for result in results if result.failure is not ReplayFailure.REFUSED)
    result = next(results)
    assert result.failure is None, result.reason
    assert result.results or result.extra_output["timeline"]


def test_another_seed_gives_another_cluster():
    assert next(generate("node", 1, 1, "1.37"))["objects"] != next(generate("node", 1, 2, "1.37"))["objects"]


@pytest.mark.slow
def test_hash_seed_has_no_effect():
    def digests(hash_seed):
        return subprocess.check_output(
            [sys.executable, "-c", PRINT_DIGESTS, *VERSIONS],
            cwd=Path(__file__).parents[2],
            env=os.environ | {"PYTHONHASHSEED": hash_seed},
        ).splitlines()

    assert digests("1") == digests("2")


@pytest.mark.parametrize("category", ["gangcomposite", "gates", "news", "taintrules"])
def test_future_version_gets_the_newest_scenarios(category):
    assert categories("1.99") == categories(VERSIONS[-1])
    expected = [scenario | {"kubernetesVersion": "1.99"} for scenario in generate(category, 20, 1, VERSIONS[-1])]
    assert list(generate(category, 20, 1, "1.99")) == expected


@pytest.mark.parametrize(("category", "version"), [("typo", "1.37"), ("gang", "1.35"), ("gates34", "1.35")])
def test_unavailable_category_is_rejected(category, version):
    with pytest.raises(ValueError, match=f"'{category}' not found for {version}; use one of affinity, "):
        generate(category, 1, 1, version)


@pytest.mark.parametrize("version", ["1.33", "1.37.2", "latest"])
def test_unsupported_version_is_rejected(version):
    with pytest.raises(ValueError, match="use a minor version"):
        categories(version)
