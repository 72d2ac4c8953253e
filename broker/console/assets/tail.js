// The live tail of the list of records. It uses the functions of console.js.
/* global one, all, sleep, load, describe, Rejected */
"use strict";

const POLL_MS = 1000;
/** Rows that a live tail keeps. */
const TAIL_ROWS = 500;

/** @param {number} count @param {string} noun */
const plural = (count, noun) => `${count.toLocaleString("en")} ${noun}${count === 1 ? "" : "s"}`;

/** `run` counts the starts and stops, so that an earlier run ends. */
const tail = { run: 0, received: 0, skipped: 0 };

/** Adds the rows of a poll, and returns the number of records. @param {HTMLElement} table */
function showRows(table) {
  const rows = all("tr", table);
  const body = one(".records tbody");
  if (!body || rows.length === 0) return 0;
  for (const row of rows) row.classList.add("new");
  body.prepend(...rows);
  for (const row of all("tr", body).slice(TAIL_ROWS)) row.remove();
  // These describe the page as it was loaded.
  for (const outdated of all("#results > :is(.blank, .pages), #results .status a")) outdated.remove();
  return rows.filter((row) => !row.matches(".skipped")).length;
}

/** @param {HTMLElement} button */
async function toggleTail(button) {
  const [run, status] = [++tail.run, one("#tail")];
  if (!status) return;
  const report = (/** @type {string} */ state) => {
    const skipped = tail.skipped > 0 ? `, ${plural(tail.skipped, "offset")} skipped` : "";
    status.textContent = `${state} ${plural(tail.received, "new record")}${skipped}.`;
  };
  button.ariaPressed = String(button.ariaPressed !== "true");
  report(button.ariaPressed === "true" ? "Live." : "Stopped.");
  while (run === tail.run && button.ariaPressed === "true") {
    const interval = sleep(POLL_MS);
    if (document.hidden || one(".records details[open]")) {
      report("Paused while a record is unfolded.");
    } else {
      const url = new URL(button.dataset.tail ?? "", location.href);
      url.searchParams.set("cursor", button.dataset.cursor ?? "");
      try {
        const table = one("table", await load(url));
        if (run !== tail.run || !table) return;
        button.dataset.cursor = table.dataset.cursor;
        tail.received += showRows(table);
        tail.skipped += Number(table.dataset.skipped);
        const failed = Number(table.dataset.failed);
        report(failed > 0 ? `Live, but ${plural(failed, "partition")} cannot be read.` : "Live.");
      } catch (error) {
        if (run !== tail.run) return;
        if (error instanceof Rejected) button.ariaPressed = "false";
        report(`${error instanceof Rejected ? "Stopped" : "Retrying"}. ${describe(error)}`);
      }
    }
    await interval;
  }
}

one("[data-tail]")?.addEventListener("click", (event) => {
  if (event.currentTarget instanceof HTMLElement) void toggleTail(event.currentTarget);
});
