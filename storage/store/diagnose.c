#include "storage/store/diagnose.h"

#include "storage/store/scrub.h"

enum { STEP_BYTES = 1 << 20 };

enum store_err store_diagnose(struct store *s)
{
    struct store_scrub scrub = {};
    enum store_err err = STORE_OK;
    while (err == STORE_OK && scrub.phase != STORE_SCRUB_COMPLETE)
        err = store_scrub_step(s, &scrub, STEP_BYTES);
    store_scrub_done(&scrub);
    return err == STORE_E_CORRUPT ? err : STORE_E_INTERNAL;
}
