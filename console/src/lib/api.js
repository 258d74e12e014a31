// Calls the member's JSON gateway as the current user.

import { currentToken, endSession } from "./session.js";

const TIMEOUT_SECONDS = 10;
/** A plan takes many requests, and may wait for that of another user. */
const PLAN_TIMEOUT_SECONDS = 300;
/** A browser opens six connections to a member. The survey needs one. */
const PARALLEL_CALLS_MAX = 4;
/** The calls that are not part of the gateway. */
const CONVERSIONS = ["check", "decode", "load", "undo", "write-file"];

/** A failed call. */
export class ApiError extends Error {
  /** @param {string} message @param {number} [code] The gRPC code. Absent if the member did not answer. */
  constructor(message, code) {
    super(message);
    this.code = code;
  }
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** @param {unknown} error */
export const isDenied = (error) => /permission denied/.test(messageOf(error));

/** @param {unknown} error */
export const needsLogin = (error) =>
  /user name is empty|invalid auth token|revision of auth store is old/.test(messageOf(error));

/** Whether the call failed as calls do without a quorum. @param {unknown} error */
export const isUnavailable = (error) => error instanceof ApiError && (error.code === 4 || error.code === 14);

/** @param {string} path @param {BodyInit} body @param {AbortSignal} signal @param {Record<string, string>} headers */
async function post(path, body, signal, headers) {
  const sent = path === "auth/authenticate" ? null : currentToken();
  const response = await fetch(CONVERSIONS.includes(path) ? `api/${path}` : `api/v3/${path}`, {
    method: "POST",
    headers: { "X-Quorate-Console": "1", ...headers, ...(sent && { Authorization: sent }) },
    body,
    signal,
  }).catch(() => {
    throw new ApiError("The member that serves this console does not answer.");
  });
  if (response.ok) return response;
  const answer = await response.json().catch(() => ({}));
  const { message = `HTTP status ${response.status}`, code } = answer.error?.message ? answer.error : answer;
  // The next survey then asks for a login.
  if (sent && sent === currentToken() && needsLogin(message)) endSession();
  throw new ApiError(message, code);
}

/**
 * @template {keyof Responses} Path
 * @param {Path} path
 * @param {object} request
 * @param {AbortSignal} [signal]
 * @returns {Promise<Responses[Path]>}
 */
export async function call(path, request, signal, seconds = TIMEOUT_SECONDS) {
  // The member enforces the deadline. The later one is for a member that hangs.
  const timeout = AbortSignal.timeout((seconds + 2) * 1000);
  const either = signal ? AbortSignal.any([signal, timeout]) : timeout;
  const response = await post(path, JSON.stringify(request), either, { "Grpc-Timeout": `${seconds}S` });
  return response.json();
}

/**
 * Has the member plan the load of a file, or the undo of a record.
 *
 * @param {"load" | "undo"} path @param {object} options @param {BlobPart} content @param {AbortSignal} signal
 * @returns {Promise<Plan>}
 */
export async function plan(path, options, content, signal) {
  const either = AbortSignal.any([signal, AbortSignal.timeout(PLAN_TIMEOUT_SECONDS * 1000)]);
  return (await post(path, new Blob([JSON.stringify(options), content]), either, {})).json();
}

/**
 * Yields the responses of one watch, each with its length in bytes. Leaving the loop closes the connection.
 * Once the watch has caught up, the member reports its progress several times a second, without events.
 * It throws when the watch ends for any reason but a compaction.
 *
 * @param {object} request A WatchCreateRequest.
 * @param {AbortSignal} signal
 * @returns {AsyncGenerator<[WatchResponse, number]>}
 */
export async function* watch(request, signal) {
  const response = await post("watch", JSON.stringify({ create_request: request }), signal, {});
  const reader = /** @type {ReadableStream} */ (response.body).pipeThrough(new TextDecoderStream()).getReader();
  let partial = "";
  try {
    for (;;) {
      const { value } = await reader.read().catch(() => ({ value: undefined }));
      if (value === undefined) throw new ApiError("The connection to the member was closed.");
      const lines = value.split("\n");
      lines[0] = partial + lines[0];
      partial = lines.pop() ?? "";
      for (const line of lines) {
        const { result, error } = JSON.parse(line);
        if (error) throw new ApiError(error.message, error.code);
        if (result.canceled && !result.compact_revision) throw new ApiError(result.cancel_reason);
        yield [result, line.length];
      }
    }
  } finally {
    reader.cancel().catch(() => {});
  }
}

/**
 * Loads something for each item, a few at a time. The first error ends it.
 *
 * @template Item, Result
 * @param {Item[]} items @param {(item: Item) => Promise<Result>} load
 */
export async function loadEach(items, load) {
  const results = [];
  for (let start = 0; start < items.length; start += PARALLEL_CALLS_MAX) {
    results.push(...(await Promise.all(items.slice(start, start + PARALLEL_CALLS_MAX).map(load))));
  }
  return results;
}

/** @param {number} milliseconds */
const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

/**
 * Repeats a step until the signal aborts. Steps never overlap, and a hidden tab skips them.
 *
 * @param {number} milliseconds @param {AbortSignal} signal @param {() => Promise<void> | void} step
 */
export async function poll(milliseconds, signal, step) {
  while (!signal.aborted) await Promise.all([document.hidden || step(), sleep(milliseconds)]);
}
