"""Makes each kind of HTML page, and uses it in Chromium at two widths.

Usage: pages.py WORK_DIRECTORY PROGRAM...

It fails on a script error, a dead link, or a page that is wider than its window.
"""

import base64
import fcntl
import json
import os
import select
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

WIDTHS = [1280, 640]
HEIGHT = 900
TIMEOUT_SECONDS = 600
USE_CONTROLS = Path(__file__).with_suffix(".js").read_text()

BUG = "planted/ack-before-durable --plant R2"
TOY = "system.toml --set sync=no"
SHORT = "--shrink-seconds 5 --nightly nights"

# The arguments of `mettle`, and its exit code. The two sweeps are also two nights.
COMMANDS = [
    ("run faults/leader-partition --seed 7 --report-dir pass", 0),
    (f"run {BUG} --seed 1 --report-dir fail", 1),
    ("shrink fail --max-seconds 30", 1),
    ("why fail --max-seconds 30 --futures 2", 1),
    (f"sweep {BUG} --seeds 1 {SHORT} --report-dir scenario", 1),
    (f"sweep {TOY} --seeds 0..30 {SHORT} --report-dir system", 1),
    ("check fail/history.ndjson --html etcd-history.html", 1),
    ("check cycle.edn --model list-append --html jepsen-history.html", 1),
]

# The sweeps' pages link to their reports, which include that of the system file.
PAGES = [
    "pass/index.html",
    "fail/index.html",
    "fail/smallest/index.html",
    "scenario/sweep.html",
    "system/sweep.html",
    "nights/index.html",
    "etcd-history.html",
    "jepsen-history.html",
]

# Each transaction reads the other's write.
CYCLE = """\
{:type :invoke, :process 0, :f :txn, :value [[:append 1 1] [:r 2 nil]]}
{:type :invoke, :process 1, :f :txn, :value [[:append 2 1] [:r 1 nil]]}
{:type :ok, :process 0, :f :txn, :value [[:append 1 1] [:r 2 [1]]]}
{:type :ok, :process 1, :f :txn, :value [[:append 2 1] [:r 1 [1]]]}
"""

# Pages that must fail, each with the problem that it must be reported for.
PLANTED = [
    ("script error", "<script>missing()</script>"),
    ("script error", "<button onclick='missing()'>button</button>"),
    ("dead link", "<a href='missing.html'>link</a>"),
    ("dead link", "<a href='#missing'>link</a>"),
    ("overflow", "<details><summary>more</summary><hr width=700></details>"),
]

FLAGS = """--headless --disable-gpu --disable-quic --no-first-run --disable-sync
--disable-background-networking --disable-component-update --remote-debugging-pipe"""


class Browser:
    """One tab of Chromium, driven by the DevTools protocol over a pair of pipes."""

    def __init__(self, program: str, profile: Path) -> None:
        (commands, self.commands), (self.replies, replies) = os.pipe(), os.pipe()

        def connect() -> None:
            # Chromium expects the pipes as descriptors 3 and 4, which these may have now.
            ends = [fcntl.fcntl(it, fcntl.F_DUPFD, 5) for it in (commands, replies)]
            os.dup2(ends[0], 3)
            os.dup2(ends[1], 4)

        words = [program, *FLAGS.split(), f"--user-data-dir={profile}", "about:blank"]
        words.append("--host-resolver-rules=MAP * ~NOTFOUND")
        if os.geteuid() == 0:
            words.append("--no-sandbox")  # Chromium refuses its sandbox as root.
        with open("chromium.log", "w") as log:
            self.process = subprocess.Popen(
                words, preexec_fn=connect, close_fds=False, stdout=log, stderr=log
            )
        os.close(commands)
        os.close(replies)
        self.unread, self.loads = b"", 0
        self.errors: list[str] = []
        self.session: dict[str, str] = {}
        tab = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **tab)
        for domain in ("Page", "Runtime", "Log"):
            self.call(f"{domain}.enable")

    def close(self) -> None:
        os.close(self.commands)  # Chromium then exits.
        try:
            self.process.wait(30)
        except subprocess.TimeoutExpired:
            self.process.kill()

    def receive(self) -> Any:
        while b"\0" not in self.unread:
            is_ready = select.select([self.replies], [], [], TIMEOUT_SECONDS)[0]
            if not is_ready or not (more := os.read(self.replies, 1 << 20)):
                sys.exit(f"Chromium does not answer; see {Path.cwd()}/chromium.log")
            self.unread += more
        text, self.unread = self.unread.split(b"\0", 1)
        message = json.loads(text)
        match message.get("method"), message.get("params"):
            case "Page.loadEventFired", _:
                self.loads += 1
            case "Runtime.exceptionThrown", {"exceptionDetails": details}:
                self.errors.append(describe(details))
            case "Log.entryAdded", {"entry": {"level": "error", "text": error}}:
                self.errors.append(error)
        return message

    def call(self, method: str, **params: Any) -> Any:
        command = {"id": 1, "method": method, "params": params, **self.session}
        os.write(self.commands, json.dumps(command).encode() + b"\0")
        while "id" not in (reply := self.receive()):
            pass
        if "error" in reply:
            sys.exit(f"{method}: {reply['error']}")
        return reply["result"]

    def evaluate(self, script: str) -> Any:
        options = {"awaitPromise": True, "returnByValue": True}
        reply = self.call("Runtime.evaluate", expression=script, **options)
        if "exceptionDetails" in reply:
            sys.exit(describe(reply["exceptionDetails"]))
        return reply["result"].get("value")

    def load(self, method: str, **params: Any) -> None:
        """Makes a call that loads a page, and waits until that is drawn."""
        loads = self.loads
        self.call(method, **params)
        while self.loads == loads:
            self.receive()
        self.evaluate("new Promise(requestAnimationFrame)")

    def use_mouse(self, selector: str) -> None:
        """Hovers, drags, clicks, double-clicks and scrolls on an element."""
        box = self.evaluate(
            f"{{ const it = document.querySelector('{selector}'); it?.scrollIntoView();"
            "it?.getBoundingClientRect().toJSON() }"
        )
        if not box:
            return
        x, y = box["x"] + box["width"] / 2, box["y"] + min(box["height"], HEIGHT) / 2
        left = {"button": "left", "buttons": 1}
        events: list[dict[str, Any]] = [
            {"type": "mouseMoved"},
            {"type": "mousePressed", **left},
            {"type": "mouseMoved", **left, "x": x + 40},
            {"type": "mouseReleased", **left, "x": x + 40},
            {"type": "mousePressed", **left, "clickCount": 2},
            {"type": "mouseReleased", **left, "clickCount": 2},
            {"type": "mouseWheel", "deltaX": 0, "deltaY": 100},
        ]
        for event in events:
            self.call("Input.dispatchMouseEvent", **{"x": x, "y": y, **event})

    def screenshot(self, file: Path) -> None:
        size = self.call("Page.getLayoutMetrics")["cssContentSize"]
        clip = {**size, "height": min(size["height"], 4 * HEIGHT), "scale": 1}
        shot = self.call(
            "Page.captureScreenshot", clip=clip, captureBeyondViewport=True
        )
        file.write_bytes(base64.b64decode(shot["data"]))


def describe(exception: Any) -> str:
    """Returns the message and the innermost frame."""
    text = exception.get("exception", {}).get("description", exception["text"])
    return " ".join(line.strip() for line in text.splitlines()[:2])


def use(browser: Browser, page: Path, width: int) -> tuple[list[str], list[Path]]:
    """Returns the problems of a page, and the pages that it links to."""
    name = os.path.relpath(page).removesuffix(".html").replace("/", "-")
    window = {"width": width, "height": HEIGHT, "deviceScaleFactor": 1, "mobile": False}
    browser.call("Emulation.setDeviceMetricsOverride", **window)
    browser.errors.clear()
    browser.load("Page.navigate", url=page.as_uri())
    browser.screenshot(Path(f"shots/{name}-{width}.png"))
    browser.use_mouse("#map")
    browser.use_mouse("#lanes")
    result = browser.evaluate(USE_CONTROLS)
    closer = "document.querySelector('.closer')"
    if browser.evaluate(f"Boolean({closer})"):
        browser.load("Runtime.evaluate", expression=f"{closer}.click()")
    urls = [urlsplit(link) for link in result["links"]]
    files = [Path(unquote(url.path)) for url in urls if url.scheme == "file"]
    dead = [str(file) for file in files if not file.exists()] + result["deadAnchors"]
    problems = [f"script error: {error}" for error in dict.fromkeys(browser.errors)]
    problems += [f"dead link: {link}" for link in dead]
    problems += [f"overflow {result['overflow']}"] if result["overflow"] else []
    print(f"ci: {name} at {width} px: {result['actions']} actions", flush=True)
    return problems, [it for it in files if it.suffix == ".html" and it.exists()]


def check(browser: Browser, names: list[str]) -> list[str]:
    """Returns the problems of these pages, and of all that their links lead to."""
    pages, problems = [Path(name).resolve(strict=True) for name in names], []
    for page in pages:
        for width in WIDTHS:
            found, linked = use(browser, page, width)
            problems += [f"{page} at {width} px: {problem}" for problem in found]
            pages += sorted(set(linked) - set(pages))
    return problems


def mettle(arguments: str, code: int) -> None:
    print(f"ci: mettle {arguments}", flush=True)
    words = ["bin/mettle", *arguments.split()]
    done = subprocess.run(
        words, capture_output=True, text=True, timeout=TIMEOUT_SECONDS
    )
    if done.returncode != code:
        sys.exit(
            f"exit code {done.returncode}, not {code}:\n{done.stderr}{done.stdout}"
        )


def make_pages() -> None:
    mettle("init", 0)
    system = Path("system.toml")
    system.write_text(system.read_text().replace("[[role]]", '[[role]]\nname = "db"'))
    Path("cycle.edn").write_text(CYCLE)
    for arguments, code in COMMANDS:
        mettle(arguments, code)


def main() -> None:
    work, *programs = [Path(word).resolve() for word in sys.argv[1:]]
    chromium = shutil.which("chromium") or shutil.which("chromium-browser")
    if not chromium:
        sys.exit("ci: pages FAILED: chromium is not on PATH")
    shutil.rmtree(work, ignore_errors=True)
    (work / "shots").mkdir(parents=True)
    os.chdir(work)
    # `mettle` takes the simulator beside it, which in target/debug is not the simulated build.
    os.mkdir("bin")
    for program in programs:
        shutil.copy(program, "bin")
    browser = Browser(chromium, work / "profile")
    try:
        for number, (problem, html) in enumerate(PLANTED):
            planted = Path(f"planted-{number}.html")
            planted.write_text(f"<!doctype html>{html}")
            if not any(f"px: {problem}" in it for it in check(browser, [planted.name])):
                sys.exit(f"ci: pages FAILED: missed the planted {problem}: {html}")
        make_pages()
        problems = check(browser, PAGES)
    finally:
        browser.close()
    if problems:
        sys.exit("\n".join(f"ci: pages FAILED: {problem}" for problem in problems))


if __name__ == "__main__":
    main()
