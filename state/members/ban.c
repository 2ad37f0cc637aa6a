#include "state/members/ban.h"

#include <string.h>

#include "base/checksum.h"
#include "state/members/membership.h"

static uint64_t hash_of(const char *text)
{
    return checksum(slice_of_text(text), 0);
}

static bool has_url(const struct ban *ban, const struct membership_urls *peer)
{
    for (uint32_t i = 0; i < peer->count; i++)
        if (hash_of(peer->urls[i]) == ban->url_hash)
            return true;
    return false;
}

static void forget(struct bans *bans, uint32_t i)
{
    bans->count--;
    memmove(&bans->list[i], &bans->list[i + 1], (bans->count - i) * sizeof bans->list[0]);
}

void bans_lift(struct bans *bans, const struct membership_urls *peer)
{
    for (uint32_t i = bans->count; i-- > 0;)
        if (has_url(&bans->list[i], peer))
            forget(bans, i);
}

void bans_add(struct bans *bans, const struct membership_member *removed, uint64_t now_ms,
              bool allows_spare)
{
    for (uint32_t i = 0; i < removed->peer.count; i++) {
        if (bans->count == BANS_MAX)
            forget(bans, 0);
        bans->list[bans->count++] = (struct ban){ .url_hash = hash_of(removed->peer.urls[i]),
                                                  .name_hash = hash_of(removed->name),
                                                  .since_ms = now_ms,
                                                  .allows_spare = allows_spare };
    }
}

/* Addresses get reused, so a member that has lost its disk may return at that of a removed one. */
static bool is_other_member(const struct ban *ban, struct applicant applicant)
{
    return applicant.replaces && hash_of(applicant.replaces) != ban->name_hash;
}

bool bans_exclude(const struct bans *bans, struct applicant applicant)
{
    for (const struct ban *ban = bans->list; ban < bans->list + bans->count; ban++)
        if (has_url(ban, applicant.peer) && applicant.added_ms <= ban->since_ms &&
            !(applicant.is_spare && ban->allows_spare) && !is_other_member(ban, applicant))
            return true;
    return false;
}
