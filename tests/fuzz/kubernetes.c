/* Fuzzes the decoder of Kubernetes' keys and values, which any writer to the cluster controls.
 *
 * An input is: size (1) | key | size (2) | the previous value | the current value. */
#include <stdlib.h>

#include "tests/fuzz/fuzz.h"
#include "tools/ctl/kubernetes/object.h"
#include "tools/ctl/kubernetes/value.h"

enum { KEY, BEFORE, AFTER, PARTS };

static void on_text(void *context, struct slice text)
{
    unsigned *sum = context;
    for (size_t i = 0; i < text.size; i++)
        *sum += text.data[i];
}

static void on_owner(void *context, struct slice name, struct slice uid)
{
    on_text(context, name);
    on_text(context, uid);
}

static void parts_decode(const struct slice parts[PARTS])
{
    static unsigned sum; /* makes the sanitizers check each slice that is returned */
    struct object_key key;
    if (object_key_parse(parts[KEY], &key)) {
        on_text(&sum, key.resource);
        on_text(&sum, key.namespace);
        on_text(&sum, key.name);
    }
    if (object_read(parts[AFTER]).format == OBJECT_READABLE) {
        object_owners(parts[AFTER], on_owner, &sum);
        object_addresses(parts[AFTER], on_text, &sum);
    }
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    ASSERT(out != NULL);
    bool is_object = value_print_object(out, parts[KEY], parts[BEFORE], parts[AFTER], false);
    ASSERT(fclose(out) == 0 && is_object == (size > 0));
    ASSERT(memchr(text, '\x1b', size) == NULL); /* it goes to an operator's terminal */
    free(text);
}

static void run(struct slice input)
{
    struct fuzz_reader r = { input };
    struct slice parts[PARTS];
    uint8_t *copies[PARTS]; /* exact allocations expose a read beyond a part */
    parts[KEY] = fuzz_take(&r, fuzz_u8(&r));
    parts[BEFORE] = fuzz_take(&r, fuzz_u16(&r));
    parts[AFTER] = r.left;
    for (size_t i = 0; i < PARTS; i++) {
        copies[i] = malloc(parts[i].size);
        ASSERT(copies[i] != NULL);
        slice_copy(copies[i], parts[i]);
        parts[i].data = copies[i];
    }
    parts_decode(parts);
    for (size_t i = 0; i < PARTS; i++)
        free(copies[i]);
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    /* clang-format off */
    static const char secret[] = "k8s\0" "\x0a\x0c" "\x0a\x02" "v1" "\x12\x06" "Secret" "\x12\x22"
        "\x0a\x17" "\x0a\x02" "db" "\x2a\x02" "u1" "\x4a\x02\x08\x3c"
                   "\x6a\x09" "\x1a\x01" "o" "\x22\x02" "u0" "\x30\x01"
        "\x12\x07" "\x0a\x02" "pw" "\x12\x01" "x";
    static const char pod[] = "k8s\0" "\x0a\x09" "\x0a\x02" "v1" "\x12\x03" "Pod" "\x12\x18"
        "\x0a\x03" "\x0a\x01" "p"
        "\x12\x11" "\x12\x0f" "\x0a\x01" "c" "\x42\x0a" "\x0a\x08" "\x0a\x01" "m" "\x12\x03\x0a\x01" "1";
    /* clang-format on */
    static const char json[] =
        "{\"apiVersion\":\"a.b/v1\",\"kind\":\"W\",\"metadata\":{\"name\":\"w\"},"
        "\"spec\":{\"ports\":[{\"nodePort\":1}],\"a.b\":[{},null,\"\\\"\"]}}";
    const struct {
        const char *name, *key;
        struct slice value;
    } rows[] = {
        { "secret", "a.b/secrets/shop/db", slice_of(secret, sizeof secret - 1) },
        { "pod", "pods/shop/p", slice_of(pod, sizeof pod - 1) },
        { "json", "services/specs/shop/w", slice_of_text(json) },
    };
    static struct fuzz_writer seed;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        ASSERT(object_read(rows[i].value).format == OBJECT_READABLE);
        seed.size = 0;
        fuzz_put_u8(&seed, (unsigned)strlen(rows[i].key));
        fuzz_put(&seed, slice_of_text(rows[i].key));
        fuzz_put_u16(&seed, rows[i].value.size);
        fuzz_put(&seed, rows[i].value);
        fuzz_put(&seed, rows[i].value);
        add(owner, rows[i].name, slice_of(seed.bytes, seed.size));
    }
}

const struct fuzz_target fuzz_kubernetes = {
    .name = "kubernetes", .runs = 10000, .run = run, .seeds = seeds
};
