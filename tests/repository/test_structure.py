"""Project structure: layers, side effects, and the commands in the README."""

import ast
import re
import shlex
import shutil
import subprocess
import sys
from configparser import ConfigParser
from graphlib import TopologicalSorter
from pathlib import Path

import pytest
from grimp import build_graph

ROOT = Path(__file__).parents[2]
SOURCES = sorted([*(ROOT / "kschedctl").rglob("*.py"), *(ROOT / "commands").rglob("*.py")])
ARCHITECTURE = (ROOT / "ARCHITECTURE.md").read_text()
README = (ROOT / "README.md").read_text()
COMMANDS = re.findall(r"^ {4}(?:\$ )?((?:python3 -m venv|bash) .*)$", README, re.MULTILINE)


def short(path):
    return path.relative_to(ROOT).as_posix()


def test_there_are_no_import_cycles():
    """Type-only imports count too."""
    imports = build_graph("kschedctl", cache_dir=None)
    modules = imports.modules - {"kschedctl"}  # it imports the operations lazily
    sorter = TopologicalSorter({m: imports.find_modules_directly_imported_by(m) & modules for m in modules})
    sorter.prepare()  # raises CycleError, which lists the cycle


@pytest.mark.parametrize(
    ("package", "lowest"), [("diagnosis.causes", {"steps"}), ("reports", {"fixes", "layout"}), ("operations", set())]
)
def test_modules_beside_the_folders_lie_below_the_topics(package, lowest):
    root = ROOT.joinpath("kschedctl", *package.split("."))
    folders = {path.parent.name for path in root.glob("*/__init__.py")}
    source = "".join(path.read_text() for path in root.glob("*.py"))
    assert folders & set(re.findall(rf"from kschedctl\.{package}\.(\w+)", source)) == lowest


def enforced_layers(contract):
    contracts = ConfigParser()
    contracts.read(ROOT / ".importlinter")
    lines = contracts[f"importlinter:contract:{contract}"]["layers"].strip().splitlines()
    return [set(line.split(" | ")) for line in reversed(lines) if not line.startswith("#")]


def architecture_section(heading, page=ARCHITECTURE):
    return page.split(f"\n## {heading}\n")[1].split("\n## ")[0]


def documented_layers(page):
    cells = re.findall(r"^\| (`[^|]+) \|", architecture_section("Layers", page), re.MULTILINE)
    return [set(re.findall(r"`(\w+)`", cell)) for cell in cells]


def test_architecture_lists_the_enforced_layers():
    assert documented_layers(ARCHITECTURE) == [*enforced_layers("layers"), {"commands"}]
    assert documented_layers((ROOT / "kschedctl/control_plane/scheduler/README.md").read_text()) == enforced_layers(
        "scheduler"
    )


@pytest.mark.parametrize("contract", ["control-plane", "diagnosis"])
def test_architecture_lists_the_layers_inside_a_package(contract):
    cells = re.findall(r"^\| (`[^|]+) \|", architecture_section(contract.replace("-", " ").capitalize()), re.MULTILINE)
    assert [set(re.findall(r"`(\w+)`", cell)) for cell in cells] == enforced_layers(contract)


def test_one_function_writes_the_label_of_a_tested_step():
    label = re.compile(r'"(partly )?tested[" ]|\((un)?tested( in |\)[^:])|\(verified[ )]|"verified( as|" if)')
    assert [short(path) for path in SOURCES if label.search(path.read_text())] == [
        "kschedctl/diagnosis/causes/steps/kinds.py"
    ]


def test_few_modules_say_that_a_change_has_failed_its_trial():
    """Any other such sentence must word a trial's record. The README of `advice` says why two of these do not."""
    claim = re.compile(r'failed_test=(f?"\w|outcome)|revised_hint=')
    assert [short(path) for path in SOURCES if claim.search(path.read_text())] == [
        "kschedctl/diagnosis/causes/diagnosis/hint_trials.py",
        "kschedctl/operations/gate/scenario_fixes.py",
        "kschedctl/reports/diagnostic/advice_results.py",
    ]


def uses_of_the_process(tree):
    """Yield the names that code uses to write to a stream, read the environment or exit."""
    for part in ast.walk(tree):
        if isinstance(part, ast.Call) and isinstance(part.func, ast.Name) and part.func.id in ("print", "exit"):
            yield part.func.id
        if isinstance(part, ast.Attribute) and isinstance(part.value, ast.Name):
            name = f"{part.value.id}.{part.attr}"
            if name in (
                "sys.stdout",
                "sys.stderr",
                "sys.argv",
                "sys.exit",
                "os.environ",
                "os.getenv",
                "os._exit",
            ):
                yield name


def test_library_does_not_print_exit_or_read_environment():
    library = [path for path in SOURCES if path.is_relative_to(ROOT / "kschedctl")]
    # The search for text avoids walking every tree.
    paths = [path for path in library if re.search(r"print\(|exit\(|sys\.|os\.", path.read_text())]
    uses = [(short(path), use) for path in paths for use in uses_of_the_process(ast.parse(path.read_text()))]
    assert sorted(uses) == [
        ("kschedctl/gitops/pull_request.py", "os.environ"),  # Git inherits it, unless the caller passes an environment
        ("kschedctl/live/exec_plugin.py", "os.environ"),  # a credential plugin inherits it, as from kubectl
        ("kschedctl/live/kubeconfig.py", "os.environ"),  # KUBECONFIG, unless the caller passes an environment
        ("kschedctl/operations/shared/inputs/snapshot_age.py", "os.environ"),  # so that Python agrees with the CLI
        ("kschedctl/parallel/forks.py", "os._exit"),  # it ends its own child, not the caller's process
    ]


def test_readme_shows_explain_command_then_test_command():
    main_job, tests = COMMANDS
    assert "kschedctl explain" in main_job
    assert tests == "bash .ci/run --quick"


def test_first_readme_command_runs_successfully():
    """Run the command that follows the setup steps, using this environment's kschedctl."""
    command = shlex.split(COMMANDS[0].rsplit("&&", 1)[1])
    program = shutil.which("kschedctl", path=str(Path(sys.executable).parent))
    assert program, "the project is not installed in this environment"
    result = subprocess.run([program, *command[1:]], cwd=ROOT, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")
    assert "shop/web-5 can be scheduled on worker-5" in result.stdout


def test_steps_are_built_in_one_place():
    """Anything else offers advice or a fix, so that the rules for steps hold for all of them."""
    builders = {
        short(path)
        for path in SOURCES
        if re.search(r"(?<!class )(?<!case )\b(NextStep|StepAction)\(", path.read_text())
    }
    users_of_fix_wording = {short(path) for path in SOURCES if "diagnostic.fix_steps import" in path.read_text()}

    assert builders == {"kschedctl/reports/diagnostic/steps.py", "kschedctl/reports/diagnostic/fix_steps.py"}
    assert users_of_fix_wording == {"kschedctl/reports/diagnostic/steps.py"}
