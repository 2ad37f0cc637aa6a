// visit.js: the lifetime of a view's data, which belongs to one user and one visit.
//
// A view exports `title(path)` and `open(root, path, visit)`. It keeps its state in `open`, never in its module, and
// sends its requests through `visit`. When the user leaves the view or their session ends, main.js discards `root`
// and ends the visit. That cancels its requests, and their promises never settle, so the view's code simply stops.
// A view has nothing to clean up.
//
// If only the path changes, the visit ends too, unless `open` has returned a function, which then gets the new path.

import { ApiError, describe, isDenied, send } from "./api.js";
import { freshness, h, note, show } from "./dom.js";

const TIMEOUT_MS = 10000;
const PERIOD_MS = 5000;
const CONCURRENCY = 5;

export class Visit {
  #controller = new AbortController();

  // It also ends with its parent.
  constructor(parent) {
    this.signal = AbortSignal.any([this.#controller.signal, ...parent ? [parent.signal] : []]);
  }

  end() {
    this.#controller.abort();
  }

  // Returns a promise that settles like the given one, unless the visit has ended by then.
  guard(promise) {
    return promise.finally(() => this.signal.aborted && new Promise(() => {}));
  }

  call(path, request = {}, timeoutMs = TIMEOUT_MS) {
    const signal = AbortSignal.any([this.signal, AbortSignal.timeout(timeoutMs)]);
    return this.guard(send(path, request, signal).then((response) => response.json()));
  }

  // Like `call`, but not cancelled: a user who leaves right after saving still expects the write to happen.
  write(path, request) {
    return this.guard(send(path, request, AbortSignal.timeout(TIMEOUT_MS)).then((response) => response.json()));
  }

  // Yields the messages of a stream.
  async *stream(path, requests, headers) {
    const response = await this.guard(send(path, requests, this.signal, headers));
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    try {
      for (let rest = ""; ;) {
        const { done, value } = await this.guard(reader.read());
        if (done) return;
        const lines = value.split("\n");
        lines[0] = rest + lines[0];
        rest = lines.pop();
        for (const message of lines.map((line) => JSON.parse(line))) {
          if (message.error) throw new ApiError(0, message.error.message);
          yield message.result;
        }
      }
    } finally {
      reader.cancel().catch(() => {}); // the stream may have failed already
    }
  }

  // Also waits until the page is visible.
  async sleep(ms) {
    await this.guard(new Promise((resolve) => { setTimeout(resolve, ms); }));
    while (document.hidden) {
      await new Promise((resolve) => { document.addEventListener("visibilitychange", resolve, { once: true, signal: this.signal }); });
    }
  }

  // Shows a view whose data comes from one function, with its title, the data's age and a Reload button.
  //   read(visit, progress)  returns the data. It runs again every `periodMs` (0: only on request), or less often if
  //                 it is slow. Until the first one ends, progress(text) replaces "Loading…".
  //   render(data)  returns the content. After an error, the last data stays, unless the user may no longer read it.
  //   denial(error, reload)  optionally returns what is shown in that case.
  // Returns a function that draws the view again.
  present(root, { title, read, render, denial, periodMs = PERIOD_MS }) {
    let reading, last, error, status = "Loading…";
    const progress = (text) => { status = text; if (!last) draw(); };
    const draw = () => show(root,
      h("div", { class: "section-head" }, h("h1", null, title), freshness(last?.at, reload)),
      error ? (isDenied(error) && denial?.(error, reload)) || note(describe(error)) : !last && h("p", { class: "quiet" }, status),
      last && h("div", { class: "content", "data-key": "content" }, render(last.data)));
    const reload = async () => {
      reading?.end();
      reading = new Visit(this);
      do {
        const at = Date.now();
        try {
          [last, error] = [{ data: await read(reading, progress), at }, undefined];
        } catch (failure) {
          [last, error] = [isDenied(failure) ? undefined : last, failure];
        }
        draw();
        await reading.sleep(Math.max(periodMs, error ? 0 : 10 * (Date.now() - at)));
      } while (periodMs > 0 && !(error && isDenied(error)));
    };
    draw();
    reload();
    return draw;
  }
}

// Like Promise.all(items.map(read)), but with only a few requests in flight.
export async function readEach(items, read) {
  const results = [];
  let next = 0;
  await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
    for (let i = next++; i < items.length; i = next++) results[i] = await read(items[i]);
  }));
  return results;
}
