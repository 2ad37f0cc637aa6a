/* A deployment's CA, and the certificates and revocation list that it issues.
 *
 * The ledger says which CAs are trusted, and ca.crt has them, the current one first. During a
 * rotation, the nodes keep presenting certificates from the oldest, so that clients can move over
 * one at a time. */
#include <inttypes.h>
#include <stdlib.h>

#include "backup/restore/time_spec.h"
#include "base/checksum.h"
#include "base/escape.h"
#include "rpc/wire/tls_verify.h"
#include "tools/ctl/setup/deployment.h"

#define CA_CERT "operator/" DEPLOYMENT_CA_FILE
#define CA_KEY  "operator/ca.key"
#define CRL     "operator/" DEPLOYMENT_CRL_FILE

enum { CA_DAYS = 3650, CAS_MAX = 8 };

struct bundle {
    struct tls_identity cas[CAS_MAX];
    size_t count;
};

static struct bundle bundle_of(struct slice certs, struct slice keys)
{
    struct bundle b = { .count = 0 };
    while (b.count < CAS_MAX && tls_identify((struct tls_pair){ certs, keys }, &b.cas[b.count])) {
        size_t size = b.cas[b.count++].text.size;
        certs = slice_of(certs.data + size, certs.size - size);
    }
    return b;
}

static const struct tls_identity *bundle_find(const struct bundle *b, const char *key_id)
{
    for (size_t i = 0; i < b->count; i++)
        if (str_equal(b->cas[i].key_id, key_id))
            return &b->cas[i];
    return NULL;
}

static const char *trusted_ids(const struct deployment *d)
{
    const struct ledger_event *e = ledger_find(d->ledger.first, LEDGER_TRUSTED, NULL);
    return e ? e->fields[0] : "";
}

/* Is empty if ca.crt lacks the current CA. */
static struct bundle bundle_read(struct deployment *d)
{
    const struct bundle all =
        bundle_of(files_get(&d->files, CA_CERT), files_get(&d->files, CA_KEY));
    struct bundle b = { .count = 0 };
    for (const char *rest = trusted_ids(d), *id;
         b.count < CAS_MAX && (id = str_next(&rest, ','));) {
        const struct tls_identity *ca = bundle_find(&all, id);
        if (ca)
            b.cas[b.count++] = *ca;
        else if (b.count == 0)
            break;
    }
    return b;
}

static void bundle_write(struct deployment *d, const struct bundle *b)
{
    const char *text = "";
    for (size_t i = 0; i < b->count; i++)
        text = str_format("%s%s", text, str_of(b->cas[i].text));
    files_put(&d->files, CA_CERT, slice_of_text(text), 0644);
}

/* A new CA always becomes the current one. So if that is known here, no other can be genuine. */
const char *authority_import(struct deployment *d, struct slice certs)
{
    const char *own = str_of(files_get(&d->files, CA_CERT));
    const struct bundle known = bundle_of(slice_of_text(own), (struct slice){ 0 });
    const struct bundle theirs = bundle_of(certs, (struct slice){ 0 });
    const char *current = str_next(&(const char *){ trusted_ids(d) }, ',');
    const char *added = "";
    for (size_t i = 0; current && !bundle_find(&known, current) && i < theirs.count; i++) {
        const struct tls_identity *ca = &theirs.cas[i];
        if (bundle_find(&known, ca->key_id) || !str_list_has(trusted_ids(d), ca->key_id))
            continue;
        own = str_format("%s%s", own, str_of(ca->text));
        added = str_join(added, ", ", ca->key_id);
    }
    files_put(&d->files, CA_CERT, slice_of_text(own), 0644);
    const struct bundle b = bundle_read(d);
    bundle_write(d, &b);
    return b.count > 0 ? added : NULL;
}

bool authority_includes(struct slice bundle, struct slice others)
{
    const struct bundle a = bundle_of(bundle, (struct slice){ 0 });
    const struct bundle b = bundle_of(others, (struct slice){ 0 });
    for (size_t i = 0; i < b.count; i++)
        if (!bundle_find(&a, b.cas[i].key_id))
            return false;
    return true;
}

static bool can_sign(const struct tls_identity *ca)
{
    return ca->key.size > 0 && ca->until_s > ledger_now_s();
}

static bool signer_is_missing(struct deployment *d)
{
    return error_set(
        d->error,
        "the current CA has expired, or %.300s lacks its key. Put that file back or, if "
        "it is lost, create a new CA: holdfastctl apply %s --rotate ca",
        files_path(&d->files, CA_KEY), SHELL_WORD(d->files.dir));
}

static bool pair_issue(struct deployment *d, const struct tls_issue *request,
                       struct tls_pair *ret_pair)
{
    struct buffer cert = buffer_growable(FILES_BYTES_MAX);
    struct buffer key = buffer_growable(FILES_BYTES_MAX);
    bool ok = tls_issue(request, &cert, &key, d->error);
    *ret_pair = (struct tls_pair){ slice_of_text(str_of(buffer_slice(&cert))),
                                   slice_of_text(str_of(buffer_slice(&key))) };
    buffer_done(&cert);
    buffer_done(&key);
    return ok || error_wrap(d->error, "cannot issue a certificate for %s", request->common_name);
}

/* ---- rotation ---- */

static void file_prepend(struct deployment *d, const char *name, struct slice text, mode_t mode)
{
    const char *all = str_format("%s%s", str_of(text), str_of(files_get(&d->files, name)));
    files_put(&d->files, name, slice_of_text(all), mode);
}

bool authority_rotate(struct deployment *d)
{
    const struct bundle b = bundle_read(d);
    struct tls_pair pair;
    if (b.count > 0)
        deployment_advise(
            d, str_format(
                   "Both CAs are trusted now. Give every client its new files, including ca.crt.\n"
                   "Once all have them, withdraw the old CA:\n"
                   "    holdfastctl apply %s --finish ca",
                   SHELL_WORD(d->files.dir)));
    if (b.count > 1 && can_sign(&b.cas[0])) { /* this may repeat an interrupted run */
        deployment_advise(
            d, "No CA was created this time, because a rotation had begun already. If its CA\n"
               "may have leaked too, finish that rotation and begin another.");
        return true;
    }
    if (b.count == CAS_MAX)
        return error_set(d->error, "%d CAs are trusted already; finish the rotation first",
                         CAS_MAX);
    /* Some TLS libraries look an issuer up by name alone. */
    const char *name = str_format("holdfast CA %s %08" PRIx32, ledger_time(ledger_now_s()),
                                  (uint32_t)checksum(slice_of_text(d->ledger.text), 0));
    if (!pair_issue(d, &(struct tls_issue){ TLS_FOR_CA, name, .days = CA_DAYS }, &pair))
        return false;
    file_prepend(d, CA_KEY, pair.key, 0600);
    file_prepend(d, CA_CERT, pair.cert, 0644);
    const struct bundle made = bundle_of(pair.cert, pair.key);
    const char *ids = str_format("%s", made.cas[0].key_id);
    for (size_t i = 0; i < b.count; i++)
        ids = str_join(ids, ",", b.cas[i].key_id);
    ledger_add(&d->ledger, LEDGER_TRUSTED, ids);
    deployment_note(d, "Create a new CA");
    return true;
}

bool authority_finish(struct deployment *d)
{
    const struct bundle b = bundle_read(d);
    if (b.count <= 1)
        return true;
    if (!can_sign(&b.cas[0]))
        return signer_is_missing(d);
    ledger_add(&d->ledger, LEDGER_TRUSTED, b.cas[0].key_id);
    files_put(&d->files, CA_KEY, b.cas[0].key, 0600);
    deployment_note(d,
                    "Withdraw the old CA. This locks out any client that still has its old files");
    return true;
}

/* ---- certificates ---- */

static bool is_aging(int64_t from_s, int64_t until_s)
{
    return ledger_now_s() - from_s > (until_s - from_s) / 2;
}

static bool is_renewed(const struct deployment *d, const char *name)
{
    return str_list_has(d->renewals, name) || str_list_has(d->renewals, "all");
}

/* Returns why the pair must be replaced, or NULL. */
static const char *why_replaced(struct deployment *d, const struct bundle *b, struct tls_pair pair,
                                const char *name, const char *hosts)
{
    struct tls_identity cert;
    int64_t now_s = ledger_now_s();
    if (!tls_identify(pair, &cert) || cert.key.size == 0)
        return "";
    if (ledger_find(d->ledger.first, LEDGER_REVOKED, NULL, NULL, cert.serial))
        return ", to replace the revoked one";
    const struct ledger_event *issued =
        ledger_find(d->ledger.first, LEDGER_ISSUED, name, hosts, cert.serial);
    if (!issued)
        return hosts[0] != '\0' ? str_format(" at %s", hosts) : "";
    const struct tls_identity *ca = bundle_find(b, issued->fields[3]);
    if (!ca || ca->until_s <= now_s || (hosts[0] == '\0' && ca != &b->cas[0]))
        return ", from the new CA";
    if (is_renewed(d, name) || cert.until_s <= now_s)
        return ", to renew it";
    return is_aging(cert.from_s, cert.until_s) && can_sign(ca)
               ? ", whose current one is past half its life"
               : NULL;
}

/* Whether the client's latest certificate needs no replacement, but is not the one in this
 * directory. Another would be of no use to the client, and each new checkout would add one. */
static bool is_held_elsewhere(const struct deployment *d, const struct bundle *b,
                              struct tls_pair pair, const char *name)
{
    const struct ledger_event *e = ledger_find(d->ledger.first, LEDGER_ISSUED, name, "");
    struct tls_identity own;
    uint64_t from_ms, until_ms;
    if (!e || b->count == 0 || is_renewed(d, name) || !str_equal(e->fields[3], b->cas[0].key_id) ||
        ledger_find_fields(e, LEDGER_REVOKED, e->fields) ||
        (tls_identify(pair, &own) && own.key.size > 0 && str_equal(own.serial, e->fields[2])))
        return false;
    return !can_sign(&b->cas[0]) ||
           (time_spec_parse_start(str_next(&(const char *){ e->line }, ' '), 0, &from_ms) &&
            time_spec_parse_start(e->fields[4], 0, &until_ms) &&
            !is_aging((int64_t)(from_ms / 1000), (int64_t)(until_ms / 1000)));
}

bool authority_session(struct deployment *d, struct tls_pair *ret_pair)
{
    const struct bundle b = bundle_read(d);
    const struct tls_pair own = { files_get(&d->files, "operator/root.crt"),
                                  files_get(&d->files, "operator/root.key") };
    *ret_pair = (struct tls_pair){};
    if (!why_replaced(d, &b, own, "root", ""))
        return true;
    if (b.count == 0 || !can_sign(&b.cas[0]))
        return (own.cert.data && own.key.data) ||
               error_set(d->error,
                         "%.300s has neither root.crt and root.key, nor the current ca.key; copy "
                         "them there. If they are lost, pass --rotate ca",
                         files_path(&d->files, "operator"));
    const struct tls_issue request = {
        TLS_FOR_CLIENT, "root", "", .days = 1, { b.cas[0].text, b.cas[0].key }
    };
    return pair_issue(d, &request, ret_pair);
}

bool authority_certify(struct deployment *d, const char *stem, const char *name, const char *hosts)
{
    const struct bundle b = bundle_read(d);
    const char *cert_file = str_format("%s.crt", stem);
    const char *key_file = str_format("%s.key", stem);
    struct tls_pair pair = { files_get(&d->files, cert_file), files_get(&d->files, key_file) };
    const char *why = why_replaced(d, &b, pair, name, hosts);
    bool is_node = hosts[0] != '\0';
    if (why == NULL)
        return true;
    if (!is_node && is_held_elsewhere(d, &b, pair, name)) {
        if (pair.cert.data || str_equal(name, "root"))
            deployment_advise(d,
                              str_format("The current certificate of %s is in another copy of this "
                                         "directory. For one of\nyour own, pass --renew %s.",
                                         name, name));
        return true;
    }
    const struct tls_identity *ca = &b.cas[0];
    if (is_node && b.count > 1 && can_sign(&b.cas[b.count - 1]))
        ca = &b.cas[b.count - 1];
    if (b.count == 0 || !can_sign(ca))
        return signer_is_missing(d);
    const struct tls_issue request = { is_node ? TLS_FOR_NODE : TLS_FOR_CLIENT,
                                       name,
                                       hosts,
                                       d->description.certificate_days,
                                       { ca->text, ca->key } };
    struct tls_identity cert;
    if (!pair_issue(d, &request, &pair) || !tls_identify(pair, &cert))
        return false;
    if (!is_node && !str_equal(name, "root"))
        deployment_advise(
            d, ledger_find(d->ledger.first, LEDGER_ISSUED, name, "")
                   ? str_format("Give %s its new files from %s.", name, files_path(&d->files, name))
                   : str_format("The client %s needs the files in %s.", name,
                                files_path(&d->files, name)));
    ledger_add(&d->ledger, LEDGER_ISSUED, name, hosts, cert.serial, ca->key_id,
               ledger_time(cert.until_s));
    files_put(&d->files, key_file, pair.key, is_node ? 0640 : 0600);
    files_put(&d->files, cert_file, pair.cert, 0644);
    deployment_note(d, str_format("Issue a certificate for %s%s", name, why));
    return true;
}

/* ---- revocation ---- */

bool authority_has_revoked(const struct deployment *d, struct slice bundle)
{
    const struct bundle b = bundle_of(bundle, (struct slice){});
    for (size_t i = 0; i < b.count; i++)
        if (ledger_find(d->ledger.first, LEDGER_REVOKED, nullptr, nullptr, nullptr,
                        b.cas[i].key_id))
            return true;
    return false;
}

size_t authority_revoke(struct deployment *d, const char *name, const char *host)
{
    size_t count = 0;
    for (const struct ledger_event *e = d->ledger.first; e; e = e->next) {
        if (e->kind != LEDGER_ISSUED || !str_equal(e->fields[0], name) ||
            !slice_is_text(slice_of(e->fields[1], strcspn(e->fields[1], ",")), host) ||
            ledger_find_fields(e, LEDGER_REVOKED, e->fields))
            continue;
        ledger_add_fields(&d->ledger, LEDGER_REVOKED, e->fields);
        count++;
    }
    if (count > 0)
        deployment_note(
            d, str_format("Revoke %zu certificate%s of %s", count, count > 1 ? "s" : "", name));
    return count;
}

/* Nodes compare only serial numbers, so the current CA lists those of the earlier ones too. It
 * needs no key that may be lost, and the list only grows. It is signed again only if its contents
 * change. */
bool authority_update(struct deployment *d)
{
    const struct bundle b = bundle_read(d);
    const char *serials = "";
    if (trusted_ids(d)[0] == '\0')
        return error_set(
            d->error,
            "this cluster has no CA of its own; put cert-file, key-file and trusted-ca-file back");
    if (b.count == 0)
        return error_set(d->error, "%.300s lacks the current CA; run `holdfastctl pull %s HOST`",
                         files_path(&d->files, CA_CERT), SHELL_WORD(d->files.dir));
    bundle_write(d, &b);
    for (const struct ledger_event *e = d->ledger.first; e; e = e->next)
        if (e->kind == LEDGER_REVOKED && !str_list_has(serials, e->fields[2]))
            serials = str_join(serials, ",", e->fields[2]);
    if (tls_verify_crl(files_get(&d->files, CRL), b.cas[0].text, serials))
        return true;
    if (b.cas[0].key.size == 0)
        return signer_is_missing(d);
    struct buffer crl = buffer_growable(FILES_BYTES_MAX);
    bool ok =
        tls_issue_crl((struct tls_pair){ b.cas[0].text, b.cas[0].key }, serials, &crl, d->error);
    if (ok)
        files_put(&d->files, CRL, buffer_slice(&crl), 0644);
    buffer_done(&crl);
    return ok;
}
