#include "storage/tree/compress.h"

#include <pthread.h>
#include <stdlib.h>
#include <zstd.h>

enum {
    LEVEL = 1,
    /* A sample of random bytes has about 100 distinct values, and one of text or protobuf 20 to 70.
     */
    SAMPLE_BYTES = 128,
    DISTINCT_RANDOM_MIN = 88,
};

struct contexts {
    ZSTD_CCtx *compressor;
    ZSTD_DCtx *decompressor;
};

static _Thread_local struct contexts contexts;
static pthread_key_t exit_key;
static bool has_exit_key;

static void contexts_free(void *self)
{
    struct contexts *c = self;
    ZSTD_freeCCtx(c->compressor);
    ZSTD_freeDCtx(c->decompressor);
    *c = (struct contexts){ NULL, NULL };
}

static void exit_key_create(void)
{
    has_exit_key = pthread_key_create(&exit_key, contexts_free) == 0;
}

static void contexts_free_at_exit(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    if (pthread_once(&once, exit_key_create) == 0 && has_exit_key)
        IGNORE(pthread_setspecific(exit_key, &contexts) != 0, "only this thread's contexts leak");
}

/* Spares encrypted and already compressed values the attempt. */
static bool looks_random(struct slice value)
{
    bool seen[UINT8_MAX + 1] = { false };
    size_t stride = value.size / SAMPLE_BYTES;
    unsigned distinct = 0;
    for (size_t i = 0; i < SAMPLE_BYTES; i++) {
        distinct += !seen[value.data[i * stride]];
        seen[value.data[i * stride]] = true;
    }
    return distinct >= DISTINCT_RANDOM_MIN;
}

uint8_t *compress_value(struct slice value, size_t *ret_bytes)
{
    if (value.size < COMPRESS_BYTES_MIN || looks_random(value))
        return NULL;
    if (contexts.compressor == NULL) {
        contexts.compressor = ZSTD_createCCtx();
        contexts_free_at_exit();
    }
    size_t capacity = value.size - value.size / 8;
    uint8_t *frame = contexts.compressor != NULL ? malloc(capacity) : NULL;
    if (frame == NULL)
        return NULL;
    *ret_bytes =
        ZSTD_compressCCtx(contexts.compressor, frame, capacity, value.data, value.size, LEVEL);
    if (!ZSTD_isError(*ret_bytes))
        return frame;
    free(frame);
    return NULL;
}

enum store_err compress_restore(struct slice frame, size_t value_bytes, struct arena *arena,
                                struct slice *ret_value)
{
    if (ZSTD_getFrameContentSize(frame.data, frame.size) != value_bytes)
        return STORE_E_CORRUPT;
    if (contexts.decompressor == NULL) {
        contexts.decompressor = ZSTD_createDCtx();
        contexts_free_at_exit();
    }
    uint8_t *value = contexts.decompressor != NULL ? arena_alloc(arena, value_bytes) : NULL;
    if (value == NULL)
        return STORE_E_NOMEM;
    *ret_value = slice_of(value, value_bytes);
    size_t size =
        ZSTD_decompressDCtx(contexts.decompressor, value, value_bytes, frame.data, frame.size);
    return size == value_bytes ? STORE_OK : STORE_E_CORRUPT;
}
