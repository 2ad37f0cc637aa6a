/* format.h: the journal's format on disk. Little-endian; everything is in pages of
 * JOURNAL_ALIGN_BYTES.
 *
 * Single pages: the header of a segment, each of the two hard-state slots, and each of the two
 * marks. All bytes after the fields are zero; the checksum covers them, too.
 *   offset size
 *        0    8  checksum of [8, 4096)
 *        8    8  magic: "HFJ-SEG\0", "HFJ-HARD", "HFJ-MARK"
 *       16    4  format, 1
 *       20    4  zero
 *       24    8  cluster id
 *       32   16  incarnation of the data directory
 *       48    8  number: a segment's generation; a slot's or mark's own sequence
 *       56    8  a segment's size; a slot's term; a mark's durable write number
 *       64    8  a slot's vote; else zero
 *
 * A batch begins at a multiple of 4096 after its segment's header, and is padded with zeros up to
 * another.
 *   offset size
 *        0    8  checksum of [8, end), padding included
 *        8    8  checksum of [16, 128): the header is readable even if its payload tore
 *       16    8  magic "HFJBATCH"
 *       24    4  format, 3; 4 with encrypted entries
 *       28    4  number of entries
 *       32    8  write number: one more than that of the previous write
 *       40    8  generation, that of the segment
 *       48   24  hard state: term, vote, commit
 *       72   16  term and index before the first entry; without entries: of the log's last one
 *       88    8  write number known durable when this one was submitted
 *       96    8  checksum of the previous write: links the chain
 *      104    4  payload bytes
 *      108    4  enum journal_reset
 *      112   16  term and index of the reset; zero without one
 *      128    -  entries, canonical (proto/entry.h); in format 4 one encrypted piece
 *                (storage/disk/cipher.h), whose place are the bytes [16, 128)
 * Both checksums are seeded with cluster and incarnation. So neither data that a client stores nor
 * a batch of another data directory can pass for a batch of this journal (I9).
 *
 * Later formats must keep the offsets of the checksums, the magic and the format, and the ranges
 * that the checksums cover. That way a newer journal can be told from a damaged one.
 * Thread: any; no state.
 */
#ifndef STORAGE_JOURNAL_FORMAT_H
#define STORAGE_JOURNAL_FORMAT_H

#include "raft/types.h"
#include "storage/disk/cipher.h"
#include "storage/disk/identity.h"
#include "storage/journal/journal.h"

enum {
    JOURNAL_PAGE_FORMAT = 1,
    JOURNAL_BATCH_FORMAT = 3,
    JOURNAL_BATCH_FORMAT_ENCRYPTED = 4,
    JOURNAL_BATCH_HEADER_BYTES = 128,
};

/* Identifies whose journal it is: stands in every page, and seeds the checksums of every batch. */
struct journal_owner {
    uint64_t cluster_id;
    uint8_t incarnation[INCARNATION_BYTES];
    uint64_t seed;
    struct cipher *cipher; /* borrowed; NULL: entries are not encrypted */
};

struct journal_owner journal_owner_of(uint64_t cluster_id, const uint8_t *incarnation);

enum journal_page_kind { JOURNAL_PAGE_SEGMENT, JOURNAL_PAGE_HARD, JOURNAL_PAGE_MARK };

struct journal_page {
    uint64_t number;
    uint64_t a;
    uint64_t b;
};

enum journal_verdict {
    JOURNAL_VERDICT_OK,
    JOURNAL_VERDICT_BLANK,   /* zeros only */
    JOURNAL_VERDICT_BAD,     /* does not verify */
    JOURNAL_VERDICT_VERSION, /* verifies, but the format is unknown to us */
    JOURNAL_VERDICT_FOREIGN, /* verifies, but belongs to another cluster or data directory */
};

/* Writes a full page of JOURNAL_ALIGN_BYTES. */
void journal_page_encode(uint8_t *to, enum journal_page_kind kind,
                         const struct journal_owner *owner, const struct journal_page *page);

/* `in` has JOURNAL_ALIGN_BYTES. *ret_page is set only when the verdict is OK. */
enum journal_verdict journal_page_decode(const uint8_t *in, enum journal_page_kind kind,
                                         const struct journal_owner *owner,
                                         struct journal_page *ret_page);

struct journal_batch_header {
    uint64_t number;
    uint64_t generation;
    struct raft_hard_state hard;
    struct raft_pos prev;
    uint64_t known_durable;
    uint64_t prev_sum;
    uint32_t entry_count;
    uint32_t payload_bytes; /* on disk: encrypted ones have CIPHER_BYTES more */
    bool is_encrypted;
    enum journal_reset reset;
    struct raft_pos reset_pos;
};

/* Size of a batch on disk, padding included. */
uint64_t journal_batch_bytes(uint64_t payload_bytes);

/* Where the entries must stand in a batch before it is sealed, from its beginning. */
size_t journal_batch_entries_at(const struct journal_owner *owner);

/* Writes the header and the padding around a payload that already stands in its place; with
 * is_encrypted, encrypts it there. The batch then has journal_batch_bytes bytes. Returns the
 * batch's checksum, which is the prev_sum of the next batch. */
uint64_t journal_batch_seal(uint8_t *to, const struct journal_owner *owner,
                            const struct journal_batch_header *header);

/* Checks the header alone; `in` has at least JOURNAL_ALIGN_BYTES. Returns OK, BLANK (the header is
 * blank), BAD or VERSION. */
enum journal_verdict journal_batch_header_decode(struct slice in, const struct journal_owner *owner,
                                                 struct journal_batch_header *ret_header);

/* Checks the whole batch. Returns OK or BAD; a batch that does not fit in `in` is BAD, too. */
enum journal_verdict journal_batch_verify(struct slice in, const struct journal_owner *owner,
                                          const struct journal_batch_header *header,
                                          uint64_t *ret_sum);

/* Returns the entries in a payload, which is decrypted in place if it was encrypted. False: the
 * owner has no key for it, or it was changed by somebody who also corrected the checksums. */
bool journal_batch_entries(const struct journal_owner *owner,
                           const struct journal_batch_header *header, uint8_t *payload,
                           struct slice *ret_entries) MUST_USE;

/* Whether bytes that do not verify look like the remains of this write. Only used to inform the
 * operator. */
bool journal_batch_resembles(const uint8_t *in, uint64_t number, uint64_t generation,
                             uint64_t prev_sum);

bool journal_is_zero(const uint8_t *bytes, size_t size);

#endif
