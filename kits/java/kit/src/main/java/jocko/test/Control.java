package jocko.test;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.MILLISECONDS;

import com.grack.nanojson.JsonObject;
import com.grack.nanojson.JsonParser;
import com.grack.nanojson.JsonParserException;
import com.grack.nanojson.JsonWriter;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A process of {@code jocko dev --control} and its API. The process ends with the JVM, which closes its standard input. A
 * shutdown hook would stop it while the hooks of its clients still need it.
 */
final class Control {
    private static final int LOG_CHARS = 64 << 10;
    private static final long CALL_MS = 90_000;
    private static final long EXIT_MS = 2_000;
    private static final Pattern EXIT_REASON = Pattern.compile("^(?:jocko: |(?=panic: |fatal error: ))(.+)", Pattern.MULTILINE);

    /** The line that the process printed when it was ready. */
    final JsonObject ready;

    private final List<Thread> dependents = Collections.synchronizedList(new ArrayList<>());
    private final Process process;
    private final StringBuffer log = new StringBuffer();
    private final CompletableFuture<Void> exited = new CompletableFuture<>();
    private volatile boolean closed;
    private volatile boolean deathReported;

    Control(List<String> flags) {
        var command = new ArrayList<>(List.of(Binary.find(), "dev", "--control"));
        // On Windows, the JDK does not escape the quotes in an argument.
        flags.forEach(flag -> command.add(File.separatorChar == '\\' ? flag.replace("\"", "\\\"") : flag));
        try {
            process = new ProcessBuilder(command).start();
        } catch (IOException e) {
            throw new JockoException("cannot start jocko", e);
        }
        startDaemon(this::monitor);
        try {
            ready = run("starting jocko", CALL_MS, this::readReadyLine);
        } catch (JockoException e) {
            process.destroyForcibly();
            throw e;
        }
    }

    private JsonObject readReadyLine() throws IOException, JsonParserException {
        String line = lines(process.getInputStream()).readLine();
        if (line == null || !line.startsWith("{")) {
            throw new IOException("unexpected output: " + line);
        }
        return JsonParser.object().from(line);
    }

    private Void monitor() throws InterruptedException {
        try (BufferedReader in = lines(process.getErrorStream())) {
            for (String line = in.readLine(); line != null; line = in.readLine()) {
                log.append(line + "\n");
                log.delete(0, Math.max(0, log.length() - LOG_CHARS));
            }
        } catch (IOException e) {
            log.append("cannot read the rest of the log: " + e);
        }
        process.waitFor();
        exited.complete(null);
        return null;
    }

    /** Interrupts the thread if the process has died or dies before {@link #release}. */
    void interruptOnDeath(Thread thread) {
        dependents.add(thread);
        exited.thenRun(() -> {
            if (dependents.contains(thread)) {
                startDaemon(this::interruptDependents);
            }
        });
    }

    void release(Thread thread) {
        dependents.remove(thread);
    }

    // One interrupt is not enough: the test would block again while it closes its clients.
    private Void interruptDependents() throws InterruptedException {
        while (!closed && !dependents.isEmpty()) {
            Thread.sleep(100);
            dependents.forEach(Thread::interrupt);
        }
        return null;
    }

    String log() {
        return log.toString();
    }

    boolean hasDied() {
        return !closed && !process.isAlive();
    }

    /** Throws the cause if the process has died. */
    void check() {
        if (hasDied()) {
            awaitExit();
            deathReported = true;
            // A runner's summary shows only the first line, so that line has the reason.
            Matcher reason = EXIT_REASON.matcher(log());
            String exit = "jocko exited with code " + process.exitValue();
            throw new JockoException(exit + (reason.find() ? ": " + reason.group(1) : "") + "\n" + log);
        }
    }

    JsonObject call(String method, String path, String body) {
        return call(method, path, body, CALL_MS);
    }

    JsonObject waitFor(String path, Map<String, ?> fields, Duration timeout) {
        var body = new HashMap<String, Object>(fields);
        body.put("timeout_ms", timeout.toMillis());
        return call("POST", path, JsonWriter.string(body), timeout.toMillis() + CALL_MS);
    }

    private JsonObject call(String method, String path, String body, long timeoutMs) {
        if (closed) {
            throw new JockoException("the cluster is closed");
        }
        check();
        JsonObject response = run(method + " " + path, timeoutMs, () -> send(method, path, body));
        if (response.has("error")) {
            throw new JockoException(response.getString("error"));
        }
        return response;
    }

    // HttpClient would initialize TLS, which takes longer than the start of a broker.
    private JsonObject send(String method, String path, String body) throws IOException, JsonParserException {
        var http = (HttpURLConnection) URI.create(ready.getString("control_url") + path).toURL().openConnection(Proxy.NO_PROXY);
        http.setRequestMethod(method);
        http.setRequestProperty("Authorization", "Bearer " + ready.getString("token"));
        http.setRequestProperty("Connection", "close");
        if (body != null) {
            http.setDoOutput(true);
            http.getOutputStream().write(body.getBytes(UTF_8));
        }
        try (InputStream in = http.getResponseCode() == 200 ? http.getInputStream() : http.getErrorStream()) {
            return JsonParser.object().from(new String(in.readAllBytes(), UTF_8));
        }
    }

    // Blocking I/O ignores interrupts, such as that of a test's timeout, so it runs on another thread.
    private <T> T run(String action, long timeoutMs, Callable<T> task) {
        try {
            return startDaemon(task).get(timeoutMs, MILLISECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            check();
            throw new JockoException(action, e);
        } catch (ExecutionException e) {
            awaitExit();
            check();
            throw new JockoException(action, e.getCause());
        } catch (TimeoutException e) {
            throw new JockoException(action + ": no response after " + timeoutMs + " ms\n" + log);
        }
    }

    synchronized void close() {
        if (!deathReported) {
            check();
        }
        if (process.isAlive()) {
            closed = true;
            startDaemon(() -> send("POST", "/stop", "{}"));
            awaitExit();
            process.destroyForcibly();
            awaitExit();
        }
    }

    // This waits briefly for the exit and the end of the log, even on an interrupted thread.
    private void awaitExit() {
        exited.copy().completeOnTimeout(null, EXIT_MS, MILLISECONDS).join();
    }

    private static <T> Future<T> startDaemon(Callable<T> task) {
        var future = new FutureTask<>(task);
        var thread = new Thread(future, "jocko");
        thread.setDaemon(true);
        thread.start();
        return future;
    }

    private static BufferedReader lines(InputStream in) {
        return new BufferedReader(new InputStreamReader(in, UTF_8));
    }
}
