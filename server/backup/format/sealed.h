/* sealed.h: the container format of backup files: a plaintext header, and content that is
 * compressed and, if keys are configured, encrypted and signed.
 *
 * Standard tools can read it: `zstd -d FILE`, or `age -d -i KEY FILE | zstd -d` if it is encrypted.
 * The layout is in sealed_format.h.
 *
 * A reader detects any modified, missing or added byte before it returns the affected content. The
 * content supports random access.
 *
 * Owner:    the caller. Keys are copied.
 * Thread:   one at a time. Compression and encryption take milliseconds, so the loop uses jobs.
 * Bounds:   SEALED_CONTENT_BYTES_MAX. Memory: at most about 4 MiB per writer or reader. */
#ifndef SERVER_BACKUP_FORMAT_SEALED_H
#define SERVER_BACKUP_FORMAT_SEALED_H

#include "base/error.h"
#include "server/backup/format/age_key.h"
#include "server/backup/format/signature.h"

enum {
    SEALED_HEADER_BYTES_MAX = 16 << 10,
    SEALED_RECIPIENTS_MAX = 16,
    /* The header lies within this many bytes of the start of a file. */
    SEALED_FIRST_BYTES = 32 << 10,
};

#define SEALED_CONTENT_BYTES_MAX ((uint64_t)64 << 30)

#define SEALED_ERRORS(X)                                                                \
    X(SEALED_OK, "ok")                                                                  \
    X(SEALED_E_FOREIGN, "not a backup file")                                            \
    X(SEALED_E_VERSION, "the file was written by a newer version of this program")      \
    X(SEALED_E_DAMAGED, "the file is damaged")                                          \
    X(SEALED_E_NO_KEY, "the file is encrypted, and none of the given keys decrypts it") \
    X(SEALED_E_SIGNER, "the file is not signed by this cluster")                        \
    X(SEALED_E_ACCESS, "the file cannot be read or written")                            \
    X(SEALED_E_TOO_LARGE, "the content is too large for one file")                      \
    X(SEALED_E_NOMEM, "out of memory")

enum sealed_err { SEALED_ERRORS(ERROR_CONSTANT) };

const char *sealed_strerror(enum sealed_err err);

/* ---- writing ---- */

struct sealed_writer;

struct sealed_writer_options {
    struct slice header; /* not encrypted; at most SEALED_HEADER_BYTES_MAX (ASSERT) */
    const struct age_recipient *recipients;
    size_t recipient_count;                /* 0: not encrypted */
    const struct signing_key *signing_key; /* NULL: not signed */
    /* Receives the next bytes of the file. Returning false fails the write with SEALED_E_ACCESS. */
    bool (*write)(void *owner, struct slice bytes);
    void *owner;
};

enum sealed_err sealed_writer_open(struct sealed_writer **ret_writer,
                                   const struct sealed_writer_options *options) MUST_USE;
enum sealed_err sealed_write(struct sealed_writer *writer, struct slice content) MUST_USE;

/* Writes the rest of the file, which is invalid until then. */
enum sealed_err sealed_writer_end(struct sealed_writer *writer) MUST_USE;
void sealed_writer_close(struct sealed_writer *writer); /* accepts NULL */

/* ---- reading ---- */

struct sealed_keys {
    const struct age_identity *identities;
    size_t identity_count;
    const struct signer *signers; /* the trusted signers */
    size_t signer_count;          /* 0: accept any signer, and unsigned files */
};

struct sealed_source {
    uint64_t bytes; /* of the file */
    /* Reads exactly `size` bytes. Returning false fails the read with SEALED_E_ACCESS. */
    bool (*read)(void *owner, uint64_t offset, uint8_t *to, size_t size);
    void *owner;
};

struct sealed_reader;

/* Reads and verifies everything except the content. */
enum sealed_err sealed_reader_open(struct sealed_reader **ret_reader,
                                   const struct sealed_source *source,
                                   const struct sealed_keys *keys) MUST_USE;
void sealed_reader_close(struct sealed_reader *reader); /* accepts NULL */

/* The result is valid until the reader is closed. */
struct slice sealed_header(const struct sealed_reader *reader);
uint64_t sealed_content_bytes(const struct sealed_reader *reader);

/* Reads `size` bytes of content at `offset`, or fewer at the end. Sequential reads are fastest. */
enum sealed_err sealed_read(struct sealed_reader *reader, uint64_t offset, uint8_t *to, size_t size,
                            size_t *ret_size) MUST_USE;

/* Reads only the header, which needs no decryption key, from the first SEALED_FIRST_BYTES of a file
 * (or all of a shorter one). The caller frees *ret_header. */
enum sealed_err sealed_header_read(struct slice first_bytes, const struct signer *signers,
                                   size_t signer_count, uint8_t **ret_header, size_t *ret_size)
    MUST_USE;

/* Whether the same bytes hold a header with a valid signature from any signer. */
bool sealed_is_signed(struct slice first_bytes);

#endif
