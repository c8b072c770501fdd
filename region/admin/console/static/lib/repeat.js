// Lets the user repeat a change whose response was lost. The API refuses to create or delete something twice.

import { ApiError, now } from "./api.js";
import { userMemory } from "./session.js";

const maxUnanswered = 100;
/** How far now() can be from the node's clock. */
const clockTolerance = 6000;

/** Returns when each of the user's requests of unknown outcome was first sent. */
function unansweredRequests() {
  /** @type {Map<string, Map<string, number>>} */
  const memory = userMemory();
  const requests = memory.get("unanswered") ?? new Map();
  memory.set("unanswered", requests);
  return requests;
}

/**
 * Reports whether a request may have been applied, although it failed.
 * @param {unknown} error
 */
export const outcomeUnknown = (error) =>
  error instanceof ApiError && (error.status < 400 || error.status === 408 || error.status >= 500);

/**
 * Sends a change. If it is refused after an attempt of unknown outcome, it succeeds provided that its effect is there.
 * @param {unknown[]} request identifies the change
 * @param {(since?: number) => Promise<unknown>} send is given since after an attempt of unknown outcome
 * @param {(refusal: unknown, since: number) => boolean | Promise<boolean>} applied since precedes the first attempt
 */
export async function repeatable(request, send, applied) {
  const unanswered = unansweredRequests();
  const id = JSON.stringify(request);
  const earlier = unanswered.get(id);
  const since = earlier ?? now() - clockTolerance;
  try {
    await send(earlier);
  } catch (error) {
    if (outcomeUnknown(error)) {
      unanswered.set(id, since);
      if (unanswered.size > maxUnanswered) unanswered.delete([...unanswered.keys()][0] ?? "");
      throw error;
    }
    // If the check fails, the refusal says more than its error.
    const check = async () => applied(error, since);
    if (earlier === undefined || !(await check().catch(() => false))) throw error;
  }
  unanswered.delete(id);
}

/**
 * Reports whether a description has every member that a request has set. Lists may differ in their order.
 * @param {import("./api.js").Json} description
 * @param {import("./api.js").Json} request
 * @returns {boolean}
 */
export function describes(description, request) {
  if (Array.isArray(request)) {
    return (
      description?.length === request.length &&
      request.every((wanted) => description.some((/** @type {unknown} */ one) => describes(one, wanted)))
    );
  }
  if (typeof request === "object") {
    return Object.entries(request).every(([name, wanted]) => describes(description?.[name], wanted));
  }
  return request === undefined || description === request;
}
