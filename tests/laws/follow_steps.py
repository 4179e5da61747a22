"""Follow the first step of many inputs in one process. The exit code is 1 if one breaks the law without an exception.

Run `python -m tests.laws.follow_steps gallery recorded FOLDER`. Below a folder, each file named `commands` has the
arguments of one question on each line, which is asked in a copy of that file's folder.
"""

import sys
import traceback
from collections import Counter
from pathlib import Path

import msgspec

from tests.laws.first_step import Outcome, follow_first_step
from tests.laws.first_step_exceptions import EXCEPTIONS
from tests.laws.input_runs import chosen_inputs, input_parser, isolated
from tests.laws.screens import Screen


def transcript(screen: Screen) -> str:
    return f"$ kschedctl {screen.command}  # exit code {screen.exit_code}\n{screen.text}{screen.stderr}"


def save(folder: Path, name: str, outcome: Outcome) -> None:
    reports = outcome.before.reports
    (folder / f"{name}.txt").write_text(transcript(outcome.before))
    (folder / f"{name}.json").write_bytes(msgspec.json.encode(reports[0] if len(reports) == 1 else {"items": reports}))
    if outcome.after:
        (folder / "after").mkdir(exist_ok=True)
        (folder / "after" / f"{name}.txt").write_text(transcript(outcome.after))


def traits(outcome: Outcome) -> list[str]:
    """Return what an input counts as. Only a command that fails with a screen counts."""
    screen = outcome.before
    if screen.passes or not screen.text:
        return []
    actions = screen.first_step.actions if screen.first_step else ()
    applies = {
        "failing": True,
        "with a step": bool(actions),
        "with a command or a line": any(action.commands or action.edits for action in actions),
        "followed": outcome.after is not None,
    }
    return [trait for trait, is_true in applies.items() if is_true]


def main() -> int:
    parser = input_parser(__doc__)
    parser.add_argument("--save", type=Path, metavar="FOLDER", help="write each screen and its JSON report")
    options = parser.parse_args()
    if options.save:
        options.save.mkdir(parents=True, exist_ok=True)
    counts: Counter[str] = Counter()
    for name, prepare in chosen_inputs(options).items():
        counts["inputs"] += 1
        try:
            with isolated(prepare) as command:
                outcome = follow_first_step(command)
        except Exception:  # one input must not end a long run
            print(f"{name}: CRASH\n{traceback.format_exc(limit=-3)}", flush=True)
            counts["broken"] += 1
            continue
        if options.save:
            save(options.save, name, outcome)
        counts.update(traits(outcome))
        row = f"{name}: {', '.join(traits(outcome)) or 'no failure'}"
        if outcome.breach:
            state = "excepted" if name in EXCEPTIONS else "broken"
            counts[state] += 1
            row += f": {state.upper()}: {outcome.breach}"
        print(row, flush=True)
    print(", ".join(f"{count} {trait}" for trait, count in counts.items()))
    return int(counts["broken"] > 0)


if __name__ == "__main__":
    sys.exit(main())
