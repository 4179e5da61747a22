"""A copy of the repository with its own environment, so that subprocesses import the copy too."""

import json
import os
import shutil
import subprocess
import sys
import venv
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.mutation.faults import Fault

ROOT = Path(__file__).parents[2]
CRASH = "pytest did not finish"

_FINDER = """\
import sys
from importlib.util import spec_from_file_location

class Finder:
    @staticmethod
    def find_spec(name, path=None, target=None):
        files = {files!r}
        return spec_from_file_location(name, files[name]) if name in files else None

# Last, as in an editable install, because some tests put a changed copy of the program on PYTHONPATH.
sys.meta_path.append(Finder)
"""


def copy_repository(target: Path) -> None:
    """Check out the current commit in `target`, undoing any fault that an interrupted run left there."""
    subprocess.run(["git", "init", "-q", target], check=True)
    subprocess.run(["git", "fetch", "-q", ROOT, "HEAD"], cwd=target, check=True)
    subprocess.run(["git", "checkout", "-qf", "FETCH_HEAD"], cwd=target, check=True)
    create_environment(target)


def create_environment(target: Path) -> None:
    """Create `target/.venv` with this environment's libraries and the program in `target`."""
    environment = target / ".venv"
    venv.create(environment, symlinks=True)
    (packages,) = environment.glob("lib/*/site-packages")
    files = {
        "kschedctl": str(target / "kschedctl/__init__.py"),
        "kschedctl.commands": str(target / "commands/__init__.py"),
    }
    (packages / "scratch_finder.py").write_text(_FINDER.format(files=files))
    libraries = [path for path in sys.path if path.endswith("site-packages")]
    (packages / "scratch.pth").write_text("\n".join([*libraries, "import scratch_finder\n"]))
    for script in Path(sys.executable).parent.glob("k*"):
        copy = Path(shutil.copy(script, environment / "bin"))
        copy.write_text(script.read_text().replace(sys.prefix, str(environment)))


@contextmanager
def seeded(copy: Path, *faults: Fault) -> Iterator[None]:
    originals = {fault.path: (copy / fault.path).read_text("utf-8") for fault in faults}
    try:
        for fault in faults:
            _write(copy / fault.path, fault.apply((copy / fault.path).read_text("utf-8")))
        yield
    finally:
        for path, source in originals.items():
            _write(copy / path, source)


def _write(path: Path, source: str) -> None:
    path.write_text(source, "utf-8")
    # Python would reuse the bytecode after an edit that keeps the size and comes within the same second.
    for bytecode in path.parent.glob(f"__pycache__/{path.stem}.*"):
        bytecode.unlink()


def run_tests(copy: Path, *options: str, **job) -> dict[str, bool]:
    """Run a `plugin.Job`, and return whether each test failed, by its id."""
    path = copy.parent / "job.json"
    path.write_text(json.dumps(job))
    variables = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "KUBE"))}
    # A fault may drop the option that points to a test's own server, so there must be no cluster to fall back on.
    variables["HOME"] = str(copy.parent)
    command = [copy / ".venv/bin/python", "-m", "pytest", "-q", "--tb=line", "-p", "tests.mutation.plugin"]
    command += [f"--job={path}", f"--basetemp={copy.parent / 'tmp'}", *options]
    with (copy.parent / "pytest.log").open("a") as log:
        subprocess.run(command, cwd=copy, env=variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=False)
    return json.loads(path.read_text()).get("has_failed", {CRASH: True})
