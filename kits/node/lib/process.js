"use strict";
const { randomUUID } = require("node:crypto");
const fs = require("node:fs");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
// A test may replace the global timers.
const { setTimeout, clearTimeout, setInterval, clearInterval } = require("node:timers");
const { JockoError, spawnBinary } = require("./binary.js");

const START_TIMEOUT_MS = 60_000;
const STOP_TIMEOUT_MS = 2_000;
const CALL_TIMEOUT_MS = 60_000; // in addition to the time for which a call is meant to wait
const RETAINED_BYTES = 1 << 20;
const REPORTED_LINES = 100;

const { NODE_TEST_CONTEXT, VITEST, JEST_WORKER_ID } = process.env;
const isWorker = Boolean(NODE_TEST_CONTEXT || (process.connected && (VITEST || JEST_WORKER_ID)));
const runnerPid = process.ppid;

/** A worker that waits in a Kafka client does not notice that its runner was killed, and would keep the cluster alive. */
function exitIfOrphaned() {
  if (!isWorker) return;
  try {
    process.kill(runnerPid, 0);
  } catch (error) {
    if (error.code === "ESRCH") process.kill(process.pid, "SIGKILL"); // Runners replace process.exit.
  }
}

/**
 * Runs jocko dev --control and calls its API. The calls use the process's standard input and output, because a test's
 * HTTP mocks, such as nock and MSW, intercept even plain sockets.
 */
class Process {
  /** Aborted with the cause if the process dies. */
  death = new AbortController();
  #logFile;
  #finalLog;
  #exited;
  #stopping;
  #lastCallId = 0;
  /** The function that takes the response of each unanswered call, by the call's ID. */
  #pendingCalls = new Map();

  /** Waits until the cluster is ready. If the optional signal aborts first, it kills the process and rejects. */
  async start(flags, signal) {
    signal?.throwIfAborted();
    // A pipe would fill and block the broker while a test blocks the event loop.
    const path = join(tmpdir(), `jocko-${randomUUID()}.log`);
    this.#logFile = fs.openSync(path, "ax+", 0o600);
    fs.unlinkSync(path);
    try {
      // Standard input closes when this process ends, which ends the child.
      const stdio = ["pipe", "pipe", this.#logFile];
      this.child = spawnBinary(["dev", "--control", ...flags], { stdio, windowsHide: true });
    } catch (error) {
      fs.closeSync(this.#logFile);
      throw error;
    }
    this.#exited = this.#watch();
    this.child.stdin.on("error", () => {}); // A write fails if the process has died, which #watch reports.
    const lines = createInterface(this.child.stdout);
    const ready = new Promise((resolve) => lines.once("line", resolve));
    const kill = () => this.child.kill("SIGKILL");
    signal?.addEventListener("abort", kill);
    const line = await waitAtMost(START_TIMEOUT_MS, Promise.race([ready, this.#exited]));
    signal?.removeEventListener("abort", kill);
    if (signal?.aborted) this.child.stdout.destroy(); // If JOCKO_BINARY is a script, its children may hold the pipe open.
    signal?.throwIfAborted();
    this.death.signal.throwIfAborted();
    try {
      this.info = JSON.parse(line);
    } catch {
      this.child.kill("SIGKILL");
      const cause = line ? `printed "${line}" instead of its addresses` : `was not ready after ${START_TIMEOUT_MS} ms`;
      throw new JockoError(`jocko ${cause}\n${tail(this.log)}`);
    }
    lines.on("line", (response) => this.#receive(response));
    // A forgotten stop must not keep the test runner alive.
    // @ts-expect-error The pipes are sockets, but are declared as streams.
    for (const handle of [this.child, this.child.stdin, this.child.stdout]) handle.unref();
  }

  async #watch() {
    const timer = setInterval(exitIfOrphaned, 500).unref();
    const cause = await new Promise((resolve) => {
      this.child.on("error", (error) => resolve(`could not run (${error.message})`));
      this.child.on("exit", (code, signal) =>
        resolve(signal ? `was killed by signal ${signal}` : `exited with code ${code}`),
      );
    });
    clearInterval(timer);
    this.#finalLog = this.log;
    fs.closeSync(this.#logFile);
    const expected = this.#stopping && (this.child.exitCode === 0 || this.child.killed);
    if (!expected) this.death.abort(new JockoError(describeExit(cause, this.log)));
    for (const resolve of this.#pendingCalls.values()) resolve(undefined);
  }

  get log() {
    if (this.#finalLog !== undefined) return this.#finalLog;
    const { size } = fs.fstatSync(this.#logFile);
    const buffer = Buffer.alloc(Math.min(size, RETAINED_BYTES));
    fs.readSync(this.#logFile, buffer, 0, buffer.length, size - buffer.length);
    return buffer.toString();
  }

  /** Returns the response, or undefined if the process ends or does not respond in time. */
  async #send(method, path, body, timeoutMs) {
    const id = ++this.#lastCallId;
    const response = new Promise((resolve) => this.#pendingCalls.set(id, resolve));
    this.child.stdin.write(`${JSON.stringify({ id, method, path, body })}\n`);
    try {
      return await waitAtMost(timeoutMs, response); // Its timer keeps the event loop alive.
    } finally {
      this.#pendingCalls.delete(id);
    }
  }

  #receive(line) {
    let response;
    try {
      response = JSON.parse(line);
    } catch {
      return; // The process has died in the middle of this line, which #watch reports.
    }
    this.#pendingCalls.get(response.id)?.(response);
  }

  async call(method, path, body) {
    this.#checkRunning();
    const text = typeof body === "string" ? body : JSON.stringify(body, formatBigInt);
    const timeoutMs = CALL_TIMEOUT_MS + (Number(body?.timeout_ms) || 0);
    const response = await this.#send(method, path, text, timeoutMs);
    if (response === undefined) {
      this.#checkRunning();
      throw new JockoError(`${method} ${path}: no response after ${timeoutMs} ms`);
    }
    if (response.status !== 200) throw new JockoError(response.body.error);
    return response.body;
  }

  #checkRunning() {
    this.death.signal.throwIfAborted();
    if (this.#stopping) throw new JockoError("the cluster is stopped");
  }

  async stop() {
    this.death.signal.throwIfAborted();
    this.#stopping ??= this.#terminate();
    await this.#stopping;
    this.death.signal.throwIfAborted();
  }

  async #terminate() {
    this.child.ref();
    this.#send("POST", "/stop", undefined, STOP_TIMEOUT_MS); // The kill covers a failure.
    await waitAtMost(STOP_TIMEOUT_MS, this.#exited);
    this.child.kill("SIGKILL");
    await this.#exited;
  }
}

/** Returns the promise's value, or undefined after the timeout. */
function waitAtMost(ms, promise) {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, ms);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Lets JSON.stringify write a BigInt as a number. Node.js 20 cannot do that, and throws a TypeError. */
function formatBigInt(_key, value) {
  return typeof value === "bigint" && JSON.rawJSON ? JSON.rawJSON(String(value)) : value;
}

/** Puts the reason that jocko has printed into the first line, because a runner's summary shows only that line. */
function describeExit(how, log) {
  const reason = /^(?:jocko: |(?=panic: |fatal error: ))(.+)/m.exec(log);
  return `jocko ${how}${reason ? `: ${reason[1]}` : ""}\n${tail(log)}`;
}

function tail(log) {
  return log.trimEnd().split("\n").slice(-REPORTED_LINES).join("\n");
}

module.exports = { Process, tail };
