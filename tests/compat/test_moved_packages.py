"""The old path of a moved package gives the same module objects as its new path, without a warning."""

import pickle
import pkgutil
import shutil
import subprocess
import sys
from importlib import import_module
from importlib.resources import files
from importlib.util import find_spec
from pathlib import Path

import pytest

import kschedctl
from kschedctl._compat.moved import MOVED_PACKAGES

ROOT = Path(__file__).parents[2]
DOCUMENTED_IMPORTS = """
from kschedctl.plugins.registry import IN_TREE
from kschedctl.questions.scheduler import WrittenScheduler
from kschedctl.questions.transaction import Transaction, pods_in
"""


def run_python(*arguments: str, cwd: Path = ROOT) -> str:
    done = subprocess.run([sys.executable, *arguments], cwd=cwd, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize(("old", "new"), MOVED_PACKAGES.items())
def test_old_and_new_paths_give_the_same_modules(old: str, new: str) -> None:
    package = import_module(f"kschedctl.{new}")
    assert import_module(f"kschedctl.{old}") is package
    for info in pkgutil.walk_packages(package.__path__, f"kschedctl.{new}."):
        module = import_module(info.name.replace(new, old, 1))
        assert module is import_module(info.name)
        assert module.__spec__ is not None
        assert (module.__name__, module.__spec__.name) == (info.name, info.name)


def test_documented_paths_do_not_warn_when_imported_first() -> None:
    check = "import kschedctl; assert (IN_TREE, Transaction) == (kschedctl.IN_TREE, kschedctl.Transaction)"
    run_python("-W", "error", "-c", DOCUMENTED_IMPORTS + check)


def test_old_path_of_a_module_does_not_replace_the_function_of_the_same_name() -> None:
    package = "kschedctl.framework.configuration"
    run_python("-c", f"import {package}.inconsistencies; assert callable({package}.inconsistencies)")


@pytest.mark.slow
@pytest.mark.skipif(sys.version_info >= (3, 12), reason="types are checked on Python 3.11 only")
def test_documented_paths_keep_their_types(tmp_path: Path) -> None:
    pytest.importorskip("mypy")
    program = tmp_path / "program.py"
    names = ("IN_TREE", "WrittenScheduler", "Transaction", "pods_in")
    program.write_text(DOCUMENTED_IMPORTS + "".join(f"reveal_type({name})\n" for name in names))
    cache = tmp_path / "cache"
    if (ROOT / ".mypy_cache").is_dir():  # without it, mypy checks the whole package again
        shutil.copytree(ROOT / ".mypy_cache", cache)
    command = [sys.executable, "-m", "mypy", f"--cache-dir={cache}", str(program)]
    output = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout
    assert [line for line in output.splitlines() if "program.py" in line and "error:" in line] == []
    assert output.count("Revealed type is") == len(names)
    assert 'Revealed type is "Any"' not in output


@pytest.mark.parametrize("stub", sorted(ROOT.glob("kschedctl/*/[!_]*.pyi")), ids=lambda path: path.name)
def test_stub_lists_only_existing_names(stub: Path) -> None:
    exec(stub.read_text(), {})


def test_pickle_with_an_old_module_path_loads_in_a_new_process() -> None:
    current = pickle.dumps(kschedctl.SchedulingOptions(seed=7), protocol=0)
    old = current.replace(b"kschedctl.scheduler.cycle.", b"kschedctl.scheduling.")
    assert old != current
    assert run_python("-W", "error", "-c", f"import pickle; print(pickle.loads({old!r}).seed)") == "7\n"


def test_package_data_is_found_under_the_old_path() -> None:
    assert files("kschedctl.framework").joinpath("scheduler-configuration.schema.json").is_file()


def test_unknown_module_in_a_moved_package_is_not_found() -> None:
    assert find_spec("kschedctl.plugins.missing") is None
    with pytest.raises(ModuleNotFoundError, match=r"kschedctl\.plugins\.missing"):
        import_module("kschedctl.plugins.missing")


def test_warning_for_a_moved_name_shows_the_released_path() -> None:
    with pytest.warns(DeprecationWarning, match=r"^kschedctl\.framework\.default_plugins\.ExtensionPoint is"):
        pkgutil.resolve_name("kschedctl.framework.default_plugins:ExtensionPoint")


def test_current_code_imports_no_old_path() -> None:
    old_imports = tuple(f"from kschedctl.{old}{end}" for old in MOVED_PACKAGES for end in ". ")
    sources = [*ROOT.glob("kschedctl/**/*.py"), *ROOT.glob("commands/*.py")]
    assert [path for path in sources if any(line in path.read_text() for line in old_imports)] == []
