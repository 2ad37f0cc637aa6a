/* backup roll: creates a synthetic backup from the previous base backup and the log. */
#include "server/backup/restore/synthetic.h"

#include <inttypes.h>

#include "base/number.h"
#include "proto/etcd_error.h"
#include "rpc/loop/loop.h"
#include "server/backup/archiver/anomaly.h"
#include "server/services/hash.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

/* Requires encryption and signing keys if the backup is encrypted, so that the new base backup is
 * never written in plaintext. */
static bool keys_check(const struct backup_keys *keys, struct ctl_error *ret_error)
{
    bool has_keys = keys->identity_count > 0 || keys->signer_count > 0;
    return !has_keys || (keys->recipient_count > 0 && keys->can_sign) ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                    "the new base backup must also be encrypted and signed: put the recovery key "
                    "and the members' keys in one file, and pass it to --keys");
}

/* Compares the hash of the keys with a member's at the same revision. */
static bool on_confirm(void *owner, int64_t revision, uint64_t hash)
{
    struct source *s = owner;
    struct ctl_error error;
    ProtobufCMessage *message;
    Etcdserverpb__HashKVRequest request = ETCDSERVERPB__HASH_KVREQUEST__INIT;
    request.revision = revision;
    ctl_progress_end(&s->progress);
    if (!ctl_call(s->ctl, &client_maintenance_hash_kv, &request.base, &message, &error)) {
        if (strstr(error.cause.message, etcd_error_text(ETCD_E_COMPACTED)) == NULL)
            return error_set(&s->error, "cannot compare the state with a member's: %s",
                             error.cause.message);
        fprintf(s->ctl->errors,
                "Warning: the keys were not compared: the member has compacted revision %" PRId64
                "\n",
                revision);
        return true;
    }
    const Etcdserverpb__HashKVResponse *response = (const Etcdserverpb__HashKVResponse *)message;
    bool is_ours = source_cluster_check(s, response->header, &error);
    bool is_equal = response->hash == hash_fold(hash);
    protobuf_c_message_free_unpacked(message, NULL);
    if (!is_ours)
        return error_set(&s->error, "%s", error.cause.message);
    if (!is_equal)
        return error_set(&s->error,
                         "the archive and the member have different keys at revision %" PRId64
                         ", so no base backup was created; compare the members with `holdfastctl "
                         "endpoint hashkv --cluster`",
                         revision);
    fprintf(s->ctl->out, "Compared  a member has the same keys at revision %" PRId64 "\n",
            revision);
    return true;
}

static void result_print(struct output *o, const struct synthetic_result *result)
{
    char time[TIME_SPEC_TEXT_BYTES], size[NUMBER_SIZE_TEXT_BYTES];
    const struct base *base = &result->base;
    output_bool(o, "is_created", base->file_count > 0);
    if (base->file_count == 0) {
        output_line(o, "No changes since the newest base backup\n");
        return;
    }
    output_time(o, "time", base->wall_ms);
    output_int(o, "revision", base->revision);
    output_uint(o, "rows", base->row_count);
    output_uint(o, "bytes", base->file_bytes);
    number_format_size(size, base->file_bytes);
    output_line(o, "Created   base backup of %s, revision %" PRId64 ": %" PRIu64 " rows, %s\n",
                time_spec_format(base->wall_ms, time), base->revision, base->row_count, size);
}

static void findings_print(struct output *o, const struct profile_findings *others)
{
    output_list(o, "findings");
    for (size_t i = 0; i < others->count; i++) {
        char what[RESTORE_POINT_REASON_BYTES];
        anomaly_describe(&others->items[i], what);
        output_line(o, "Finding   %s\n", what);
        output_text(o, NULL, what);
    }
    output_close(o);
}

static bool finding_check(const struct profile_finding *finding, struct ctl_error *ret_error)
{
    char what[RESTORE_POINT_REASON_BYTES];
    if (finding->verdict == PROFILE_NORMAL)
        return true;
    anomaly_describe(finding, what);
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "since the previous base backup (now a restore point), %s; run `holdfastctl "
                    "blame PREFIX` to see who made the changes",
                    what);
}

static bool synthetic(struct source *s, struct output *o, struct ctl_error *ret_error)
{
    struct synthetic_result result;
    struct io *io = loop_io(s->loop);
    const struct redo_options redo = {
        .catalog = &s->catalog,
        .handles = s->handles,
        .handle_count = REDO_HANDLES_MAX,
        .loop = s->loop,
        .recovery_target = { .kind = RECOVERY_TARGET_LATEST },
    };
    if (!keys_check(&s->keys, ret_error) || !source_scratch_make(s, ret_error))
        return false;
    bool compares = ctl_flag_is_given(&s->ctl->args, &ctl_endpoints_flag);
    const struct synthetic_options options = { .redo = &redo,
                                               .dir = s->scratch,
                                               .id = io->ops->random(io),
                                               .progress = source_on_base_progress,
                                               .confirm = compares ? on_confirm : NULL,
                                               .owner = s };
    bool ok = synthetic_run(&options, &result, &s->error);
    ctl_progress_end(&s->progress);
    if (!ok)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    result_print(o, &result);
    findings_print(o, &result.others);
    return finding_check(&result.finding, ret_error);
}

static enum ctl_exit backup_synthetic_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    struct output o = output_begin(ctl);
    struct ctl aside = output_aside(&o);
    bool ok = source_open(&s, &aside, &error) && synthetic(&s, &o, &error);
    source_close(&s);
    return output_end(&o, ok ? NULL : &error);
}

const struct ctl_command ctl_backup_synthetic_command = {
    .name = "backup roll",
    .arguments = "--repository <URL>",
    .summary = "Creates a synthetic base backup from the previous one and the log",
    .details =
        "This saves the members from uploading a base backup, and shortens log replay during\n"
        "a restore. The --keys file must contain both the recovery key and the members' keys.\n"
        "With --endpoints, the result's hash is compared with a member's. Exits with status 1\n"
        "if anomaly detection finds a suspicious change.",
    .has_json = true,
    .run = backup_synthetic_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_FLAGS),
};
