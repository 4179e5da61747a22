"""A guessed command line that does not work leads to one that does."""

import json
import re
import shlex

import pytest

from commands.usage_hints import COMMAND_EQUIVALENTS

pytestmark = pytest.mark.usefixtures("in_the_root")

SHOP = "-n shop -c fixtures/shop/prod.yaml"


@pytest.mark.parametrize(
    ("arguments", "similar", "help_of"),
    [
        (("expain",), "explain", "kschedctl"),
        (("version",), "kschedctl --version", "kschedctl"),
        (("top",), "kschedctl explain nodes or kschedctl capacity", "kschedctl"),
        (("snapshot", "tak"), "take", "kschedctl snapshot"),
        (("config", "validat"), "validate", "kschedctl config"),
        (("explain", "--cluter", "x"), "--cluster PATH?", "kschedctl explain"),
        (("drain", "--ad-node", "x"), "--add-node", "kschedctl drain"),
    ],
)
def test_misspelled_command_or_flag_gets_a_suggestion(run, arguments, similar, help_of):
    result = run(*arguments)
    assert (result.code, result.out) == (2, "")
    assert f"did you mean {similar}" in result.err
    assert f"hint: see {help_of} {'--help-all' if arguments[-1] == 'x' else '--help'}\n" in result.err


@pytest.mark.parametrize("line", sorted({line for lines in COMMAND_EQUIVALENTS.values() for line in lines}))
def test_suggested_command_and_its_options_exist(run, line):
    """The parser rejects an unknown command or option before it prints the help."""
    assert run(*shlex.split(line), "--help").code == 0


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("simulate --survive nodes=1", "these commands have --survive: gate, plan"),
        ("explain --redact", "snapshot take"),
        ("simulate --fail-node n1", "--remove-node NODE"),
        ("drain --all", "kschedctl check"),
        ("explain -o jsonpath={.node}", "-o json"),
        ("gate --hpa max", "--replicas max"),
        ("check shop", "-n NAMESPACE"),
        ("mcp serve", "For example: kschedctl mcp"),
        ("snapshot save", "For example: kschedctl snapshot take"),
        ("explain pods -A -c fixtures/shop/prod.yaml", "run explain without an argument"),
    ],
)
def test_error_names_the_right_command(run, line, hint):
    result = run(*line.split())

    assert (result.code, result.out) == (2, "")
    assert hint in result.err


def test_unrelated_option_is_not_suggested(run):
    assert "did you mean" not in run("drain", "--requests", "cpu=1").err


@pytest.mark.parametrize(
    ("guess", "question"),
    [
        ("rollout restart deploy/web", "simulate"),
        ("set resources deploy/web", "simulate"),
        (f"simulate --scale deploy/web=13 {SHOP} --no-fixes -o wide", "simulate --scale deploy/web=13"),
    ],
)
def test_suggested_patch_changes_the_simulation(run, guess, question):
    hint = run(*guess.split())
    (patch,) = set(re.findall(r"--strategic-patch\s+(\S+?='\S+')", hint.err + hint.out))
    patch = patch.replace("KIND/NAME", "deploy/web").replace("CONTAINER", "web")
    options = f"--strategic-patch {patch} {SHOP} --no-fixes --orders 1 -o json"

    report = json.loads(run(*shlex.split(f"{question} {options}")).out)

    assert report["pods"]
    assert "replicas-not-applied" not in {finding["code"] for finding in report["findings"]}


def test_suggested_manifest_can_be_explained(run):
    manifest = run("explain", "--requests", "cpu=2").err.split("'")[1]

    assert run("explain", "-f", "-", "-c", "fixtures/shop/prod.yaml", stdin=manifest.encode()).code == 0


def test_list_of_nodes_for_pending_pods_says_where_their_names_are(run):
    result = run("explain", "-c", "fixtures/shop/staging.yaml", "-o", "name", "--no-fixes")

    assert result.out == "<none>\n<none>\n"
    assert "simulate -o name" in result.err
