// The live tail of the list of records. It uses the functions of console.js.
/* global one, all, sleep, load, describe, Rejected */
"use strict";

const POLL_MS = 1000;
/** A tail is not called live while a poll takes longer than this. */
const POLL_LATE_MS = 2000;
/** The pause between updates of the topic's figures, which cost a request to every broker. */
const FIGURES_MS = 5000;
/** Rows that a live tail keeps. The broker accepts as many in the address of a download. */
const TAIL_ROWS = 500;

/** `run` counts the starts and stops, so that an earlier run ends. */
const tail = { run: 0, received: 0, skipped: 0 };

const figures = { areOld: false, areLoading: false };

/** For the rows of each poll, the links to the records before them. @type {WeakMap<Element, HTMLElement | null>} */
const olderLinks = new WeakMap();

/** @param {number} count @param {string} noun */
const plural = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

/** Changes a parameter of a link. @param {HTMLElement | null} link @param {string} name @param {(old: string) => string} change */
function changeParameter(link, name, change) {
  if (!(link instanceof HTMLAnchorElement)) return;
  const url = new URL(link.href);
  url.searchParams.set(name, change(url.searchParams.get(name) ?? ""));
  link.href = url.href;
}

/** Drops the oldest polls as a whole, so that the next page begins exactly where the rows end. */
function dropOldRows() {
  const bodies = all(".records > tbody");
  while (all(".records > tbody > tr").length > TAIL_ROWS) {
    bodies.pop()?.remove();
    one("#results > .pages")?.remove();
    one("#results")?.append(olderLinks.get(bodies[bodies.length - 1]) ?? "");
  }
}

/** Makes the count, the download and the next page agree with the rows. @param {string} noun */
function describeRows(noun) {
  const places = all("[data-place]").map((row) => row.dataset.place);
  const summary = document.createElement("p");
  summary.appendChild(document.createElement("b")).textContent = `${plural(places.length, noun)}.`;
  one("#results .status > :first-child")?.replaceWith(summary);
  one("#results > .blank")?.remove();

  // The list of a download begins with the id of the topic.
  changeParameter(one("#download"), "records", (old) => [old.split(".")[0], ...places].join("."));
  changeParameter(one("#results [rel=next]"), "earlier", () => String(places.length));
  for (const link of all("#results .status a")) link.hidden = link.id === "download" && places.length === 0;
}

/** Updates the topic's number of records and its size above the list. @param {string} page */
async function updateFigures(page) {
  figures.areOld = true;
  if (figures.areLoading) return;

  figures.areLoading = true;
  while (figures.areOld) {
    figures.areOld = false;
    // The tail's status reports a broker that fails.
    const loaded = await load(new URL(page, location.href)).catch(() => null);
    const fresh = loaded && one(".figures", loaded);
    if (fresh) one(".figures")?.replaceWith(fresh);
    await sleep(FIGURES_MS);
  }
  figures.areLoading = false;
}

/** Shows the response to a poll, and returns the state of the tail. @param {Document} poll @param {HTMLElement} button */
function showPoll(poll, button) {
  const table = one("table", poll);
  const body = one("tbody", poll);
  if (!table || !body) throw new Error("The response has no records.");
  button.dataset.cursor = table.dataset.cursor;
  tail.received += all("[data-place]", body).length;
  tail.skipped += Number(table.dataset.skipped);

  if (body.children.length > 0) {
    for (const row of body.children) row.classList.add("new");
    olderLinks.set(body, one(".pages", poll));
    one(".records thead")?.after(body);
    dropOldRows();
    describeRows(button.dataset.noun ?? "record");
    void updateFigures(button.dataset.figures ?? "");
  }

  const failed = Number(table.dataset.failed);
  return failed > 0 ? `Live, but ${plural(failed, "partition")} cannot be read.` : "Live.";
}

/** @param {string} state @param {HTMLElement | null} note */
function report(state, note = null) {
  const status = one("#tail");
  const skipped = tail.skipped > 0 ? `, ${plural(tail.skipped, "offset")} skipped` : "";
  const text = `${state} ${plural(tail.received, "new record")}${skipped}. `;

  // Replacing an unchanged status would take the focus from its link.
  if (status?.textContent !== text + (note?.textContent ?? "")) status?.replaceChildren(text, note ?? "");
}

/** @param {HTMLElement} button @param {() => boolean} isCurrent Whether this run is still the latest. */
async function pollOnce(button, isCurrent) {
  const url = new URL(button.dataset.tail ?? "", location.href);
  url.searchParams.set("cursor", button.dataset.cursor ?? "");
  const late = setTimeout(() => isCurrent() && report("Waiting for the broker to respond."), POLL_LATE_MS);
  try {
    const poll = await load(url);
    if (!isCurrent()) return;

    // From now on, the status says what open transactions hide.
    one("main > #uncommitted")?.remove();
    report(showPoll(poll, button), one("#uncommitted", poll));
  } catch (error) {
    if (!isCurrent()) return;
    if (error instanceof Rejected) button.ariaPressed = "false";
    report(`${error instanceof Rejected ? "Stopped" : "Retrying"}. ${describe(error)}`);
  } finally {
    clearTimeout(late);
  }
}

/** @param {HTMLElement} button */
async function toggleTail(button) {
  const run = ++tail.run;
  const isCurrent = () => run === tail.run;
  button.ariaPressed = String(button.ariaPressed !== "true");
  report(button.ariaPressed === "true" ? "Starting." : "Stopped.", one("#tail #uncommitted"));

  while (isCurrent() && button.ariaPressed === "true") {
    const interval = sleep(POLL_MS);
    if (document.hidden) report("Paused while the tab is hidden.");
    else if (one(".records details[open]")) report("Paused while a record is unfolded.");
    else await pollOnce(button, isCurrent);
    await interval;
  }
}

one("[data-tail]")?.addEventListener("click", (event) => {
  if (event.currentTarget instanceof HTMLElement) void toggleTail(event.currentTarget);
});
