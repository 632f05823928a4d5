// The live parts of the dashboard: refreshed sections, charts and the tap. Everything else works without this script.
// Text from requests reaches the page only as text nodes.

const REFRESH_INTERVAL_MS = 5000;
const CHART_INTERVAL_MS = 1000;
/** The least time that a chart's width stands for. It grows with the samples. */
const MIN_CHART_SECONDS = 10;
const MAX_TAP_ROWS = 200;
/** The tap draws at most this often, however many requests arrive. */
const TAP_DRAW_INTERVAL_MS = 200;
const WAITING_INTERVAL_MS = 2000;
const MAX_WAITING_ROWS = 10;
/** A shorter wait is an ordinary request on its way. */
const MIN_WAIT_MS = 1000;

/** @typedef {"rate" | "rejections" | "errors" | "latency"} Series */
/** @typedef {{time: number} & Record<Series | "p50" | "p99", number | null>} Sample `latency` is the 95th percentile. */
/** @typedef {{samples: Sample[], period: Sample | null}} Chart `period` is all samples together, and its `time` their length. */
/**
 * @typedef {object} TappedRequest
 * @property {"request"} type
 * @property {string} time
 * @property {string} client
 * @property {string} [client_pod]
 * @property {string | null} listener
 * @property {string | null} method
 * @property {string | null} authority
 * @property {string | null} path
 * @property {number | null} status
 * @property {string | null} reason
 * @property {string | null} error
 * @property {string | null} route
 * @property {number | null} rule
 * @property {string | null} backend
 * @property {string | null} endpoint
 * @property {number} duration_ms
 * @property {{filter: string, outcome: string, policy: string | null}[]} filters
 * @property {unknown[]} retries
 */
/** @typedef {TappedRequest | {type: "dropped", count: number} | {type: "end", reason: string}} TapLine */
/**
 * @typedef {Pick<TappedRequest, "client" | "method" | "authority" | "path" | "route" | "backend" | "endpoint">
 *   & {type: "waiting", waiting_ms: number, waits_for: string}} WaitingRequest
 */
/** @typedef {WaitingRequest | {type: "summary", waiting: number}} WaitingLine */

/**
 * An element that the template guarantees.
 * @param {string} selector
 * @param {ParentNode} [parent]
 */
function find(selector, parent = document) {
  return /** @type {HTMLElement} */ (parent.querySelector(selector));
}

/**
 * @param {string} tag
 * @param {Record<string, string>} attributes
 * @param {(Node | string)[]} children
 */
function element(tag, attributes, ...children) {
  const created = document.createElement(tag);
  Object.entries(attributes).forEach(([name, value]) => created.setAttribute(name, value));
  created.append(...children);
  return created;
}

/** @param {number} ms */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const { format: threeDigits } = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
/** @param {number} ms */
const duration = (ms) => (ms < 1000 ? `${threeDigits(ms)} ms` : `${threeDigits(ms / 1000)} s`);

/**
 * Runs `work` again and again while the tab is visible, and shows a notice while it fails.
 * @param {number} intervalMs
 * @param {() => Promise<void>} work
 */
async function poll(intervalMs, work) {
  for (; ; await sleep(intervalMs)) {
    if (document.hidden) continue;
    find("#offline").hidden = await work().then(() => true, () => false);
  }
}

/**
 * This page as the server renders it now. Unlike fetch with DOMParser, XMLHttpRequest needs no Trusted Types policy.
 * @returns {Promise<Document>}
 */
function currentPage() {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open("GET", location.href);
    request.responseType = "document";
    request.timeout = 2 * REFRESH_INTERVAL_MS;
    request.onloadend = () => (request.response ? resolve(request.response) : reject(new Error("no page")));
    request.send();
  });
}

/** Replaces the sections that have changed. Keyboard focus stays on its link, and selected text is left alone. */
async function refresh() {
  const page = await currentPage();
  if (page.title !== document.title) return location.reload(); // The object was deleted, or has appeared.
  for (const section of document.querySelectorAll("[data-refresh]")) {
    const fresh = page.getElementById(section.id);
    const selection = getSelection();
    const isSelected = selection?.type === "Range" && selection.containsNode(section, true);
    if (!fresh || fresh.isEqualNode(section) || isSelected) continue;
    const focused = [...section.querySelectorAll("a")].find((link) => link === document.activeElement);
    section.replaceWith(fresh);
    [...fresh.querySelectorAll("a")].find((link) => link.href === focused?.href)?.focus({ preventScroll: true });
  }
}

/** @param {number} value */
const percent = (value) => `${threeDigits(value)}%`;
/** The highest percentile that the histogram gives. It also stands for everything longer. */
const MAX_PERCENTILE_MS = 50_000;
/**
 * With two digits, because it is an estimate.
 * @param {number} ms
 */
const percentile = (ms) => (ms < MAX_PERCENTILE_MS ? "" : "≥ ") + duration(ms < 100 ? Number(ms.toPrecision(2)) : ms);
/** @type {Record<Series, (value: number) => string>} */
const UNITS = { rate: (value) => `${threeDigits(value)}/s`, rejections: percent, errors: percent, latency: percentile };

/**
 * The points of a series in a box of 100 by 100, as one list for each run of samples that have a value.
 * @param {Sample[]} samples
 * @param {keyof Sample} series
 * @param {number} seconds The time that the width stands for.
 * @param {number} peak The value that the height stands for.
 */
function plot(samples, series, seconds, peak) {
  const end = samples[samples.length - 1].time;
  /** @type {number[][][]} */
  const runs = [[]];
  for (const { time, [series]: value } of samples) {
    if (value === null) runs.push([]);
    else runs.at(-1)?.push([100 - (100 * (end - time)) / seconds, 97 - (90 * value) / (peak || 1)]);
  }
  return runs.filter((points) => points.length > 0);
}

/**
 * The path of a line. `h0` makes a single point visible.
 * @param {number[][][]} runs
 */
const line = (runs) => runs.map((points) => `M${points.join("L")}h0`).join("");

/**
 * Draws a series from 0 to its peak. Latency also has the percentiles below and above it.
 * The headline figure is that of the whole period, since the last second may happen to have no failure.
 * @param {HTMLElement} figure
 * @param {Sample[]} samples
 * @param {Sample} period
 * @param {number} seconds The time that the width stands for.
 */
function drawChart(figure, samples, period, seconds) {
  const series = /** @type {Series} */ (figure.dataset.series);
  const latest = samples[samples.length - 1];
  const peak = Math.max(...samples.map((sample) => sample[series === "latency" ? "p99" : series] ?? 0));
  const runs = plot(samples, series, seconds, peak);
  /** @param {number | null} value */
  const text = (value) => (value === null ? "–" : UNITS[series](value));
  find(".line", figure).setAttribute("d", line(runs));
  find(".area", figure).setAttribute("d", runs.map((points) => `M${points[0][0]},100L${points.join("L")}V100z`).join(""));
  find(".value", figure).textContent = text(period[series]);
  if (series !== "latency") {
    find(".now", figure).textContent = peak > 0 ? `now ${text(latest[series])}` : "";
    find(".peak", figure).textContent = peak > 0 ? `peak ${text(peak)}` : "";
    return;
  }
  for (const other of /** @type {const} */ (["p50", "p99"])) {
    find(`path.${other}`, figure).setAttribute("d", line(plot(samples, other, seconds, peak)));
    find(`span.${other}`, figure).textContent = `${other} ${text(period[other])}`;
  }
}

/** @param {string} url */
const get = (url) => fetch(url, { signal: AbortSignal.timeout(2 * REFRESH_INTERVAL_MS) });

/** @param {HTMLElement} charts */
async function updateCharts(charts) {
  /** @type {Chart} */
  const { samples, period } = await (await get(charts.dataset.source ?? "")).json();
  /** @type {number[]} */
  const changeAges = await (await get("/ui/changes.json")).json();
  if (!period) return;
  const seconds = Math.max(MIN_CHART_SECONDS, samples[samples.length - 1].time - samples[0].time);
  const isIdle = period.rate === 0;
  find("#chart-span").textContent = `${isIdle ? "no requests in the " : ""}last ${Math.ceil(period.time)} s`;
  charts.querySelectorAll("figure").forEach((figure) => drawChart(figure, samples, period, seconds));
  const marks = changeAges.filter((age) => age <= seconds).map((age) => `M${100 - (100 * age) / seconds},0V100`);
  charts.querySelectorAll("path.changes").forEach((path) => path.setAttribute("d", marks.join("")));
}

/** @type {(label: string, className: string, ...children: (Node | string)[]) => HTMLElement} */
const cell = (label, className, ...children) => element("td", { "data-label": label, class: className }, ...children);
/** @param {string} id `Kind/namespace/name` */
const withoutKind = (id) => id.slice(id.indexOf("/") + 1);
/** @param {TappedRequest | WaitingRequest} request */
const requestLine = ({ method, authority, path }) => element("code", {}, `${method ?? ""} ${authority ?? ""}${path ?? ""}`);
/** @param {string} route */
const routeLink = (route) => element("a", { href: `/ui/route?${new URLSearchParams({ id: route })}` }, withoutKind(route));
/** @param {TappedRequest | WaitingRequest} request */
const backendCell = ({ backend, endpoint }) =>
  cell("Backend", "", ...(backend ? [withoutKind(backend), " ", element("small", {}, endpoint ?? "")] : []));
/** @param {string} address */
const withoutPort = (address) => address.replace(/:\d+$/, "");

/** @param {WaitingRequest} request */
function waitingRow(request) {
  return element(
    "tr",
    {},
    element("th", { scope: "row" }, requestLine(request)),
    cell("Client", "", withoutPort(request.client)),
    cell("Route", "", request.route ? routeLink(request.route) : ""),
    backendCell(request),
    cell("Waits for", "", request.waits_for),
    cell("Waiting", "number", duration(request.waiting_ms)),
  );
}

/**
 * Shows the requests that have waited longest, unless a filter is about how requests end.
 * @param {URLSearchParams} filters
 */
async function updateWaiting(filters) {
  if (filters.get("status") || filters.get("reason")) return;
  const given = new URLSearchParams([...filters].filter(([, value]) => value));
  const response = await get(`/tap/waiting?${given}`);
  /** @type {WaitingLine[]} */
  const lines = response.ok ? (await response.text()).split("\n").filter(Boolean).map((line) => JSON.parse(line)) : [];
  const requests = lines.filter((line) => line.type === "waiting").filter((request) => request.waiting_ms >= MIN_WAIT_MS);
  const total = lines.find((line) => line.type === "summary")?.waiting ?? 0;
  find("#waiting").hidden = requests.length === 0;
  find("#waiting-state").textContent = `${total} now, the longest first`;
  find("#waiting tbody").replaceChildren(...requests.slice(0, MAX_WAITING_ROWS).map(waitingRow));
}

/** @param {TappedRequest} request */
function tapRow(request) {
  const { status, route } = request;
  const target = requestLine(request);
  // The query stays out of the link, since it may have credentials.
  const url = `${request.authority ?? ""}${request.path?.split("?")[0] ?? ""}`;
  const explain = new URLSearchParams({ method: request.method ?? "", url, listener: request.listener ?? "" });
  const decisions = [
    ...request.filters.map(({ filter, outcome, policy }) =>
      element("span", {}, `${filter}: ${outcome} `, element("small", {}, withoutKind(policy ?? ""))),
    ),
    request.retries.length > 0 && `retries: ${request.retries.length}`,
    request.reason !== "ok" && request.reason,
    request.error,
  ];
  return element(
    "tr",
    {},
    element("th", { scope: "row" }, request.authority ? element("a", { href: `/ui/explain?${explain}`, title: "Explain" }, target) : target),
    cell("Client", "", request.client_pod ?? withoutPort(request.client)),
    cell("Status", !status || status >= 500 ? "failing" : status >= 400 ? "degraded" : "healthy", `${status || "none"}`),
    cell("Route", "", ...(route ? [routeLink(route), " ", element("small", {}, `rule ${request.rule}`)] : [])),
    backendCell(request),
    cell("Decisions", "", ...decisions.flatMap((text) => (text ? [element("div", {}, text)] : []))),
    cell("Duration", "number", duration(request.duration_ms)),
    cell("Time", "number", new Date(request.time).toLocaleTimeString(undefined, { hour12: false })),
  );
}

/**
 * The values of a stream that has one JSON value on each line.
 * @param {ReadableStream<BufferSource>} body
 * @returns {AsyncGenerator<TapLine>}
 */
async function* jsonLines(body) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  for (let chunk; !(chunk = await reader.read()).done; ) {
    const lines = (partial + chunk.value).split("\n");
    partial = lines.pop() ?? "";
    yield* lines.filter(Boolean).map((line) => JSON.parse(line));
  }
}

/**
 * Shows the requests that match a query, newest first, until the stream ends. Returns why it ended.
 * @param {URLSearchParams} filters
 * @param {AbortSignal} signal
 */
async function streamTap(filters, signal) {
  const response = await fetch(`/tap?${filters}`, { signal });
  if (!response.ok || !response.body) return await response.text();
  const [rows, state] = [find("#requests tbody"), find("#tap-state")];
  /** @type {TappedRequest[]} */
  const pending = [];
  const draw = () => {
    rows.prepend(...pending.splice(0).reverse().map(tapRow));
    while (rows.childElementCount > MAX_TAP_ROWS) rows.lastElementChild?.remove();
  };
  const timer = setInterval(draw, TAP_DRAW_INTERVAL_MS);
  let dropped = 0;
  state.textContent = `Live. The last ${MAX_TAP_ROWS} requests appear here as they end, newest first.`;
  try {
    for await (const line of jsonLines(response.body)) {
      if (line.type === "end") return `The tap has ended: ${line.reason}.`;
      if (line.type === "request" && pending.push(line) > MAX_TAP_ROWS) pending.shift();
      if (line.type === "dropped") state.textContent = `Live. ${(dropped += line.count)} requests came too fast to show.`;
    }
    return "The tap has ended.";
  } finally {
    clearInterval(timer);
    draw();
  }
}

/**
 * Taps with the filters that the page was loaded with. A paused tap is closed, so that it costs the proxy nothing.
 * @param {HTMLElement} form
 */
function startTap(form) {
  const filters = new URLSearchParams([...form.querySelectorAll("input")].map((input) => [input.name, input.defaultValue]));
  const toggle = find("#tap-toggle");
  /** @type {AbortController | null} */
  let running = null;
  const run = async () => {
    const { signal } = (running = new AbortController());
    toggle.textContent = "Pause";
    const ended = await streamTap(filters, signal).catch(() => (signal.aborted ? "Paused." : "The connection was lost."));
    find("#tap-state").textContent = ended;
    toggle.textContent = "Resume";
    running = null;
  };
  toggle.addEventListener("click", () => (running ? running.abort() : run()));
  addEventListener("pagehide", () => running?.abort());
  run();
  poll(WAITING_INTERVAL_MS, async () => (running ? updateWaiting(filters) : undefined));
}

addEventListener("keydown", (event) => {
  const isTyping = event.target instanceof Element && event.target.matches("input, textarea, select");
  if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey) return;
  event.preventDefault();
  find("#find").focus();
});

const [charts, tapForm] = [document.getElementById("charts"), document.getElementById("tap")];
if (charts) poll(CHART_INTERVAL_MS, () => updateCharts(charts));
if (tapForm) startTap(tapForm);
sleep(REFRESH_INTERVAL_MS).then(() => poll(REFRESH_INTERVAL_MS, refresh));
