/* s3_profile.h: the profiles in AWS's shared files, ~/.aws/config and ~/.aws/credentials.
 *
 * A setting belongs to a section, which is a profile's name or "services NAME". One that is nested
 * below another has a key such as "s3.addressing_style". A later setting overrides an earlier one.
 *
 * Sources:  "AWS SDKs and Tools Reference Guide"; botocore's configloader.py.
 * Owner:    the caller (embedded). Strings last until s3_profiles_done, which erases the values.
 * Thread:   one at a time, provided that the environment is not modified.
 * Bounds:   S3_PROFILE_FILE_BYTES_MAX per file.
 * Errors:   false, with a message in `error` that includes no value. */
#ifndef BACKUP_REPOSITORY_S3_PROFILE_H
#define BACKUP_REPOSITORY_S3_PROFILE_H

#include "base/arena.h"
#include "base/buffer.h"
#include "base/error.h"

enum { S3_PROFILE_FILE_BYTES_MAX = 1 << 20 };

enum s3_profile_format {
    S3_PROFILE_CONFIG,      /* [default] and [profile NAME] */
    S3_PROFILE_CREDENTIALS, /* [NAME] too */
};

struct s3_setting {
    const char *section;
    const char *key;
    char *value;
    enum s3_profile_format format; /* of its file */
    bool was_used;
    struct s3_setting *next;
};

struct s3_profiles {
    struct arena arena;
    struct s3_setting *first; /* each section begins with one whose key is "" */
    struct s3_setting *last;
};

void s3_profiles_init(struct s3_profiles *p);
void s3_profiles_done(struct s3_profiles *p);

/* Each adds the settings of a file. */
bool s3_profiles_parse(struct s3_profiles *p, struct slice text, enum s3_profile_format format,
                       struct error *error) MUST_USE;
/* AWS_CONFIG_FILE, or else ~/.aws/config. It need not exist. */
bool s3_profiles_read_config(struct s3_profiles *p, struct error *error) MUST_USE;
/* If `path` is NULL, AWS_SHARED_CREDENTIALS_FILE or else ~/.aws/credentials, which need not exist.
 */
bool s3_profiles_read_credentials(struct s3_profiles *p, const char *path, struct error *error)
    MUST_USE;

bool s3_profiles_has(const struct s3_profiles *p, const char *section);

/* Returns NULL if the setting is absent or empty. */
struct s3_setting *s3_profiles_find(const struct s3_profiles *p, const char *section,
                                    const char *key);

/* Likewise for its value, which then counts as used. */
const char *s3_profiles_get(struct s3_profiles *p, const char *section, const char *key);

/* Appends a credentials file that has only the settings that were used. */
bool s3_profiles_write_used(const struct s3_profiles *p, struct buffer *out) MUST_USE;

#endif
