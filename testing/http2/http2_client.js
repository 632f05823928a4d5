// A plaintext HTTP/2 client on Node's `http2` module.
//
//   node http2_client.js ADDRESS SCENARIO [ARGUMENT...]
//
// It prints a JSON object that counts the outcomes of the scenario's requests, such as `{"200": 60}`.

import { Buffer } from "node:buffer";
import { connect, constants } from "node:http2";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

/** @typedef {import("node:http2").ClientHttp2Session} Session */
/** @typedef {import("node:http2").ClientHttp2Stream} Stream */

const CHUNK = Buffer.alloc(64 * 1024);
/** Only a request that is blocked for good takes this long. */
const TIMEOUT_MS = 30_000;
/** A transfer has stalled after this time without progress. */
const STALL_MS = 1000;

const [address, scenario, ...parameters] = process.argv.slice(2);

/** @returns {Session} */
function open() {
  return connect(`http://${address}`, { maxSessionMemory: 1000 }).on("error", () => {});
}

/**
 * Reads a response. The outcome is its gRPC status if it has one, and otherwise its HTTP status.
 * @param {Stream} stream
 * @returns {Promise<string>}
 */
function outcome(stream) {
  let status = "no response";
  /** @param {import("node:http2").IncomingHttpHeaders} fields */
  const record = (fields) => {
    const code = fields["grpc-status"];
    status = code === undefined ? String(fields[":status"] ?? status) : `grpc-status ${code}`;
  };
  stream.on("response", record).on("trailers", record).on("error", () => {}).resume();
  return new Promise((resolve) => {
    stream.setTimeout(TIMEOUT_MS, () => resolve("timeout"));
    stream.on("close", () => resolve(stream.rstCode ? `reset ${stream.rstCode}` : status));
  });
}

/**
 * @param {Session} session
 * @param {string} path
 * @param {Buffer | string} body
 * @param {Record<string, string>} [headers]
 */
async function post(session, path, body, headers = {}) {
  if (session.closed || session.destroyed) return "connection closed";
  const stream = session.request({ ":method": "POST", ":path": path, ...headers });
  stream.end(body);
  return outcome(stream);
}

/**
 * Waits until a count stays the same.
 * @param {() => Promise<number> | number} progress
 */
async function untilStalled(progress) {
  let before;
  let after = await progress();
  while (after !== before) {
    await sleep(STALL_MS);
    before = after;
    after = await progress();
  }
}

/**
 * Asks `http2_server.js` directly how much it has sent.
 * @param {Session} backend
 */
async function downloadedBytes(backend) {
  let text = "";
  for await (const chunk of backend.request({ ":path": "/counts" })) text += chunk;
  return Number(JSON.parse(text).downloadedBytes);
}

/**
 * @template T
 * @param {number} count
 * @param {() => T} make
 */
function times(count, make) {
  return Array.from({ length: count }, make);
}

/** @type {Record<string, (...parameters: string[]) => Promise<string[]>>} */
const scenarios = {
  // POST requests with distinct queries, from connections that have up to 20 open at a time.
  async posts(path, total, concurrency) {
    /** @type {string[]} */
    const outcomes = [];
    let started = 0;
    /** @param {Session} session */
    const send = async (session) => {
      while (started < Number(total)) outcomes.push(await post(session, `${path}?${started++}`, "body"));
    };
    const sessions = times(Number(concurrency) / 20, open);
    await Promise.all(sessions.flatMap((session) => times(20, () => send(session))));
    return outcomes;
  },

  // Cancels waiting requests, 20 at a time, then sends one more on the same connection.
  async cancel(count) {
    const session = open();
    for (let cancelled = 0; cancelled < Number(count); cancelled += 20) {
      const streams = times(20, () => session.request({ ":path": "/hang" }).on("error", () => {}));
      await post(session, "/delay", "");
      streams.forEach((stream) => stream.close(constants.NGHTTP2_CANCEL));
      if (session.closed || session.destroyed) break;
    }
    return [await post(session, "/", "")];
  },

  // Uploads to a backend that does not read until they stall, then uploads 1 MiB on the same connection.
  async "stalled-uploads"(count) {
    const session = open();
    let sentChunks = 0;
    times(Number(count), () => {
      const stream = session.request({ ":method": "POST", ":path": "/hang" }).on("error", () => {});
      const write = () => {
        sentChunks += 1;
        stream.write(CHUNK, (error) => error || stream.destroyed || write());
      };
      write();
    });
    await untilStalled(() => sentChunks);
    return [await post(session, "/upload", Buffer.alloc(1024 * 1024))];
  },

  // Clients stop reading their downloads. Once the backend has stalled, another client asks for a small file.
  async "paused-downloads"(count, backendAddress) {
    const downloads = times(Number(count), () => open().request({ ":path": "/download" }).on("error", () => {}));
    const backend = connect(`http://${backendAddress}`);
    await untilStalled(() => downloadedBytes(backend));
    const small = await post(open(), "/small", "");
    return [small, ...downloads.map((stream) => (stream.closed ? "closed" : "paused"))];
  },

  // Parallel gRPC calls with a deadline that only the other side enforces.
  async deadline(path, count, timeout) {
    const session = open();
    const headers = { "content-type": "application/grpc", te: "trailers", "grpc-timeout": timeout };
    const emptyMessage = Buffer.alloc(5);
    return Promise.all(times(Number(count), () => post(session, path, emptyMessage, headers)));
  },
};

/** @type {Record<string, number>} */
const counts = {};
for (const result of await scenarios[scenario](...parameters)) counts[result] = (counts[result] ?? 0) + 1;
process.stdout.write(`${JSON.stringify(counts)}\n`, () => process.exit(0));
