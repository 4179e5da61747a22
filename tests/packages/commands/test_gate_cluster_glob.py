"""The shell expands `-c dump/*` to one cluster file and several arguments, which `gate` takes as manifests."""

from pathlib import Path

import pytest

from tests.support import cli
from tests.support.builders import node, pod
from tests.support.input_files import write_list


@pytest.mark.usefixtures("in_tmp_path")
@pytest.mark.parametrize(
    ("arguments", "named_files"),
    [
        ("-f web.json -c dump/a.json dump/b.json dump/c.json", "dump/b.json, dump/c.json"),
        ("web.json --cluster dump/a.json dump/b.json", "dump/b.json"),
        ("-c ./dump/a.json ./dump/b.json web.json", "./dump/b.json"),
        ("-f web.json -c dump", ""),
        ("-f web.json -c dump/a.json -c dump/b.json", ""),
        ("-c dump/a.json web.json", ""),
        ("-c dump/a.json dump/b.json", ""),
        ("-f dump/c.json -c dump/a.json dump/b.json", ""),
    ],
)
def test_cluster_files_that_became_manifests_are_named(arguments, named_files):
    Path("dump").mkdir()
    for path, obj in {"dump/a": node("n1"), "dump/b": pod("b"), "dump/c": pod("c"), "web": pod("web")}.items():
        write_list(f"{path}.json", [obj])

    stderr = cli.run("gate", *arguments.split()).stderr

    assert named_files in stderr
    assert ("use -c dump" in stderr) == bool(named_files)
