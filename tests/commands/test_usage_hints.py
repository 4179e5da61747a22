"""A guessed command line that does not work leads to one that does."""

import shlex

import pytest

from commands.usage_hints import COMMAND_EQUIVALENTS

pytestmark = pytest.mark.usefixtures("in_the_root")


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
    assert f"hint: see {help_of} --help\n" in result.err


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
