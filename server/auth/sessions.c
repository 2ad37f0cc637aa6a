#include "server/auth/sessions.h"

#include <stdlib.h>

#include "base/number.h"

/* The sessions of one user. Freed with the last of them. */
struct session_owner {
    uint64_t key;
    uint32_t count;
    struct list used; /* least recently used first */
    struct list link; /* in owners_by_size */
};

_Static_assert(SESSIONS_MAX + 1 < 1 << (SESSIONS_SIZE_CLASSES - 1), "every count has a class");

void sessions_init(struct sessions *s, struct io *io, const struct jwt *jwt, uint64_t ttl_ms)
{
    *s = (struct sessions){ .io = io, .jwt = jwt, .ttl_ms = ttl_ms };
    map_init(&s->by_token, hash_seed_random(io), SIZE_MAX);
    map_init(&s->owners, s->by_token.seed, SIZE_MAX);
    list_init(&s->used);
    for (size_t i = 0; i < SESSIONS_SIZE_CLASSES; i++)
        list_init(&s->owners_by_size[i]);
}

static size_t size_class_of(uint32_t count)
{
    return count == 0 ? 0 : 32 - (size_t)__builtin_clz(count);
}

/* Frees the owner when the count reaches 0. */
static void owner_set_count(struct sessions *s, struct session_owner *owner, uint32_t count)
{
    owner->count = count;
    list_remove(&owner->link);
    if (count > 0) {
        list_push_back(&s->owners_by_size[size_class_of(count)], &owner->link);
        return;
    }
    map_remove(&s->owners, owner->key);
    free(owner);
}

/* Names whose hashes collide by chance share an owner. Returns false if out of memory. */
static bool owner_join(struct sessions *s, struct session *session)
{
    uint64_t key = map_key_of(&s->owners, session->user);
    struct session_owner *owner = map_get(&s->owners, key);
    if (!owner) {
        owner = calloc(1, sizeof *owner);
        if (!owner || !map_put(&s->owners, key, owner)) {
            free(owner);
            return false;
        }
        owner->key = key;
        list_init(&owner->used);
        list_init(&owner->link);
    }
    session->owner = owner;
    list_push_back(&owner->used, &session->owner_link);
    owner_set_count(s, owner, owner->count + 1);
    return true;
}

static void session_forget(struct sessions *s, struct session *session)
{
    map_remove(&s->by_token, map_key_of(&s->by_token, session->token));
    list_remove(&session->link);
    list_remove(&session->owner_link);
    owner_set_count(s, session->owner, session->owner->count - 1);
    free(session);
}

void sessions_done(struct sessions *s)
{
    while (s->io && !list_is_empty(&s->used))
        session_forget(s, LIST_ENTRY(s->used.next, struct session, link));
    cluster_clock_done(&s->clock);
    map_done(&s->by_token);
    map_done(&s->owners);
}

/* ---- key age ---- */

/* A key may arrive long after its creation, on a standby or after a partition. Only wall clocks
 * reveal this, and they may be skewed, so a small delay is ignored. At startup the whole delay
 * counts, or a restart would revive expired tokens. */
static uint64_t late_after_ms(const struct sessions *s, const struct auth_token_key *key)
{
    return key->created_ms + (s->has_seen_keys ? min_u64(s->ttl_ms / 2, SESSIONS_SKEW_MS_MAX) : 0);
}

static uint64_t arrival_age_ms(const struct sessions *s, size_t i, uint64_t wall_ms)
{
    uint64_t late_ms = s->keys[i].late_after_ms + (io_now_ms(s->io) - s->keys[i].seen_ms);
    return wall_ms > late_ms ? wall_ms - late_ms : 0;
}

void sessions_track_keys(struct sessions *s, const struct auth_status *auth)
{
    if (s->has_seen_keys && auth->token_keys[0].id == s->keys[0].id)
        return;
    for (size_t i = AUTH_TOKEN_KEYS; i-- > 0;) {
        const struct auth_token_key *key = &auth->token_keys[i];
        if (key->id <= s->keys[0].id)
            continue;
        s->keys[1] = s->keys[0];
        s->keys[0].id = key->id;
        s->keys[0].seen_ms = io_now_ms(s->io);
        s->keys[0].late_after_ms = late_after_ms(s, key);
        s->keys[0].arrival_age_ms = arrival_age_ms(s, 0, cluster_clock_ms(&s->clock, s->io));
    }
    s->has_seen_keys = true;
}

/* Returns UINT64_MAX if there is no such key. */
static uint64_t key_age_ms(struct sessions *s, const struct auth_status *auth, uint64_t id)
{
    sessions_track_keys(s, auth); /* the key may have been applied in this turn */
    for (size_t i = 0; i < AUTH_TOKEN_KEYS; i++) {
        if (id == 0 || s->keys[i].id != id)
            continue;
        /* At startup, keys are seen before the others can tell us that our clock is ahead. */
        uint64_t wall_ms = cluster_clock_ms(&s->clock, s->io);
        if (wall_ms + CLUSTER_CLOCK_TOLERANCE_MS < s->io->ops->wall_ms(s->io))
            s->keys[i].arrival_age_ms =
                min_u64(s->keys[i].arrival_age_ms, arrival_age_ms(s, i, wall_ms));
        return io_now_ms(s->io) - s->keys[i].seen_ms + s->keys[i].arrival_age_ms;
    }
    return UINT64_MAX;
}

/* A lagging member saw the key late, so its tokens would look old to the others. Use the wall clock
 * if it gives a greater age. */
uint32_t sessions_key_age_s(struct sessions *s, const struct auth_status *auth)
{
    const struct auth_token_key *key = &auth->token_keys[0];
    uint64_t wall_ms = cluster_clock_ms(&s->clock, s->io);
    uint64_t age_ms = key_age_ms(s, auth, key->id);
    if (wall_ms > key->created_ms && wall_ms - key->created_ms > age_ms)
        age_ms = wall_ms - key->created_ms;
    uint64_t age_s = age_ms / 1000 + (age_ms % 1000 != 0);
    return age_s < UINT32_MAX ? (uint32_t)age_s : UINT32_MAX;
}

bool sessions_need_key(struct sessions *s, const struct auth_status *auth)
{
    return !s->jwt && key_age_ms(s, auth, auth->token_keys[0].id) >= s->ttl_ms;
}

static bool token_is_fresh(struct sessions *s, const struct auth_status *auth,
                           const struct token *token)
{
    uint64_t age_ms = key_age_ms(s, auth, token->key_id);
    return age_ms < 2 * s->ttl_ms && age_ms < (uint64_t)token->key_age_s * 1000 + s->ttl_ms;
}

/* ---- tokens ---- */

static struct session *session_new(struct slice token, struct slice user)
{
    struct session *session = calloc(1, sizeof *session + token.size + user.size);
    if (!session)
        return NULL;
    uint8_t *bytes = (uint8_t *)(session + 1);
    memcpy(bytes, token.data, token.size);
    memcpy(bytes + token.size, user.data, user.size);
    session->token = slice_of(bytes, token.size);
    session->user = slice_of(bytes + token.size, user.size);
    session->expires_s = UINT64_MAX;
    list_init(&session->link);
    list_init(&session->owner_link);
    return session;
}

static struct session *verify_jwt(struct sessions *s, struct slice text)
{
    uint64_t wall_ms = s->io->ops->wall_ms(s->io);
    uint64_t key = map_key_of(&s->by_token, text);
    struct rejected_token *rejected = &s->rejected[key % SESSIONS_REJECTED_MAX];
    if (rejected->key == key && wall_ms / 1000 < rejected->until_s)
        return NULL;
    struct jwt_claims claims;
    s->jwt_verifications++;
    if (!jwt_verify(s->jwt, text, wall_ms, &claims)) {
        *rejected = (struct rejected_token){ .key = key, .until_s = claims.valid_from_s };
        return NULL;
    }
    struct session *session = session_new(text, slice_of_text(claims.user));
    if (session) {
        session->password_revision = claims.auth_revision;
        session->auth_revision = claims.auth_revision;
        session->expires_s = claims.expires_s;
    }
    return session;
}

static struct session *verify_simple(struct sessions *s, const struct auth_status *auth,
                                     struct slice text)
{
    uint8_t bytes[TOKEN_BYTES_MAX];
    struct token token;
    if (!token_verify(text, auth->token_keys, AUTH_TOKEN_KEYS, bytes, &token) ||
        !token_is_fresh(s, auth, &token))
        return NULL;
    struct session *session = session_new(text, token.user);
    if (session) {
        session->password_revision = token.password_revision;
        session->auth_revision = UINT64_MAX;
    }
    return session;
}

/* Frees idle sessions. An expired one is kept until its key has expired too, so that its token
 * cannot be verified again. */
static void expired_forget(struct sessions *s)
{
    while (!list_is_empty(&s->used)) {
        struct session *oldest = LIST_ENTRY(s->used.next, struct session, link);
        if (io_now_ms(s->io) - oldest->used_ms < 3 * s->ttl_ms)
            return;
        session_forget(s, oldest);
    }
}

/* Evicts from the largest size class, and from the new session's user if that user is in it. */
static void evict_for(struct sessions *s, const struct session *added)
{
    size_t largest = SESSIONS_SIZE_CLASSES - 1;
    while (list_is_empty(&s->owners_by_size[largest]))
        largest--;
    struct session_owner *owner = added->owner;
    if (owner->count == 1 || size_class_of(owner->count) < largest)
        owner = LIST_ENTRY(s->owners_by_size[largest].next, struct session_owner, link);
    session_forget(s, LIST_ENTRY(owner->used.next, struct session, owner_link));
}

static struct session *verify(struct sessions *s, const struct auth_status *auth, struct slice text)
{
    expired_forget(s);
    struct session *session = s->jwt ? verify_jwt(s, text) : verify_simple(s, auth, text);
    if (!session || !owner_join(s, session)) {
        free(session);
        return NULL;
    }
    if (s->by_token.count >= SESSIONS_MAX)
        evict_for(s, session);
    if (map_put(&s->by_token, map_key_of(&s->by_token, text), session))
        return session;
    session_forget(s, session);
    return NULL;
}

const struct session *sessions_find(struct sessions *s, const struct auth_status *auth,
                                    struct slice token)
{
    uint64_t now_ms = io_now_ms(s->io);
    struct session *session = map_get(&s->by_token, map_key_of(&s->by_token, token));
    if (session && !slice_equal(session->token, token)) {
        session_forget(s, session); /* hash collision */
        session = NULL;
    }
    if (!session) {
        session = verify(s, auth, token);
        if (!session)
            return NULL;
    } else if (s->jwt ? s->io->ops->wall_ms(s->io) / 1000 >= session->expires_s
                      : now_ms - session->used_ms >= s->ttl_ms) {
        return NULL;
    }
    session->used_ms = now_ms;
    list_move_back(&s->used, &session->link);
    list_move_back(&session->owner->used, &session->owner_link);
    return session;
}

bool sessions_is_permanently_invalid(struct sessions *s, struct slice token)
{
    if (!s->jwt || sessions_find(s, NULL, token))
        return false;
    uint64_t key = map_key_of(&s->by_token, token);
    const struct rejected_token *rejected = &s->rejected[key % SESSIONS_REJECTED_MAX];
    return rejected->key == key && rejected->until_s == UINT64_MAX;
}
