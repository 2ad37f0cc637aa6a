#include "server/monitor/console/console.h"

#include "base/assert.h"
#include "base/buffer.h"
#include "rpc/wire/addr.h"

/* ---- files, embedded by the assembler ---- */

#define FILE_BYTES(name, path)                                                                  \
    __asm__(".section .rodata\n" #name ":\n.incbin \"server/monitor/console/" path "\"\n" #name \
            "_end:\n.byte 0\n.previous\n");                                                     \
    extern const uint8_t name[] __attribute__((visibility("hidden")));                          \
    extern const uint8_t name##_end[] __attribute__((visibility("hidden")))

FILE_BYTES(index_html, "index.html");
FILE_BYTES(style_css, "style.css");
FILE_BYTES(icon_svg, "icon.svg");
FILE_BYTES(access_js, "access.js");
FILE_BYTES(alarms_js, "alarms.js");
FILE_BYTES(api_js, "api.js");
FILE_BYTES(backups_js, "backups.js");
FILE_BYTES(cluster_js, "cluster.js");
FILE_BYTES(diff_js, "diff.js");
FILE_BYTES(dom_js, "dom.js");
FILE_BYTES(forms_js, "forms.js");
FILE_BYTES(incidents_js, "incidents.js");
FILE_BYTES(keys_js, "keys.js");
FILE_BYTES(kubernetes_js, "kubernetes.js");
FILE_BYTES(leases_js, "leases.js");
FILE_BYTES(main_js, "main.js");
FILE_BYTES(overview_js, "overview.js");
FILE_BYTES(recovery_js, "recovery.js");
FILE_BYTES(strips_js, "strips.js");
FILE_BYTES(users_js, "users.js");
FILE_BYTES(value_js, "value.js");
FILE_BYTES(watch_js, "watch.js");
FILE_BYTES(backup_md, "../../../docs/backup.md");
FILE_BYTES(recovery_md, "../../../docs/recovery.md");
FILE_BYTES(runbook_md, "../../../docs/runbook.md");

static const char html_type[] = "text/html; charset=utf-8";
static const char css_type[] = "text/css; charset=utf-8";
static const char js_type[] = "text/javascript; charset=utf-8";
static const char svg_type[] = "image/svg+xml";
static const char text_type[] = "text/plain; charset=utf-8";

static const struct console_file {
    const char *path;
    const char *type;
    const uint8_t *begin;
    const uint8_t *end;
} files[] = {
    { "/console", html_type, index_html, index_html_end },
    { "/console/", html_type, index_html, index_html_end },
    { "/console/style.css", css_type, style_css, style_css_end },
    { "/console/icon.svg", svg_type, icon_svg, icon_svg_end },
    { "/console/access.js", js_type, access_js, access_js_end },
    { "/console/alarms.js", js_type, alarms_js, alarms_js_end },
    { "/console/api.js", js_type, api_js, api_js_end },
    { "/console/backups.js", js_type, backups_js, backups_js_end },
    { "/console/cluster.js", js_type, cluster_js, cluster_js_end },
    { "/console/diff.js", js_type, diff_js, diff_js_end },
    { "/console/dom.js", js_type, dom_js, dom_js_end },
    { "/console/forms.js", js_type, forms_js, forms_js_end },
    { "/console/incidents.js", js_type, incidents_js, incidents_js_end },
    { "/console/keys.js", js_type, keys_js, keys_js_end },
    { "/console/kubernetes.js", js_type, kubernetes_js, kubernetes_js_end },
    { "/console/leases.js", js_type, leases_js, leases_js_end },
    { "/console/main.js", js_type, main_js, main_js_end },
    { "/console/overview.js", js_type, overview_js, overview_js_end },
    { "/console/recovery.js", js_type, recovery_js, recovery_js_end },
    { "/console/strips.js", js_type, strips_js, strips_js_end },
    { "/console/users.js", js_type, users_js, users_js_end },
    { "/console/value.js", js_type, value_js, value_js_end },
    { "/console/watch.js", js_type, watch_js, watch_js_end },
    { "/console/backup.md", text_type, backup_md, backup_md_end },
    { "/console/recovery.md", text_type, recovery_md, recovery_md_end },
    { "/console/runbook.md", text_type, runbook_md, runbook_md_end },
};
enum { FILE_COUNT = sizeof files / sizeof files[0] };

static const char headers[] =
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
    "connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'\r\n"
    "X-Frame-Options: DENY\r\n"
    "X-Content-Type-Options: nosniff\r\n"
    "Referrer-Policy: no-referrer\r\n"
    "Cross-Origin-Opener-Policy: same-origin\r\n"
    "Cross-Origin-Resource-Policy: same-origin\r\n"
    "Cache-Control: no-cache\r\n";

/* ---- responses: h->data points to the next byte to send ---- */

static const struct console_file *file_containing(const uint8_t *at)
{
    for (size_t i = 0; i < FILE_COUNT; i++) {
        if (at >= files[i].begin && at < files[i].end)
            return &files[i];
    }
    return NULL;
}

static void on_fill(struct http_request *h, struct buffer *out)
{
    const uint8_t *at = h->data;
    const struct console_file *file = file_containing(at);
    ASSERT(file);
    struct slice left = slice_of(at, (size_t)(file->end - at));
    buffer_fill(out, &left);
    if (left.size == 0)
        http_finish(h);
    else
        h->data = (void *)(uintptr_t)left.data;
}

static const struct http_handler handler = { .fill = on_fill };

/* Returns true if the client connects from this machine, for example through an SSH tunnel. */
static bool is_local(const struct http_request *h)
{
    const struct io_remote *remote = &h->conn->remote;
    return remote->addr.sa_size > 0 && (remote->is_own_address || addr_is_loopback(&remote->addr));
}

static void refuse(struct http_request *h, enum console_mode mode)
{
    http_respond_text(
        h, 403, text_type, headers,
        slice_of_text(
            mode == CONSOLE_OFF
                ? "The console is disabled by --console=off or --enable-grpc-gateway=false.\n"
                : "The console accepts only local connections, because "
                  "authentication is disabled.\n"
                  "Open it through an SSH tunnel, where ADDRESS is this "
                  "member's client address:\n\n"
                  "    ssh -L 2379:ADDRESS:2379 ADDRESS\n"
                  "    http://127.0.0.1:2379/console\n\n"
                  "Alternatively, start this member with --console=on.\n"));
}

bool console_on_request(enum console_mode mode, struct http_request *h)
{
    bool is_read = http_method(h) == METHOD_GET || http_method(h) == METHOD_HEAD;
    if (is_read && mode != CONSOLE_OFF && slice_equal(http_path(h), slice_of_text("/"))) {
        http_respond_text(h, 302, text_type, "Location: /console\r\n", slice_of_text("Found\n"));
        return true;
    }
    const struct console_file *file = files;
    while (file < files + FILE_COUNT && !slice_equal(http_path(h), slice_of_text(file->path)))
        file++;
    if (file == files + FILE_COUNT)
        return false;
    if (!is_read) {
        http_respond_text(h, 405, text_type, "Allow: GET\r\n",
                          slice_of_text("Method Not Allowed\n"));
    } else if (mode == CONSOLE_OFF || (mode == CONSOLE_AUTO && !is_local(h))) {
        refuse(h, mode);
    } else {
        http_handle(h, &handler, (void *)(uintptr_t)file->begin);
        http_respond_streamed(h, 200, file->type, headers);
    }
    return true;
}
