"""The Python API page is complete, and its examples and import paths work."""

import pkgutil
import re
from pathlib import Path

import kschedctl

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/reference/python-api.md").read_text(encoding="utf-8")


def test_every_public_name_is_documented():
    assert not set(kschedctl.__all__) - set(re.findall(r"`(\w+)[`(]", PAGE))


def test_documented_import_paths_exist():
    assert all(map(pkgutil.resolve_name, re.findall(r"`(kschedctl\.[\w.]+)`", PAGE)))


def test_documented_python_examples_run(monkeypatch, capsys):
    monkeypatch.chdir(ROOT)
    exec("".join(re.findall(r"^```python\n(.*?)^```$", PAGE, re.MULTILINE | re.DOTALL)), {})
    output = capsys.readouterr().out
    assert output.startswith("shop/web-5 yes worker-5")
    shown = re.findall(r"^print\(.*\)  # (.*)$", PAGE, re.MULTILINE)
    assert shown
    assert output.splitlines()[-len(shown) :] == shown
