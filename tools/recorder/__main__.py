"""Record kube-scheduler's decisions on generated scenarios and compare kschedctl with them."""

import argparse
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

from kschedctl.errors import KschedError
from tools.recorder import RecorderError
from tools.recorder.build import build_driver, cache_directory
from tools.recorder.campaign import Campaign, generate_scenarios, select_categories
from tools.recorder.recording import running_driver
from tools.recorder.releases import Release, parse_release


def main(argv: Sequence[str] | None = None) -> int:
    """Return 0 if all decisions agree, 1 if any differs, and 2 if the comparison is incomplete."""
    arguments = _parser().parse_args(argv)
    try:
        release = parse_release(arguments.version)
        if arguments.command == "record":
            return _record(release, arguments)
        if arguments.command == "build":
            print(build_driver(release))
        else:
            print(*select_categories(release, ()), sep="\n")
    except (RecorderError, KschedError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    return 0


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(prog="python -m tools.recorder", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    record = commands.add_parser("record", help="record new cases and compare them")
    commands.add_parser("build", help="build the driver and print its path")
    commands.add_parser("categories", help="list the categories of scenarios")
    for command in commands.choices.values():
        command.add_argument("version", help="Kubernetes version, such as 1.37 or 1.37.2")
    record.add_argument("--count", type=_positive_integer, default=200, help="number of cases (default: %(default)s)")
    record.add_argument("--seed", type=int, default=1, help="random seed (default: %(default)s)")
    record.add_argument("--category", action="append", default=[], help="record only this category; repeatable")
    record.add_argument(
        "--repeat", type=_positive_integer, default=3, help="runs that must be equal for a case (default: %(default)s)"
    )
    record.add_argument("--output", type=Path, help="new or empty directory for the cases (default: in the cache)")
    return parser


def _positive_integer(text: str) -> int:
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError(f"expected a positive integer, got {text!r}")
    return int(text)


def _record(release: Release, arguments: argparse.Namespace) -> int:
    categories = select_categories(release, arguments.category)
    if arguments.output:
        arguments.output.mkdir(parents=True, exist_ok=True)
        if any(arguments.output.iterdir()):
            raise RecorderError(f"--output {arguments.output} is not empty\nChoose another directory.")
    campaign = Campaign(arguments.count)
    with running_driver(build_driver(release)) as run_scenario:
        print(f"Recording kube-scheduler {release.name} with seed {arguments.seed}.", file=sys.stderr)
        generated = generate_scenarios(release, categories, arguments.count, arguments.seed)
        campaign.record(run_scenario, generated, arguments.repeat)
    directory = arguments.output or Path(tempfile.mkdtemp(prefix="cases-", dir=cache_directory(release)))
    campaign.save(directory)
    print(campaign.summary(directory))
    exit_code, _ = campaign.verdict()
    return exit_code


if __name__ == "__main__":
    sys.exit(main())
