// What Chromium does in `cargo xtask bench distant`, which evaluates this file in a page and then calls `measure`.

/**
 * @typedef {{kind: "download", count: number, parallel: number, bytes: number}
 *   | {kind: "upload", bytes: number}
 *   | {kind: "endless-download"}
 *   | {kind: "page"}
 *   | {kind: "script"}} Workload
 *
 * @typedef {object} Progress
 * @property {number} bytes The downloaded bytes so far.
 * @property {number} longestPause The longest wait of a download for its next bytes, in milliseconds.
 * @property {string[]} failures One for each request that went wrong.
 * @property {AbortSignal} signal Aborts at the timeout.
 */

/** More than the link carries before the timeout, but little more, because nginx buffers all of it. */
const ENDLESS_BYTES = 110_000_000;
const POLL_MILLISECONDS = 10;

/**
 * @param {Workload} workload
 * @param {string} protocol The `nextHopProtocol` that every response must have.
 * @param {number} timeoutSeconds
 */
async function measure(workload, protocol, timeoutSeconds) {
  // A page's time starts with its navigation, so it includes the handshake.
  const isPage = workload.kind === "page" || workload.kind === "script";
  const start = isPage ? 0 : performance.now();
  const signal = AbortSignal.timeout(Math.max(0, start + timeoutSeconds * 1000 - performance.now()));
  /** @type {Progress} */
  const progress = { bytes: 0, longestPause: 0, failures: [], signal };
  performance.setResourceTimingBufferSize(10_000);

  const end = await run(workload, progress);
  const timedOut = signal.aborted && workload.kind !== "endless-download";

  // Chromium adds a request's entry a moment after its end.
  await sleep(10 * POLL_MILLISECONDS);
  const failures = progress.failures.concat(wrongProtocols(protocol));
  return {
    seconds: (end - start) / 1000,
    bytes: progress.bytes,
    longest_pause_seconds: progress.longestPause / 1000,
    timed_out: timedOut,
    failures,
  };
}

/**
 * @param {Workload} workload
 * @param {Progress} progress
 * @returns {Promise<number>} When the timed part ended.
 */
async function run(workload, progress) {
  switch (workload.kind) {
    case "download":
      await downloadAll(workload.count, workload.parallel, workload.bytes, progress);
      return performance.now();
    case "endless-download":
      await downloadAll(1, 1, ENDLESS_BYTES, progress);
      return performance.now();
    case "upload":
      await attempt(upload(workload.bytes, progress), progress);
      return performance.now();
    case "page":
      await checkAssets(progress);
      return timings("navigation")[0].duration;
    case "script":
      await checkAssets(progress);
      return performance.getEntriesByName("script")[0]?.startTime ?? performance.now();
  }
}

/**
 * @param {number} count
 * @param {number} parallel
 * @param {number} bytes The size of each response.
 * @param {Progress} progress
 */
async function downloadAll(count, parallel, bytes, progress) {
  let started = 0;
  const downloadInTurn = async () => {
    while (started < count && !progress.signal.aborted) {
      await attempt(download(`/bytes?size=${bytes}&n=${started++}`, bytes, progress), progress);
    }
  };
  await Promise.all(Array.from({ length: parallel }, downloadInTurn));
}

/**
 * @param {string} url
 * @param {number} bytes
 * @param {Progress} progress
 */
async function download(url, bytes, progress) {
  const response = await timePause(fetch(url, { signal: progress.signal, cache: "no-store" }), progress);
  if (response.status !== 200 || response.body === null) {
    throw new Error(`status ${response.status}`);
  }

  const reader = response.body.getReader();
  const read = () => timePause(reader.read(), progress);
  let received = 0;
  for (let part = await read(); !part.done; part = await read()) {
    received += part.value.length;
    progress.bytes += part.value.length;
  }
  if (received !== bytes) {
    throw new Error(`${received} of ${bytes} bytes arrived`);
  }
}

/**
 * A wait also counts if a reset or the timeout ends it.
 *
 * @template T
 * @param {Promise<T>} next
 * @param {Progress} progress
 */
async function timePause(next, progress) {
  const start = performance.now();
  try {
    return await next;
  } finally {
    progress.longestPause = Math.max(progress.longestPause, performance.now() - start);
  }
}

/**
 * @param {number} bytes
 * @param {Progress} progress
 */
async function upload(bytes, progress) {
  const body = new Uint8Array(bytes);
  const response = await fetch("/upload", { method: "POST", body, signal: progress.signal });
  const received = await response.text();
  if (response.status !== 200 || Number(received) !== bytes) {
    throw new Error(`status ${response.status}: ${received}`);
  }
}

/**
 * Notes a request's failure, unless the timeout has ended it.
 *
 * @param {Promise<void>} request
 * @param {Progress} progress
 */
async function attempt(request, progress) {
  try {
    await request;
  } catch (error) {
    if (!progress.signal.aborted) {
      progress.failures.push(String(error));
    }
  }
}

/**
 * Waits until the page has loaded, and checks that each asset has the size that its URL asks for.
 *
 * @param {Progress} progress
 */
async function checkAssets(progress) {
  // The navigation has no duration until the load event has ended.
  while (timings("navigation")[0].duration === 0) {
    if (progress.signal.aborted) {
      return;
    }
    await sleep(POLL_MILLISECONDS);
  }

  const assets = document.querySelectorAll("[src], link[rel=stylesheet]");
  if (assets.length === 0) {
    progress.failures.push(`the page has no assets: status ${timings("navigation")[0].responseStatus}`);
  }
  for (const asset of assets) {
    const url = new URL(asset.getAttribute("src") ?? asset.getAttribute("href") ?? "", location.href);
    const received = timings("resource").find((entry) => entry.name === url.href)?.decodedBodySize ?? 0;
    progress.bytes += received;
    if (received !== Number(url.searchParams.get("size"))) {
      progress.failures.push(`${received} bytes arrived of ${url.pathname}${url.search}`);
    }
  }
}

/** @param {string} protocol */
function wrongProtocols(protocol) {
  // A request that failed or was aborted has no protocol.
  const responses = timings("resource").filter((entry) => entry.nextHopProtocol !== "");
  return timings("navigation")
    .concat(responses)
    .filter((entry) => entry.nextHopProtocol !== protocol)
    .map((entry) => `a response came over "${entry.nextHopProtocol}"`);
}

/** @param {"navigation" | "resource"} type */
function timings(type) {
  return /** @type {PerformanceResourceTiming[]} */ (performance.getEntriesByType(type));
}

/** @param {number} milliseconds */
function sleep(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

Object.assign(globalThis, { measure });
