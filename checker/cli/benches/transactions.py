"""Compares the CPU time, memory and verdicts of mettle-check with those of adya 0.1.0.

Usage: transactions.py METTLE_CHECK ADYA
The histories come from adya's simulated database. Each figure is the least of three runs.
"""

import os
import subprocess
import sys
import tempfile

# The model, the level that the database provides, the one that is checked, and the transactions.
CASES = [
    ("list-append", "serializable", "strict-serializable", 100_000),
    ("list-append", "snapshot-isolation", "serializable", 100_000),
    ("rw-register", "serializable", "serializable", 100_000),
    ("list-append", "serializable", "strict-serializable", 1_000_000),
]


def run(command: list[str]) -> tuple[float, int, int]:
    """Returns the CPU-seconds, the peak memory in MB, and the exit code."""
    child = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(child.pid, 0)
    code = os.waitstatus_to_exitcode(status)
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss // 1024, code


def main(mettle_check: str, adya: str) -> bool:
    verdicts_agree = True
    for model, provided, checked, count in CASES:
        with tempfile.NamedTemporaryFile(suffix=".jsonl") as file:
            options = ["-m", model, "-i", provided, "-c", provided, "-n", str(count)]
            run([adya, "run", "sim", *options, "-o", file.name])
            commands = [
                [mettle_check, "--model", model, "--isolation", checked, file.name],
                [adya, "check", "-m", model, "-c", checked, file.name],
            ]
            results = [min(run(command) for _ in range(3)) for command in commands]
        print(f"{count} of {model} at {provided}, checked as {checked}")
        for name, (seconds, megabytes, code) in zip(["mettle-check", "adya"], results):
            print(f"  {name:13} {seconds:6.2f} s {megabytes:5} MB  exit code {code}")
        verdicts_agree &= results[0][2] == results[1][2]
    return verdicts_agree


if __name__ == "__main__":
    sys.exit(0 if main(*sys.argv[1:]) else 1)
