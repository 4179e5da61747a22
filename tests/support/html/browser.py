"""Drive headless Chromium over a DevTools pipe."""

import json
import os
import shutil
import subprocess
import tempfile

PROGRAM = shutil.which("chromium")
FLAGS = (
    "--headless=new",
    "--remote-debugging-pipe",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
)


class Browser:
    """A browser with one tab.

    Attributes:
        faults: Script errors and policy violations.
        requests: The URLs that the page requested.
    """

    def __init__(self):
        to_read, self._out = os.pipe()
        self._in, to_write = os.pipe()
        self._home = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        command = f'exec "$0" "$@" 3<&{to_read} 4>&{to_write}'
        flags = (*FLAGS, *(["--no-sandbox"] if os.geteuid() == 0 else []))
        self._process = subprocess.Popen(
            ["bash", "-c", command, PROGRAM, *flags, f"--user-data-dir={self._home.name}", "about:blank"],
            pass_fds=(to_read, to_write),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        os.close(to_read)
        os.close(to_write)
        self._left = b""
        self._id = 0
        self._session = None
        self.faults = []
        self.requests = []
        self._loaded = False
        target = self.ask("Target.createTarget", url="about:blank")["targetId"]
        self._session = self.ask("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Log", "Network"):
            self.ask(f"{domain}.enable")

    def close(self):
        self._session = None
        self.ask("Browser.close")  # Killing it would leave children that write to its directory.
        self._process.wait()
        os.close(self._in)
        os.close(self._out)
        self._home.cleanup()

    def ask(self, method, **params):
        """Send a command and wait for its response."""
        self._id += 1
        message = {"id": self._id, "method": method, "params": params}
        if self._session:
            message["sessionId"] = self._session
        os.write(self._out, json.dumps(message).encode() + b"\0")
        while True:
            response = self._next()
            if response.get("id") == self._id:
                assert "error" not in response, response
                return response["result"]

    def open(self, url):
        """Load a page and reset `faults` and `requests`."""
        for address in ("about:blank", url):
            self.faults = []
            self.requests = []
            self._loaded = False
            self.ask("Page.navigate", url=address)
            while not self._loaded:
                self._next()

    def run(self, script):
        """Evaluate a JavaScript expression, awaiting it if it is a promise."""
        response = self.ask("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in response, response
        return response["result"].get("value")

    def show_as(self, width, height, scheme):
        """Emulate a screen size and a `light` or `dark` color scheme."""
        screen = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}
        self.ask("Emulation.setDeviceMetricsOverride", **screen)
        self.ask("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def type(self, text):
        """Type into the focused element."""
        self.ask("Input.insertText", text=text)

    def press(self, key):
        """Press a key."""
        for kind in ("keyDown", "keyUp"):
            self.ask("Input.dispatchKeyEvent", type=kind, key=key, code=key)

    def _next(self):
        while b"\0" not in self._left:
            read = os.read(self._in, 2**16)
            assert read, "the browser has ended"
            self._left += read
        line, _, self._left = self._left.partition(b"\0")
        message = json.loads(line)
        params = message.get("params", {})
        match message.get("method"):
            case "Runtime.exceptionThrown":
                self.faults.append(params["exceptionDetails"]["text"])
            case "Log.entryAdded" if params["entry"]["level"] in ("error", "warning"):
                self.faults.append(params["entry"]["text"])
            case "Network.requestWillBeSent":
                self.requests.append(params["request"]["url"])
            case "Page.loadEventFired":
                self._loaded = True
        return message
