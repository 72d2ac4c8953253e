// Decides whether and when to call again.
import { setTimeout } from "node:timers/promises";
import grpc from "@grpc/grpc-js";

// These need a fix. Any other status can come from a proxy or a failed broker.
const final = ["INVALID_ARGUMENT", "UNAUTHENTICATED", "PERMISSION_DENIED", "NOT_FOUND", "OUT_OF_RANGE", "DATA_LOSS", "FAILED_PRECONDITION"];
const shortestMs = 100;
const longestMs = 2000;

// An error without a status is the program's own.
export function isFinal({ code }) {
  return typeof code !== "number" || final.includes(grpc.status[code]);
}

// Doubles its delay while failures follow each other closely.
export class Backoff {
  #delay = 0;
  #resumed = -Infinity;

  async wait() {
    this.#delay = performance.now() - this.#resumed > longestMs ? shortestMs : Math.min(2 * this.#delay, longestMs);
    await setTimeout((this.#delay * (1 + Math.random())) / 2); // Clients that failed together return at different times.
    this.#resumed = performance.now();
  }
}
