#include "server/auth/sessions.h"

#include <criterion/criterion.h>

#include "tests/support/fake_io.h"

enum { TTL_MS = 10000 };

static struct fake_io *io;
static struct sessions sessions;
static struct auth_status auth;

static void setup(void)
{
    io = fake_io_new(1);
    sessions_init(&sessions, fake_io_io(io), NULL, TTL_MS);
    auth = (struct auth_status){ .is_enabled = true, .revision = 1 };
}

static void done(void)
{
    sessions_done(&sessions);
    fake_io_free(io);
}

TestSuite(sessions, .init = setup, .fini = done);

static uint64_t wall_ms(void)
{
    return fake_io_io(io)->ops->wall_ms(fake_io_io(io));
}

/* Simulates a member creating a token key that every member then applies. */
static void key_create(uint64_t id)
{
    auth.token_keys[1] = auth.token_keys[0];
    auth.token_keys[0] =
        (struct auth_token_key){ .id = id,
                                 .created_ms = fake_io_io(io)->ops->wall_ms(fake_io_io(io)),
                                 .secret = { (uint8_t)id } };
    sessions_track_keys(&sessions, &auth);
}

static struct slice login(const char *user, char text[TOKEN_TEXT_BYTES_MAX])
{
    const struct token token = { .key_id = auth.token_keys[0].id,
                                 .password_revision = 3,
                                 .key_age_s = sessions_key_age_s(&sessions, &auth),
                                 .user = slice_of_text(user) };
    return slice_of(text, token_sign(&token, &auth.token_keys[0], text));
}

static bool is_valid(struct slice token)
{
    const struct session *session = sessions_find(&sessions, &auth, token);
    return session && slice_equal(session->user, slice_of_text("ann")) &&
           session->password_revision == 3;
}

Test(sessions, a_token_stays_valid_while_it_is_used)
{
    char text[TOKEN_TEXT_BYTES_MAX];
    sessions_track_keys(&sessions, &auth);
    cr_assert(sessions_need_key(&sessions, &auth));
    key_create(1);
    cr_assert_not(sessions_need_key(&sessions, &auth));
    struct slice token = login("ann", text);
    for (int i = 0; i < 10; i++) {
        cr_assert(is_valid(token));
        fake_io_advance(io, TTL_MS - 1);
    }
    cr_assert(is_valid(token));
    fake_io_advance(io, TTL_MS);
    cr_assert_not(is_valid(token));
}

Test(sessions, an_unused_token_expires_one_ttl_after_login)
{
    char texts[4][TOKEN_TEXT_BYTES_MAX];
    sessions_track_keys(&sessions, &auth);
    key_create(1);
    struct slice early[] = { login("ann", texts[0]), login("bob", texts[1]) };
    fake_io_advance(io, TTL_MS - 1);
    struct slice late[] = { login("ann", texts[2]), login("bob", texts[3]) };
    cr_assert(is_valid(early[0]));
    fake_io_advance(io, 1);
    cr_assert_not(sessions_find(&sessions, &auth, early[1]));
    fake_io_advance(io, TTL_MS - 1);
    cr_assert(sessions_need_key(&sessions, &auth));
    cr_assert(is_valid(late[0]));
    fake_io_advance(io, 1);
    cr_assert_not(sessions_find(&sessions, &auth, late[1]));
}

Test(sessions, a_member_that_saw_the_key_late_signs_with_its_true_age)
{
    sessions_track_keys(&sessions, &auth);
    key_create(1);
    auth.token_keys[0].created_ms -= 7000;
    cr_assert_eq(sessions_key_age_s(&sessions, &auth), 7);
}

Test(sessions, a_key_is_accepted_as_soon_as_it_is_applied)
{
    char text[TOKEN_TEXT_BYTES_MAX];
    sessions_track_keys(&sessions, &auth);
    auth.token_keys[0] = (struct auth_token_key){ .id = 1, .created_ms = wall_ms() };
    cr_assert(is_valid(login("ann", text)));
}

/* Otherwise concurrent logins would each create a key, and evict the key of the first one's token.
 */
Test(sessions, a_key_that_was_just_applied_is_not_replaced)
{
    sessions_track_keys(&sessions, &auth);
    auth.token_keys[0] = (struct auth_token_key){ .id = 1, .created_ms = wall_ms() };
    cr_assert_not(sessions_need_key(&sessions, &auth));
}

/* Returns whether a token issued at its key's creation is accepted if the key arrives `delay_ms`
 * later. */
static bool is_valid_after(uint64_t delay_ms)
{
    char text[TOKEN_TEXT_BYTES_MAX];
    const struct token token = { .key_id = auth.token_keys[0].id + 1,
                                 .password_revision = 3,
                                 .user = slice_of_text("ann") };
    auth.token_keys[0] =
        (struct auth_token_key){ .id = token.key_id, .created_ms = wall_ms() - delay_ms };
    return is_valid(slice_of(text, token_sign(&token, &auth.token_keys[0], text)));
}

Test(sessions, a_delayed_key_does_not_revive_its_tokens)
{
    fake_io_advance(io, 4 * TTL_MS);
    sessions_track_keys(&sessions, &auth);
    cr_assert_not(is_valid_after(4 * TTL_MS));
    cr_assert(sessions_need_key(&sessions, &auth));
    cr_assert_not(is_valid_after(TTL_MS + TTL_MS / 2));
}

Test(sessions, skewed_clocks_do_not_reject_a_new_token)
{
    sessions_track_keys(&sessions, &auth);
    cr_assert(is_valid_after(TTL_MS + TTL_MS / 2 - 1));
    cr_assert(is_valid_after((uint64_t)-100 * TTL_MS)); /* the creator's clock is ahead */
}

/* Records that another member's clock differs from ours by this much. */
static void peer_clock_set(size_t i, int64_t offset_ms)
{
    sessions.clock.peers[i] = (struct cluster_clock_peer){
        .member = i + 1,
        .last = { io_now_ms(fake_io_io(io)), wall_ms(), wall_ms() + (uint64_t)offset_ms },
    };
}

Test(sessions, a_majority_overrules_a_clock_that_is_ahead)
{
    enum { AHEAD_MS = 42 * TTL_MS };
    cr_assert_not(is_valid_after(AHEAD_MS)); /* at startup, before any reading */
    peer_clock_set(0, -AHEAD_MS);
    sessions.clock.peers[1].member = 2;
    cr_assert(sessions_need_key(&sessions, &auth), "one of three is no majority");
    peer_clock_set(1, -AHEAD_MS);
    cr_assert_not(sessions_need_key(&sessions, &auth));
    cr_assert_eq(sessions_key_age_s(&sessions, &auth), 0);
    cr_assert(is_valid_after(AHEAD_MS));
    cr_assert_not(is_valid_after(AHEAD_MS + TTL_MS + TTL_MS / 2), "a late key is still old");
}

Test(sessions, only_a_majority_changes_the_time)
{
    static const int64_t rows[][3] = {
        /* two peers, and the result */
        { -60000, 0, 0 },           { 60000, 0, 0 },         { -60000, 60000, 0 },
        { -60000, -90000, -60000 }, { 90000, 60000, 60000 }, { 4000, 4000, 0 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        peer_clock_set(0, rows[i][0]);
        peer_clock_set(1, rows[i][1]);
        fake_io_advance(io, TTL_MS);
        cr_assert_eq(cluster_clock_ms(&sessions.clock, fake_io_io(io)),
                     wall_ms() + (uint64_t)rows[i][2], "row %zu", i);
    }
}

/* The monotonic clock starts at boot. */
Test(sessions, a_key_may_be_older_than_the_uptime)
{
    sessions_done(&sessions);
    sessions_init(&sessions, fake_io_io(io), NULL, io_now_ms(fake_io_io(io)) + TTL_MS);
    cr_assert_not(is_valid_after(2 * sessions.ttl_ms));
}

/* Otherwise a restart would revive expired tokens. */
Test(sessions, a_key_keeps_its_age_across_a_restart)
{
    char text[TOKEN_TEXT_BYTES_MAX];
    auth.token_keys[0] = (struct auth_token_key){ .id = 1 };
    fake_io_advance(io, 2 * TTL_MS);
    auth.token_keys[0].created_ms = fake_io_io(io)->ops->wall_ms(fake_io_io(io)) - 2 * TTL_MS;
    sessions_track_keys(&sessions, &auth);
    cr_assert_not(is_valid(login("ann", text)));
    cr_assert(sessions_need_key(&sessions, &auth));
}

Test(sessions, only_the_two_newest_keys_are_valid)
{
    char text[TOKEN_TEXT_BYTES_MAX];
    sessions_track_keys(&sessions, &auth);
    key_create(1);
    struct slice token = login("ann", text);
    key_create(2);
    cr_assert(is_valid(token));
    struct slice unseen = login("ann", (char[TOKEN_TEXT_BYTES_MAX]){ 0 });
    key_create(3);
    key_create(4);
    cr_assert_not(is_valid(unseen));
}

Test(sessions, a_jwt_is_verified_once_whether_it_is_valid_or_forged)
{
    struct error error;
    char text[JWT_BYTES_MAX];
    struct jwt *jwt;
    const struct jwt_options options = { .sign_method = "ES512",
                                         .public_key_file = "",
                                         .private_key_file = "tests/fixtures/jwt/P-521.pem",
                                         .ttl_ms = TTL_MS };
    cr_assert(jwt_open(&jwt, &options, &error), "%s", error.message);
    sessions.jwt = jwt;
    uint64_t wall_ms = fake_io_io(io)->ops->wall_ms(fake_io_io(io));
    struct slice token = slice_of(text, jwt_sign(jwt, "ann", 3, wall_ms, text));
    cr_assert_not(sessions_is_permanently_invalid(&sessions, token));
    cr_assert(is_valid(token));
    cr_assert_eq(sessions.jwt_verifications, 1);
    text[0]++;
    for (int i = 0; i < 10; i++)
        cr_assert_not(sessions_find(&sessions, &auth, token));
    cr_assert(sessions_is_permanently_invalid(&sessions, token));
    cr_assert_eq(sessions.jwt_verifications, 2);
    jwt_close(jwt);
}

Test(sessions, slow_a_flood_of_logins_evicts_only_that_users_tokens)
{
    char text[TOKEN_TEXT_BYTES_MAX];
    char flood[TOKEN_TEXT_BYTES_MAX];
    key_create(1);
    struct slice old = login("ann", text);
    cr_assert(is_valid(old));
    fake_io_advance(io, TTL_MS - 1);
    cr_assert(is_valid(old));
    fake_io_advance(io, 2); /* too old to pass verification if evicted */
    key_create(2);
    struct token token = { .key_id = 2, .user = slice_of_text("eve") };
    bool all_valid = true;
    for (; token.random <= SESSIONS_MAX; token.random++) {
        size_t size = token_sign(&token, &auth.token_keys[0], flood);
        all_valid &= sessions_find(&sessions, &auth, slice_of(flood, size)) != NULL;
    }
    cr_assert(all_valid);
    cr_assert(is_valid(login("ann", flood)));
    cr_assert(is_valid(old));
    cr_assert_eq(sessions.by_token.count, SESSIONS_MAX);
}
