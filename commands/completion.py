"""The `kschedctl completion` command."""

from __future__ import annotations

import os
import re
from enum import StrEnum
from typing import Annotated, Final

import typer

from .base_command import HELP_SETTINGS, PROGRAM, KubectlStyleCommand, KubectlStyleGroup
from .errors import ExitCode

app = typer.Typer(rich_markup_mode=None, pretty_exceptions_enable=False, add_completion=False)

COMPLETION_VARIABLE: Final = "_KSCHEDCTL_COMPLETE"
"""Set by the scripts: the program then prints completions instead of running."""


class Shell(StrEnum):
    """Supported shells."""

    BASH = "bash"
    ZSH = "zsh"
    FISH = "fish"
    POWERSHELL = "powershell"


EXAMPLES = """
source <(kschedctl completion bash)
kschedctl completion zsh > "${fpath[1]}/_kschedctl"
kschedctl completion fish > ~/.config/fish/completions/kschedctl.fish
kschedctl completion powershell >> $PROFILE
"""


@app.command(cls=KubectlStyleCommand, context_settings=HELP_SETTINGS, epilog=EXAMPLES)
def completion(
    shell: Annotated[
        Shell, typer.Argument(metavar="|".join(Shell), help="Shell to print the script for.", show_default=False)
    ],
) -> int:
    """Print a shell completion script."""
    from .output import emit

    emit(script(shell))
    return ExitCode.YES


def script(shell: Shell) -> str:
    """Return the completion script for a shell."""
    from typer.completion import get_completion_script  # type: ignore[attr-defined]

    return str(get_completion_script(prog_name=PROGRAM, complete_var=COMPLETION_VARIABLE, shell=shell))


def register_shells() -> None:
    """Enable the completion requests that the scripts send."""
    from typer.completion import completion_init  # type: ignore[attr-defined]

    completion_init()
    # Shells expect each description on one line, so prevent wrapping.
    os.environ["COLUMNS"] = "10000"
    if "\n" in (words := os.environ.get("COMP_WORDS", "")):
        # bash splits words such as --context=arn:aws:eks at their punctuation.
        *typed, incomplete = [*words.split("\n"), ""][: int(os.environ["COMP_CWORD"]) + 1]
        joined = re.sub(r"\n([=:@]+)\n?", r"\1", "\n".join(typed)).removesuffix("=")
        os.environ.update(COMP_WORDS=f"{joined}\n{incomplete}", COMP_CWORD=str(joined.count("\n") + 1))


def complete_for_kubectl(root: KubectlStyleGroup, words: list[str]) -> None:
    """Answer kubectl, which runs `kubectl_complete-whatif` with the words up to the cursor."""
    from typer._completion_classes import FishComplete

    *typed, incomplete = words or [""]
    for item in FishComplete(root, {}, PROGRAM, COMPLETION_VARIABLE).get_completions(typed, incomplete):
        print(f"{item.value}\t{item.help}" if item.help else item.value)
    print(":0")  # Cobra's default directive: complete file names if nothing was offered
