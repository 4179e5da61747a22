"""Run a command, and read its default screen as data. The order of the steps there can differ from that in JSON."""

import shlex
from dataclasses import dataclass
from unittest.mock import patch

from kschedctl.reports.diagnostic import build
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.fixes import FixReport
from kschedctl.reports.layout.diagnostic import Diagnostic, NextStep
from kschedctl.reports.model import Blocked
from kschedctl.writers.terminal import document
from tests.support import cli


@dataclass(frozen=True)
class Screen:
    """The output of a command, the parts of its first diagnostic, and the data that they were made from."""

    command: str
    exit_code: int
    text: str
    diagnostic: Diagnostic
    answers: list[Answer]

    @property
    def blocked(self) -> list[Blocked]:
        return [entry for answer in self.answers for entry in answer.blocked]

    @property
    def first_step(self) -> NextStep | None:
        return next(iter(self.diagnostic.steps), None)

    @property
    def first_fix(self) -> FixReport | None:
        """The fix that the first step shows. None if that step is advice in words."""
        if self.first_step is None:
            return None
        instruction = self.first_step.actions[0].instruction
        fixes = (fix for answer in self.answers for fix in answer.fixes)
        return next((fix for fix in fixes if any(step.text == instruction for step in fix.steps)), None)


def show(command: str) -> Screen:
    """Run a command line. If a law fails, pytest shows the screen that this prints."""
    with (
        patch.object(build, "_no", wraps=build._no) as no,
        patch.object(build, "_unknown", wraps=build._unknown) as unknown,
        patch.object(build, "_yes", wraps=build._yes) as yes,
        patch.object(document, "with_short_node_names", wraps=document.with_short_node_names) as shown,
    ):
        result = cli.run(*shlex.split(command), exit_codes=cli.ANY_VERDICT)
    print(f"$ {result.command}\n{result.stdout}{result.stderr}")
    assert "internal error" not in result.stderr
    diagnostics = filter(None, (call.args[0].diagnostic for call in shown.call_args_list))
    answers = [call.args[1] for spy in (no, unknown, yes) for call in spy.call_args_list]
    return Screen(command, result.exit_code, result.stdout, next(diagnostics, Diagnostic()), answers)
