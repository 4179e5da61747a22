"""A command that is continued on several lines means the same to a shell."""

import json
import shlex
import subprocess

import pytest

from kschedctl.writers.terminal.shell_lines import shell_lines

VALUES = ["plain", "a b", 'say "hi", {now}', "it's", "back\\slash,", "$(false) `false`", "# no comment", "x" * 90]


def arguments_in_shell(lines):
    script = "kubectl() { printf '%s\\0' \"$@\"; }\n" + "\n".join(f"    {line}" for line in lines)
    return subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True).stdout.split("\0")[:-1]


@pytest.mark.parametrize("value", VALUES)
@pytest.mark.parametrize("width", [30, 76])
def test_indented_lines_give_the_same_arguments(value, width):
    patch = {"spec": {"template": {"spec": {"nodeSelector": {"example.com/first": value, "example.com/second": "b"}}}}}
    words = ["patch", "deployment", value, "-n", "shop", "-p"]
    lines = shell_lines(shlex.join(["kubectl", *words, json.dumps(patch, separators=(",", ":"))]), width)
    *received_words, received_patch = arguments_in_shell(lines)
    assert len(lines) > 1
    assert (received_words, json.loads(received_patch)) == (words, patch)


def test_long_patch_stays_within_the_width():
    patch = json.dumps({"metadata": {"labels": {f"label-{number}": "value" for number in range(20)}}})
    assert max(map(len, shell_lines(shlex.join(["kubectl", "patch", "node", "n1", "-p", patch]), 76))) <= 76


def test_comment_is_not_continued():
    command = "kubectl get pods # " + "words " * 20 + "end"
    assert shell_lines(command, 40) == [command]
