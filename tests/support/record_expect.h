/* record_expect.h: compares the fields of records other than key and value. For unit tests. */
#ifndef TESTS_SUPPORT_RECORD_EXPECT_H
#define TESTS_SUPPORT_RECORD_EXPECT_H

#include "storage/memory/record.h"

/* Asserts that these fields are equal in both records. */
void record_expect_metadata(const struct kv_record *got, const struct kv_record *want);

#endif
