"""JSON that the parser accepts may still be too deep for the code that walks it."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import web


@pytest.mark.parametrize("manifest", [web(extra="NESTED"), web(extra="NESTED", tolerations=None)])
@pytest.mark.parametrize(("depth", "is_rejected"), [(240, False), (700, True)])
def test_manifest_has_the_depth_limit_of_yaml(manifest, depth, is_rejected, in_tmp_path):
    Path("deep.json").write_text(json.dumps(manifest).replace('"NESTED"', "[" * depth + "]" * depth))

    command = "simulate -f deep.json --allow-caveat unknown-fields --allow-caveat no-pods"
    result = cli.ask(command, [m.node("a1")], exit_codes=cli.ANY_VERDICT)

    assert (result.exit_code == 2) == is_rejected
    assert ("nested too deeply" in result.stderr) == is_rejected
