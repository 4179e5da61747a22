"""Record releases of damaged StatefulSets with a real control plane, or compare the records with gates."""

import argparse
import json
import signal
import sys
import tempfile
from pathlib import Path

from tests.accuracy.record_files import pack_records, read_records
from tests.accuracy.stateful_sets import compare, generate

_SEEDS_AT_ONCE = 25


def _record(options):
    from tests.accuracy.stateful_sets.record import FLAGS, add_node, record
    from tests.support.control_plane import ControlPlane

    options.records.mkdir(parents=True, exist_ok=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    seeds = range(options.start, options.start + options.count)
    with tempfile.TemporaryDirectory() as logs, ControlPlane(options.binaries.resolve(), Path(logs), FLAGS) as plane:
        add_node(plane)
        for index in range(0, len(seeds), _SEEDS_AT_ONCE):
            for new_record in record(plane, seeds[index : index + _SEEDS_AT_ONCE]):
                (options.records / f"{new_record['seed']}.json").write_text(json.dumps(new_record))
    return 0


def _compare(options):
    comparisons = []
    for record in read_records(options.records, options.seeds):
        with tempfile.TemporaryDirectory() as directory:
            comparisons.append(comparison := compare.compare(record, Path(directory)))
        if not comparison.agrees:
            print(
                f"{comparison.verdict}, really {record['unfinished'] or 'complete'}: {generate.plan(record['seed'])}"
            )
    print(compare.summary(comparisons))
    return int(not (comparisons and compare.meets_targets(comparisons)))


def _extract(options):
    for record in read_records(options.records, options.seeds):
        (directory := options.output / str(record["seed"])).mkdir(parents=True, exist_ok=True)
        print("kschedctl", *compare.write_inputs(record, directory))
    return 0


def _pack(options):
    pack_records(read_records(options.records, options.seeds), options.output)
    return 0


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.accuracy.stateful_sets", description=__doc__)
    commands = parser.add_subparsers(required=True)
    for name, run, description in (
        ("record", _record, "Run the scenarios on a control plane."),
        ("compare", _compare, "Print the disagreements and totals. Exit with 1 if a target is missed."),
        ("extract", _extract, "Write the inputs of scenarios, and print their commands."),
        ("pack", _pack, "Write records to one compressed file."),
    ):
        command = commands.add_parser(name, help=description)
        command.set_defaults(run=run)
        command.add_argument("records", type=Path, help="a directory of records, or a packed file")
        if run is _record:
            command.add_argument("--binaries", type=Path, required=True, help="the directory with the servers")
            command.add_argument("--start", type=int, default=1, help="the first seed")
            command.add_argument("--count", type=int, required=True, help="how many scenarios")
        else:
            command.add_argument("--seeds", type=int, nargs="+", help="default: all")
        if run in (_extract, _pack):
            command.add_argument("--output", type=Path, required=True)
    options = parser.parse_args()
    return options.run(options)


if __name__ == "__main__":
    sys.exit(main())
