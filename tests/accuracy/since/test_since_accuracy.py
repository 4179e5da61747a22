"""With `--since`, the first setting is the faulty one, in samples of the mutants, recordings and benchmark."""

import random

import pytest

from tests.accuracy.faults import records as fault_records
from tests.accuracy.mutants import records as mutant_records
from tests.accuracy.since.score import RECORDS, score_mutant, score_record
from tests.benchmarks import since as benchmark
from tests.support import cli


def assert_share(rows, min_share):
    assert sum(row["right"] for row in rows) >= min_share * len(rows), [row for row in rows if not row["right"]]


@pytest.mark.slow
def test_mutants_among_harmless_differences():
    base = mutant_records.read()
    cases = random.Random(1).sample(mutant_records.cases(base["mutants"]), 100)
    assert_share([score_mutant(base, case, 1, "--no-fixes") for case in cases], 0.95)


@pytest.mark.slow
def test_faults_after_all_nodes_were_replaced():
    records = fault_records.read(RECORDS)
    assert_share([row for record in records for row in score_record(record, "--no-fixes")], 0.9)


@pytest.mark.parametrize("fault", benchmark.FAULTS)
def test_small_benchmark_names_its_fault(tmp_path, fault):
    benchmark.write_inputs(tmp_path, nodes=12, differences=40)
    since = ("--since", f"{tmp_path}/earlier.json", "--no-fixes")
    assert benchmark.names_fault(cli.run(*benchmark.arguments(tmp_path, "drain", fault), *since).report, fault)
