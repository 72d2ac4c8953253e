// The script of the console: periodic refreshes, chart readouts, copying, the theme and keyboard shortcuts.
// Pages work without it. It inserts only HTML that the broker has rendered.
"use strict";

const REFRESH_MS = 10_000;
/** The age at which a page says that it is not current: if it refreshes itself, and if it does not. */
const OVERDUE_MS = 15_000;
const SNAPSHOT_MS = 60_000;
/** How often the age is checked. */
const TICK_MS = 1000;
const REQUEST_MS = 30_000;

const root = document.documentElement;

/** @param {string} selector @param {ParentNode} within @returns {HTMLElement | null} */
const one = (selector, within = document) => within.querySelector(selector);

/** @param {string} selector @param {ParentNode} within @returns {HTMLElement[]} */
const all = (selector, within = document) => Array.from(within.querySelectorAll(selector));

/** @param {number} ms */
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** A response that will not change if the request is repeated. */
class Rejected extends Error {}

/** @param {URL} url */
async function load(url) {
  const response = await fetch(url, { signal: AbortSignal.timeout(REQUEST_MS) });
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  if (response.ok) return page;
  if (response.status === 401) throw new Rejected("Your session has expired. Reload the page to log in.");
  const message = one(".empty h2, .entrance p", page)?.textContent ?? `The broker responded with status ${response.status}.`;
  throw response.status < 500 ? new Rejected(message) : new Error(message);
}

/** @param {unknown} error */
function describe(error) {
  const isNetwork = error instanceof TypeError || error instanceof DOMException;
  return error instanceof Error && !isNetwork ? error.message : "The broker does not respond.";
}

// The theme. Browsers that block storage throw on every access.

/** @param {string} [theme] Stored if it is given. */
function storedTheme(theme) {
  try {
    if (theme) localStorage.setItem("caudal-theme", theme);
    return localStorage.getItem("caudal-theme") ?? "";
  } catch {
    return theme ?? "";
  }
}

function switchTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "light";
  root.dataset.theme = storedTheme((root.dataset.theme || system) === "dark" ? "light" : "dark");
}

// Copying

/** @param {HTMLElement} button */
async function copy(button) {
  const text = button.parentElement && one("pre", button.parentElement);
  if (!text) return;
  try {
    await navigator.clipboard.writeText(text.textContent ?? "");
    button.textContent = "Copied";
  } catch {
    // The clipboard is available only on loopback addresses and over TLS.
    getSelection()?.selectAllChildren(text);
    button.textContent = "Selected";
  }
  await sleep(1500);
  button.textContent = "Copy";
}

// Periodic refreshes, and the notice on a page that is not current

/** When the content was loaded, and why the last refresh has failed. */
const content = { loadedAt: Date.now(), error: "" };

/** The wall clock also runs while the computer sleeps, but it may be set back. @param {number} time */
const elapsed = (time) => Math.abs(Date.now() - time);

/** Whether replacing the content would interrupt the user. @param {HTMLElement} main */
function isInUse(main) {
  const inUse = ":focus-visible, details[open], .chart svg:hover, :active";
  return Boolean(one(inUse, main)) || Boolean(getSelection()?.toString());
}

/** Why the page is not current, or null. It goes by the age, so it holds whatever has kept the page from refreshing.
 * @param {HTMLElement} main */
function whyOld(main) {
  if (content.error) return content.error;
  if (main.matches("[data-refresh]")) {
    if (elapsed(content.loadedAt) < OVERDUE_MS) return null;
    return isInUse(main) ? "Updates pause while you select text or use a control." : "Waiting for the broker.";
  }

  // A form or the result of a change describes no present state, and a live tail has its own status.
  const exempt = "form[method=post] :is(input:not([type=hidden]), textarea, select), [data-done], [data-tail][aria-pressed=true]";
  return elapsed(content.loadedAt) < SNAPSHOT_MS || one(exempt, main) ? null : "It does not update itself.";
}

/** The notice floats above the page, so that it is always visible and moves nothing. @param {HTMLElement} main */
function showAge(main) {
  const why = whyOld(main);
  const time = new Date(content.loadedAt).toISOString().slice(11, 19);
  const text = why && `This page is not current: it was loaded at ${time} UTC. ${why}`;
  if (text === (one("#stale span")?.textContent ?? null)) return;

  one("#stale")?.remove();
  if (!text) return;

  const tone = main.matches("[data-refresh]") ? "warning" : "neutral";
  const notice = Object.assign(document.createElement("div"), { id: "stale", className: `notice ${tone}`, role: "status" });
  notice.append(
    Object.assign(document.createElement("span"), { textContent: text }),
    Object.assign(document.createElement("a"), { textContent: "Reload", href: location.pathname + location.search }),
  );
  main.after(notice);
}

/** @param {HTMLElement} main */
async function refresh(main) {
  const url = new URL(location.href);
  url.searchParams.set("wait", "1");

  // A part that is still pending is loaded at once.
  let triedAt = one("[data-pending]") ? 0 : Date.now();
  for (; ; await sleep(TICK_MS)) {
    const pending = one("[data-pending]")?.closest(".notice");
    if (elapsed(triedAt) < REFRESH_MS || (!pending && (document.hidden || isInUse(main)))) continue;

    try {
      const fresh = one("main", await load(url));
      content.error = "";
      if (fresh && !isInUse(main)) {
        main.replaceChildren(...fresh.children);
        content.loadedAt = Date.now();
      } else if (fresh) pending?.replaceWith(one(".notice", fresh) ?? "");
    } catch (error) {
      content.error = describe(error);
      if (error instanceof Rejected) return;
    } finally {
      triedAt = Date.now();
      showAge(main);
    }
  }
}

// Charts

/** Shows the values at a step in the legend, or the latest ones. @param {Element} svg @param {number | null} step */
function readOut(svg, step) {
  const chart = svg.parentElement;
  if (!chart || !(svg instanceof SVGSVGElement)) return;
  const { width, height } = svg.viewBox.baseVal;
  const at = step === null ? null : Math.min(width, Math.max(0, Math.round(step)));
  chart.dataset.at = String(at ?? width);
  svg.querySelector(".pointer")?.setAttribute("d", at === null ? "" : `M${at} 0V${height}`);
  for (const legend of all(".legend", chart)) {
    const value = one("b", legend);
    legend.dataset.latest ??= value?.textContent ?? "";
    if (value) value.textContent = at === null ? legend.dataset.latest : (legend.dataset.values?.split("|")[at] ?? "");
  }
  const time = new Date(Number(chart.dataset.end) - (width - (at ?? 0)) * Number(chart.dataset.step));
  one("output", chart)?.replaceChildren(at === null ? "" : `${time.toISOString().slice(11, 19)} UTC`);
}

/** @param {Event} event */
const chartOf = (event) => (event.target instanceof Element ? event.target.closest(".chart svg") : null);

/** @param {PointerEvent} event */
function point(event) {
  const svg = chartOf(event);
  if (!(svg instanceof SVGSVGElement)) return;
  const box = svg.getBoundingClientRect();
  readOut(svg, ((event.clientX - box.left) / box.width) * svg.viewBox.baseVal.width);
}

// The keyboard

let previousKey = "";

/** Moves the focus to the next or previous row. @param {number} by */
function moveRow(by) {
  const rows = all("main tbody tr").map((row) => one("summary", row) ?? one("a", row));
  const targets = rows.filter((target) => target?.checkVisibility());
  const current = targets.findIndex((target) => target?.closest("tr")?.contains(document.activeElement));
  targets[Math.max(0, current + by)]?.focus();
}

/** @param {KeyboardEvent} event */
function press(event) {
  const isTyping = event.target instanceof Element && event.target.matches("input, textarea, select");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  const [svg, key] = [chartOf(event), event.key];
  const section = previousKey === "g" ? all("[data-key]").find((link) => link.dataset.key === key) : undefined;
  previousKey = section ? "" : key;
  if (section) section.click();
  else if (key === "j" || key === "k") moveRow(key === "j" ? 1 : -1);
  else if (key === "?") one("#shortcuts")?.togglePopover();
  else if (key === "/" && one("[name=q]")) one("[name=q]")?.focus();
  else if (svg && (key === "ArrowLeft" || key === "ArrowRight")) {
    readOut(svg, Number(svg.parentElement?.dataset.at ?? Infinity) + (key === "ArrowLeft" ? -1 : 1));
  } else return;
  event.preventDefault();
}

root.dataset.script = "";
root.dataset.theme = storedTheme();

document.addEventListener("keydown", press);
document.addEventListener("pointermove", point);
for (const type of ["pointerout", "focusout"]) {
  document.addEventListener(type, (event) => {
    const svg = chartOf(event);
    if (svg) readOut(svg, null);
  });
}
document.addEventListener("click", (event) => {
  const button = event.target instanceof Element ? event.target.closest("button") : null;
  if (button?.matches("[data-copy]")) void copy(button);
  if (button?.matches("[data-theme-switch]")) switchTheme();
});
// A double click must not produce a record twice.
document.addEventListener("submit", (event) => {
  const form = event.target;
  if (!(form instanceof HTMLFormElement) || form.method !== "post") return;
  if (form.ariaBusy) event.preventDefault();
  form.ariaBusy = "true";
});
addEventListener("pageshow", () => {
  for (const form of all("form")) form.ariaBusy = null;
});
document.addEventListener("DOMContentLoaded", () => {
  const main = one("#main");
  if (main) setInterval(() => showAge(main), TICK_MS);
  if (main?.matches("[data-refresh]")) void refresh(main);
  // After a change, a reload must not submit it again.
  const next = one("[data-done] a");
  if (next instanceof HTMLAnchorElement) history.replaceState(null, "", next.href);
});
