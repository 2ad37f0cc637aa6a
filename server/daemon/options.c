#include "server/daemon/options.h"

#include <ctype.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "backup/format/object_path.h"
#include "base/buffer.h"
#include "base/duration.h"
#include "base/number.h"
#include "rpc/wire/addr.h"
#include "server/auth/password.h"
#include "server/daemon/options_internal.h"
#include "server/incident/alert.h"
#include "storage/disk/layout.h"

enum { DERIVED_DEFAULT_BYTES = PATH_MAX, BCRYPT_COST_DEFAULT = 10 };

static bool refuse(struct error *error, const char *origin, const struct flag *flag,
                   const char *value, const char *why)
{
    return error_set(error, "%s%s: \"%.100s\" %s", origin, flag->name, value, why);
}

/* ---- values ---- */

const char *options_intern(struct options *o, const char *text, size_t size)
{
    char *copy = arena_alloc(&o->texts, size + 1);
    if (copy) {
        memcpy(copy, text, size);
        copy[size] = '\0';
    }
    return copy;
}

void options_warn(struct options *o, const char *text)
{
    const char *kept = options_intern(o, text, strlen(text));
    if (kept && o->warning_count < OPTIONS_WARNINGS_MAX)
        o->warnings[o->warning_count++] = kept;
}

static bool urls_have(const struct options_urls *urls, struct slice text)
{
    for (size_t i = 0; i < urls->count; i++)
        if (slice_is_text(text, urls->texts[i]))
            return true;
    return false;
}

static bool set_urls(struct options *o, const struct flag *flag, const char *value,
                     const char *origin, struct error *error)
{
    struct options_urls urls = { .count = 0 };
    for (struct slice list = slice_of_text(value), url; flag_list_next(&list, &url);) {
        url = slice_trim(url);
        if (urls_have(&urls, url))
            continue;
        if (urls.count == OPTIONS_URLS_MAX)
            return refuse(error, origin, flag, value, "has more than 16 URLs");
        urls.texts[urls.count] = options_intern(o, (const char *)url.data, url.size);
        if (!urls.texts[urls.count++])
            return refuse(error, origin, flag, value, "is too long");
    }
    memcpy((uint8_t *)o + flag->offset, &urls, sizeof urls);
    return true;
}

/* Adds one value to a repeatable flag, ignoring duplicates. Values on the command line replace
 * those from the environment. */
static bool set_repeated(struct options *o, const struct flag *flag, const char *value,
                         const char *origin, struct error *error)
{
    struct options_urls all;
    bool is_argument = strcmp(origin, "--") == 0;
    memcpy(&all, (uint8_t *)o + flag->offset, sizeof all);
    if (value[0] == '\0' || (is_argument && !all.is_from_arguments))
        all = (struct options_urls){ .is_from_arguments = is_argument && value[0] != '\0' };
    if (urls_have(&all, slice_of_text(value)))
        return true;
    if (value[0] != '\0' && all.count == flag->max)
        return refuse(error, origin, flag, value, "exceeds the maximum number of values");
    if (value[0] != '\0')
        all.texts[all.count++] = options_intern(o, value, strlen(value));
    memcpy((uint8_t *)o + flag->offset, &all, sizeof all);
    return all.count == 0 || all.texts[all.count - 1] ||
           refuse(error, origin, flag, value, "is too long");
}

/* Replaces a value that is out of bounds. */
static bool set_clamped(struct options *o, const struct flag *flag, struct flag_value value,
                        const char *origin, struct error *error)
{
    struct error text;
    uint64_t given = flag->type == FLAG_UINT ? value.uint_value : value.ms;
    if (given == 0)
        return options_set(o, flag, flag->initial, origin, error);
    value.uint_value = value.ms = given < flag->min ? flag->min : flag->max;
    flag_store(flag, &value, o);
    error_set(&text, "%s%s: %.100s is out of range; using %" PRIu64 "%s", origin, flag->name,
              (const char *)value.text.data, value.ms, flag->type == FLAG_UINT ? "" : "ms");
    options_warn(o, text.message);
    return true;
}

bool options_integer_parse(const char *text, int64_t *ret_value)
{
    char digits[80];
    struct buffer plain = buffer_text(digits, sizeof digits);
    const char *why;
    int base = 0;
    if (*text == '+' || *text == '-')
        buffer_add_byte(&plain, (uint8_t)*text++);
    if (strncasecmp(text, "0b", 2) == 0 || strncasecmp(text, "0o", 2) == 0) {
        base = tolower((unsigned char)text[1]) == 'b' ? 2 : 8;
        text += 2;
    }
    for (; *text != '\0'; text++)
        if (*text != '_')
            buffer_add_byte(&plain, (uint8_t)*text);
    return !plain.has_overflowed && number_parse_int(digits, base, ret_value, &why);
}

static bool bound_append(struct error *error, const struct flag *flag, uint64_t bound)
{
    enum { NS_PER_MS = 1000000 };
    char text[DURATION_TEXT_BYTES];
    if (flag->type != FLAG_DURATION)
        return error_append(error, " %" PRIu64, bound);
    duration_format(text, min_u64(bound, INT64_MAX / NS_PER_MS) * NS_PER_MS);
    return error_append(error, " %s", text);
}

static bool set_single(struct options *o, const struct flag *flag, const char *text,
                       const char *origin, struct error *error)
{
    static const char *const malformed[] = {
        [FLAG_BOOL] = "is neither true nor false",
        [FLAG_INT] = "is not an integer",
        [FLAG_UINT] = "is not a non-negative integer",
        [FLAG_DURATION] = "is not a duration such as 5s or 2h",
    };
    struct flag_value value;
    const char *why;
    const char *kept = flag->type == FLAG_TEXT ? options_intern(o, text, strlen(text)) : text;
    if (!kept)
        return refuse(error, origin, flag, text, "is too long");
    char decimal[24];
    int64_t number;
    if (flag->type == FLAG_UINT && options_integer_parse(text, &number)) {
        snprintf(decimal, sizeof decimal, "%" PRId64, number);
        kept = decimal;
    }
    if (flag->type == FLAG_DURATION && flag->tag == OPTIONS_CLAMPED && text[0] == '-' &&
        duration_parse(text + 1, &value.ms, &why))
        kept = "0s"; /* etcd only checks whether these are positive */
    enum flag_status status = flag_value_parse(flag, slice_of_text(kept), &value, &why);
    if (status == FLAG_MALFORMED)
        return refuse(error, origin, flag, text, malformed[flag->type]);
    if (status == FLAG_OUT_OF_BOUNDS && flag->tag == OPTIONS_CLAMPED)
        return set_clamped(o, flag, value, origin, error);
    if (status == FLAG_OUT_OF_BOUNDS) {
        refuse(error, origin, flag, text, "is not between");
        bound_append(error, flag, flag->min);
        error_append(error, " and");
        return bound_append(error, flag, flag->max);
    }
    flag_store(flag, &value, o);
    return true;
}

static void warn_ignored(struct options *o, const struct flag *flag, const char *origin)
{
    char text[256];
    snprintf(text, sizeof text, "%s%s has no effect: %s", origin, flag->name, flag->help);
    options_warn(o, text);
}

bool options_set(struct options *o, const struct flag *flag, const char *value, const char *origin,
                 struct error *error)
{
    options_unsafe_forget(o, flag);
    switch ((enum options_tag)flag->tag) {
    case OPTIONS_PLAIN:
    case OPTIONS_CLAMPED:
    case OPTIONS_NUMERIC_TEXT:
        return (flag->type == FLAG_LIST ? set_urls : set_single)(o, flag, value, origin, error);
    case OPTIONS_REPEATED:
        return set_repeated(o, flag, value, origin, error);
    case OPTIONS_IGNORED:
        if (strcmp(value, flag->initial) != 0)
            warn_ignored(o, flag, origin);
        return true;
    case OPTIONS_REFUSED:
        /* Accept the default value, so that scripts that spell it out keep working. */
        if (strcmp(value, flag->initial) == 0 || (value[0] == '\0'))
            return true;
        refuse(error, origin, flag, value, "is not supported");
        return error_append(error, ": %s", flag->help);
    }
    return false;
}

/* ---- sources ---- */

static bool set_defaults(struct options *o, struct error *error)
{
    for (size_t i = 0; i < options_flags.count; i++) {
        if (!options_set(o, options_flags.flags[i], options_flags.flags[i]->initial, "--", error))
            return false;
    }
    return true;
}

/* Returns the value of an ETCD_ variable, or NULL if it is empty or has another prefix. */
static const char *variable_split(const char *variable, struct slice *ret_name)
{
    static const char prefix[] = "ETCD_";
    const char *equals = strchr(variable, '=');
    if (!text_has_prefix(variable, prefix) || !equals || equals[1] == '\0')
        return nullptr;
    const char *name = variable + sizeof prefix - 1;
    *ret_name = slice_of(name, (size_t)(equals - name));
    return equals + 1;
}

/* Sets only the flag `only`, unless that is NULL. */
static bool set_environment(struct options *o, char *const *environment, const char *only,
                            struct error *error)
{
    for (struct slice name; *environment; environment++) {
        const char *value = variable_split(*environment, &name);
        const struct flag *flag = value ? flags_find_env(&options_flags, name) : nullptr;
        /* Ignore unknown variables, such as those that Kubernetes sets for a service. */
        if (!flag || (only && strcmp(flag->name, only) != 0))
            continue;
        if (!options_set(o, flag, value, "the environment's ", error))
            return false;
    }
    return true;
}

/* Reports the variables that will have no effect. */
static void check_environment(struct options *o, char *const *environment, bool has_file)
{
    for (struct slice name; *environment; environment++) {
        const char *value = variable_split(*environment, &name);
        if (!value)
            continue;
        const struct flag *flag = flags_find_env(&options_flags, name);
        if (!flag)
            options_unsafe_check_variable(o, name);
        else if (has_file && strcasecmp(value, flag->initial) != 0)
            options_unsafe_check_ignored(o, flag, "ETCD_", name);
    }
}

static bool set_token(struct options *o, const struct flag_token *token, struct error *error)
{
    const char *word = (const char *)token->word.data;
    if (token->kind == FLAG_TOKEN_FLAG)
        return options_set(o, token->flag, (const char *)token->value.data, "--", error);
    if (token->kind == FLAG_TOKEN_NO_VALUE)
        return error_set(error, "--%s requires a value", token->flag->name);
    if (token->kind == FLAG_TOKEN_ARGUMENT)
        return error_set(
            error, "\"%.100s\" is not a flag; holdfastd takes no positional arguments, see --help",
            word);
    if (strcmp(word, "--help") == 0 || strcmp(word, "-h") == 0)
        o->wants_help = true;
    else if (strcmp(word, "--version") == 0 || strcmp(word, "-version") == 0)
        o->wants_version = true;
    else if (strcmp(word, "--check-config") == 0)
        o->wants_check = true;
    else
        return error_set(error, "unknown flag --%.*s; did you mean --%s? See --help",
                         (int)(token->name.size < 100 ? token->name.size : 100),
                         (const char *)token->name.data, options_flag_nearest(token->name));
    return true;
}

static struct flag_scanner scanner_of(int argc, char *const *argv)
{
    return (struct flag_scanner){ .set = &options_flags,
                                  .syntax = FLAG_SYNTAX_GO,
                                  .argv = argv + 1,
                                  .count = argc > 0 ? (size_t)argc - 1 : 0 };
}

static bool set_arguments(struct options *o, int argc, char *const *argv, struct error *error)
{
    struct flag_scanner scanner = scanner_of(argc, argv);
    for (struct flag_token token; flag_scan(&scanner, &token);) {
        if (!set_token(o, &token, error))
            return false;
    }
    return true;
}

/* Reports the flags that --config-file replaces. The file may yet set them itself. */
static void ignore_arguments(struct options *o, int argc, char *const *argv)
{
    struct flag_scanner scanner = scanner_of(argc, argv);
    bool has_others = false;
    for (struct flag_token token; flag_scan(&scanner, &token);) {
        if (!token.flag || strcmp(token.flag->name, "config-file") == 0)
            continue;
        has_others = true;
        if (!slice_is_text(token.value, token.flag->initial))
            options_unsafe_check_ignored(o, token.flag, "--", token.name);
    }
    if (has_others)
        options_warn(o, "the other flags have no effect because --config-file replaces them; move "
                        "them into the file");
}

/* ---- validation ---- */

static bool is_one_of(const char *value, const char *const *known)
{
    for (; *known; known++) {
        if (strcmp(value, *known) == 0)
            return true;
    }
    return false;
}

/* Accepts the names of zap, etcd's logging library. */
static bool read_log_level(struct options *o, struct error *error)
{
    static const struct {
        const char *name;
        enum log_level level;
    } levels[] = { { "debug", LOG_DEBUG },  { "info", LOG_INFO },    { "", LOG_INFO },
                   { "warn", LOG_WARN },    { "warning", LOG_WARN }, { "error", LOG_ERROR },
                   { "dpanic", LOG_FATAL }, { "panic", LOG_FATAL },  { "fatal", LOG_FATAL } };
    for (size_t i = 0; i < sizeof levels / sizeof levels[0]; i++) {
        if (strcasecmp(levels[i].name, o->log_level_text) == 0) {
            o->log_level = levels[i].level;
            return true;
        }
    }
    return error_set(error, "--log-level must be debug, info, warn, error, panic or fatal");
}

/* As in etcd, this is not clamped: a login would take days at the highest cost. */
static void read_bcrypt_cost(struct options *o)
{
    if (o->bcrypt_cost >= PASSWORD_COST_MIN && o->bcrypt_cost <= PASSWORD_COST_MAX)
        return;
    options_warn(o, "--bcrypt-cost is not between 4 and 31; using the default");
    o->bcrypt_cost = BCRYPT_COST_DEFAULT;
}

static void normalise(struct options *o)
{
    /* Sample files spell out etcd's default, which etcd then adapts to --name. */
    if (strcmp(o->initial_cluster, "default=http://localhost:2380") == 0)
        o->initial_cluster = "";
    qsort(o->advertise_client_urls.texts, o->advertise_client_urls.count, sizeof(const char *),
          text_pointer_compare);
    if (strstr(o->cipher_suites, "_3DES_") || strstr(o->cipher_suites, "_RC4_"))
        options_warn(o, "--cipher-suites: ignoring the 3DES and RC4 suites, which are insecure");
}

static bool read_audit(struct options *o, struct error *error)
{
    static const char *const levels[] = {
        [AUDIT_OFF] = "off", [AUDIT_ADMIN] = "admin", [AUDIT_WRITES] = "writes", [AUDIT_ALL] = "all"
    };
    static const char *const policies[] = { "continue", "refuse-writes", NULL };
    if (!is_one_of(o->audit_when_full, policies))
        return error_set(error, "--audit-when-full must be continue or refuse-writes");
    for (enum audit_level level = AUDIT_OFF; level <= AUDIT_ALL; level++) {
        if (strcmp(levels[level], o->audit_level_text) == 0) {
            o->audit_level = o->audit_log[0] != '\0' ? level : AUDIT_OFF;
            return true;
        }
    }
    return error_set(error, "--audit-level must be off, admin, writes or all");
}

/* Tells an endpoint (an http or https URL, or host:port) from a repository URL. */
static bool is_endpoint(const char *text)
{
    const char *port = strrchr(text, ':');
    if (strncmp(text, "http://", 7) == 0 || strncmp(text, "https://", 8) == 0)
        return true;
    return port && port[1] >= '0' && port[1] <= '9' && !strstr(text, "://") &&
           strncmp(text, "exec:", 5) != 0;
}

/* --standby-of names either the archive or members. In the latter case, the archive is the first
 * --backup-repository. */
static bool read_standby(struct options *o, struct error *error)
{
    static const struct flag flag = { .name = "standby-of",
                                      .offset = offsetof(struct options, standby_members) };
    o->fork_of = "";
    if (o->stop_at[0] != '\0') {
        if (o->standby_of[0] == '\0' || is_endpoint(o->standby_of) ||
            o->backup_repositories.count > 0 || o->force_new_cluster)
            return error_set(error, "--stop-at needs a repository in --standby-of, and cannot be "
                                    "combined with --backup-repository or --force-new-cluster");
        o->fork_of = o->standby_of;
        o->standby_of = "";
    }
    if (!is_endpoint(o->standby_of))
        return true;
    if (!set_urls(o, &flag, o->standby_of, "--", error))
        return false;
    for (size_t i = 0; i < o->standby_members.count; i++) {
        const char *text = o->standby_members.texts[i];
        struct addr_url url;
        const char *why;
        if (!addr_parse_url(slice_of_text(text), &url, &why) || url.is_unix)
            return refuse(error, "--", &flag, text,
                          "is not a peer URL such as http://10.0.0.1:2380");
    }
    if (o->backup_repositories.count == 0)
        return error_set(error, "--standby-of also requires the cluster's archive: set "
                                "--backup-repository to the first repository that its members use");
    o->standby_of = o->backup_repositories.texts[0];
    return true;
}

/* A name starts with the number, padded with zeros, and a hyphen. */
static bool read_superseded(struct options *o, struct error *error)
{
    const char *text = o->supersede_timeline;
    size_t digits = strspn(text, "0123456789");
    struct timeline_id id;
    if (text[digits] == '\0' && strtoull(text, NULL, 10) <= TIMELINE_NUMBER_MAX)
        o->supersede_number = (uint32_t)strtoull(text, NULL, 10);
    else if (timeline_id_of(0, text, &id) && timeline_number(&id) > 0)
        o->supersede_name = text;
    else
        return error_set(error, "--supersede-timeline takes the number or the name of a timeline; "
                                "start without the flag, and the log shows which to pass");
    return true;
}

static bool read_if_empty(struct options *o, struct error *error)
{
    static const char *const names[] = { "wait", "replace", "join", "restore" };
    for (o->if_empty = IF_EMPTY_WAIT; o->if_empty <= IF_EMPTY_RESTORE; o->if_empty++)
        if (strcmp(o->if_empty_text, names[o->if_empty]) == 0)
            return true;
    return error_set(error, "--if-empty must be wait, replace, join or restore");
}

static bool read_recovery(struct options *o, struct error *error)
{
    if (!read_superseded(o, error) || !read_if_empty(o, error))
        return false;
    if (o->start_over_text[0] != '\0' && !start_over_parse(o->start_over_text, &o->start_over))
        return error_set(error,
                         "--start-over takes HISTORY:TIMELINE, the history to give up and its "
                         "current timeline; start without the flag to see them");
    if (o->if_empty == IF_EMPTY_RESTORE && o->backup_repositories.count == 0)
        return error_set(error, "--if-empty=restore requires --backup-repository");
    if (o->if_empty == IF_EMPTY_RESTORE && (o->standby_of[0] != '\0' || options_discovers(o)))
        return error_set(error,
                         "--if-empty=restore cannot be combined with --standby-of or discovery");
    bool supersedes = o->supersede_number != 0 || o->supersede_name;
    return o->backup_repositories.count > 0 || (!o->backup_lease && !supersedes) ||
           error_set(error, "--backup-lease and --supersede-timeline require --backup-repository");
}

static bool check(struct options *o, struct error *error)
{
    enum { OPEN_CALLS_MIN = 1024 }; /* with fewer, the reserve for unary calls leaves few streams */
    static const char *const states[] = { "new", "existing", "primary", NULL };
    static const char *const tls_versions[] = { "", "TLS1.2", "TLS1.3", NULL };
    static const char *const engines[] = { "auto", "io_uring", "epoll", NULL };
    static const char *const consoles[] = { "auto", "on", "off", NULL };
    static const char *const formats[] = { "", "json", "console", NULL };
    if (o->name[0] == '\0')
        return error_set(error, "--name must not be empty");
    if (!alerts_init(&(struct alerts){ 0 }, o->incident_alert_prefixes))
        return error_set(error, "--incident-alert-prefixes takes at most %d prefixes of %d bytes",
                         INCIDENT_SCOPES - 1, INCIDENT_PREFIX_BYTES_MAX);
    if (o->election_timeout_ms < 5 * o->heartbeat_interval_ms)
        return error_set(error, "--election-timeout must be at least 5 times --heartbeat-interval");
    if (o->max_open_calls > 0 && o->max_open_calls < OPEN_CALLS_MIN)
        return error_set(error, "--max-open-calls must be 0 or at least %d", OPEN_CALLS_MIN);
    if (!is_one_of(o->initial_cluster_state, states))
        return error_set(error, "--initial-cluster-state must be new, existing or primary");
    if (!is_one_of(o->tls_min_version, tls_versions) ||
        !is_one_of(o->tls_max_version, tls_versions))
        return error_set(error, "--tls-min-version and --tls-max-version must be TLS1.2 or TLS1.3");
    if (strcmp(o->tls_min_version, "TLS1.3") == 0 && strcmp(o->tls_max_version, "TLS1.2") == 0)
        return error_set(error, "--tls-min-version is greater than --tls-max-version");
    if (strcmp(o->tls_min_version, "TLS1.3") == 0 && o->cipher_suites[0] != '\0')
        return error_set(error, "--cipher-suites cannot be set when only TLS1.3 is enabled");
    if (o->standby_of[0] != '\0' && o->force_new_cluster)
        return error_set(error, "--force-new-cluster cannot be combined with --standby-of; remove "
                                "--standby-of for this one start");
    if (!is_one_of(o->io_engine, engines))
        return error_set(error, "--io-engine must be auto, io_uring or epoll");
    if (!is_one_of(o->console, consoles))
        return error_set(error, "--console must be auto, on or off");
    if (!is_one_of(o->log_format, formats))
        return error_set(error, "--log-format must be json or console");
    if (o->listen_client_urls.count == 0 || o->listen_peer_urls.count == 0 ||
        o->advertise_client_urls.count == 0)
        return error_set(error, "--listen-client-urls, --advertise-client-urls and "
                                "--listen-peer-urls must not be empty");
    return true;
}

/* Must run before --initial-cluster gets its default. */
static bool read_discovery(struct options *o, struct error *error)
{
    struct options_discovery *d = &o->discovery;
    if ((d->endpoints.count > 0) != (d->token[0] != '\0'))
        return error_set(error, "both --discovery-token and --discovery-endpoints must be set");
    if (d->endpoints.count == 0)
        return true;
    if (o->initial_cluster[0] != '\0' || o->discovery_srv[0] != '\0')
        return error_set(error, "multiple discovery or bootstrap flags are set; choose one of "
                                "--initial-cluster, --discovery-endpoints and --discovery-srv");
    if (strlen(d->token) > OPTIONS_DISCOVERY_TOKEN_BYTES_MAX)
        return error_set(error, "--discovery-token is too long");
    o->initial_cluster_token = d->token;
    const char *colon = strchr(d->user, ':');
    if (!colon || d->password[0] != '\0')
        return true;
    d->password = colon + 1;
    d->user = options_intern(o, d->user, (size_t)(colon - d->user));
    return d->user || error_set(error, "--discovery-user is too long");
}

/* Returns NULL if it is too long. */
static const char *own_cluster(struct options *o)
{
    struct buffer list = buffer_growable(OPTIONS_VALUE_BYTES_MAX);
    struct slice urls = slice_of_text(o->initial_advertise_peer_urls), url;
    buffer_add_format(&list, "%s=", o->name);
    for (size_t i = 0; flag_list_next(&urls, &url); i++) {
        if (i > 0)
            buffer_add_format(&list, ",%s=", o->name);
        buffer_add(&list, slice_trim(url));
    }
    const char *text =
        list.has_overflowed ? NULL : options_intern(o, (const char *)list.data, list.size);
    buffer_done(&list);
    return text;
}

/* Fills in the values that depend on other flags (etcd: embed/config.go). */
static bool set_derived_defaults(struct options *o, struct error *error)
{
    char text[DERIVED_DEFAULT_BYTES];
    o->allows_plaintext_backup = strcmp(o->backup_keys, "none") == 0;
    if (o->allows_plaintext_backup)
        o->backup_keys = "";
    options_unsafe_check(o);
    if (o->data_dir[0] == '\0') {
        int n = snprintf(text, sizeof text, "%s.etcd", o->name);
        o->data_dir = (size_t)n < sizeof text ? options_intern(o, text, (size_t)n) : NULL;
    }
    char member_dir[PATH_MAX];
    if (o->data_dir && layout_member_dir(o->data_dir, member_dir, error))
        o->member_dir = options_intern(o, member_dir, strlen(member_dir));
    if (o->control_socket[0] == '\0' && o->member_dir) {
        int n = snprintf(text, sizeof text, "%s/control.sock", o->member_dir);
        o->control_socket = (size_t)n < sizeof text ? options_intern(o, text, (size_t)n) : NULL;
    }
    if (o->initial_cluster[0] == '\0')
        o->initial_cluster = own_cluster(o);
    if (!o->member_dir || !o->control_socket || !o->initial_cluster)
        return error_set(error, "--name, --data-dir or --initial-advertise-peer-urls is too long");
    return true;
}

bool options_parse(struct options *o, int argc, char *const *argv, char *const *environment,
                   struct error *error)
{
    *o = (struct options){ 0 };
    arena_init(&o->texts, OPTIONS_VALUE_BYTES_MAX);
    /* The first pass only finds out which sources apply, since errors in the others do not count.
     */
    if (!set_defaults(o, error) || !set_environment(o, environment, "config-file", error) ||
        !set_arguments(o, argc, argv, error))
        return false;
    if (o->wants_help || o->wants_version)
        return true;
    const char *path = o->config_file;
    o->warning_count = 0;
    if (!set_defaults(o, error))
        return false;
    check_environment(o, environment, path[0] != '\0');
    if (path[0] != '\0')
        ignore_arguments(o, argc, argv);
    if (!(path[0] != '\0' ? options_read_file(o, path, error)
                          : set_environment(o, environment, NULL, error) &&
                                set_arguments(o, argc, argv, error)) ||
        !options_read_override(o, error))
        return false;
    return options_validate(o, error);
}

bool options_validate(struct options *o, struct error *error)
{
    read_bcrypt_cost(o);
    normalise(o);
    return read_discovery(o, error) && set_derived_defaults(o, error) && check(o, error) &&
           read_log_level(o, error) && read_standby(o, error) && read_recovery(o, error) &&
           read_audit(o, error) && options_read_space(o, error) && options_read_auth(o, error);
}

bool options_load(struct options *o, const char *path, struct error *error)
{
    *o = (struct options){ 0 };
    arena_init(&o->texts, OPTIONS_VALUE_BYTES_MAX);
    return set_defaults(o, error) && options_read_file(o, path, error) &&
           options_read_override(o, error) && set_derived_defaults(o, error);
}

bool options_parse_text(struct options *o, const char *origin, struct slice text,
                        struct error *error)
{
    *o = (struct options){ 0 };
    arena_init(&o->texts, OPTIONS_VALUE_BYTES_MAX);
    return set_defaults(o, error) && options_read_text(o, origin, text, error);
}

bool options_load_text(struct options *o, const char *origin, struct slice text,
                       struct error *error)
{
    return options_parse_text(o, origin, text, error) && set_derived_defaults(o, error);
}

const struct flag *options_flag_find(const char *name)
{
    return flags_find(&options_flags, slice_of_text(name));
}

void options_done(struct options *o)
{
    arena_done(&o->texts);
}

/* Returns the first flag from position `from` that has the same tag and reason as `flag`. */
static size_t same_reason_find(const struct flag *flag, size_t from)
{
    const struct flag *const *all = options_flags.flags;
    while (from < options_flags.count &&
           (all[from]->tag != flag->tag || strcmp(all[from]->help, flag->help) != 0))
        from++;
    return from;
}

/* Prints each reason once, followed by its flags. */
static void print_tagged(int fd, int tag, const char *heading)
{
    enum { COLUMNS = 100 };
    dprintf(fd, "\n%s:\n", heading);
    for (size_t i = 0; i < options_flags.count; i++) {
        const struct flag *flag = options_flags.flags[i];
        if (flag->tag != tag || same_reason_find(flag, 0) != i)
            continue;
        int column = dprintf(fd, "  %s:  --%s", flag->help, flag->name);
        for (size_t k = i; (k = same_reason_find(flag, k + 1)) < options_flags.count;) {
            const char *name = options_flags.flags[k]->name;
            if (column + (int)(strlen(", --") + strlen(name)) < COLUMNS)
                column += dprintf(fd, ", --%s", name);
            else
                column = dprintf(fd, ",\n    --%s", name);
        }
        dprintf(fd, "\n");
    }
}

void options_print_help(int fd)
{
    dprintf(fd,
            "usage: holdfastd [flags]\n\n"
            "Runs a member of a Holdfast cluster. Accepts etcd's flags and their ETCD_ variables."
            "\n\n");
    dprintf(fd, "  --%-28s print the versions of the etcd API, Holdfast and its libraries\n",
            "version");
    dprintf(
        fd,
        "  --%-28s check for unsafe settings and whether etcd's data can be converted, and exit\n",
        "check-config");
    const struct options_subject *next = options_subjects;
    for (size_t i = 0; i < options_flags.count; i++) {
        const struct flag *flag = options_flags.flags[i];
        if (flag->tag == OPTIONS_IGNORED || flag->tag == OPTIONS_REFUSED)
            continue;
        if (next->heading && strcmp(flag->name, next->first_flag) == 0)
            dprintf(fd, "\n%s:\n", next++->heading);
        dprintf(fd, "  --%-28s %s%s%s%s\n", flag->name, flag->help, flag->initial[0] ? " (" : "",
                flag->initial, flag->initial[0] ? ")" : "");
    }
    print_tagged(fd, OPTIONS_IGNORED, "Accepted without effect");
    print_tagged(fd, OPTIONS_REFUSED, "Refused unless set to their default value");
    dprintf(
        fd,
        "\n"
        "Exit codes: 0 removed from the cluster, 1 failure, 2 usage error, 3 address in use,\n"
        "4 data belongs to another cluster, 5 data directory in use, 6 disk full, 7 corrupt data,\n"
        "8 disk failure, 9 empty data directory for an existing member, 10 --io-engine not\n"
        "supported by the kernel, 11 data written by another version, 12 removed by\n"
        "--force-new-cluster (keep the data), 13 damaged data (restart to repair), 14 standby\n"
        "needs a new copy (move its data aside). After SIGTERM or SIGINT, the process shuts down\n"
        "and dies of that signal; as PID 1, it exits with 0.\n");
}
