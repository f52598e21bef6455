"""Runs the test suites of Kubernetes and etcd against a server, and compares the outcome with `expected.toml`."""

import argparse
import collections
import concurrent.futures
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tomllib

sys.dont_write_bytecode = True
import fetch

HERE = pathlib.Path(__file__).resolve().parent
# A process of tests is ended after so long. A test without a verdict has failed.
PATIENCE = {"etcd3": "10m", "cacher": "10m", "e2e": "2m"}


def arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("server", type=pathlib.Path, help="mettled, or any server with etcd's flags")
    parser.add_argument("--suite", action="append", choices=fetch.SUITES, help="may be repeated; default: all")
    parser.add_argument("--only", default="", metavar="REGEX", help="run the tests whose name has a match")
    parser.add_argument("--jobs", type=int, default=4, help="tests of etcd at a time; default: 4")
    parser.add_argument("--work", type=pathlib.Path, default=HERE.parent.parent / "target/suites")
    given = parser.parse_args()
    if not given.server.is_file():
        parser.error(f"{given.server} is no file. `cargo build --release -p mettle-server` builds mettled.")
    return given


def is_among(groups, test):
    """Whether one of these groups of `expected.toml` names `test`."""
    return any(re.fullmatch(pattern, test) for group in groups for pattern in group["tests"])


class Suite:
    """The program of one suite, and what it needs to find the server."""

    def __init__(self, name, work, server):
        self.program = fetch.build(work, name, server)
        self.folder = fetch.sources(work) / fetch.SUITES[name]
        self.environment = {**os.environ, "SUITE_SERVER": server}
        self.logs = work / "logs" / name
        self.logs.mkdir(parents=True, exist_ok=True)
        self.patience = PATIENCE[name]
        self.is_e2e = name == "e2e"
        self.flags = [f"-bin-dir={programs(work, server)}"] if self.is_e2e else []

    def tests(self):
        listed = subprocess.run([self.program, "-test.list=^Test"], cwd=self.folder, check=True, capture_output=True)
        return re.findall(r"^Test\w+$", listed.stdout.decode(), re.MULTILINE)

    def outcomes(self, tests, jobs):
        """etcd's tests use the same ports and leave servers behind, so each is a process of its own.
        Kubernetes' share one process: one of them needs what an earlier one has learnt of the server."""
        if not tests:
            return
        batches = [[test] for test in tests] if self.is_e2e else [tests]
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            for outcomes in pool.map(self.run, batches):
                yield from outcomes

    def run(self, batch):
        """Runs tests with a network and processes of their own. Gives test, outcome and log of each."""
        apart = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child"]
        loopback = ["sh", "-c", 'ip link set lo up && "$@"', "sh"]
        chosen = ["-test.v", f"-test.timeout={self.patience}", f"-test.run=^({'|'.join(batch)})$"]
        log = self.logs / f"{batch[0] if self.is_e2e else 'all'}.log"
        with log.open("wb") as said:
            command = [*apart, *loopback, self.program, *self.flags, *chosen]
            subprocess.run(command, cwd=self.folder, env=self.environment, stdout=said, stderr=said)
        said = re.findall(r"^--- (PASS|SKIP): (\w+) ", log.read_text(errors="replace"), re.MULTILINE)
        outcomes = {test: {"PASS": "passed", "SKIP": "skipped"}[word] for word, test in said}
        return [(test, outcomes.get(test, "failed"), log) for test in batch]


def programs(work, server):
    """A folder in which `server` is called etcd, beside the real etcdctl and etcdutl."""
    folder = work / "bin"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    (folder / "etcd").symlink_to(server)
    for tool in ["etcdctl", "etcdutl"]:
        (folder / tool).symlink_to(work / "root/usr/bin" / tool)
    return folder


def judge(name, suite, given, expected):
    """Runs one suite and prints what happened. True when each test ended as expected, and None without a test."""
    chosen = [test for test in suite.tests() if re.search(given.only, test)]
    tests = [test for test in chosen if not is_among(expected.get("left_out", []), test)]
    counts, surprises = collections.Counter(), []
    timed = [test for test in tests if is_among(expected.get("timed", []), test)]
    others = [test for test in tests if test not in timed]
    for test, outcome, log in itertools.chain(suite.outcomes(others, given.jobs), suite.outcomes(timed, 1)):
        counts[outcome] += 1
        due = next((one for one in ["failed", "skipped"] if is_among(expected.get(one, []), test)), "passed")
        if outcome != due:
            surprises.append(f"  {test} {outcome}, expected: {due}; {log}")
        if sys.stderr.isatty():
            print(f"{name}: {counts.total()} of {len(tests)}", end="\r", file=sys.stderr)
    figures = ", ".join(f"{counts[outcome]} {outcome}" for outcome in ["passed", "skipped", "failed"])
    print(f"{name}: {figures} of {len(tests)}; {len(chosen) - len(tests)} left out; {len(surprises)} not as expected")
    for surprise in surprises:
        print(surprise)
    sys.stdout.flush()
    return not surprises if tests else None


def main():
    given = arguments()
    work, server = given.work.resolve(), given.server.resolve()
    expected = tomllib.loads((HERE / "expected.toml").read_text())
    fetch.unpack(work)
    names = given.suite or fetch.SUITES
    verdicts = [judge(name, Suite(name, work, server), given, expected.get(name, {})) for name in names]
    return 0 if True in verdicts and False not in verdicts else 1


if __name__ == "__main__":
    sys.exit(main())
