#include "tools/ctl/setup/setting.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/byte_size.h"
#include "base/duration.h"
#include "base/escape.h"
#include "base/flags.h"
#include "server/daemon/options.h"
#include "tools/ctl/setup/description.h"

static const char generated[] =
    "name,advertise-client-urls,initial-advertise-peer-urls,initial-cluster,initial-cluster-state,"
    "initial-cluster-token,join,spare,standby-of,backup-keys,config-file,override-file,"
    "client-cert-auth,peer-client-cert-auth";

/* ---- what people type ---- */

static const char *lowercase(const char *text)
{
    char *copy = str_format("%s", text);
    for (char *c = copy; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    return copy;
}

/* Reads 7d, 1d12h, "2 weeks" and the like. A capital M could be a month. */
static bool duration_read(const char *text, uint64_t *ret_ms)
{
    static const struct {
        const char *names;
        double ms;
    } units[] = {
        { "ms", 1 },
        { "s,sec,secs,second,seconds", 1e3 },
        { "m,min,mins,minute,minutes", 60e3 },
        { "h,hr,hrs,hour,hours", 3600e3 },
        { "d,day,days", 24 * 3600e3 },
        { "w,week,weeks", 7 * 24 * 3600e3 },
    };
    constexpr size_t UNIT_COUNT = sizeof units / sizeof units[0];
    double ms = 0;
    do {
        char *end;
        double number = strtod(text, &end);
        if (end == text || end != text + strspn(text, "0123456789."))
            return false;
        text = end + strspn(end, " ");
        const char *unit = str_of(slice_of(text, strcspn(text, " 0123456789.")));
        size_t i = 0;
        while (i < UNIT_COUNT && !str_list_has(units[i].names, lowercase(unit)))
            i++;
        if (i == UNIT_COUNT || str_equal(unit, "M"))
            return false;
        ms += number * units[i].ms;
        text += strlen(unit);
        text += strspn(text, " ");
    } while (*text != '\0');
    if (ms > (double)(INT64_MAX / 1'000'000) || (ms > 0 && ms < 1))
        return false;
    *ret_ms = (uint64_t)(ms + 0.5);
    return true;
}

static const char *duration_normalize(const char *text)
{
    constexpr uint64_t HOUR_MS = 3'600'000;
    char formatted[DURATION_TEXT_BYTES];
    const char *why;
    uint64_t ms;
    if (duration_parse(text, &ms, &why) || !duration_read(text, &ms))
        return text;
    duration_format(formatted, ms * 1'000'000);
    return ms % HOUR_MS == 0 ? str_format("%" PRIu64 "h", ms / HOUR_MS)
                             : str_format("%s", formatted);
}

/* For a flag that takes a bare number of this unit. */
static const char *count_normalize(const char *text, uint64_t unit_ms)
{
    uint64_t ms;
    return duration_read(text, &ms) && ms % unit_ms == 0 ? str_format("%" PRIu64, ms / unit_ms)
                                                         : text;
}

static const char *size_normalize(const char *key, const char *text, struct error *error)
{
    const char *number = str_of(slice_of(text, strspn(text, "0123456789.")));
    const char *unit = str_of(slice_trim(slice_of_text(text + strlen(number))));
    uint64_t bytes;
    if (number[0] == '\0' || unit[0] == '\0')
        return text;
    if (str_equal(unit, "%"))
        return str_format("%s%%", number);
    if (byte_size_parse(text, &bytes))
        return str_format("%" PRIu64, bytes);
    if (!str_list_has("k,m,g,t", lowercase(unit)))
        return text;
    char prefix = (char)toupper((unsigned char)unit[0]);
    error_set(error, "%s: \"%.60s\" is ambiguous; did you mean %.60s%ciB or %.60s%cB?", key, text,
              number, prefix, number, prefix);
    return nullptr;
}

static const char *word_normalize(const char *key, const char *text)
{
    static const char *const words[][3] = {
        { "console", "on,yes,true", "on" },
        { "console,audit-level", "off,no,false", "off" },
        { "tls-min-version,tls-max-version", "1.2,tls1.2,tls 1.2,tlsv1.2", "TLS1.2" },
        { "tls-min-version,tls-max-version", "1.3,tls1.3,tls 1.3,tlsv1.3", "TLS1.3" },
    };
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++)
        if (str_list_has(words[i][0], key) && str_list_has(words[i][1], lowercase(text)))
            return words[i][2];
    return text;
}

const char *setting_normalize(const char *key, const char *text, struct error *error)
{
    const struct flag *flag = options_flag_find(key);
    if (flag == nullptr)
        return text;
    key = flag->name;
    if (flag->type == FLAG_DURATION || str_equal(key, "auto-compaction-retention"))
        return duration_normalize(text);
    if (str_list_has("heartbeat-interval,election-timeout", key))
        return count_normalize(text, 1);
    if (str_equal(key, "auth-token-ttl"))
        return count_normalize(text, 1000);
    return strstr(key, "-bytes") ? size_normalize(key, text, error) : word_normalize(key, text);
}

/* ---- checks ---- */

bool setting_check(const struct setting *s, struct error *error)
{
    const struct flag *flag = options_flag_find(s->key);
    const char *name = flag ? flag->name : s->key; /* without "experimental-" */
    struct options options;
    if (!str_is_word(s->key) || !str_equal(s->key, lowercase(s->key)))
        return error_set(error,
                         "\"%.100s\" is not a flag of holdfastd; write \"flag: value\" in "
                         "lowercase, with a colon and a space",
                         TERMINAL_TEXT(s->key));
    if (description_is_one_time(name))
        return error_set(error,
                         "%s is for one recovery, and must not reach every machine or stay set; "
                         "put it in /etc/holdfast/override.yaml on the machine",
                         s->key);
    if (str_list_has(generated, name))
        return error_set(error, "%s is generated from the rest of this file; remove it", s->key);
    bool ok = options_load_text(&options, "", slice_of_text(str_format("%s: %s", s->key, s->yaml)),
                                error);
    /* A node only warns of a misspelled key, which could leave it without a security setting. */
    const char *warning = ok && options.warning_count > 0 ? options.warnings[0] : nullptr;
    if (warning)
        ok = error_set(error, "%s", strstr(warning, "unknown key") ?: warning);
    options_done(&options);
    return ok;
}

/* ---- changes ---- */

/* Returns nullptr if the text lacks the key. */
static const char *value_of(const char *text, const char *key)
{
    const char *start = str_format("%s: ", key);
    const char *line =
        text_has_prefix(text, start) ? text : strstr(text, str_format("\n%s", start));
    if (line == nullptr)
        return nullptr;
    line += (line[0] == '\n') + strlen(start);
    return str_of(slice_of(line, strcspn(line, "\n")));
}

static const char *keys_add_differing(const char *list, const char *text, const char *other)
{
    for (const char *line; (line = str_next(&text, '\n')) != nullptr;) {
        const char *key = str_of(slice_of(line, strcspn(line, ":")));
        if (str_is_word(key) && !str_has_line(other, line) && !str_list_has(list, key))
            list = str_join(list, ",", key);
    }
    return list;
}

const char *setting_keys_changed(const char *before, const char *after)
{
    return keys_add_differing(keys_add_differing("", after, before), before, after);
}

/* Commands, and the user and options of a URL, may have secrets. Returns nullptr if nothing is
 * left.
 */
static const char *shown(const char *value)
{
    if (value == nullptr)
        return "(unset)";
    if (strchr(value, '@') || strstr(value, "command:") || strstr(value, "exec:"))
        return nullptr;
    size_t size = strcspn(value, "?");
    return str_format("%s%s", TERMINAL_BYTES(slice_of(value, size)),
                      value[size] != '\0' ? "?..." : "");
}

const char *setting_change(const char *key, const char *before, const char *after)
{
    const char *name = strrchr(key, '.') ? strrchr(key, '.') + 1 : key;
    const char *from = shown(value_of(before, key)), *to = shown(value_of(after, key));
    bool is_hidden = str_list_has(generated, name) ||
                     str_list_has("discovery-password,discovery-token,discovery-user,"
                                  "other-region-client-urls",
                                  name);
    return is_hidden || !from || !to || str_equal(from, to)
               ? key
               : str_format("%s from %s to %s", key, from, to);
}
