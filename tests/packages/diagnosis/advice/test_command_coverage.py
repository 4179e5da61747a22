"""Every kind of fix that prints a command has an end-to-end test."""

import ast
from pathlib import Path

from kschedctl.diagnosis.causes.steps.kinds import FixKind, Trait, has_trait

ROOT = Path(__file__).parents[4]
WITHOUT_COMMAND = {
    "autoscale",
    "new-node",
    "device-drop",
    *(kind for kind in FixKind if has_trait(kind, Trait.MANUAL)),
}


def syntax_nodes(path, node_type):
    return [node for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, node_type)]


def test_every_fix_kind_with_a_command_has_an_end_to_end_test():
    named = {node.value for node in syntax_nodes(ROOT / "tests/e2e/test_fixes.py", ast.Constant)}
    assert set(FixKind) - named <= WITHOUT_COMMAND
