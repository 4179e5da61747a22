"""Choose and prepare the inputs of a program that checks a law outside pytest."""

import argparse
import contextlib
import io
import os
import random
import re
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import patch

from tests.laws.first_step_inputs import Inputs, folder_inputs, gallery_inputs, recorded_inputs

BUILT_IN = {"gallery": gallery_inputs, "recorded": recorded_inputs}


def input_parser(description: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("sources", nargs="+", metavar="SOURCE", help="gallery, recorded or a folder")
    parser.add_argument("--match", default="", metavar="PATTERN", help="a regular expression for the names of inputs")
    parser.add_argument("--sample", type=int, metavar="COUNT", help="how many inputs to take from each source")
    parser.add_argument("--seed", type=int, default=0)
    return parser


def chosen_inputs(options: argparse.Namespace) -> Inputs:
    inputs: Inputs = {}
    for source in options.sources:
        available = BUILT_IN[source]() if source in BUILT_IN else folder_inputs(Path(source))
        names = [name for name in available if re.search(options.match, name)]
        random.Random(options.seed).shuffle(names)
        inputs |= {name: available[name] for name in names[: options.sample]}
    return inputs


@contextlib.contextmanager
def isolated(prepare: Callable[[], contextlib.AbstractContextManager[str]]) -> Iterator[str]:
    """Write an input to a temporary directory, hide stdout and the user's clusters, and yield its command."""
    with (
        patch.dict(os.environ, COLUMNS="80", KUBECONFIG=os.devnull),
        tempfile.TemporaryDirectory() as directory,
        contextlib.chdir(directory),
        contextlib.redirect_stdout(io.StringIO()),
    ):
        os.environ.pop("KSCHEDCTL_CLUSTER", None)
        with prepare() as command:
            yield command
