"use strict";
// Draws what `page/mod.rs` has counted. Whatever comes out of a history is set as text, never as markup.

const plots = [];
let run = null;
let range = null;
let chosen = null;
let moving = false;

function element(name, properties, ...children) {
  const made = document.createElement(name);
  for (const [key, value] of Object.entries(properties || {})) {
    if (key === "class") made.className = value;
    else if (key.startsWith("on")) made.addEventListener(key.slice(2), value);
    else made.setAttribute(key, value);
  }
  made.append(...children.filter((child) => child !== null && child !== undefined));
  return made;
}

const color = (name) => getComputedStyle(document.documentElement).getPropertyValue("--" + name).trim();
const COLORS = ["a", "b", "c", "d", "e", "f"];
/* The same in every plot. */
const nodeColor = (node) => COLORS[(Number(node.slice(1)) || 0) % COLORS.length];
const seconds = (value) => value.toFixed(value < 100 ? 2 : 1) + " s";

function wallClock(at) {
  if (!run.begun_at) return "";
  const begun = Date.parse(run.begun_at);
  return Number.isNaN(begun) ? "" : " (" + new Date(begun + at * 1000).toISOString().slice(11, 23) + " UTC)";
}

/* The time axis, which all plots share. */

function setRange(min, max) {
  const end = Math.max(run.duration_s, 0.1);
  const width = Math.min(Math.max(max - min, 0.01), end);
  const from = Math.min(Math.max(min, 0), end - width);
  range = [from, from + width];
  moving = true;
  for (const plot of plots) plot.setScale("x", { min: range[0], max: range[1] });
  moving = false;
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
  const look = { stroke: color("faint"), grid: { stroke: color("line"), width: 1 }, ticks: { stroke: color("line") } };
  const x = { ...look, size: 30, values: (_, splits) => splits.map((at) => at + " s") };
  const y = { ...look, size: 92, label: rows ? undefined : label, labelSize: rows ? 0 : 18 };
  if (rows) {
    y.splits = () => rows.map((_, row) => rows.length - row - 0.5);
    y.values = () => rows;
    y.grid = { show: false };
    y.ticks = { show: false };
  } else {
    y.size = 74;
    y.values = (_, splits) => splits.map((value) => (value === null ? "" : Number(value.toPrecision(4)).toLocaleString("en")));
  }
  return [x, y];
}

/* Faults behind everything, and the example that was chosen. */
function behind(plot) {
  const { ctx, bbox } = plot;
  const place = (at) => Math.min(Math.max(plot.valToPos(at, "x", true), bbox.left), bbox.left + bbox.width);
  ctx.save();
  ctx.fillStyle = color("band");
  for (const fault of run.faults) {
    const from = place(fault.from);
    ctx.fillRect(from, bbox.top, Math.max(place(fault.to) - from, 1), bbox.height);
  }
  if (chosen) {
    ctx.strokeStyle = color("mark");
    ctx.lineWidth = 2 * devicePixelRatio;
    ctx.setLineDash([6, 4]);
    for (const at of new Set([chosen.from, chosen.to])) {
      if (at === null || at < range[0] || at > range[1]) continue;
      ctx.beginPath();
      ctx.moveTo(place(at), bbox.top);
      ctx.lineTo(place(at), bbox.top + bbox.height);
      ctx.stroke();
    }
  }
  ctx.restore();
}

function plot(parent, title, data, series, options) {
  const box = element("div", { class: "plot" }, element("h3", {}, title));
  parent.append(box);
  const made = new uPlot(
    {
      width: Math.max(parent.clientWidth, 280),
      height: options.height || 190,
      scales: { x: { time: false, range: () => range }, y: options.scale || { range: (_, __, max) => [0, Math.max(max, 1) * 1.05] } },
      axes: axes(options.unit, options.rows),
      legend: { show: !options.rows },
      cursor: { sync: { key: "run", setSeries: false }, drag: { x: true, y: false }, points: { show: !options.rows } },
      hooks: {
        drawClear: [behind],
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
      series: [{ label: "at", value: (_, at) => (at === null || at === undefined ? "-" : seconds(at) + wallClock(at)) }, ...series],
    },
    data,
    box,
  );
  // The plot's own zoom would know nothing of the others.
  made.cursor.drag.setScale = false;
  made.over.addEventListener("dblclick", () => setRange(0, run.duration_s));
  plots.push(made);
  return made;
}

const line = (label, name, dash, unit) => ({
  label,
  stroke: color(name),
  width: 1.5,
  dash,
  points: { show: false },
  value: (_, value) => (value === null || value === undefined ? "-" : Number(value.toPrecision(4)).toLocaleString("en") + (unit || "")),
});

/* Rows of stretches with a text each: faults, leaders, ISRs, readers, operations. `items`: [row, from, to, text, look]. */
function strip(parent, title, rows, items, height) {
  const told = element("output", { class: "small" }, "\u00a0");
  const draw = (self) => {
    const { ctx, bbox } = self;
    const high = bbox.height / rows.length;
    ctx.save();
    ctx.beginPath();
    ctx.rect(bbox.left, bbox.top, bbox.width, bbox.height);
    ctx.clip();
    ctx.font = 11 * devicePixelRatio + "px system-ui, sans-serif";
    ctx.textBaseline = "middle";
    ctx.textAlign = "left";
    for (const [row, from, to, text, look] of items) {
      if (to < range[0] || from > range[1]) continue;
      const left = self.valToPos(from, "x", true);
      const width = Math.max(self.valToPos(to, "x", true) - left, 2);
      const top = bbox.top + row * high;
      ctx.fillStyle = ctx.strokeStyle = color(look.color);
      if (look.shape === "cross") {
        // Colour alone does not tell how an operation ended.
        ctx.fillRect(left, top + high * 0.42, width, Math.max(high * 0.16, 1));
        ctx.fillRect(left + width - 2, top + high * 0.1, 3, high * 0.8);
      } else if (look.shape === "hollow") {
        ctx.lineWidth = 1;
        ctx.strokeRect(left, top + high * 0.25, width, high * 0.5);
      } else {
        ctx.globalAlpha = look.text ? 0.35 : 1;
        ctx.fillRect(left, top + high * 0.15, width, high * 0.7);
        ctx.globalAlpha = 1;
      }
      if (look.text && width > 24 * devicePixelRatio) {
        ctx.fillStyle = color("ink");
        const shown = Math.max(left, bbox.left) + 4;
        ctx.save();
        ctx.beginPath();
        ctx.rect(left, top, width - 2, high);
        ctx.clip();
        ctx.fillText(text, shown, top + high / 2);
        ctx.restore();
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
    const there = items.filter((item) => item[0] === row && item[1] <= at + near && item[2] >= at - near);
    const found = there.sort((one, other) => Math.abs(one[1] - at) - Math.abs(other[1] - at))[0];
    told.textContent = seconds(at) + wallClock(at) + (found ? ": " + found[3] + ", " + seconds(found[1]) + " to " + seconds(found[2]) : "");
  };
  const data = [[0, Math.max(run.duration_s, 0.1)], [null, null]];
  const names = rows.map((name) => (name.length > 13 ? name.slice(0, 12) + "\u2026" : name));
  plot(parent, title, data, [{ show: false }], {
    rows: names,
    height: height || 40 + rows.length * 24,
    scale: { range: () => [0, rows.length] },
    draw,
    hover,
  });
  parent.lastElementChild.append(told);
}

function overview(parent) {
  const rates = run.rates;
  const names = [...new Set(run.faults.map((fault) => fault.name))];
  if (names.length > 0) {
    const items = run.faults.map((fault) => {
      const text = fault.name + " " + (fault.target || "") + (fault.healed ? "" : " (not healed)");
      return [names.indexOf(fault.name), fault.from, fault.to, text, { color: "fail", text: true }];
    });
    strip(parent, "Faults", names, items);
  }
  plot(parent, "Operations a second", [rates.t, rates.ok, rates.fail, rates.info], [line("ok", "ok"), line("fail", "fail", [6, 3]), line("info (nobody can know)", "info", [2, 3])], { unit: "a second" });
  if (rates.p99.some((value) => value !== null)) {
    plot(parent, "From a send to its acknowledgement", [rates.t, rates.p50, rates.p99, rates.max], [line("p50", "ok", null, " ms"), line("p99", "fail", [6, 3], " ms"), line("max", "info", [2, 3], " ms")], { unit: "ms", scale: { distr: 3 } });
  }
  if (rates.unread.some((value) => value > 0)) {
    plot(parent, "Acknowledged and not yet read", [rates.t, rates.unread], [line("values", "ok")], { unit: "values", height: 140 });
    plot(parent, "For how long the oldest of them has waited", [rates.t, rates.unread_ms], [line("the oldest waits for", "ok", null, " ms")], { unit: "ms", height: 140 });
  }
  const lanes = run.lanes;
  const total = lanes.groups.reduce((sum, group) => sum + group[1], 0);
  if (total > 0) {
    const rows = lanes.groups.flatMap(([name, count]) => Array.from({ length: count }, (_, row) => (row === 0 ? name : "")));
    const looks = [{ color: "ok" }, { color: "fail", shape: "cross" }, { color: "info", shape: "hollow" }];
    const ends = ["ok", "fail", "info"];
    const items = lanes.ops.map(([lane, outcome, from, to, invoked, completed, process]) => {
      const text = rowName(lanes.groups, lane) + " by process " + process + ": " + ends[outcome] + ", line " + invoked + (completed ? " and " + completed : "");
      return [lane, from, to, text, looks[outcome]];
    });
    const left = lanes.left_out > 0 ? "; " + lanes.left_out.toLocaleString("en") + " more are not shown" : "";
    const height = 40 + Math.max(total * 9, 60);
    strip(parent, "Operations: bars are ok, bars with an end mark failed, hollow ones are info" + left, rows, items, height);
  }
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

function partitionView(parent) {
  if (run.partitions.length === 0) return;
  const select = element("select", { id: "key", onchange: () => drawPartition(select.value) });
  const broken = new Set(run.anomalies.filter((found) => !found.weight).flatMap((found) => found.examples.map((example) => example.key)));
  for (const partition of run.partitions) {
    select.append(element("option", { value: partition.key }, partition.key + (broken.has(partition.key) ? " \u2717" : "")));
  }
  const label = element("label", { for: "key" }, "Partition ");
  parent.append(element("div", { class: "bar" }, element("h2", {}, "Replicas"), element("span", {}, label, select)), element("div", { id: "replicas" }));
  drawPartition(run.partitions[0].key);
}

function drawPartition(key) {
  const partition = run.partitions.find((one) => one.key === key);
  const parent = document.getElementById("replicas");
  if (!partition || !parent) return;
  for (const gone of plots.filter((one) => parent.contains(one.root))) {
    plots.splice(plots.indexOf(gone), 1);
    gone.destroy();
  }
  parent.replaceChildren();
  document.getElementById("key").value = key;
  const until = (list, place) => (place + 1 < list.length ? list[place + 1][0] : run.duration_s);
  const items = [];
  const rows = ["leader", "ISR"];
  partition.leaders.forEach(([at, node, epoch], place) => {
    const look = { color: nodeColor(node), text: true };
    items.push([0, at, until(partition.leaders, place), node + ", epoch " + epoch, look]);
  });
  const whole = Math.max(0, ...partition.isrs.map(([, isr]) => isr.length));
  partition.isrs.forEach(([at, isr], place) => {
    const look = { color: isr.length < whole ? "fail" : "ok", text: true };
    items.push([1, at, until(partition.isrs, place), "ISR " + isr.join(","), look]);
  });
  if (partition.readers.length > 0) {
    rows.push("read by");
    for (const [process, from, to] of partition.readers) {
      items.push([2, from, to, "process " + process, { color: COLORS[process % COLORS.length], text: true }]);
    }
  }
  strip(parent, "Leader, ISR and readers of " + key, rows, items);
  const replicas = partition.replicas.filter((replica) => replica.t.length > 0);
  if (replicas.length === 0) {
    parent.append(element("p", { class: "hint" }, "Nobody looked at its replicas."));
    return;
  }
  const data = uPlot.join(replicas.map(withGaps));
  const series = replicas.flatMap((replica) => [
    line(replica.node + " log end", nodeColor(replica.node)),
    line(replica.node + " high watermark", nodeColor(replica.node), [5, 4]),
  ]);
  plot(parent, "Log ends, and high watermarks (dashed)", data, series, { unit: "offset", height: 260 });
}

/* Where a node told nothing for a while there is no line: nobody knows where its log ended. */
function withGaps(replica) {
  const steps = replica.t.slice(1).map((at, place) => at - replica.t[place]);
  const usual = [...steps].sort((one, other) => one - other)[Math.floor(steps.length / 2)] || 1;
  const [t, end, hw] = [[], [], []];
  replica.t.forEach((at, place) => {
    if (place > 0 && at - replica.t[place - 1] > Math.max(usual * 4, 1)) {
      // At both ends, or the line would go on for half of the way.
      for (const edge of [replica.t[place - 1] + 0.001, at - 0.001]) {
        t.push(edge);
        end.push(null);
        hw.push(null);
      }
    }
    t.push(at);
    end.push(replica.end[place]);
    hw.push(replica.hw[place]);
  });
  return [t, end, hw];
}

/* Anomalies. */

function proof(found, example, isFirst) {
  const lines = example.lines.join(", ");
  const box = element("div", { class: "proof" }, element("p", {}, example.text), element("p", { class: "small" }, "History lines " + lines));
  const story = isFirst ? found.story : null;
  if (story) {
    const said = story.cause ? story.cause.sentence + "." : story.missing ? "What decided it cannot be said: " + story.missing + "." : "";
    if (said) box.append(element("p", {}, element("b", {}, said)));
    const telling = new Set([...(story.cause ? story.cause.lines : []), ...example.lines].map((line) => "history.jsonl:" + line));
    const rows = story.moments.map((moment) =>
      element(
        "tr",
        telling.has(moment.place) ? { class: "telling" } : {},
        element("td", {}, seconds(moment.time_ns / 1e9)),
        element("td", {}, moment.who),
        element("td", {}, moment.what),
        element("td", { class: "place" }, moment.place),
      ),
    );
    if (rows.length > 0) box.append(element("div", { class: "scroll", tabindex: "0" }, element("table", { class: "story" }, element("tbody", {}, ...rows))));
  }
  return box;
}

function choose(found, example, button, box) {
  const isOpen = button.getAttribute("aria-expanded") === "true";
  for (const other of document.querySelectorAll(".anomaly")) other.setAttribute("aria-expanded", "false");
  for (const other of document.querySelectorAll(".proof")) other.remove();
  chosen = null;
  if (!isOpen) {
    button.setAttribute("aria-expanded", "true");
    box.append(proof(found, example, example === found.examples[0]));
    const telling = box.querySelector(".telling");
    const scroll = box.querySelector(".scroll");
    if (telling && scroll) scroll.scrollTop = Math.max(telling.offsetTop - 60, 0);
    chosen = example;
    // Where the page comes from disk, some browsers do not let it change its address.
    try {
      history.replaceState(null, "", "#" + encodeURIComponent(found.name));
    } catch {}
    if (example.key && run.partitions.some((one) => one.key === example.key)) drawPartition(example.key);
  }
  if (chosen && chosen.from !== null) {
    const around = Math.max((chosen.to - chosen.from) * 0.3, 1);
    setRange(chosen.from - around, chosen.to + around);
  } else {
    setRange(range[0], range[1]);
  }
}

function anomalies(parent) {
  for (const reason of run.reasons) parent.append(element("p", {}, reason));
  for (const warning of run.warnings) parent.append(element("p", { class: "small" }, "Warning: " + warning));
  for (const found of run.anomalies) {
    found.examples.forEach((example, place) => {
      const count = place === 0 && found.count > 1 ? " \u00d7 " + found.count.toLocaleString("en") : "";
      const weight = found.weight ? " (" + found.weight + ")" : "";
      const box = element("div", {});
      const button = element(
        "button",
        { class: "anomaly" + (found.weight ? " allowed" : ""), "aria-expanded": "false", "data-anomaly": found.name, onclick: () => choose(found, example, button, box) },
        element("b", {}, found.name + count + weight),
        example.text,
        example.when ? element("span", { class: "when" }, example.when) : "",
      );
      box.append(button);
      if (place > 0) box.hidden = true;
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

/* The rest. */

const VERDICTS = { valid: "\u2713 Valid", invalid: "\u2717 Invalid", unknown: "? Unknown" };

function head(parent) {
  const facts = [...run.facts, ["Length", seconds(run.duration_s)], ["Operations", run.operations.toLocaleString("en")]];
  if (run.gap) facts.push(["Longest time without an acknowledged send", seconds(run.gap[0]) + ", from " + seconds(run.gap[1])]);
  parent.append(
    element("h1", {}, run.title),
    element("p", { class: "verdict " + run.valid }, VERDICTS[run.valid] + ": " + run.headline),
    element("dl", { class: "summary" }, ...run.summary.flatMap(([label, text]) => [element("dt", {}, label), element("dd", {}, text)])),
    element("ul", { class: "facts" }, ...facts.map(([name, value]) => element("li", {}, name + " ", element("b", {}, value)))),
    element("p", { class: "small" }, element("code", {}, run.again)),
  );
}

function tables(parent) {
  const list = (title, heads, rows) => {
    const cells = (kind, row) => row.map((cell, place) => element(kind, place === 0 ? {} : { class: typeof cell === "number" || kind === "th" ? "number" : "" }, typeof cell === "number" ? cell.toLocaleString("en") : cell));
    return element("div", {}, element("h3", {}, title), element("table", { class: "list" }, element("thead", {}, element("tr", {}, ...cells("th", heads))), element("tbody", {}, ...rows.map((row) => element("tr", {}, ...cells("td", row))))));
  };
  const columns = element("div", { class: "columns" });
  if (run.faults.length > 0) {
    columns.append(list("Faults", ["fault", "from, s", "to, s"], run.faults.map((fault) => [fault.name + " " + (fault.target || ""), fault.from, fault.to])));
  }
  if (run.errors.length > 0) {
    const errors = [...run.errors].sort((one, other) => other[1] - one[1]);
    columns.append(list("Errors that clients saw", ["operation and code", "times"], errors));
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
  document.getElementById("plots").replaceChildren();
  document.getElementById("partition").replaceChildren();
  overview(document.getElementById("plots"));
  partitionView(document.getElementById("partition"));
}

function show(data) {
  run = data;
  range = [0, Math.max(run.duration_s, 0.1)];
  head(document.getElementById("head"));
  anomalies(document.getElementById("found"));
  drawAll();
  tables(document.getElementById("tables"));
  // An anomaly has an address: report.html#lost-write.
  const asked = decodeURIComponent(location.hash.slice(1));
  const button = [...document.querySelectorAll(".anomaly")].find((one) => one.dataset.anomaly === asked);
  if (button) button.click();
  for (const button of document.querySelectorAll("[data-zoom]")) button.addEventListener("click", () => zoom(button.dataset.zoom));
  const keys = { "+": "in", "=": "in", "-": "out", ArrowLeft: "left", ArrowRight: "right", 0: "all" };
  document.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey || event.target.tagName === "SELECT") return;
    if (keys[event.key]) {
      event.preventDefault();
      zoom(keys[event.key]);
    }
  });
  let later = null;
  addEventListener("resize", () => {
    clearTimeout(later);
    later = setTimeout(() => plots.forEach((one) => one.setSize({ width: Math.max(one.root.parentElement.clientWidth, 280), height: one.height })), 150);
  });
  matchMedia("(prefers-color-scheme: dark)").addEventListener("change", drawAll);
}
