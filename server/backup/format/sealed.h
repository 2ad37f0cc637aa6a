/* sealed.h: the form of every file in a backup: a header in clear, and a content that is
 * compressed, and also encrypted and signed where there are keys for it.
 *
 * No Holdfast is needed to read one: `zstd -d FILE`, or `age -d -i KEY FILE | zstd -d` when it is
 * encrypted. The layout is in sealed_format.h.
 *
 * Every changed, missing or added byte is found before a reader gives out content that it touches.
 * The content can be read from any place.
 *
 * Owner:    the caller, of everything. Keys are copied.
 * Thread:   one at a time; compressing and encrypting take milliseconds, so the event loop uses
 * jobs. Bounds:   memory of about 4 MiB per writer or reader, less when the content is smaller;
 *           SEALED_CONTENT_BYTES_MAX. */
#ifndef SERVER_BACKUP_FORMAT_SEALED_H
#define SERVER_BACKUP_FORMAT_SEALED_H

#include "server/backup/format/age_key.h"
#include "server/backup/format/signature.h"

enum {
    SEALED_HEADER_BYTES_MAX = 16 << 10,
    SEALED_RECIPIENTS_MAX = 16,
    /* The header is within so many bytes from the beginning of a file. */
    SEALED_FIRST_BYTES = 32 << 10,
};

#define SEALED_CONTENT_BYTES_MAX ((uint64_t)64 << 30)

#define SEALED_ERRORS(X)                                                             \
    X(SEALED_OK, "ok")                                                               \
    X(SEALED_E_FOREIGN, "this is no file of a backup")                               \
    X(SEALED_E_VERSION, "the file was written by a newer version of this program")   \
    X(SEALED_E_DAMAGED, "the file is damaged")                                       \
    X(SEALED_E_NO_KEY, "the file is encrypted, and none of the given keys opens it") \
    X(SEALED_E_SIGNER, "the file is not signed by this cluster")                     \
    X(SEALED_E_ACCESS, "the file cannot be read or written")                         \
    X(SEALED_E_TOO_LARGE, "the content is too large for one file")                   \
    X(SEALED_E_NOMEM, "out of memory")

#define SEALED_ENUM_ENTRY(name, text) name,
enum sealed_err { SEALED_ERRORS(SEALED_ENUM_ENTRY) };
#undef SEALED_ENUM_ENTRY

const char *sealed_strerror(enum sealed_err err);

/* ---- writing ---- */

struct sealed_writer;

struct sealed_writer_options {
    struct slice header; /* for everybody to read, at most SEALED_HEADER_BYTES_MAX (ASSERT) */
    const struct age_recipient *recipients; /* who can decrypt */
    size_t recipient_count;                 /* 0: not encrypted */
    const struct signing_key *signing_key;  /* NULL: not signed */
    /* Takes the next bytes of the file. False ends the writer with SEALED_E_ACCESS. */
    bool (*write)(void *owner, struct slice bytes);
    void *owner;
};

enum sealed_err sealed_writer_open(struct sealed_writer **ret_writer,
                                   const struct sealed_writer_options *options) MUST_USE;
enum sealed_err sealed_write(struct sealed_writer *writer, struct slice content) MUST_USE;

/* Writes the rest. Without it the file is worthless. */
enum sealed_err sealed_writer_end(struct sealed_writer *writer) MUST_USE;
void sealed_writer_close(struct sealed_writer *writer); /* NULL is fine */

/* ---- reading ---- */

struct sealed_keys {
    const struct age_identity *identities;
    size_t identity_count;
    const struct signer *signers; /* whose files are accepted */
    size_t signer_count;          /* 0: anybody's, and files without a signature */
};

struct sealed_source {
    uint64_t bytes; /* of the file */
    /* Reads exactly so many bytes. False: SEALED_E_ACCESS. */
    bool (*read)(void *owner, uint64_t offset, uint8_t *to, size_t size);
    void *owner;
};

struct sealed_reader;

/* Reads and checks all but the content. */
enum sealed_err sealed_reader_open(struct sealed_reader **ret_reader,
                                   const struct sealed_source *source,
                                   const struct sealed_keys *keys) MUST_USE;
void sealed_reader_close(struct sealed_reader *reader); /* NULL is fine */

/* Valid as long as the reader. */
struct slice sealed_header(const struct sealed_reader *reader);
uint64_t sealed_content_bytes(const struct sealed_reader *reader);

/* Reads up to `size` bytes of content from `offset` on; less only at its end. It is fastest in the
 * order of the content. */
enum sealed_err sealed_read(struct sealed_reader *reader, uint64_t offset, uint8_t *to, size_t size,
                            size_t *ret_size) MUST_USE;

/* Reads the header alone, which needs no key, from the first SEALED_FIRST_BYTES of a file (or all
 * of a shorter one). The caller frees *ret_header. */
enum sealed_err sealed_header_read(struct slice first_bytes, const struct signer *signers,
                                   size_t signer_count, uint8_t **ret_header, size_t *ret_size)
    MUST_USE;

/* Whether the same bytes hold a header with a valid signature, no matter whose. */
bool sealed_is_signed(struct slice first_bytes);

#endif
