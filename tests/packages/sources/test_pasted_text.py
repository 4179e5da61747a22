"""An error in pasted YAML names what the pasting has left."""

import pytest

from kschedctl.objects.pod import Pod
from kschedctl.sources.parsing.typed_decoding import describe
from kschedctl.sources.parsing.yaml import read_yaml
from kschedctl.sources.validation.unknown_fields import unknown_fields

POD = "kind: Pod\nmetadata:\n  name: web\nspec:\n  containers:\n  - name: main\n    image: app\n"


def problems(text):
    return [(problem.line, problem.message) for document in read_yaml(text.encode()) for problem in document.problems]


@pytest.mark.parametrize(
    ("text", "line"),
    [
        (f"```yaml\n{POD}```\n", 1),
        (f"{POD}```", 8),
        (f"Try this:\n\n~~~yaml\n{POD}~~~\n", 3),
        (f"  ```\r\n{POD}", 1),
        (f"a: 1\n---\n{POD}```\n", 10),
    ],
)
def test_code_fence_is_named(text, line):
    assert [(number, "code fence" in message) for number, message in problems(text)] == [(line, True)]


@pytest.mark.parametrize("space", ["\u00a0", "\u202f", "\u3000"])
@pytest.mark.parametrize("line", range(1, 8))
def test_odd_spaces_in_any_line_are_named(space, line):
    lines = POD.split("\n")
    lines[line - 1] = lines[line - 1].replace(" ", space) if " " in lines[line - 1] else lines[line - 1] + space
    (document,) = read_yaml("\n".join(lines).encode())
    code = f"U+{ord(space):04X}"

    if document.problems:
        assert [(problem.line, code in problem.message) for problem in document.problems] == [(line, True)]
    else:  # the line has become a part of a name or a value
        hints = [hint for _, hint in unknown_fields(document.data, Pod)]
        assert any(code in str(hint) for hint in hints)


def test_string_in_place_of_a_mapping_names_its_odd_space():
    assert "U+00A0" in describe("cpu:\u00a01")


@pytest.mark.parametrize("value", ["note: 10\u00a0kg", "note: |\n  ```\n  \u00a0code\n  ```"])
def test_value_is_not_blamed_for_another_error(value):
    assert problems(f"{value}\n") == []
    assert [message[:8] for _, message in problems(f"{value}\na: b: c\n")] == ["not YAML"]
