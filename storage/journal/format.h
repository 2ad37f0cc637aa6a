/* format.h: the journal's on-disk format. It is little-endian, in pages of JOURNAL_ALIGN_BYTES.
 *
 * Segment headers, the two hard-state slots and the two watermark slots take one page each. The
 * bytes after the fields are zero, and are covered by the checksum.
 *   offset size
 *        0    8  checksum of [8, 4096)
 *        8    8  magic: "HFJ-SEG\0", "HFJ-HARD", "HFJ-MARK"
 *       16    4  format, 1
 *       20    4  zero
 *       24    8  cluster ID
 *       32   16  incarnation of the data directory
 *       48    8  segment: generation; slots: sequence number
 *       56    8  segment: size; hard state: term; watermark: durable write number
 *       64    8  hard state: vote; otherwise zero
 *
 * Batches follow the segment header. Each starts on a page boundary and is zero-padded to the next.
 *   offset size
 *        0    8  checksum of [8, end), including padding
 *        8    8  checksum of [16, 128), so the header is usable even if the payload is torn
 *       16    8  magic "HFJBATCH"
 *       24    4  format, 3; 4 with encrypted entries
 *       28    4  number of entries
 *       32    8  write number, incremented for each write
 *       40    8  generation of the segment
 *       48   24  hard state: term, vote, commit
 *       72   16  term and index before the first entry; without entries, the end of the log
 *       88    8  highest write number known to be durable when this one was submitted
 *       96    8  checksum of the previous write, which links the chain
 *      104    4  payload bytes
 *      108    4  enum journal_reset
 *      112   16  term and index of the reset; zero if there is none
 *      128    -  canonical entries (proto/entry.h); in format 4, one ciphertext
 *                (storage/disk/cipher.h) with bytes [16, 128) as associated data
 * Both checksums are seeded with the cluster ID and incarnation, so neither client data nor a batch
 * from another data directory can be mistaken for a batch of this journal (I9).
 *
 * Future formats must keep the offsets of the checksums, magic and format, and the ranges that the
 * checksums cover, so that a newer journal can be distinguished from a damaged one.
 *
 * Thread: any; stateless. */
#ifndef STORAGE_JOURNAL_FORMAT_H
#define STORAGE_JOURNAL_FORMAT_H

#include "raft/types.h"
#include "storage/disk/cipher.h"
#include "storage/disk/layout.h"
#include "storage/journal/journal.h"

enum {
    JOURNAL_PAGE_FORMAT = 1,
    JOURNAL_BATCH_FORMAT = 3,
    JOURNAL_BATCH_FORMAT_ENCRYPTED = 4,
    JOURNAL_BATCH_HEADER_BYTES = 128,
};

/* Identifies the journal's owner. Stored in every single page, and seeds the batch checksums. */
struct journal_owner {
    uint64_t cluster_id;
    uint8_t incarnation[INCARNATION_BYTES];
    uint64_t seed;
    struct cipher *cipher; /* borrowed; NULL: entries are not encrypted */
};

struct journal_owner journal_owner_of(uint64_t cluster_id, const uint8_t *incarnation);

enum journal_page_kind { JOURNAL_PAGE_SEGMENT, JOURNAL_PAGE_HARD, JOURNAL_PAGE_WATERMARK };

struct journal_page {
    uint64_t number; /* generation or sequence number */
    uint64_t a;      /* segment size, term or durable write number */
    uint64_t b;      /* vote */
};

enum journal_verdict {
    JOURNAL_VERDICT_OK,
    JOURNAL_VERDICT_BLANK,   /* all zeros */
    JOURNAL_VERDICT_BAD,     /* fails verification */
    JOURNAL_VERDICT_VERSION, /* valid, but in a newer format */
    JOURNAL_VERDICT_OLDER,   /* valid, but in an older format */
    JOURNAL_VERDICT_FOREIGN, /* valid, but belongs to another cluster or data directory */
};

/* Writes a full page of JOURNAL_ALIGN_BYTES. */
void journal_page_encode(uint8_t *to, enum journal_page_kind kind,
                         const struct journal_owner *owner, const struct journal_page *page);

/* `in` must hold JOURNAL_ALIGN_BYTES. Sets *ret_page only if the verdict is OK. */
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
    uint32_t payload_bytes; /* on disk, including CIPHER_BYTES if encrypted */
    bool is_encrypted;
    enum journal_reset reset;
    struct raft_pos reset_pos;
};

/* Returns the on-disk size of a batch, including padding. */
uint64_t journal_batch_bytes(uint64_t payload_bytes);

/* Returns the offset in a batch at which to put the entries before finalizing it. */
size_t journal_batch_entries_at(const struct journal_owner *owner);

/* Writes the header and padding around a payload that is already in place, encrypting the payload
 * if is_encrypted is set. The result is journal_batch_bytes long. Returns the batch's checksum,
 * which becomes the prev_sum of the next batch. */
uint64_t journal_batch_finalize(uint8_t *to, const struct journal_owner *owner,
                                const struct journal_batch_header *header);

/* Checks only the header; `in` must hold at least JOURNAL_ALIGN_BYTES. Returns OK, BLANK, BAD or
 * VERSION. */
enum journal_verdict journal_batch_header_decode(struct slice in, const struct journal_owner *owner,
                                                 struct journal_batch_header *ret_header);

/* Checks the whole batch. Returns OK, or BAD if it is invalid or extends past `in`. */
enum journal_verdict journal_batch_verify(struct slice in, const struct journal_owner *owner,
                                          const struct journal_batch_header *header,
                                          uint64_t *ret_sum);

/* Locates the entries in a payload, decrypting it in place if necessary. Returns false if the key
 * is missing, or if the payload was tampered with and its checksums recomputed. */
bool journal_batch_entries(const struct journal_owner *owner,
                           const struct journal_batch_header *header, uint8_t *payload,
                           struct slice *ret_entries) MUST_USE;

/* Returns whether invalid bytes look like the remains of this write. Used only for reporting. */
bool journal_batch_resembles(const uint8_t *in, uint64_t number, uint64_t generation,
                             uint64_t prev_sum);

bool journal_is_zero(const uint8_t *bytes, size_t size);

#endif
