#include "server/api/job_memory.h"

#include <criterion/criterion.h>

Test(job_memory, one_job_at_a_time_exceeds_its_allowance)
{
    atomic_bool is_taken = false;
    const struct job_memory fresh = { .permit_is_taken = &is_taken, .allowance_bytes = 100 };
    struct job_memory first = fresh;
    struct job_memory second = fresh;
    cr_assert(job_memory_admits(&first, 101));
    cr_assert(job_memory_admits(&second, 100));
    cr_assert_not(second.was_denied);
    cr_assert_not(job_memory_admits(&second, 101));
    cr_assert(second.was_denied);
    job_memory_done(&second);
    cr_assert(is_taken);
    cr_assert(job_memory_admits(&first, 1000));
    job_memory_done(&first);
    second = fresh;
    cr_assert(job_memory_admits(&second, 101));
}
