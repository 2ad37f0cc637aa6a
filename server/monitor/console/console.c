#include "server/monitor/console/console.h"

#include "base/assert.h"
#include "base/buffer.h"
#include "rpc/wire/addr.h"

/* ---- files ---- */

static const uint8_t index_html[] = {
#embed "server/monitor/console/index.html"
};
static const uint8_t style_css[] = {
#embed "server/monitor/console/style.css"
};
static const uint8_t icon_svg[] = {
#embed "server/monitor/console/icon.svg"
};
static const uint8_t access_js[] = {
#embed "server/monitor/console/access.js"
};
static const uint8_t alarms_js[] = {
#embed "server/monitor/console/alarms.js"
};
static const uint8_t api_js[] = {
#embed "server/monitor/console/api.js"
};
static const uint8_t backups_js[] = {
#embed "server/monitor/console/backups.js"
};
static const uint8_t bytes_js[] = {
#embed "server/monitor/console/bytes.js"
};
static const uint8_t cluster_js[] = {
#embed "server/monitor/console/cluster.js"
};
static const uint8_t commands_js[] = {
#embed "server/monitor/console/commands.js"
};
static const uint8_t diff_js[] = {
#embed "server/monitor/console/diff.js"
};
static const uint8_t dom_js[] = {
#embed "server/monitor/console/dom.js"
};
static const uint8_t forms_js[] = {
#embed "server/monitor/console/forms.js"
};
static const uint8_t history_js[] = {
#embed "server/monitor/console/history.js"
};
static const uint8_t incidents_js[] = {
#embed "server/monitor/console/incidents.js"
};
static const uint8_t keys_js[] = {
#embed "server/monitor/console/keys.js"
};
static const uint8_t kubernetes_js[] = {
#embed "server/monitor/console/kubernetes.js"
};
static const uint8_t leases_js[] = {
#embed "server/monitor/console/leases.js"
};
static const uint8_t login_js[] = {
#embed "server/monitor/console/login.js"
};
static const uint8_t main_js[] = {
#embed "server/monitor/console/main.js"
};
static const uint8_t overview_js[] = {
#embed "server/monitor/console/overview.js"
};
static const uint8_t recovery_js[] = {
#embed "server/monitor/console/recovery.js"
};
static const uint8_t runbook_js[] = {
#embed "server/monitor/console/runbook.js"
};
static const uint8_t strips_js[] = {
#embed "server/monitor/console/strips.js"
};
static const uint8_t usage_js[] = {
#embed "server/monitor/console/usage.js"
};
static const uint8_t users_js[] = {
#embed "server/monitor/console/users.js"
};
static const uint8_t value_js[] = {
#embed "server/monitor/console/value.js"
};
static const uint8_t visit_js[] = {
#embed "server/monitor/console/visit.js"
};
static const uint8_t watch_js[] = {
#embed "server/monitor/console/watch.js"
};
static const uint8_t backup_md[] = {
#embed "docs/backup.md"
};
static const uint8_t failover_md[] = {
#embed "docs/failover.md"
};
static const uint8_t recovery_md[] = {
#embed "docs/recovery.md"
};
static const uint8_t runbook_md[] = {
#embed "docs/runbook.md"
};
static const uint8_t undo_md[] = {
#embed "docs/undo.md"
};

static const char html_type[] = "text/html; charset=utf-8";
static const char css_type[] = "text/css; charset=utf-8";
static const char js_type[] = "text/javascript; charset=utf-8";
static const char svg_type[] = "image/svg+xml";
static const char text_type[] = "text/plain; charset=utf-8";

static const struct console_file {
    const char *path;
    const char *type;
    const uint8_t *begin;
    size_t size;
} files[] = {
    { "/console", html_type, index_html, sizeof index_html },
    { "/console/", html_type, index_html, sizeof index_html },
    { "/console/style.css", css_type, style_css, sizeof style_css },
    { "/console/icon.svg", svg_type, icon_svg, sizeof icon_svg },
    { "/console/access.js", js_type, access_js, sizeof access_js },
    { "/console/alarms.js", js_type, alarms_js, sizeof alarms_js },
    { "/console/api.js", js_type, api_js, sizeof api_js },
    { "/console/backups.js", js_type, backups_js, sizeof backups_js },
    { "/console/bytes.js", js_type, bytes_js, sizeof bytes_js },
    { "/console/cluster.js", js_type, cluster_js, sizeof cluster_js },
    { "/console/commands.js", js_type, commands_js, sizeof commands_js },
    { "/console/diff.js", js_type, diff_js, sizeof diff_js },
    { "/console/dom.js", js_type, dom_js, sizeof dom_js },
    { "/console/forms.js", js_type, forms_js, sizeof forms_js },
    { "/console/history.js", js_type, history_js, sizeof history_js },
    { "/console/incidents.js", js_type, incidents_js, sizeof incidents_js },
    { "/console/keys.js", js_type, keys_js, sizeof keys_js },
    { "/console/kubernetes.js", js_type, kubernetes_js, sizeof kubernetes_js },
    { "/console/leases.js", js_type, leases_js, sizeof leases_js },
    { "/console/login.js", js_type, login_js, sizeof login_js },
    { "/console/main.js", js_type, main_js, sizeof main_js },
    { "/console/overview.js", js_type, overview_js, sizeof overview_js },
    { "/console/recovery.js", js_type, recovery_js, sizeof recovery_js },
    { "/console/runbook.js", js_type, runbook_js, sizeof runbook_js },
    { "/console/strips.js", js_type, strips_js, sizeof strips_js },
    { "/console/usage.js", js_type, usage_js, sizeof usage_js },
    { "/console/users.js", js_type, users_js, sizeof users_js },
    { "/console/value.js", js_type, value_js, sizeof value_js },
    { "/console/visit.js", js_type, visit_js, sizeof visit_js },
    { "/console/watch.js", js_type, watch_js, sizeof watch_js },
    { "/console/backup.md", text_type, backup_md, sizeof backup_md },
    { "/console/failover.md", text_type, failover_md, sizeof failover_md },
    { "/console/recovery.md", text_type, recovery_md, sizeof recovery_md },
    { "/console/runbook.md", text_type, runbook_md, sizeof runbook_md },
    { "/console/undo.md", text_type, undo_md, sizeof undo_md },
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
        if (at >= files[i].begin && at < files[i].begin + files[i].size)
            return &files[i];
    }
    return NULL;
}

static void on_fill(struct http_request *h, struct buffer *out)
{
    const uint8_t *at = h->data;
    const struct console_file *file = file_containing(at);
    ASSERT(file);
    struct slice left = slice_of(at, file->size - (size_t)(at - file->begin));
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
