"""A repository's YAML has the same values as in every other input."""

import pytest
import yaml

from kschedctl.gitops.documents import dump, load, parse
from kschedctl.sources.parsing.yaml import read_yaml


@pytest.mark.parametrize("scalar", ["0o17", "'0o17'", "1e3", "12e4567", "y", "1:30", "2026-01-01", "=", "089", "1.0"])
def test_scalars_are_read_as_in_manifests_and_survive_writing(scalar):
    text = f"apiVersion: v1\nkind: ConfigMap\ndata:\n  value: {scalar}\n  {scalar}: key\n"
    (document,) = read_yaml(text.encode())

    assert load(text) == document.data
    assert load(dump(parse(text))) == document.data


def test_repeated_key_has_its_last_value():
    assert load("a: 1\na: 2\n") == {"a": 2}


@pytest.mark.parametrize("text", ["a: [", "a: 1\na: *missing\n"])
def test_invalid_yaml_is_an_error(text):
    with pytest.raises(yaml.YAMLError):
        load(text)
