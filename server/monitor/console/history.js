// history.js: the versions of one key, newest first, as far back as compaction has left them.

import { decode, encode } from "./bytes.js";

const PAGE = 10;

export function readKv(kv) {
  return {
    value: decode(kv.value), revision: Number(kv.mod_revision), version: Number(kv.version),
    created: Number(kv.create_revision), lease: kv.lease ?? "0",
  };
}

// Returns the revisions that deleted the key, oldest first. Only a watch can tell. The member responds to the
// progress request once it has sent all past events.
async function readDeletions(visit, key, from = 1) {
  const revisions = [];
  const requests = [{ create_request: { key: encode(key), start_revision: String(from), filters: ["NOPUT"] } }, { progress_request: {} }];
  for await (const message of visit.stream("/v3/watch", requests)) {
    if (message.compact_revision) return readDeletions(visit, key, message.compact_revision);
    if (message.canceled) throw new Error(message.cancel_reason || "the watch was cancelled");
    if (!message.created && !message.events) return revisions;
    for (const event of message.events ?? []) revisions.push(Number(event.kv.mod_revision));
  }
  throw new Error("the history could not be read to its end");
}

export class History {
  versions = [];       // each is from readKv, and has `deletedAt` if a deletion followed it
  current = undefined; // the first of them, if the key exists
  end = "";            // why there are no older ones; "": there may be
  #deletions;

  // `reader` is a Reader (access.js).
  constructor(reader, key) {
    Object.assign(this, { reader, key });
  }

  async #readAt(revision) {
    const response = await this.reader.range({ key: encode(this.key), revision: String(revision) });
    this.revision ??= Number(response.header.revision);
    return response.kvs?.[0] && readKv(response.kvs[0]);
  }

  async readCurrent() {
    this.current = await this.#readAt(0);
    if (this.current) this.versions.push(this.current);
  }

  async #readPrevious(last) {
    if (last?.version > 1) return this.#readAt(last.revision - 1);
    this.#deletions ??= await readDeletions(this.reader.visit, this.key);
    const deletedAt = this.#deletions.findLast((revision) => revision <= (last?.revision ?? this.revision));
    return deletedAt && { ...await this.#readAt(deletedAt - 1), deletedAt };
  }

  // Finding the deletions takes a scan of the cluster's history, so a page ends at the key's creation.
  async readOlder() {
    try {
      for (let i = 0; i < PAGE && !this.end; i++) {
        const previous = await this.#readPrevious(this.versions.at(-1));
        if (previous) this.versions.push(previous);
        else this.end = "there is no older one since the last compaction";
        if (previous?.version === 1 && !this.#deletions) return;
      }
    } catch (error) {
      if (!/compacted/.test(error.message)) throw error;
      this.end = "older versions have been compacted";
    }
  }
}
