/* container.h: the container format of backup files: a plaintext header, and content that is
 * compressed and, if keys are configured, encrypted and signed.
 *
 * Standard tools can read it: `zstd -d FILE`, or `age -d -i KEY FILE | zstd -d` if it is encrypted.
 * The layout is in container_format.h.
 *
 * A reader detects any modified, missing or added byte before it returns the affected content. The
 * content supports random access.
 *
 * Owner:    the caller. Keys are copied.
 * Thread:   one at a time. Compression and encryption take milliseconds, so the loop uses jobs.
 * Bounds:   CONTAINER_CONTENT_BYTES_MAX. Memory: at most about 4 MiB per writer or reader. */
#ifndef BACKUP_FORMAT_CONTAINER_H
#define BACKUP_FORMAT_CONTAINER_H

#include "backup/format/age_key.h"
#include "backup/format/signature.h"
#include "base/buffer.h"
#include "base/error.h"
#include "base/older_format.h"

enum {
    CONTAINER_HEADER_BYTES_MAX = 16 << 10,
    CONTAINER_RECIPIENTS_MAX = 16,
    /* The header lies within this many bytes of the start of a file. */
    CONTAINER_PREFIX_BYTES = 32 << 10,
};

#define CONTAINER_CONTENT_BYTES_MAX ((uint64_t)64 << 30)

#define CONTAINER_ERRORS(X)                                                                 \
    X(CONTAINER_OK, "ok")                                                                   \
    X(CONTAINER_E_MISMATCH, "not a backup file")                                            \
    X(CONTAINER_E_VERSION, "the file was written by a newer version of this program")       \
    X(CONTAINER_E_OLDER, "the file " OLDER_FORMAT_TEXT)                                     \
    X(CONTAINER_E_DAMAGED, "the file is damaged")                                           \
    X(CONTAINER_E_NO_KEY, "the file is encrypted, and none of the given keys decrypts it")  \
    X(CONTAINER_E_SIGNER, "the file is not signed by this cluster")                         \
    X(CONTAINER_E_UNSIGNED, "the file is not signed by this cluster: it has no signature, " \
                            "as when a member writes it without --backup-keys")             \
    X(CONTAINER_E_ACCESS, "the file cannot be read or written")                             \
    X(CONTAINER_E_TOO_LARGE, "the content is too large for one file")                       \
    X(CONTAINER_E_NOMEM, "out of memory")

enum container_err { CONTAINER_ERRORS(ERROR_CONSTANT) };

/* Sets the message, which begins with the file's name, and the cause. Returns false. */
bool container_explain(const char *name, enum container_err err, struct error *error);

const char *container_strerror(enum container_err err);

/* ---- writing ---- */

struct container_writer;

struct container_writer_options {
    struct slice header; /* not encrypted; at most CONTAINER_HEADER_BYTES_MAX (ASSERT) */
    const struct age_recipient *recipients;
    size_t recipient_count;                /* 0: not encrypted */
    const struct signing_key *signing_key; /* NULL: not signed */
    /* Receives the next bytes of the file. Returning false causes CONTAINER_E_ACCESS. */
    bool (*write)(void *owner, struct slice bytes);
    void *owner;
};

enum container_err container_writer_open(struct container_writer **ret_writer,
                                         const struct container_writer_options *options) MUST_USE;
enum container_err container_write(struct container_writer *writer, struct slice content) MUST_USE;

/* Writes the rest of the file, which is invalid until then. */
enum container_err container_writer_end(struct container_writer *writer) MUST_USE;

/* Adds the signature that container_authenticate needs. `file` holds all that the writer wrote up
 * to its end. Has no effect unless the file is signed and encrypted, and has content. */
enum container_err container_writer_sign_ciphertext(const struct container_writer *writer,
                                                    struct buffer *file) MUST_USE;
void container_writer_close(struct container_writer *writer); /* accepts NULL */

/* ---- reading ---- */

struct container_keys {
    const struct age_identity *identities;
    size_t identity_count;
    const struct signer *signers; /* the trusted signers */
    size_t signer_count;          /* 0: accept any signer, and unsigned files */
    uint32_t format; /* for a converter: an older one with the same layout; 0: the current one */
};

struct container_source {
    uint64_t bytes; /* of the file */
    /* Reads exactly `size` bytes. Returning false fails the read with CONTAINER_E_ACCESS. */
    bool (*read)(void *owner, uint64_t offset, uint8_t *to, size_t size);
    void *owner;
};

struct container_reader;

/* Reads and verifies everything except the content. */
enum container_err container_reader_open(struct container_reader **ret_reader,
                                         const struct container_source *source,
                                         const struct container_keys *keys) MUST_USE;
void container_reader_close(struct container_reader *reader); /* accepts NULL */

/* The result is valid until the reader is closed. */
struct slice container_header(const struct container_reader *reader);
uint64_t container_content_bytes(const struct container_reader *reader);

/* Reads `size` bytes of content at `offset`, or fewer at the end. Sequential reads are fastest. */
enum container_err container_read(struct container_reader *reader, uint64_t offset, uint8_t *to,
                                  size_t size, size_t *ret_size) MUST_USE;

/* Reads only the header, which needs no decryption key, from the first CONTAINER_PREFIX_BYTES of a
 * file (or all of a shorter one). The caller frees *ret_header. */
enum container_err container_header_read(struct slice prefix, const struct signer *signers,
                                         size_t signer_count, uint8_t **ret_header,
                                         size_t *ret_size) MUST_USE;

/* Whether the same bytes hold a header with a valid signature from any signer. */
bool container_is_signed(struct slice prefix);

/* Checks without decrypting that a whole file is as the signer of its header wrote it, except for
 * the 32 bytes of age's header MAC. container_header_read tells whether that signer is trusted.
 * Returns CONTAINER_E_NO_KEY if the ciphertext has no signature. */
enum container_err container_authenticate(struct slice file) MUST_USE;

#endif
