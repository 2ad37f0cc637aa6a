/* States that a real etcd leaves too rarely for tests/e2e/test_swap.py. */
#include "backup/restore/convert.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/bytes.h"
#include "rpc/loop/loop.h"
#include "state/lifecycle/record.h"
#include "storage/journal/journal.h"
#include "storage/snapshot/bolt_write.h"
#include "tests/support/wal_maker.h"

#define ADD_MEMBER_3    "\x18\x03"
#define REMOVE_MEMBER_3 "\x10\x01\x18\x03"
#define PUT             "\x22\x03\x0a\x01k"
#define MEMBER(id, name) \
    "{\"id\":" #id ",\"name\":\"" name "\",\"peerURLs\":[\"http://a:" #id "\"]}"

static char dir[] = "/tmp/holdfast-convert-XXXXXX";
static struct convert_options options = { .directory.member_dir = "converted",
                                          .etcd_member_dir = ".",
                                          .wal_dir = "" };
static struct wal_maker wal;
static struct error error;
static struct raft_pos applied;
static struct raft_config config;
static const char *rows[3] = { MEMBER(1, "a"), MEMBER(3, "b") };
static struct journal_recovery journal;

static void rows_write(struct bolt_writer *w, uint64_t term, uint64_t index)
{
    uint8_t numbers[16];
    put_be64(numbers, index);
    put_be64(numbers + 8, term);
    cr_assert(bolt_writer_bucket(w, "key") && bolt_writer_bucket(w, "members"));
    for (size_t i = 0; i < 3 && rows[i]; i++)
        cr_assert(bolt_writer_put(w, slice_of(&"134"[i], 1), slice_of_text(rows[i])));
    cr_assert(bolt_writer_bucket(w, "meta") &&
              bolt_writer_put(w, slice_of_text("consistent_index"), slice_of(numbers, 8)) &&
              bolt_writer_put(w, slice_of_text("term"), slice_of(numbers + 8, 8)) &&
              bolt_writer_end(w));
}

static void database_write(uint64_t term, uint64_t index)
{
    struct bolt_writer *measuring = bolt_writer_new(0);
    rows_write(measuring, term, index);
    struct bolt_writer *w = bolt_writer_new(bolt_writer_page_count(measuring));
    rows_write(w, term, index);
    struct slice bytes = bolt_writer_output(w);
    FILE *out = fopen("snap/db", "w");
    cr_assert(out && fwrite(bytes.data, bytes.size, 1, out) == 1 && fclose(out) == 0);
    bolt_writer_free(w);
    bolt_writer_free(measuring);
}

static void entry_add(uint64_t term, uint64_t index, enum etcd_entry_type type, const char *data)
{
    wal_maker_entry(&wal, (struct etcd_entry){ .pos = { .term = term, .index = index },
                                               .type = type,
                                               .data = slice_of_text(data) });
}

static void journal_load(void)
{
    static struct node_record identity;
    struct io *io = loop_io(options.directory.loop);
    int fd = open("converted", O_RDONLY | O_DIRECTORY);
    cr_assert_eq(record_load(io, fd, &identity), 0);
    cr_assert(identity.origin == ORIGIN_ETCD && identity.state == STATE_MEMBER &&
              identity.member_id == 1);
    const struct journal_options peek = {
        .io = io,
        .dir_fd = fd,
        .segment_bytes = 1 << 20,
        .segment_count_max = 4,
        .cluster_id = 2,
        .incarnation = slice_of(identity.incarnation, INCARNATION_BYTES),
    };
    cr_assert_eq(journal_peek(&peek, applied, &journal), JOURNAL_OK);
    close(fd);
}

static bool converts(void)
{
    struct convert *c;
    wal_maker_save(&wal, "wal");
    bool ok = convert_open(&c, &options, &error) == EXIT_CODE_OK;
    if (ok) {
        cr_assert_eq(convert_write(c), EXIT_CODE_OK, "%s", error.message);
        applied = convert_source(c).applied;
        config = membership_to_raft_config(convert_source(c).members);
        journal_load();
    }
    convert_close(c);
    return ok;
}

static void expect_refusal(const char *reason)
{
    cr_assert_not(converts());
    cr_assert_not_null(strstr(error.message, reason), "%s", error.message);
}

/* Members 1 and 3, with the database at entry 1 of term 2. */
static void setup(void)
{
    const struct loop_options loop_options = loop_options_offline(1);
    cr_assert(mkdtemp(dir) && chdir(dir) == 0 && mkdir("snap", 0700) == 0 &&
              mkdir("wal", 0700) == 0);
    cr_assert_eq(loop_open(&options.directory.loop, &loop_options, &error), LOOP_OK);
    database_write(2, 1);
    wal_maker_begin(&wal);
    entry_add(2, 1, ETCD_ENTRY_REQUEST, "");
    wal_maker_hard(&wal, 2, 1, 0);
}

static void done(void)
{
    journal_recovery_done(&journal);
    loop_close(options.directory.loop);
    directory_remove(dir);
}

TestSuite(convert, .init = setup, .fini = done);

Test(convert, keeps_the_term_the_vote_and_uncommitted_entries)
{
    entry_add(3, 2, ETCD_ENTRY_REQUEST, PUT);
    wal_maker_hard(&wal, 5, 3, 0);
    cr_assert(converts(), "%s", error.message);
    cr_assert(applied.term == 2 && applied.index == 1);
    cr_assert(journal.hard.term == 5 && journal.hard.vote == 3 && journal.hard.commit == 1);
    cr_assert(journal.entry_count == 1 && journal.entries[0].pos.term == 3);
}

Test(convert, takes_the_term_of_an_entry_whose_hard_state_was_not_written)
{
    entry_add(3, 2, ETCD_ENTRY_REQUEST, PUT);
    cr_assert(converts(), "%s", error.message);
    cr_assert(journal.hard.term == 3 && journal.hard.vote == 0);
}

Test(convert, the_store_starts_after_a_committed_change_that_it_reflects)
{
    entry_add(2, 2, ETCD_ENTRY_CONF_CHANGE, ADD_MEMBER_3);
    expect_refusal("changes the membership");
    wal_maker_hard(&wal, 2, 1, 2);
    cr_assert(converts(), "%s", error.message);
    cr_assert(applied.index == 2 && journal.entry_count == 0);
}

Test(convert, refuses_other_membership_changes)
{
    entry_add(2, 2, ETCD_ENTRY_CONF_CHANGE, REMOVE_MEMBER_3);
    wal_maker_hard(&wal, 2, 1, 2);
    expect_refusal("changes the membership");
    entry_add(2, 2, ETCD_ENTRY_REQUEST, PUT);
    entry_add(2, 3, ETCD_ENTRY_CONF_CHANGE, ADD_MEMBER_3);
    wal_maker_hard(&wal, 2, 1, 3);
    expect_refusal("changes the membership");
}

Test(convert, refuses_a_database_that_does_not_match_the_log)
{
    database_write(2, 2);
    expect_refusal("does not match");
    database_write(3, 1);
    expect_refusal("does not match");
    database_write(2, 1);
    wal_maker_hard(&wal, 2, 1, 2);
    expect_refusal("lacks committed entries");
    entry_add(2, 2, ETCD_ENTRY_REQUEST, "");
    wal_maker_snapshot(&wal, 2, 1, 1);
    expect_refusal("different members");
}

static uint32_t voters_of(const char *own, const char *second, const char *third)
{
    uint32_t count = 0;
    rows[0] = own;
    rows[1] = second;
    rows[2] = third;
    database_write(2, 1);
    journal_recovery_done(&journal);
    directory_remove("converted");
    cr_assert(converts(), "%s", error.message);
    for (uint32_t i = 0; i < config.member_count; i++)
        count += config.members[i].roles == RAFT_VOTER;
    return count;
}

Test(convert, slow_only_the_second_of_two_voters_is_deferred_until_it_starts)
{
    cr_assert_eq(voters_of(MEMBER(1, "a"), MEMBER(3, ""), NULL), 1);
    cr_assert_eq(voters_of(MEMBER(1, "a"), MEMBER(3, "b"), NULL), 2);
    cr_assert_eq(voters_of(MEMBER(1, ""), MEMBER(3, "b"), NULL), 2);
    cr_assert_eq(voters_of(MEMBER(1, ""), MEMBER(3, ""), NULL), 2);
    cr_assert_eq(voters_of(MEMBER(1, "a"), MEMBER(3, "b"), MEMBER(4, "")), 3);
}
