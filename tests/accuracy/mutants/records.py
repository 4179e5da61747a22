"""Read and write a packed base: a healthy `cluster`, a routine `release`, and the `mutants` that break them."""

import json
import lzma
from pathlib import Path
from typing import NamedTuple

BUNDLED = Path(__file__).with_name("shop.json.xz")


class Case(NamedTuple):
    """A question about the workload that a mutant blocks."""

    mutant: dict
    question: str
    workload: str

    def __str__(self) -> str:
        return f"{self.question} {self.mutant['id']}"


def read(path: Path = BUNDLED) -> dict:
    return json.loads(lzma.decompress(path.read_bytes()))


def write(path: Path, base: dict) -> None:
    path.write_bytes(lzma.compress(json.dumps(base).encode()))


def cases(mutants: list[dict]) -> list[Case]:
    return [Case(mutant, *entry) for mutant in mutants for entry in mutant["questions"].items()]
