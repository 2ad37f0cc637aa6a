/* ban.h: the peer URLs of removed members, at which no node may add itself to the cluster again.
 *
 * A removed member's ID is never reused, but its machine could return with an empty disk and ask
 * for a new one. All that identifies it then is its flags, so a ban names its peer URL. This
 * prevents accidents, and is no access control.
 *
 * Owner:    a value, which is part of the membership.
 * Thread:   the owner's.
 * Bounds:   BANS_MAX URLs, after which the oldest is forgotten. */
#ifndef STATE_MEMBERS_BAN_H
#define STATE_MEMBERS_BAN_H

#include <stdbool.h>
#include <stdint.h>

struct membership_member;
struct membership_urls;

enum { BANS_MAX = 128 };

struct ban {
    uint64_t url_hash;
    uint64_t name_hash;
    uint64_t since_ms; /* Unix time, by the leader's clock */
    bool allows_spare; /* a spare has replaced the member, which may become a spare in turn */
};

struct bans {
    uint32_t count;
    struct ban list[BANS_MAX]; /* oldest first */
};

/* A node that asks to be added. */
struct applicant {
    const struct membership_urls *peer;
    const char *replaces; /* the name of the current member whose place it takes; NULL: none */
    uint64_t added_ms;    /* its --added-at; 0: none */
    bool is_spare;
};

void bans_add(struct bans *bans, const struct membership_member *removed, uint64_t now_ms,
              bool allows_spare);
void bans_lift(struct bans *bans, const struct membership_urls *peer);
bool bans_exclude(const struct bans *bans, struct applicant applicant);

#endif
