#include "tools/ctl/setup/policy.h"

#include "backup/format/marker.h"
#include "backup/format/meta.h"
#include "backup/repository/s3.h"

enum { NONCURRENT_DAYS = 30 }; /* the time in which to notice an attack */

/* Below the prefix. In a policy, `*` also matches slashes. */
#define EVERYTHING "*"
#define PROBES     "probe/*"
#define IN(dir)    "*/" dir "/*"

/* What `backup prune` removes. The timeline records, the restore points and the marker are not
 * among them, and are needed for years. */
static const char prunable[] = IN("base") "," IN("log") "," IN("bundles") "," IN(
    "heartbeats") "," IN("verifications") "," IN(META_PRUNED) "," IN(META_SCRUBBED) "," PROBES;

/* What the operator's commands write. */
static const char records[] =
    IN("verifications") "," IN("damage") "," IN("restore-points") "," IN(META_WINDOW) "," IN(
        META_ENDED) "," IN(META_EXPIRY) "," IN(META_PRUNED) "," IN(META_SCRUBBED) "," PROBES;

/* The directories of an archive (backup/format/object_path.h). `?` matches one character. */
#define FOUR     "????"
#define SIXTEEN  FOUR FOUR FOUR FOUR
#define TIMELINE SIXTEEN "/" FOUR FOUR "-" SIXTEEN "-" FOUR FOUR
#define SERIES   "*/999999??????"
static const char directories[] =
    SIXTEEN "," SIXTEEN "/timelines," TIMELINE "," TIMELINE "/log," TIMELINE "/bundles," TIMELINE
            "/base," TIMELINE "/restore-points," SERIES "," SERIES "/" FOUR "," TIMELINE
            "/base/" FOUR FOUR FOUR "/" FOUR "/" FOUR "-" SIXTEEN FOUR;

struct place {
    const char *bucket; /* its ARN */
    const char *prefix;
    bool is_aws;
    bool sets_locks;
};

static bool place_of(const char *url, struct place *ret_place)
{
    struct repository *repository;
    struct error ignored;
    if (!text_has_prefix(url, repository_s3_kind.scheme) ||
        repository_open(&repository, url, &ignored) != REPOSITORY_OK)
        return false;
    struct s3_bucket *s3 = (struct s3_bucket *)repository;
    IGNORE(s3_defaults_load(s3, NULL, &ignored), "the first request reports a bad configuration");
    const char *partition = s3_partition(s3);
    *ret_place = (struct place){
        .bucket = str_format("arn:%s:s3:::%s", partition ? partition : "aws", s3->base.name),
        .prefix = str_format("%s", s3->base.prefix),
        .is_aws = partition != NULL,
        .sets_locks = s3->lock_days > 0,
    };
    repository_close(repository);
    return true;
}

/* ---- statements, each of which ends with a comma ---- */

/* Returns a JSON array of the comma-separated items, each after `stem`. None needs escaping. */
static const char *array_of(const char *stem, const char *items)
{
    const char *list = "";
    for (const char *item; (item = str_next(&items, ',')) != NULL;)
        list = str_join(list, ",", str_format("\n        \"%s%s\"", stem, item));
    return str_format("[%s\n      ]", list);
}

/* `names` is NULL for the bucket itself. `condition` is JSON, or NULL. */
static const char *statement(const struct place *p, const char *effect, const char *actions,
                             const char *names, const char *condition)
{
    return str_format("\n    {\n"
                      "      \"Effect\": \"%s\",\n"
                      "      \"Action\": %s,\n"
                      "      \"Resource\": %s%s\n"
                      "    },",
                      effect, array_of("s3:", actions),
                      names ? array_of(str_format("%s/%s", p->bucket, p->prefix), names)
                            : array_of("", p->bucket),
                      condition ? str_format(",\n      \"Condition\": %s", condition) : "");
}

/* Listing is not confined to the prefix, because without an unconditional s3:ListBucket, AWS may
 * answer 403 rather than 404 for an absent object. A blank member lists versions (hidden.h). */
static const char *reading(const struct place *p, const char *actions)
{
    return str_format("%s%s",
                      statement(p, "Allow",
                                "ListBucket,ListBucketVersions,GetBucketObjectLockConfiguration",
                                NULL, NULL),
                      statement(p, "Allow", actions, EVERYTHING, NULL));
}

/* A PUT overwrites, so on AWS it needs If-None-Match. After a rollback to 1.0.0-rc.2, members
 * need multipart uploads, whose first requests cannot carry that header, but create no object.
 * MinIO rejects both keys. */
static const char *creating(const struct place *p, const char *names)
{
    const char *others =
        p->sets_locks ? "AbortMultipartUpload,PutObjectRetention" : "AbortMultipartUpload";
    if (!p->is_aws)
        return statement(p, "Allow", str_format("PutObject,%s", others), names, NULL);
    return str_format(
        "%s%s%s",
        statement(p, "Allow", "PutObject", names, "{\"Null\": {\"s3:if-none-match\": \"false\"}}"),
        statement(p, "Allow", "PutObject", names,
                  "{\"Bool\": {\"s3:ObjectCreationOperation\": \"false\"}}"),
        statement(p, "Allow", others, names, NULL));
}

/* Unless they are denied, MinIO lets s3:DeleteObject delete a version, and lets s3:PutObject
 * replace one in place. It also lists nothing below an object or delete marker that has the name of
 * a directory. Its other extensions take a proxy (deploy/minio). */
static const char *denials(const struct place *p)
{
    const char *common = statement(p, "Deny", "DeleteObjectVersion", EVERYTHING, NULL);
    return p->is_aws
               ? common
               : str_format("%s%s%s", common,
                            statement(p, "Deny", "PutObject", EVERYTHING,
                                      "{\"StringLike\": {\"s3:versionid\": \"?*\"}}"),
                            statement(p, "Deny", "PutObject,DeleteObject", directories, NULL));
}

/* ---- files ---- */

static void policy_put(struct files *files, const char *dir, const char *name,
                       const char *statements)
{
    const char *text =
        str_format("{\n  \"Version\": \"2012-10-17\",\n  \"Statement\": [%.*s\n  ]\n}\n",
                   (int)strlen(statements) - 1, statements);
    files_put(files, str_format("%s%s.policy.json", dir, name), slice_of_text(text), 0644);
}

static void lifecycle_put(struct files *files, const char *dir, const struct place *p)
{
    const char *text =
        str_format("{\n  \"Rules\": [\n    {\n"
                   "      \"ID\": \"holdfast\",\n"
                   "      \"Status\": \"Enabled\",\n"
                   "      \"Filter\": {\"Prefix\": \"%s\"},\n"
                   "      \"NoncurrentVersionExpiration\": {\"NoncurrentDays\": %d},\n"
                   "      \"Expiration\": {\"ExpiredObjectDeleteMarker\": true},\n"
                   "      \"AbortIncompleteMultipartUpload\": {\"DaysAfterInitiation\": 1}\n"
                   "    }\n  ]\n}\n",
                   p->prefix, NONCURRENT_DAYS);
    files_put(files, str_format("%slifecycle.json", dir), slice_of_text(text), 0644);
}

bool policy_put_for_backup(struct files *files, const char *dir, const char *url)
{
    struct place p;
    if (!place_of(url, &p))
        return false;
    const char *reads = reading(&p, "GetObject,GetObjectRetention");
    policy_put(files, dir, "members",
               str_format("%s%s%s", reads, creating(&p, EVERYTHING), denials(&p)));
    policy_put(files, dir, "pruner",
               str_format("%s%s%s%s", reads, creating(&p, records),
                          statement(&p, "Allow", "DeleteObject", prunable, NULL), denials(&p)));
    policy_put(files, dir, "recovery", reading(&p, "GetObject,GetObjectVersion"));
    lifecycle_put(files, dir, &p);
    return true;
}

/* The only object that is ever overwritten is a cluster's registration with its witness. */
bool policy_put_for_witness(struct files *files, const char *dir, const char *url)
{
    struct place p;
    if (!place_of(url, &p))
        return false;
    policy_put(files, dir, "witness",
               str_format("%s%s%s%s", reading(&p, "GetObject,GetObjectRetention"),
                          creating(&p, "witness/*," PROBES "," MARKER_NAME),
                          statement(&p, "Allow", "PutObject", "witness/clusters/*", NULL),
                          denials(&p)));
    return true;
}

const char *policy_advice(const char *path)
{
    return str_format(
        "The IAM policies for the members, the pruner and a recovery, and the bucket's lifecycle\n"
        "rules, are the JSON files in %s. They protect the backup only in a bucket with\n"
        "versioning and object lock: see docs/backup.md#protect-the-backup.",
        path);
}
