"""Fetches the suites from Debian's unstable packages and builds them. Nothing is installed on the machine."""

import os
import pathlib
import re
import shutil
import subprocess
import tarfile

PACKAGES = ["golang-go", "golang-etcd-server-dev", "golang-k8s-apiserver-dev", "etcd-server", "etcd-client"]
GO_SOURCES = "usr/share/gocode/src"
STORAGE = "k8s.io/apiserver/pkg/storage"
# The Go package of each suite.
SUITES = {"etcd3": f"{STORAGE}/etcd3", "cacher": f"{STORAGE}/cacher", "e2e": "go.etcd.io/etcd/tests/e2e"}


def sources(work):
    """The folder with the sources of all Go packages."""
    return work / "root" / GO_SOURCES


def download(apt, packages):
    """Downloads packages into the folder `apt`, with lists apart from the machine's. Returns the command used."""
    for folder in ["lists/partial", "cache/archives/partial", "none"]:
        (apt / folder).mkdir(parents=True, exist_ok=True)
    (apt / "status").touch()
    keys = "/usr/share/keyrings/debian-archive-keyring.gpg"
    archive = f"[signed-by={keys}] {mirror()} unstable main"
    (apt / "sources.list").write_text(f"deb {archive}\ndeb-src {archive}\n")
    places = {
        "Etc::sourcelist": "sources.list",
        "Etc::sourceparts": "none",
        "State::lists": "lists",
        "State::status": "status",
        "Cache": "cache",
    }
    apt_get = ["apt-get", "-qq", *(f"-oDir::{name}={apt / place}" for name, place in places.items())]
    subprocess.run([*apt_get, "update"], check=True)
    subprocess.run([*apt_get, "install", "--download-only", "--no-install-recommends", *packages], check=True)
    return apt_get


def unpack_one(work, name):
    """Unpacks one package into `work/root`, once, without its dependencies."""
    if (work / "root").is_dir():
        return
    download(work / "apt", [name])
    package = max((work / "apt/cache/archives").glob(f"{name}_*.deb"))
    subprocess.run(["dpkg-deb", "--extract", package, work / "unpacking"], check=True)
    (work / "unpacking").rename(work / "root")


def unpack(work):
    """Unpacks the packages into `work/root`, once."""
    if (work / "root").is_dir():
        return
    apt = work / "apt"
    apt_get = download(apt, PACKAGES)
    for package in sorted((apt / "cache/archives").glob("*.deb")):
        if package.name.startswith(("golang-", "etcd-")):
            subprocess.run(["dpkg-deb", "--extract", package, work / "unpacking"], check=True)
    subprocess.run([*apt_get, "source", "--download-only", "etcd"], cwd=apt, check=True)
    add_sample(apt, work / "unpacking" / GO_SOURCES / "go.etcd.io/etcd")
    start_a_program(work / "unpacking" / GO_SOURCES / STORAGE / "etcd3/testserver")
    skip_nothing(work / "unpacking" / GO_SOURCES / SUITES["e2e"])
    (work / "unpacking").rename(work / "root")


def mirror():
    """The address of Debian's packages that this machine uses."""
    asked = ["apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
    found = subprocess.run(asked, check=True, capture_output=True, text=True).stdout.split()
    if not found:
        raise SystemExit("suites: apt knows no mirror of Debian. Run `apt-get update` on a Debian machine.")
    return found[0]


def add_sample(apt, etcd):
    """One test starts a member with etcd's sample of a configuration, which only the source package has."""
    with tarfile.open(next(apt.glob("etcd_*.orig.tar.*[gx]z"))) as source:
        sample = next(one for one in source if one.name.endswith("/etcd.conf.yml.sample"))
        (etcd / "etcd.conf.yml.sample").write_bytes(source.extractfile(sample).read())


def start_a_program(testserver):
    """Kubernetes' tests start an etcd inside their process. `program.go` takes the place of that one function."""
    file = testserver / "test_server.go"
    text = file.read_text()
    if text.count("func RunEtcd(") != 1:
        raise SystemExit(f"suites: {file} has no function RunEtcd. Bring ci/suites/program.go up to date.")
    file.write_text(text.replace("func RunEtcd(", "func runEmbedded("))
    shutil.copy(pathlib.Path(__file__).with_name("program.go"), testserver)


def skip_nothing(e2e):
    """Debian skips most of etcd's tests for the sake of its own builds. They run here."""
    for file in e2e.glob("*_test.go"):
        text = re.sub(r'^\tt\.Skip\("Debian.*\n', "", file.read_text(), flags=re.MULTILINE)
        file.write_text(text.replace('t.Skip("Debian', 't.Fatal("Debian'))


def build(work, suite, server):
    """The program of a suite, built once. etcd's tests expect the version with which they are built: the server's."""
    name, flags = suite, []
    if suite == "e2e":
        said = subprocess.run([server, "--version"], check=True, capture_output=True, text=True).stdout
        version = re.search(r"^etcd Version: (\S+)", said, re.MULTILINE)[1]
        name, flags = f"{suite}-{version}", [f"-ldflags=-X go.etcd.io/etcd/api/version.Version={version}"]
    program = work / f"{name}.test"
    if not program.exists():
        print(f"suites: building {name}, for some minutes", flush=True)
        go = {"GO111MODULE": "off", "CGO_ENABLED": "0", "GOPATH": sources(work).parent, "GOCACHE": work / "go"}
        command = [work / "root/usr/bin/go", "test", "-c", "-vet=off", *flags, "-o", program, SUITES[suite]]
        subprocess.run(command, check=True, env={**os.environ, **go})
    return program
