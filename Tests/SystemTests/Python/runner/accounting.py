"""Runs the test runner on a real test bundle's sample tests, and checks that no outcome gets lost.

    accounting.py BUNDLE
"""

import contextlib
import io
import os
import sys
import tempfile

from testrun import checks, processes, suites
from testrun.report import Report

SAMPLES = "SystemTests.RunnerSamples/"
suites.BUNDLE[0] = os.path.abspath(sys.argv[1])
# As after `cluster.sh env`. The tests must not see these.
os.environ["ETCDCTL_ENDPOINTS"] = os.environ["MARTLET_ENDPOINTS"] = "127.0.0.1:1"


def run(outcome, *commands):
    os.environ["MARTLET_TEST_SAMPLE"] = outcome
    report, output = Report(), io.StringIO()
    with tempfile.TemporaryDirectory() as directory, contextlib.chdir(directory), contextlib.redirect_stdout(output):
        processes.LOGS.mkdir(parents=True)
        suites.run_all([test for test in suites.list_tests() if test.startswith(SAMPLES)], report)
        checks.run_all([checks.Check(f"check {n}", command) for n, command in enumerate(commands, 1)], report)
        return report.summarize(), report, output.getvalue()


code, report, output = run("pass")
assert code == 0 and not report.skipped and "Test run with 2 tests passed" in output, output
assert list(report.finished) == [SAMPLES + "outcome()", SAMPLES + "alone()"], report

code, report, output = run("skip")
assert code == 0 and f"Skipped: the sample's reason\n  {SAMPLES}outcome()" in output, output

code, report, output = run("fail")
assert code == 1 and "the sample's failure" in output and "tests failed" in output, output

# A process that exits with 0 in the middle of a test has not passed.
code, report, output = run("exit")
assert code == 1 and f"did not finish:\n  {SAMPLES}alone()\n  {SAMPLES}outcome()" in output, output

# A failed check hides no later one, and its counters do not bury its cause. Checks yield to the tests.
code, report, output = run(
    "pass", "echo 'seed 7: Hang'; seq -f 'check reads decided %g times' 200; false",
    f"[ $(nice) = {min(os.nice(0) + 10, 19)} ]", "echo another cause; false",
)
assert code == 1 and report.failed == ["check 1", "check 3"] and "check 2 passed" in output, output
assert "seed 7: Hang\n\nFailed: check 3" in output, output
assert "another cause\n\nAll failures:\n  check 1\n  check 3\n\n✘" in output, output
