"""Check the examples and links of the README and the manual. `--regenerate` rewrites the output blocks."""

import json
import re
import shlex
from itertools import pairwise
from pathlib import Path

import pytest
import yaml
from jsonschema import Draft202012Validator

from tests.support import cli
from tools import terminal_picture

ROOT = Path(__file__).parents[2]
FOLDERS = ("docs", "fixtures", "kschedctl")
PAGES = sorted(
    [
        *ROOT.glob("*.md"),
        *ROOT.glob("kschedctl/*/README.md"),
        ROOT / "commands/README.md",
        *(page for page in ROOT.glob("tests/**/README.md") if "node_modules" not in page.parts),
        *(page for folder in FOLDERS for page in (ROOT / folder).rglob("*.md")),
    ]
)
GUIDES = [ROOT / "docs/getting-started.md", ROOT / "docs/troubleshooting.md", *sorted(ROOT.glob("docs/guides/*.md"))]
REPAIR_GUIDES = ("draining-nodes", "fixes", "pending-pods", "rollouts", "running-pods", "what-changed")
WORKED_EXAMPLES = [
    ROOT / "README.md",
    ROOT / "docs/getting-started.md",
    *(ROOT / f"docs/guides/{name}.md" for name in REPAIR_GUIDES),
]
CLI_REFERENCE = ROOT / "docs/reference/cli.md"
BLOCK = re.compile(r"^```(?P<language>\w*)\n(?P<body>.*?)^```$", re.MULTILINE | re.DOTALL)
FILE_HEADER = re.compile(r"# ([\w/-]+\.(?:yaml|py))\n")
FILE_ARGUMENT = re.compile(r".*(\.(yaml|json|gz|html)|/)")
OPTION = re.compile(r"(?<![\w-])--[a-z][a-z-]*")
UNESCAPED_NEWLINE = re.compile(r"(?<!\\)\n")
TRUNCATED = "..."


def read(page):
    return page.read_text(encoding="utf-8")


def for_each(pages):
    return pytest.mark.parametrize("page", pages, ids=lambda page: page.relative_to(ROOT).as_posix())


def run(line):
    """Run a command line in this process, honoring `> FILE` and `# exit code N`, and return its output.

    Exit code 2 must be declared, and adds stderr to the output.
    """
    arguments = shlex.split(line, comments=True)[1:]
    redirected = arguments[-2:-1] == [">"]
    expected = re.search(r"# exit code (\d)$", line)
    exit_codes = (int(expected[1]),) if expected else (0, 1)
    result = cli.run(*(arguments[:-2] if redirected else arguments), exit_codes=exit_codes)
    if redirected:
        Path(arguments[-1]).write_text(result.stdout, encoding="utf-8")
    return result.stdout + (result.stderr if result.exit_code == 2 else "")


def paragraphs(lines):
    return "\n".join(lines).rstrip().split("\n\n")


def excerpt(output, shown):
    """Cut the output lines as the page does. A last line of `...` keeps its number of whole paragraphs."""
    if len(shown) > 1 and shown[0] == TRUNCATED:
        starts = [index for index, line in enumerate(output) if line.split()[:2] == shown[1].split()[:2]]
        assert starts, f"the output has no line like {shown[1]!r}"
        output = [TRUNCATED, *output[starts[0] :]]
    if shown[-1:] == [TRUNCATED] and "" not in output:  # a plain list has no paragraphs
        return [*output[: len(shown) - 1], TRUNCATED]
    count = len(paragraphs(shown[:-1]))
    if shown[-1:] != [TRUNCATED] or count >= len(paragraphs(output)):
        return output
    return [*"\n\n".join(paragraphs(output)[:count]).splitlines(), TRUNCATED]


def is_runnable(line):
    """Return whether a command needs only fixtures and files that the page has created."""
    if not line.startswith("kschedctl "):
        return False
    words = shlex.split(line.partition(" > ")[0], comments=True)
    files = [word for word in words if FILE_ARGUMENT.fullmatch(word)]
    return " fixtures/" in line or (bool(files) and all(Path(file).exists() for file in files))


def run_block(block):
    """Save or run a code block, and return it with its current output."""
    lines = block["body"].replace("\\\n", "").splitlines()
    if header := FILE_HEADER.match(block["body"]):
        Path(header[1]).parent.mkdir(exist_ok=True)
        Path(header[1]).write_text(block["body"], encoding="utf-8")
    elif block["language"] == "console":
        command, *shown = lines
        output = run(command.removeprefix("$ ")).splitlines()
        command_as_written = UNESCAPED_NEWLINE.split(block["body"])[0]
        return "\n".join(["```console", command_as_written, *excerpt(output, shown), "```"])
    else:
        for line in filter(is_runnable, lines):
            run(line)
    return block[0]


@pytest.mark.slow("README.md", "docs/getting-started.md")
@for_each([page for page in PAGES if page in GUIDES or " fixtures/" in read(page)])
def test_examples_run_as_shown(page, golden, in_tmp_path, monkeypatch):
    (in_tmp_path / "fixtures").symlink_to(ROOT / "fixtures")
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setenv("NO_COLOR", "1")
    # An example without -c must fail instead of reading the developer's cluster.
    monkeypatch.setenv("KSCHEDCTL_CLUSTER", "no-cluster.yaml")
    monkeypatch.setenv("KUBECONFIG", "no-kubeconfig")
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    golden(page, BLOCK.sub(run_block, read(page)))


@for_each(GUIDES)
def test_guide_shows_a_command_with_its_output(page):
    examples = [block["body"].splitlines() for block in BLOCK.finditer(read(page)) if block["language"] == "console"]
    assert any(command.startswith("$ kschedctl ") and set(shown) - {TRUNCATED} for command, *shown in examples)


@for_each(WORKED_EXAMPLES)
def test_each_tested_fix_is_shown_uncut_and_then_passes(page):
    """Keep `--regenerate` from recording a repair that has stopped working."""
    screens = [block["body"] for block in BLOCK.finditer(read(page)) if block["language"] == "console"]
    repaired = [after for before, after in pairwise([*screens, ""]) if "Next step (tested)" in before]
    assert repaired
    assert all("\n✓ " in screen for screen in repaired)
    assert not any(TRUNCATED in screen.splitlines() for screen in screens)


@for_each([page for page in PAGES if BLOCK.search(read(page)) and page != CLI_REFERENCE])
def test_examples_use_existing_options(page):
    code = "".join(block["body"] for block in BLOCK.finditer(read(page)))
    used = OPTION.findall(" ".join(re.findall(r"\bkschedctl ([^|#\n]*)", code)))
    assert not set(used) - set(OPTION.findall(read(CLI_REFERENCE)))


def links(page):
    """Yield the path and anchor of each local link."""
    for target in re.findall(r"\]\((?!https?:)([^)\s]+)\)", BLOCK.sub("", read(page))):
        path, _, anchor = target.partition("#")
        yield (page.parent / path if path else page).resolve(), anchor


def anchors(page):
    headings = re.findall(r"^#+ (.*)$", BLOCK.sub("", read(page)), re.MULTILINE)
    explicit = set(re.findall(r'<a id="([\w-]+)">', read(page)))
    return explicit | {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def test_links_and_anchors_exist():
    assert not [
        f"{page}: {path}#{anchor}"
        for page in PAGES
        for path, anchor in links(page)
        if not path.exists() or (anchor and anchor not in anchors(path))
    ]


def test_readme_links_to_an_index_of_every_page():
    index = (ROOT / "docs/README.md").resolve()
    assert index in {path for path, _ in links(ROOT / "README.md")}
    assert set(index.parent.rglob("*.md")) - {path for path, _ in links(index)} == {index}


def test_readme_is_short():
    assert len(read(ROOT / "README.md").splitlines()) <= 200


def test_terminal_picture_is_current_and_self_contained(golden):
    picture = terminal_picture.picture()
    assert any(f'<tspan fill="{color}"' in picture for color in terminal_picture.ANSI_COLORS)
    assert not re.search(r"url\(|href|@import", picture)
    golden(ROOT / "docs/images/terminal.svg", picture)


def test_headline_figures_come_from_the_pages_they_cite():
    section = read(ROOT / "README.md").split("## What to trust")[1].split("\n## ")[0]
    number = re.compile(r"\d+(?:[.,]\d+)*")
    figures = set(number.findall(section))
    assert "(docs/accuracy.md)" in section
    assert figures
    assert not figures - set(number.findall(read(ROOT / "docs/accuracy.md")))


def test_every_expectation_has_a_valid_example():
    schema = json.loads(read(ROOT / "kschedctl/whatif/scenarios/scenario.schema.json"))
    expectations = schema["properties"]["expectations"] | {"$defs": schema["$defs"]}
    section = read(ROOT / "docs/reference/file-formats.md").split("### Expectations")[1].split("\n## ")[0]
    examples = [yaml.safe_load(cell) for cell in re.findall(r"^\| `(.+?)` \|", section, re.MULTILINE)]
    for example in examples:
        Draft202012Validator(expectations).validate(example)
    assert set().union(*examples) == set(expectations["properties"])
