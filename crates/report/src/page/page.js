"use strict";
// Renders the data from `page/mod.rs`. History content is inserted as text, never as markup.

const MAX_FAULT_ROWS = 8;
/* The width of every y axis in pixels, so that the plots line up. It fits the longest name of a fault. */
const AXIS_WIDTH = 130;
const MAX_ROW_NAME = 19;
const LABEL_PADDING = 4;

const plots = [];
let run = null;
let range = null;
let selected = null;

function element(name, properties, ...children) {
  const created = document.createElement(name);
  for (const [key, value] of Object.entries(properties || {})) {
    if (key === "class") created.className = value;
    else if (key.startsWith("on")) created.addEventListener(key.slice(2), value);
    else created.setAttribute(key, value);
  }
  created.append(...children.filter((child) => child !== null && child !== undefined));
  return created;
}

const color = (name) => getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();
const COLORS = ["a", "b", "c", "d", "e", "f"];
/* A node has the same color in every plot. */
const nodeColor = (node) => COLORS[(Number(node.slice(1)) || 0) % COLORS.length];
const seconds = (value) => value.toFixed(value < 100 ? 2 : 1) + " s";

function wallClock(at) {
  if (!run.started_at) return "";
  const started = Date.parse(run.started_at);
  return Number.isNaN(started) ? "" : " (" + new Date(started + at * 1000).toISOString().slice(11, 23) + " UTC)";
}

/* The time axis, which all plots share. */

function setRange(min, max) {
  const end = Math.max(run.duration_s, 0.1);
  const width = Math.min(Math.max(max - min, 0.01), end);
  const from = Math.min(Math.max(min, 0), end - width);
  range = [from, from + width];
  for (const plot of plots) plot.setScale("x", { min: range[0], max: range[1] });
}

function zoom(how) {
  const [min, max] = range;
  const width = max - min;
  if (how === "all") setRange(0, run.duration_s);
  if (how === "in") setRange(min + width / 4, max - width / 4);
  if (how === "out") setRange(min - width / 2, max + width / 2);
  if (how === "left") setRange(min - width / 4, max - width / 4);
  if (how === "right") setRange(min + width / 4, max + width / 4);
}

/* Plots. */

function axes(label, rows) {
  const style = { stroke: color("faint"), grid: { stroke: color("line"), width: 1 }, ticks: { stroke: color("line") } };
  const x = { ...style, size: 30, values: (_, splits) => splits.map((at) => at + " s") };
  const y = { ...style, size: AXIS_WIDTH, label: rows ? undefined : label, labelSize: rows ? 0 : 18 };
  if (rows) {
    y.splits = () => rows.map((_, row) => rows.length - row - 0.5);
    y.values = () => rows;
    y.grid = { show: false };
    y.ticks = { show: false };
  } else {
    y.size = AXIS_WIDTH - y.labelSize;
    y.values = (_, splits) => splits.map((value) => (value === null ? "" : Number(value.toPrecision(4)).toLocaleString("en")));
  }
  return [x, y];
}

/* Shades the fault windows and marks the selected example. */
function drawBackground(plot) {
  const { ctx, bbox } = plot;
  const toX = (at) => Math.min(Math.max(plot.valToPos(at, "x", true), bbox.left), bbox.left + bbox.width);
  ctx.save();
  ctx.fillStyle = color("band");
  // One path, so that overlapping faults do not darken the plot.
  ctx.beginPath();
  for (const fault of run.faults) {
    const from = toX(fault.from);
    ctx.rect(from, bbox.top, Math.max(toX(fault.to) - from, 1), bbox.height);
  }
  ctx.fill();
  if (selected) {
    ctx.strokeStyle = color("mark");
    ctx.lineWidth = 2 * devicePixelRatio;
    ctx.setLineDash([6, 4]);
    for (const at of new Set([selected.from, selected.to])) {
      if (at === null || at < range[0] || at > range[1]) continue;
      ctx.beginPath();
      ctx.moveTo(toX(at), bbox.top);
      ctx.lineTo(toX(at), bbox.top + bbox.height);
      ctx.stroke();
    }
  }
  ctx.restore();
}

function plot(parent, title, data, series, options) {
  const box = element("div", { class: "plot" }, element("h3", {}, title));
  parent.append(box);
  const created = new uPlot(
    {
      width: Math.max(parent.clientWidth, 280),
      height: options.height || 190,
      scales: { x: { time: false, range: () => range }, y: options.scale || { range: (_, __, max) => [0, Math.max(max, 1) * 1.05] } },
      axes: axes(options.unit, options.rows),
      legend: { show: !options.rows },
      cursor: { sync: { key: "run", setSeries: false }, drag: { x: true, y: false }, points: { show: !options.rows } },
      hooks: {
        drawClear: [drawBackground],
        draw: options.draw ? [options.draw] : [],
        setCursor: options.hover ? [options.hover] : [],
        setSelect: [
          (self) => {
            if (self.select.width < 3) return;
            const from = self.posToVal(self.select.left, "x");
            const to = self.posToVal(self.select.left + self.select.width, "x");
            self.setSelect({ left: 0, width: 0, top: 0, height: 0 }, false);
            setRange(from, to);
          },
        ],
      },
      series: [{ label: "time", value: (_, at) => (at === null || at === undefined ? "-" : seconds(at) + wallClock(at)) }, ...series],
    },
    data,
    box,
  );
  // Disable uPlot's own zoom, which would not update the other plots.
  created.cursor.drag.setScale = false;
  created.over.addEventListener("dblclick", () => setRange(0, run.duration_s));
  plots.push(created);
  return created;
}

const line = (label, name, dash, unit) => ({
  label,
  stroke: color(name),
  width: 1.5,
  dash,
  points: { show: false },
  value: (_, value) => (value === null || value === undefined ? "-" : Number(value.toPrecision(4)).toLocaleString("en") + (unit || "")),
});

const labelFont = (scale) => 11 * scale + "px system-ui, sans-serif";

/* Shortens a label by whole words, because a part of a number would read as another number. */
function fitted(ctx, text, width) {
  const words = text.split(" ");
  for (let count = words.length; count > 0; count--) {
    const label = words.slice(0, count).join(" ") + (count < words.length ? " \u2026" : "");
    if (ctx.measureText(label).width <= width) return label;
  }
  return "";
}

/* Draws rows of labelled intervals: faults, leaders, ISRs, readers, operations. `items`: [row, from, to, text, style]. */
function strip(parent, title, rows, items, height) {
  const readout = element("output", { class: "small" }, "\u00a0");
  // A label may extend past its bar, up to the next one in its row.
  const nextStart = new Map();
  const labelled = items.filter((item) => item[4].text).sort((one, other) => one[0] - other[0] || one[1] - other[1]);
  labelled.forEach((item, index) => nextStart.set(item, labelled[index + 1]?.[0] === item[0] ? labelled[index + 1][1] : Infinity));
  const draw = (self) => {
    const { ctx, bbox } = self;
    const rowHeight = bbox.height / rows.length;
    ctx.save();
    ctx.beginPath();
    ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
    ctx.clip();
    ctx.font = labelFont(devicePixelRatio);
    ctx.textBaseline = "middle";
    ctx.textAlign = "left";
    for (const item of items) {
      const [row, from, to, text, style] = item;
      if (to < range[0] || from > range[1]) continue;
      const left = self.valToPos(from, "x", true);
      const width = Math.max(self.valToPos(to, "x", true) - left, 2);
      const top = bbox.top + row * rowHeight;
      ctx.fillStyle = ctx.strokeStyle = color(style.color);
      if (style.shape === "cross") {
        // Distinguish outcomes by shape as well as by color.
        ctx.fillRect(left, top + rowHeight * 0.42, width, Math.max(rowHeight * 0.16, 1));
        ctx.fillRect(left + width - 2, top + rowHeight * 0.1, 3, rowHeight * 0.8);
      } else if (style.shape === "hollow") {
        ctx.lineWidth = 1;
        ctx.strokeRect(left, top + rowHeight * 0.25, width, rowHeight * 0.5);
      } else {
        ctx.globalAlpha = style.text ? 0.35 : 1;
        ctx.fillRect(left, top + rowHeight * 0.15, style.text ? Math.max(width - devicePixelRatio, 2) : width, rowHeight * 0.7);
        ctx.globalAlpha = 1;
      }
      if (style.text) {
        const start = Math.max(left, bbox.left) + LABEL_PADDING * devicePixelRatio;
        const end = self.valToPos(Math.min(nextStart.get(item), range[1]), "x", true);
        ctx.fillStyle = color("ink");
        ctx.fillText(fitted(ctx, text, end - start), start, top + rowHeight / 2);
      }
    }
    ctx.restore();
  };
  const hover = (self) => {
    const { left, top } = self.cursor;
    if (left === undefined || left < 0) return;
    const at = self.posToVal(left, "x");
    const row = Math.floor((top / self.over.clientHeight) * rows.length);
    const near = (range[1] - range[0]) / 200;
    const nearby = items.filter((item) => item[0] === row && item[1] <= at + near && item[2] >= at - near);
    const found = nearby.sort((one, other) => Math.abs(one[1] - at) - Math.abs(other[1] - at))[0];
    readout.textContent = seconds(at) + wallClock(at) + (found ? ": " + found[3] + ", " + seconds(found[1]) + " to " + seconds(found[2]) : "");
  };
  const data = [[0, Math.max(run.duration_s, 0.1)], [null, null]];
  const names = rows.map((name) => (name.length > MAX_ROW_NAME ? name.slice(0, MAX_ROW_NAME - 1) + "\u2026" : name));
  plot(parent, title, data, [{ show: false }], {
    rows: names,
    height: height || 40 + rows.length * 24,
    scale: { range: () => [0, rows.length] },
    draw,
    hover,
  });
  parent.lastElementChild.append(readout);
}

/* Numbers the episodes in a row, because few of their names would fit there. */
function episodeStrip(parent) {
  if (run.episodes.length === 0) return;
  const items = run.episodes.map(({ name, from, to }, index) => [0, from, to, index + 1 + ". " + name, { color: "faint", text: true }]);
  strip(parent, "Episodes", [""], items, 72);
  parent.append(element("ol", { class: "episodes small" }, ...run.episodes.map(({ name, from }) => element("li", {}, name + ", from " + seconds(from)))));
}

/* Draws one row for each kind of fault, and more where faults of a kind or their labels overlap. */
function faultStrip(parent) {
  episodeStrip(parent);
  // Faults on an application have rows of their own.
  const kindOf = (fault) => (run.application && /\b(app\d|service-)/.test(fault.target) ? "app: " : "") + fault.name;
  const [rows, items] = [[], []];
  const ctx = document.createElement("canvas").getContext("2d");
  ctx.font = labelFont(1);
  // The plot has a margin on its right too.
  const secondsPerPixel = run.duration_s / Math.max(parent.clientWidth - AXIS_WIDTH - 30, 1);
  for (const kind of new Set(run.faults.map(kindOf))) {
    const ends = [];
    for (const fault of run.faults.filter((one) => kindOf(one) === kind).sort((a, b) => a.from - b.from)) {
      const text = (fault.label || fault.target || fault.name) + (fault.healed ? "" : " (not healed)");
      const beforeLabel = ends.findIndex((end) => Math.max(end.bar, end.label) <= fault.from);
      const free = beforeLabel < 0 && ends.length === MAX_FAULT_ROWS ? ends.findIndex((end) => end.bar <= fault.from) : beforeLabel;
      const row = free >= 0 ? free : Math.min(ends.length, MAX_FAULT_ROWS - 1);
      // A node's color names it too, so only other labels are worth a row.
      const labelWidth = fault.label ? ctx.measureText(text).width + 2 * LABEL_PADDING : 0;
      ends[row] = { bar: fault.to, label: fault.from + labelWidth * secondsPerPixel };
      items.push([rows.length + row, fault.from, fault.to, text, { color: /^n\d+$/.test(fault.target) ? nodeColor(fault.target) : "faint", text: true }]);
    }
    rows.push(...ends.map((_, row) => (row === 0 ? kind : "")));
  }
  if (rows.length > 0) strip(parent, "Faults", rows, items, 48 + rows.length * 18);
}

function clientPlots(parent) {
  const rates = run.rates;
  parent.append(element("h2", {}, "Clients"));
  if (run.application) application(parent, run.application);
  plot(parent, "Operations per second (a send counts when it starts)", [rates.t, rates.ok, rates.fail, rates.info], [line("ok", "ok"), line("fail", "fail", [6, 3]), line("unknown (may have taken effect)", "info", [2, 3])], { unit: "ops/s" });
  if (rates.p99.some((value) => value !== null)) {
    plot(parent, "Send latency", [rates.t, rates.p50, rates.p99, rates.max], [line("p50", "ok", null, " ms"), line("p99", "fail", [6, 3], " ms"), line("max", "info", [2, 3], " ms")], { unit: "ms", scale: { distr: 3 } });
  }
  if (rates.unread.some((value) => value > 0)) {
    plot(parent, "Acknowledged records not yet consumed", [rates.t, rates.unread], [line("records", "ok")], { unit: "records", height: 140 });
    plot(parent, "Age of the oldest unconsumed record", [rates.t, rates.unread_ms], [line("age", "ok", null, " ms")], { unit: "ms", height: 140 });
  }
  const lanes = run.lanes;
  const total = lanes.groups.reduce((sum, group) => sum + group[1], 0);
  if (total > 0) {
    const rows = lanes.groups.flatMap(([name, count]) => Array.from({ length: count }, (_, row) => (row === 0 ? name : "")));
    const styles = [{ color: "ok" }, { color: "fail", shape: "cross" }, { color: "info", shape: "hollow" }];
    const ends = ["ok", "fail", "info"];
    const items = lanes.ops.map(([lane, outcome, from, to, invoked, completed, process]) => {
      const text = rowName(lanes.groups, lane) + " by client " + process + ": " + ends[outcome] + ", line " + invoked + (completed ? " and " + completed : "");
      return [lane, from, to, text, styles[outcome]];
    });
    const left = lanes.omitted > 0 ? "; " + lanes.omitted.toLocaleString("en") + " more are not shown" : "";
    const height = 40 + Math.max(total * 9, 60);
    strip(parent, "Operations (solid: ok, end mark: failed, hollow: unknown)" + left, rows, items, height);
  }
}

function application(parent, { t, undelivered, uncommitted, owners }) {
  const series = [line("without an output", "ok"), ...(uncommitted.length > 0 ? [line("not committed", "info", [6, 3])] : [])];
  const data = [t, undelivered, uncommitted].slice(0, series.length + 1);
  plot(parent, "Application: acknowledged records that are outstanding", data, series, { unit: "records" });
  const rows = Object.keys(owners);
  const instances = [...new Set(Object.values(owners).flatMap((spans) => spans.map((span) => span[2])))].sort();
  const items = rows.flatMap((name, row) => owners[name].map(([from, to, owner]) => [row, from, to, owner, { color: COLORS[instances.indexOf(owner) % COLORS.length], text: true }]));
  const affected = run.findings.filter((finding) => rows.includes(finding.partition) && finding.acknowledged_ns);
  items.push(...affected.map((finding) => [rows.indexOf(finding.partition), ...finding.acknowledged_ns.map((ns) => ns / 1e9), finding.extent, { color: "bad" }]));
  if (items.length > 0) strip(parent, "Application: partition owners" + (affected.length > 0 ? "; solid bars mark the sends of affected records" : ""), rows, items);
}

function rowName(groups, lane) {
  let first = 0;
  for (const [name, count] of groups) {
    first += count;
    if (lane < first) return name;
  }
  return "";
}

/* Partitions. */

/* Fits the offsets in view, because the lines of a partition often differ by only a few. */
const FITTED_OFFSETS = { range: (_, min, max) => [Math.max((min ?? 0) - 1, 0), (max ?? 0) + 1] };

const partitionOf = ({ key }) => (Object.hasOwn(run.lane_partitions, key) ? run.lane_partitions[key] : key);

function partitionView(parent) {
  if (run.partitions.length === 0) return;
  const select = element("select", { id: "key", onchange: () => drawPartition(select.value) });
  const broken = new Set(run.anomalies.filter((found) => !found.status).flatMap((found) => found.examples.map(partitionOf)));
  if (run.first_partition === null) select.append(element("option", { disabled: "", selected: "" }, "none"));
  for (const partition of [...run.partitions].sort((a, b) => a.key.localeCompare(b.key, "en", { numeric: true }))) {
    select.append(element("option", { value: partition.key }, partition.key + (broken.has(partition.key) ? " \u2717" : "")));
  }
  const hint = run.first_partition === null ? " The failure is in a lane whose partitions have no replica samples." : " The most affected one is shown first.";
  const label = element("label", { for: "key" }, "Partition ");
  parent.append(element("div", { class: "bar" }, element("span", {}, label, select, element("span", { class: "hint" }, hint))), element("div", { id: "replicas" }));
  drawPartition(run.first_partition);
}

function drawPartition(key) {
  const partition = run.partitions.find((one) => one.key === key);
  const parent = document.getElementById("replicas");
  if (!partition || !parent) return;
  for (const old of plots.filter((one) => parent.contains(one.root))) {
    plots.splice(plots.indexOf(old), 1);
    old.destroy();
  }
  parent.replaceChildren();
  document.getElementById("key").value = key;
  const items = [];
  const rows = ["leader", "ISR"];
  for (const { from, to, state: [node, epoch] } of partition.leaders) {
    items.push([0, from, to, node + ", epoch " + epoch, { color: nodeColor(node), text: true }]);
  }
  const fullIsr = Math.max(0, ...partition.isrs.map((span) => span.state.length));
  for (const { from, to, state: isr } of partition.isrs) {
    if (isr.length > 0) items.push([1, from, to, isr.join(","), { color: isr.length < fullIsr ? "fail" : "ok", text: true }]);
  }
  if (partition.readers.length > 0) {
    rows.push("consumer");
    for (const [process, from, to] of partition.readers) {
      items.push([2, from, to, "client " + process, { color: COLORS[process % COLORS.length], text: true }]);
    }
  }
  const losses = run.findings.filter((finding) => finding.partition === key && finding.acknowledged_ns);
  if (losses.length > 0) rows.push("lost writes");
  for (const loss of losses) {
    items.push([rows.length - 1, ...loss.acknowledged_ns.map((ns) => ns / 1e9), lossLabel(loss), { color: "bad", text: true }]);
  }
  strip(parent, "Leader, ISR and consumers of " + key, rows, items);
  if (partition.last_stable) lastStable(parent, partition.last_stable, losses);
  const replicas = partition.replicas.filter((replica) => replica.t.length > 0).sort((a, b) => a.node.localeCompare(b.node, "en", { numeric: true }));
  if (replicas.length === 0) {
    parent.append(element("p", { class: "hint" }, "No replica samples for this partition."));
    return;
  }
  // By default a gap would end at the next sample of any other replica.
  const NULL_EXPAND = 2;
  const data = uPlot.join(replicas.map(withGaps), replicas.map(() => Array(3).fill(NULL_EXPAND)));
  const series = replicas.flatMap((replica) => [
    { ...line(replica.node + " log end", nodeColor(replica.node)), points: { show: true, size: 3 } },
    line(replica.node + " high watermark", nodeColor(replica.node), [5, 4]),
  ]);
  const title = "Log end offsets and high watermarks (dashed); gaps have no samples";
  plot(parent, title, data, series, { unit: "offset", height: 260, scale: FITTED_OFFSETS, draw: (self) => drawLosses(self, losses) });
}

function lastStable(parent, { t, lso, hw, markers, marker_count: count }, losses) {
  const shown = markers.length < count ? "; " + markers.length + " of " + count.toLocaleString("en") + " are shown" : "";
  const title = "Last stable offset and markers (dot: commit, cross: abort" + shown + ")";
  const series = [line("last stable offset", "info"), line("high watermark", "faint", [5, 4])];
  const draw = (self) => {
    drawMarkers(self, markers);
    drawLosses(self, losses);
  };
  plot(parent, title, [t, lso, hw], series, { unit: "offset", height: 260, scale: FITTED_OFFSETS, draw });
}

function drawMarkers(plot, markers) {
  const { ctx, bbox } = plot;
  const size = 2.5 * devicePixelRatio;
  const [commitColor, abortColor] = [color("ok"), color("fail")];
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
  ctx.clip();
  ctx.setLineDash([]);
  ctx.lineWidth = devicePixelRatio;
  for (const [at, offset, isCommit] of markers) {
    const [x, y] = [plot.valToPos(at, "x", true), plot.valToPos(offset, "y", true)];
    ctx.fillStyle = ctx.strokeStyle = isCommit ? commitColor : abortColor;
    ctx.beginPath();
    if (isCommit) {
      ctx.arc(x, y, size * 0.7, 0, 2 * Math.PI);
      ctx.fill();
      continue;
    }
    for (const slope of [1, -1]) {
      ctx.moveTo(x - size, y - size * slope);
      ctx.lineTo(x + size, y + size * slope);
    }
    ctx.stroke();
  }
  ctx.restore();
}

const lossLabel = (loss) => (loss.offsets ? "lost offsets " + [...new Set(loss.offsets)].join("-") : "lost");

/* Draws a box around the offsets and acknowledgement times of each loss. */
function drawLosses(plot, losses) {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.beginPath();
  ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
  ctx.clip();
  ctx.fillStyle = ctx.strokeStyle = color("bad");
  ctx.font = 12 * devicePixelRatio + "px system-ui, sans-serif";
  ctx.textAlign = "left";
  ctx.textBaseline = "bottom";
  ctx.setLineDash([]);
  for (const loss of losses.filter((one) => one.offsets)) {
    const [left, right] = loss.acknowledged_ns.map((ns) => plot.valToPos(ns / 1e9, "x", true));
    const [bottom, top] = [loss.offsets[0], loss.offsets[1] + 1].map((offset) => plot.valToPos(offset, "y", true));
    const box = [left, top, Math.max(right - left, 3), Math.max(bottom - top, 3)];
    ctx.globalAlpha = 0.15;
    ctx.fillRect(...box);
    ctx.globalAlpha = 1;
    ctx.strokeRect(...box);
    ctx.fillText(lossLabel(loss), left, Math.max(top - 2, bbox.top + 14 * devicePixelRatio));
  }
  ctx.restore();
}

/* Inserts nulls so that uPlot draws no line across a period without samples. */
function withGaps(replica) {
  const gaps = new Set(replica.gaps);
  const [t, end, hw] = [[], [], []];
  replica.t.forEach((at, index) => {
    if (gaps.has(index)) {
      // A single null would let the line extend to the middle of the gap.
      for (const edge of [replica.t[index - 1] + 0.001, at - 0.001]) {
        t.push(edge);
        end.push(null);
        hw.push(null);
      }
    }
    t.push(at);
    end.push(replica.end[index]);
    hw.push(replica.hw[index]);
  });
  return [t, end, hw];
}

/* Anomalies. */

function timeline(entries) {
  const rows = entries.map((entry) =>
    element(
      "tr",
      entry.cited ? { class: "cited" } : {},
      element("td", {}, entry.timed ? seconds(entry.time_ns / 1e9) + wallClock(entry.time_ns / 1e9) : "-"),
      element("td", {}, entry.who),
      element("td", {}, entry.what),
      element("td", { class: "location" }, entry.place),
    ),
  );
  return element("div", { class: "scroll", tabindex: "0" }, element("table", { class: "timeline" }, element("tbody", {}, ...rows)));
}

function proof(example) {
  const sources = [...new Set(example.sources)].join(", ") || "History lines " + example.lines.join(", ");
  const box = element("div", { class: "proof" }, element("p", {}, example.text), element("p", { class: "small" }, sources));
  const { cause, missing, moments } = example.explanation || {};
  if (cause || missing) box.append(element("p", {}, element("b", {}, (cause ? cause.sentence : missing) + ".")));
  if (moments?.length > 0) box.append(timeline(moments));
  return box;
}

/* Returns a link from `source` to its row in `events`, or only its text if `moments` lack it. */
function citation(source, moments, events) {
  const place = source.replace(/^line /, ":");
  const index = moments.findIndex((moment) => moment.cited && moment.place.endsWith(place));
  if (index < 0) return source;
  const link = element("a", { href: "#", title: moments[index].who + ": " + moments[index].what }, source);
  link.addEventListener("click", (event) => {
    event.preventDefault();
    events.open = true;
    const row = events.querySelectorAll("tr")[index];
    row.tabIndex = -1;
    row.scrollIntoView({ block: "center" });
    row.focus();
  });
  return link;
}

/* Returns one box for each cause, with its ranges, its timeline and the anomalies that it explains. */
function findings() {
  const unlisted = new Set(run.anomalies.filter(isConsequence));
  return [...new Set(run.findings.map((finding) => finding.cause))].map((cause) => {
    const group = run.findings.filter((finding) => finding.cause === cause);
    const [first] = group;
    const box = element(
      "div",
      { class: "finding" },
      element("h2", {}, "Cause: " + cause + (first.basis === "inferred" ? " (inferred)" : "")),
      element("p", {}, first.summary),
      element("ul", { class: "scroll" }, ...group.map((finding) => element("li", { title: finding.summary }, finding.extent))),
    );
    const moments = first.explanation?.moments ?? [];
    const events = element("details", {}, element("summary", {}, "Timeline"), timeline(moments));
    const citations = first.sources.flatMap((source, index) => [index > 0 ? ", " : "", citation(source, moments, events)]);
    box.append(element("p", { class: "small" }, "Evidence: ", ...citations));
    if (first.explanation) box.append(events);
    const consequences = [...unlisted].filter((found) => group.some((finding) => finding.consequences[found.name]));
    if (consequences.length > 0) {
      const counts = consequences.map((found) => found.name + " \u00d7 " + found.count.toLocaleString("en"));
      const details = element("details", {}, element("summary", {}, "Consequences: " + counts.join(", ")));
      anomalies(details, consequences);
      consequences.forEach((found) => unlisted.delete(found));
      box.append(details);
    }
    return box;
  });
}

const isConsequence = (found) => run.findings.some((finding) => finding.consequences[found.name]);

function choose(found, example, button, box) {
  const isOpen = button.getAttribute("aria-expanded") === "true";
  for (const other of document.querySelectorAll(".anomaly")) other.setAttribute("aria-expanded", "false");
  for (const other of document.querySelectorAll(".proof")) other.remove();
  selected = null;
  if (!isOpen) {
    button.setAttribute("aria-expanded", "true");
    box.append(proof(example));
    const cited = box.querySelector(".cited");
    const scroll = box.querySelector(".scroll");
    if (cited && scroll) scroll.scrollTop = Math.max(cited.offsetTop - 60, 0);
    selected = example;
    // Some browsers reject replaceState on file: URLs.
    try {
      history.replaceState(null, "", "#" + encodeURIComponent(found.name));
    } catch {}
    drawPartition(partitionOf(example));
  }
  if (selected && selected.from !== null) {
    const around = Math.max((selected.to - selected.from) * 0.3, 1);
    setRange(selected.from - around, selected.to + around);
  } else {
    setRange(range[0], range[1]);
  }
}

function verdictDetails(parent) {
  if (!hasOnlyBrokerFiles()) parent.append(...findings());
  for (const reason of hasOnlyBrokerFiles() ? [] : run.reasons) parent.append(element("p", {}, reason));
  for (const warning of run.warnings) parent.append(element("p", { class: "small" }, "Warning: " + warning));
  anomalies(parent, run.anomalies.filter((found) => !isConsequence(found)));
}

function anomalies(parent, list) {
  for (const found of list) {
    found.examples.forEach((example, index) => {
      const count = index === 0 && found.count > 1 ? " \u00d7 " + found.count.toLocaleString("en") : "";
      const status = found.status ? " (" + found.status + ")" : "";
      const box = element("div", {});
      const button = element(
        "button",
        { class: "anomaly" + (found.status ? " allowed" : ""), "aria-expanded": "false", "data-anomaly": found.name, onclick: () => choose(found, example, button, box) },
        element("b", {}, found.name + count + status),
        example.text,
        example.when ? element("span", { class: "when" }, example.when) : "",
      );
      box.append(button);
      if (index > 0) box.hidden = true;
      parent.append(box);
    });
    if (found.examples.length > 1) {
      const boxes = [...parent.children].slice(-found.examples.length + 1);
      const more = element("button", { class: "more" }, found.examples.length - 1 + " more examples of " + found.name);
      more.addEventListener("click", () => {
        boxes.forEach((box) => (box.hidden = false));
        more.remove();
      });
      parent.append(more);
    }
  }
}

/* Header and tables. */

const VERDICTS = { valid: "\u2713 Valid", invalid: "\u2717 Invalid", unknown: "? Unknown" };

/* Broker files alone have no operations, so their overview takes the place of the verdict. */
const hasOnlyBrokerFiles = () => run.overview !== null && run.operations === 0;

function brokerOverview() {
  if (!run.overview) return [];
  const { severity, headline, columns, rows, more, sections } = run.overview;
  const tone = { lost: "invalid", "at-risk": "unknown", unavailable: "unknown", degraded: "unknown" }[severity] || "valid";
  const parts = [hasOnlyBrokerFiles() ? element("p", { class: "verdict " + tone }, headline) : element("h2", {}, headline)];
  if (rows.length > 0) {
    const row = (kind, cells) => element("tr", {}, ...cells.map((cell) => element(kind, {}, cell)));
    const table = element("table", { class: "list" }, element("thead", {}, row("th", columns)), element("tbody", {}, ...rows.map((cells) => row("td", cells))));
    parts.push(element("div", { class: "scroll overview", tabindex: "0" }, table));
  }
  if (more) parts.push(element("p", { class: "small" }, more));
  const entries = sections.flatMap(([label, texts]) => [element("dt", {}, label), element("dd", {}, ...texts.map((text) => element("div", {}, text)))]);
  return [...parts, element("dl", { class: "summary" }, ...entries)];
}

const summaryList = (rows) => element("dl", { class: "summary" }, ...rows.flatMap(([label, text]) => [element("dt", {}, label), element("dd", { class: run.guarantees[label] ?? "" }, text)]));

function head(parent) {
  if (hasOnlyBrokerFiles()) {
    const caveat = "The verdict is unknown: broker files do not show which writes were acknowledged.";
    parent.append(element("h1", {}, run.title), ...brokerOverview(), ...findings(), element("p", { class: "small" }, caveat));
    return;
  }
  const facts = [...run.facts, ["Duration", seconds(run.duration_s)], ["Operations", run.operations.toLocaleString("en")]];
  if (run.gap) facts.push(["Longest time without an acknowledged send", seconds(run.gap[0]) + ", from " + seconds(run.gap[1])]);
  parent.append(
    element("h1", {}, run.title),
    element("p", { class: "verdict " + run.valid }, VERDICTS[run.valid] + ": " + run.headline),
    ...run.known_issues.map((sentence) => element("p", {}, element("b", {}, "Known issue: "), sentence)),
    ...run.descriptions.map(({ title, url }, index) => element("p", {}, "Description: ", element("a", { href: url ?? "#known-issue-" + index }, title))),
    ...(run.not_known ? [element("p", {}, element("b", {}, "Not known: "), run.not_known)] : []),
    ...(run.next ? [element("p", {}, element("b", {}, "Next: "), element("code", {}, run.next))] : []),
    ...brokerOverview(),
    ...run.findings.slice(0, 1).map((finding) => element("p", {}, element("b", {}, "Cause: " + finding.cause + (finding.basis === "inferred" ? " (inferred). " : ". ")), finding.summary)),
    ...run.reasons.slice(0, run.valid === "unknown" ? 1 : 0).map((reason) => element("p", {}, reason)),
    summaryList(run.summary.filter(([label]) => label in run.guarantees)),
  );
  document.getElementById("summary").append(
    element("h2", {}, "Summary"),
    summaryList(run.summary.filter(([label]) => !(label in run.guarantees))),
    element("ul", { class: "facts" }, ...facts.map(([name, value]) => element("li", {}, name + " ", element("b", {}, value)))),
    element("p", { class: "small" }, element("code", {}, run.command)),
  );
}

/* Renders the code spans and the links of Markdown, and joins the lines of its paragraphs. */
function prose(markdown) {
  const parts = markdown.replace(/([^\n])\n(?![\n|-])/g, "$1 ").split(/(`[^`]+`|\[[^[\]]+\]\(https:\/\/[^)]+\))/);
  const span = (text) => {
    const [, label, href] = text.match(/^\[(.+)\]\((.+)\)$/s) ?? [];
    return href ? element("a", { href }, label) : element("code", {}, text.slice(1, -1));
  };
  return element("p", {}, ...parts.map((part, index) => (index % 2 ? span(part) : part)));
}

function descriptions(parent) {
  run.descriptions.forEach(({ title, sections }, index) => {
    const parts = sections?.flatMap(([heading, text]) => [heading ? element("h3", {}, heading) : null, prose(text)]);
    if (parts) parent.append(element("div", { class: "finding description", id: "known-issue-" + index }, element("h2", {}, "Known issue: " + title), ...parts));
  });
}

function terms(parent) {
  if (run.terms.length > 0) parent.append(element("h2", {}, "Terms"), summaryList(run.terms));
}

/* Returns a button that shows the first evidence of a risky state or a combination in the plots. */
function firstEvidence({ index, time_ns, partition }) {
  const at = time_ns / 1e9;
  const reveal = () => {
    selected = { from: at, to: at };
    drawPartition(partition);
    setRange(at - 6, at + 3);
    document.getElementById("time").scrollIntoView();
  };
  return element("button", { title: "History line " + (index + 1), onclick: reveal }, seconds(at));
}

/* Shows the table of a follower's states and the events, with the time at which each was covered. */
function combinations(parent) {
  const { states, events, cells } = run.combinations;
  const covered = Object.values(cells).filter((cell) => cell.reached).length;
  if (covered === 0) return;
  const label = (kind, [name, title]) => element(kind, { title }, name);
  const content = (cell) => (cell === undefined ? "" : cell.reached ? firstEvidence(cell) : "not covered");
  const row = (state) => element("tr", {}, label("td", state), ...events.map(([event]) => element("td", {}, content(cells[state[0] + "/" + event]))));
  const heads = element("tr", {}, element("th", {}, "follower"), ...events.map((event) => label("th", event)));
  parent.append(
    element("h2", {}, "Combinations: " + covered + " of " + Object.keys(cells).length + " covered"),
    element("p", { class: "hint" }, "When each event first met a follower in each state. Longer runs and other seeds cover the others."),
    element("div", { class: "wide" }, element("table", { class: "list" }, element("thead", {}, heads), element("tbody", {}, ...states.map(row)))),
  );
}

/* Lists the situations in the order in which they were reached. */
function situations(parent) {
  if (run.situations.length === 0) return;
  const reached = run.situations.filter(([, , result]) => result.reached).sort((a, b) => a[2].index - b[2].index);
  const missed = run.situations.filter(([, , result]) => !result.reached);
  const rows = [...reached, ...missed].map(([name, description, result]) => {
    const when = result.reached ? firstEvidence(result) : "not reached";
    return element("tr", result.reached ? {} : { class: "missed" }, ...[name, description, when, result.partition].map((cell) => element("td", {}, cell)));
  });
  const heads = element("tr", {}, ...["state", "meaning", "first reached", "partition"].map((cell) => element("th", {}, cell)));
  parent.append(
    element("h2", {}, "Risky states: " + reached.length + " of " + run.situations.length + " reached"),
    element("p", { class: "hint" }, "States in which a defect would become visible. The run may not have tested those that it did not reach."),
    element("div", { class: "wide" }, element("table", { class: "list" }, element("thead", {}, heads), element("tbody", {}, ...rows))),
  );
}

function tables(parent) {
  const list = (title, heads, rows) => {
    const cells = (kind, row) => row.map((cell, index) => element(kind, index === 0 ? {} : { class: typeof cell === "number" || kind === "th" ? "number" : "" }, typeof cell === "number" ? cell.toLocaleString("en") : cell));
    return element("div", {}, element("h3", {}, title), element("table", { class: "list" }, element("thead", {}, element("tr", {}, ...cells("th", heads))), element("tbody", {}, ...rows.map((row) => element("tr", {}, ...cells("td", row))))));
  };
  const columns = element("div", { class: "columns" });
  if (run.faults.length > 0) {
    columns.append(list("Faults", ["fault", "start (s)", "end (s)"], run.faults.map((fault) => [fault.step, fault.from, fault.to])));
  }
  if (run.errors.length > 0) {
    const errors = [...run.errors].sort((one, other) => other[1] - one[1]);
    columns.append(list("Client errors", ["operation and code", "count"], errors));
  }
  parent.append(columns);
  const order = ["failed", "inconclusive", "skipped", "passed"];
  const checks = Object.entries(run.checks).sort(([, a], [, b]) => order.indexOf(a.status) - order.indexOf(b.status));
  if (checks.length > 0) {
    const rows = checks.flatMap(([id, check]) => [element("dt", {}, check.status), element("dd", {}, element("code", {}, id), check.reason ? " " + check.reason : "")]);
    parent.append(element("details", {}, element("summary", {}, "Checks (" + checks.length + ")"), element("dl", { class: "summary" }, ...rows)));
  }
}

function drawAll() {
  for (const old of plots.splice(0)) old.destroy();
  for (const id of ["faults", "partition", "plots"]) document.getElementById(id).replaceChildren();
  faultStrip(document.getElementById("faults"));
  if (!hasOnlyBrokerFiles()) clientPlots(document.getElementById("plots"));
  partitionView(document.getElementById("partition"));
}

function show(data) {
  run = data;
  range = [0, Math.max(run.duration_s, 0.1)];
  head(document.getElementById("head"));
  verdictDetails(document.getElementById("found"));
  descriptions(document.getElementById("known"));
  terms(document.getElementById("terms"));
  situations(document.getElementById("situations"));
  combinations(document.getElementById("combinations"));
  drawAll();
  tables(document.getElementById("tables"));
  // A URL fragment such as #lost-write opens that anomaly.
  const fragment = decodeURIComponent(location.hash.slice(1));
  const button = [...document.querySelectorAll(".anomaly")].find((one) => one.dataset.anomaly === fragment);
  button?.closest("details")?.setAttribute("open", "");
  button?.click();
  button?.scrollIntoView({ block: "center" });
  for (const button of document.querySelectorAll("[data-zoom]")) button.addEventListener("click", () => zoom(button.dataset.zoom));
  const keys = { "+": "in", "=": "in", "-": "out", ArrowLeft: "left", ArrowRight: "right", 0: "all" };
  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.target.tagName === "SELECT") return;
    if (keys[event.key]) {
      event.preventDefault();
      zoom(keys[event.key]);
    }
  });
  let resizeTimer = null;
  addEventListener("resize", () => {
    clearTimeout(resizeTimer);
    resizeTimer = setTimeout(() => plots.forEach((one) => one.setSize({ width: Math.max(one.root.parentElement.clientWidth, 280), height: one.height })), 150);
  });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawAll);
}
