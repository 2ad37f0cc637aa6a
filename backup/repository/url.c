#include "backup/repository/url.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/curl.h"

/* Returns false, and leaves "", if the URL lacks that part or it does not fit. */
static bool part_get(CURLU *url, CURLUPart part, char *to, size_t size)
{
    char *text = nullptr;
    bool ok = curl_library()->url_get(url, part, &text, CURLU_DEFAULT_PORT) == CURLUE_OK &&
              (size_t)snprintf(to, size, "%s", text) < size;
    if (!ok)
        to[0] = '\0';
    curl_library()->free(text);
    return ok;
}

static bool parts_get(CURLU *url, struct url *ret_url)
{
    char scheme[8], port[8], extra[1024];
    if (!part_get(url, CURLUPART_SCHEME, scheme, sizeof scheme) ||
        !part_get(url, CURLUPART_HOST, ret_url->name, sizeof ret_url->name) ||
        !part_get(url, CURLUPART_PORT, port, sizeof port))
        return false;
    part_get(url, CURLUPART_PATH, ret_url->path, sizeof ret_url->path);
    ret_url->has_extras = part_get(url, CURLUPART_USER, extra, sizeof extra) ||
                          part_get(url, CURLUPART_QUERY, extra, sizeof extra);
    ret_url->is_secure = strcmp(scheme, "https") == 0;
    ret_url->port = (uint16_t)strtoul(port, nullptr, 10);
    struct buffer host = buffer_text(ret_url->host, sizeof ret_url->host);
    buffer_add_text(&host, ret_url->name);
    if (ret_url->port != (ret_url->is_secure ? 443 : 80))
        buffer_add_format(&host, ":%u", ret_url->port);
    return ret_url->is_secure || strcmp(scheme, "http") == 0;
}

bool url_parse(const char *text, struct url *ret_url)
{
    const struct curl_library *curl = curl_library();
    CURLU *url = curl != nullptr ? curl->url() : nullptr;
    if (url == nullptr)
        return false;
    bool ok = curl->url_set(url, CURLUPART_URL, text, CURLU_PATH_AS_IS) == CURLUE_OK &&
              parts_get(url, ret_url);
    curl->url_cleanup(url);
    return ok;
}

bool url_encode(struct buffer *out, const char *text, const char *also)
{
    for (; *text != '\0'; text++) {
        bool is_plain = (*text >= 'a' && *text <= 'z') || (*text >= 'A' && *text <= 'Z') ||
                        (*text >= '0' && *text <= '9') || strchr("-._~", *text) != NULL ||
                        strchr(also, *text) != NULL;
        buffer_add_format(out, is_plain ? "%c" : "%%%02X", (uint8_t)*text);
    }
    return !out->has_overflowed;
}

bool url_query_add(struct buffer *query, const char *name, const char *value)
{
    buffer_add_format(query, "%s%s=", query->size > 0 ? "&" : "", name);
    return url_encode(query, value, "");
}

bool url_query_add_if_set(struct buffer *query, const char *name, const char *value)
{
    return value == NULL || value[0] == '\0' ? !query->has_overflowed
                                             : url_query_add(query, name, value);
}

size_t url_decode(char *text, size_t size)
{
    size_t decoded = 0;
    for (size_t i = 0; i < size; i++) {
        bool is_escape = text[i] == '%' && i + 2 < size && isxdigit((uint8_t)text[i + 1]) &&
                         isxdigit((uint8_t)text[i + 2]);
        if (is_escape)
            text[decoded++] = (char)strtoul((char[]){ text[i + 1], text[i + 2], '\0' }, NULL, 16);
        else
            text[decoded++] = text[i] == '+' ? ' ' : text[i];
        i += is_escape ? 2 : 0;
    }
    return decoded;
}
