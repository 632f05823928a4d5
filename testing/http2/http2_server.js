// A plaintext HTTP/2 backend on Node's `http2` module.
//
//   node http2_server.js [MAX_STREAMS]
//
// It listens on 127.0.0.1 and prints its address.

import { Buffer } from "node:buffer";
import { constants, createServer } from "node:http2";
import process from "node:process";
import { setTimeout } from "node:timers";

/** @typedef {import("node:http2").ServerHttp2Stream} Stream */

const CHUNK = Buffer.alloc(64 * 1024);
const DELAY_MS = 100;

/** What `/counts` reports. */
const counts = { downloadedBytes: 0, hung: 0, orders: 0 };

/** @type {Stream[]} */
const pendingOrders = [];

/**
 * @param {Stream} stream
 * @param {string} body
 */
function reply(stream, body) {
  if (stream.destroyed) return;
  stream.resume();
  stream.respond({ ":status": 200, "content-type": "text/plain" });
  stream.end(body);
}

/**
 * Sends a body without end, as fast as flow control allows.
 * @param {Stream} stream
 */
function download(stream) {
  stream.respond({ ":status": 200 });
  const write = () => {
    counts.downloadedBytes += CHUNK.length;
    stream.write(CHUNK, (error) => error || stream.destroyed || write());
  };
  write();
}

/** @type {Record<string, (stream: Stream) => void>} */
const handlers = {
  "/counts": (stream) => reply(stream, JSON.stringify(counts)),
  "/delay": (stream) => setTimeout(() => reply(stream, ""), DELAY_MS),
  "/download": download,
  // Neither reads the request nor responds.
  "/hang": () => (counts.hung += 1),
  // Gets its response after a request for `/release`.
  "/order": (stream) => {
    counts.orders += 1;
    pendingOrders.push(stream);
  },
  "/release": (stream) => [...pendingOrders.splice(0), stream].forEach((pending) => reply(pending, "")),
  "/reset": (stream) => stream.close(constants.NGHTTP2_INTERNAL_ERROR),
  "/upload": (stream) => stream.on("end", () => reply(stream, "")).resume(),
};

const server = createServer({
  settings: { maxConcurrentStreams: Number(process.argv[2] ?? 1000) },
  // By default Node closes a session that has 10 MB queued, or has refused 100 streams.
  maxSessionMemory: 1000,
  maxSessionRejectedStreams: 10_000,
});
server.on("stream", (/** @type {Stream} */ stream, headers) => {
  stream.on("error", () => {});
  const handler = handlers[String(headers[":path"]).split("?")[0]];
  if (handler) handler(stream);
  else reply(stream, "x".repeat(3000));
});
server.listen(0, "127.0.0.1", () => {
  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  process.stdout.write(`127.0.0.1:${port}\n`);
});
