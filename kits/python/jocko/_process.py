"""Runs jocko dev --control and calls its API."""

from __future__ import annotations

import _socket
import asyncio
import collections
import contextlib
import json
import os
import platform
import re
import selectors
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

START_TIMEOUT = 60
STOP_TIMEOUT = 2
CALL_TIMEOUT = 60  # in addition to the time for which a call is meant to wait
RETAINED_LINES = 10_000
REPORTED_LINES = 100

# The pytest plugin learns of every process here, including those of a project's own fixtures.
start_hooks: list[Callable[[Process], None]] = []


class JockoError(Exception):
    """The cluster did not start, rejected a call, timed out or died. The message has the cause."""


def find_binary() -> str:
    if override := os.environ.get("JOCKO_BINARY"):
        return override
    binary = Path(__file__).parent / "bin" / ("jocko.exe" if sys.platform == "win32" else "jocko")
    if not binary.exists():
        raise JockoError(
            f"this wheel has no binary for {sys.platform}-{platform.machine()}: "
            "install the wheel of this platform, or set JOCKO_BINARY"
        )
    return str(binary)


def describe_launch_error(error: OSError) -> str:
    return f"cannot run {find_binary()} on {sys.platform}-{platform.machine()}: {error.strerror}"


def _describe_exit(how: str, log: str, end_of_log: str) -> str:
    """Puts the reason that jocko has printed into the first line, because a runner's summary shows only that line."""
    reason = re.search(r"^(?:jocko: |(?=panic: |fatal error: ))(.+)", log, re.MULTILINE)
    return f"jocko {how}{': ' + reason[1] if reason else ''}\n{end_of_log}"


_BLOCKED_LOOP_ADVICE = (
    "This call has blocked the asyncio event loop, so no task could run in the meantime. "
    "Await the same method of the attribute aio instead, as in: await jocko.aio.wait_for_zero_lag(group)"
)


def _is_in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _exchange(url: str, request: bytes, timeout: float) -> bytes:
    """Sends a request, and returns all that arrives until the server closes the connection.

    A test's HTTP mocks, such as vcrpy and HTTPretty, replace the modules http.client and socket, but not _socket.
    The selector lets other greenlets run under gevent.
    """
    host, port = url.removeprefix("http://").split(":")
    with contextlib.closing(_socket.socket()) as connection, selectors.DefaultSelector() as selector:
        connection.settimeout(timeout)
        connection.connect((host, int(port)))
        connection.sendall(request)
        selector.register(connection.fileno(), selectors.EVENT_READ)
        response = bytearray()
        while selector.select(timeout):
            if not (chunk := connection.recv(1 << 16)):
                return bytes(response)
            response += chunk
    raise TimeoutError(f"no response after {timeout} s")


class Process:
    def __init__(self, flags: list[str]) -> None:
        self.stopped = False
        self._killed = False
        self.failure: str | None = None
        self.failure_reported = False
        self.on_failure: Callable[[], None] = lambda: None
        self._lines: collections.deque[str] = collections.deque(maxlen=RETAINED_LINES)
        try:
            self.child = subprocess.Popen(
                [find_binary(), "dev", "--control", *flags],
                stdin=subprocess.PIPE,  # closes when this process ends, which ends the child
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                encoding="utf-8",
                errors="replace",
                start_new_session=True,  # Ctrl-C in a debugger must not end the cluster.
            )
        except OSError as error:
            raise JockoError(describe_launch_error(error)) from None
        self._watcher = threading.Thread(target=self._watch, name="jocko", daemon=True)
        self._watcher.start()
        try:
            self.info = self._wait_until_ready()
        except BaseException:
            self._kill()
            raise
        for hook in start_hooks:
            hook(self)

    def _watch(self) -> None:
        assert self.child.stdin and self.child.stderr
        with self.child.stdin, self.child.stderr:
            for line in self.child.stderr:
                self._lines.append(line)
            code = self.child.wait()
        expected = self._killed or (self.stopped and code == 0)
        if not expected:
            cause = f"was killed by signal {-code}" if code < 0 else f"exited with code {code}"
            self.failure = _describe_exit(cause, self.log(RETAINED_LINES), self.log())
            self.on_failure()

    def _wait_until_ready(self) -> Any:
        def abort() -> None:
            self._lines.append(f"jocko: the cluster was not ready after {START_TIMEOUT} s\n")
            self.child.kill()

        assert self.child.stdout
        timer = threading.Timer(START_TIMEOUT, abort)
        timer.start()
        try:
            line = self.child.stdout.readline()
        finally:
            timer.cancel()
        try:
            return json.loads(line)
        except ValueError:
            raise self._explain(f"jocko printed {line!r} instead of its addresses") from None

    def _explain(self, symptom: str) -> JockoError:
        """Prefers the cause of an exit to its symptom, which arrives first."""
        self._watcher.join(STOP_TIMEOUT)
        self.failure_reported = self.failure is not None
        return JockoError(self.failure or symptom)

    def _send(self, method: str, path: str, body: str | None, timeout: float) -> Any:
        content = (body or "").encode()
        head = f"{method} {path} HTTP/1.0\r\nAuthorization: Bearer {self.info['token']}\r\nContent-Length: {len(content)}"
        response = _exchange(self.info["control_url"], f"{head}\r\n\r\n".encode() + content, timeout)
        try:
            result = json.loads(response.partition(b"\r\n\r\n")[2])
        except ValueError:
            raise ConnectionError("the connection ended before the response") from None
        if "error" in result:
            raise JockoError(result["error"])
        return result

    def call(self, method: str, path: str, body: str | None = None, wait: float = 0) -> Any:
        if self.failure or self.stopped:
            raise self._explain("the cluster is stopped")
        try:
            return self._send(method, path, body, CALL_TIMEOUT + wait)
        except OSError as error:
            raise self._explain(f"{method} {path}: {error}") from None

    def wait(self, path: str, timeout: float, **fields: object) -> Any:
        body = json.dumps({**fields, "timeout_ms": round(timeout * 1000)}, ensure_ascii=False, allow_nan=False)
        try:
            return self.call("POST", path, body, timeout)
        except JockoError as error:
            if "timed out" in str(error) and _is_in_event_loop():
                raise JockoError(f"{str(error).rstrip('.')}. {_BLOCKED_LOOP_ADVICE}") from None
            raise

    def log(self, lines: int = REPORTED_LINES) -> str:
        return "".join(list(self._lines)[-lines:])

    def stop(self) -> None:
        if self.stopped:
            return
        self.stopped = True
        try:
            if not self.failure:
                with contextlib.suppress(OSError):
                    self._send("POST", "/stop", None, STOP_TIMEOUT)
                self._watcher.join(STOP_TIMEOUT)
        finally:
            self._kill()
        if self.failure and not self.failure_reported:
            raise JockoError(self.failure)

    def _kill(self) -> None:
        assert self.child.stdout
        self._killed = True
        self.child.kill()
        self._watcher.join(STOP_TIMEOUT)
        self.child.stdout.close()
