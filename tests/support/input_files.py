"""Write the files that a command reads."""

import json
from pathlib import Path

import yaml

from tests.support.fixture_files import ROOT
from tests.support.manifests import as_list


def write_list(path, objects) -> str:
    """Write objects as `kubectl get -o json` prints them, and return the path as a command-line argument."""
    Path(path).write_text(json.dumps(as_list(objects)))
    return str(path)


def write_yaml(path, objects) -> str:
    """Write objects as YAML documents, and return the path as a command-line argument."""
    Path(path).write_text(yaml.dump_all(objects, Dumper=yaml.CSafeDumper))
    return str(path)


def write_files(**files) -> None:
    """Write each keyword as `NAME.json` in the current directory.

    A list becomes a Kubernetes `List`. For a plain JSON array, such as a file of changes, pass a tuple.
    """
    assert Path.cwd() != ROOT, "use the in_tmp_path fixture, or the files end up in the repository"
    for name, content in files.items():
        document = as_list(content) if isinstance(content, list) else content
        path = Path(f"{name}.json")
        path.unlink(missing_ok=True)  # on ext4, overwriting a file waits for the disk
        path.write_text(json.dumps(document))


def input_options(cluster, release=(), **files) -> list[str]:
    """Write `cluster.json`, `release.json` and further files. Return `-c`, and `-f` unless the release is empty."""
    for name, objects in {"cluster": cluster, "release": release}.items():
        files[name] = objects if isinstance(objects, dict) else list(objects)
    write_files(**files)
    return ["-c", "cluster.json", *(["-f", "release.json"] if release else [])]
