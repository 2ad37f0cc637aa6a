/* Each row of the table is a cluster, and the plan that it must get.
 *
 * A machine is its name, followed by what distinguishes it from a listed, healthy node whose files
 * are up to date. Names in n are members, in s standbys and in p spares. The digit is its host, and
 * the zone is that modulo 3. */
#include "tools/ctl/setup/plan.h"

#include <criterion/criterion.h>

static const struct row {
    const char *machines; /* and the words outage, witness, fenced, [voting-]stranger and rejoin */
    const char *steps;
    const char *obstacle; /* part of it; NULL: none */
} rows[] = {
    { "n1 n2 n3 s4 p5", "", NULL },

    /* A bootstrap needs every machine, and no sign of an earlier cluster. */
    { "outage n1:new n2:new s3:new", "bootstrap n1 n2; start s3", NULL },
    { "outage n1:new n2:new,starting n3:new", "bootstrap n1 n2 n3", NULL },
    { "outage n1:new n2:new s3:new,dead", "refused", "does not reach s3" },
    { "outage n1:new,data n2:new n3:new", "copy n2 n3; wake n1", "no leader" },
    { "outage n1:stopped,empty n2:stopped,empty", "", "restore it" },
    { "outage n1:unlisted n4:new", "copy n4", "restore it" },

    /* Without a leader, nothing that serves is restarted, and no CA is withdrawn. */
    { "outage n1:cert n2:cert,starting n3:dead", "certify n1 n2", "no leader" },
    { "outage n1:new-ca,cert,crl,old-ca,settings", "trust n1; certify n1; revoke n1", "no leader" },
    { "outage n1:stopped n2:starting,settings n3:starting", "wake n1 n2", "no leader" },
    { "outage n1:settings,trial n2:settings n3:trial", "wake n1", "no leader" },
    { "outage n1:dead n2:dead", "refused", "none of the machines" },

    /* Membership. */
    { "n1:peers n2:peers n3:peers n4:new", "add n4; copy n1 n2 n3", NULL },
    { "n1 n2 n3 n4:unlisted", "remove n4; retire n4; revoke n1 n2 n3", NULL },
    { "n1 n2 n3:unlisted,dead n4:new", "replace n3 n4; retire n3; revoke n1 n2 n4", NULL },
    { "n1:unlisted n2:unlisted n3 n5:new n7:new",
      "replace n2 n5; retire n2; replace n1 n7; retire n1; revoke n3 n5 n7", NULL },
    { "n1:unlisted n2:unlisted,dead n3 n4:new",
      "replace n2 n4; retire n2; remove n1; retire n1; revoke n3 n4", NULL },
    { "n1 n2:dead n3:unlisted", "", "removing n3 would lose the quorum" },
    { "witness n1 n2:dead n3:unlisted", "remove n3; retire n3; revoke n1", "does not reach n2" },
    { "n1 n2 n3:unlisted n4:new,dead", "refused", "does not reach n4" },
    { "n1 n2 n3:no-ssh n4:new", "refused", "does not reach n3" },
    { "n1 n2 n3:unlisted m3:new", "refused", "cannot be renamed" },
    { "n1:settings n2:settings n3:settings,trial", "restart n3; restart n1; restart n2", NULL },
    { "n1 n2 n3:stopped,maintenance", "", NULL },
    { "n1 n2 n3:stopped,empty", "start n3", NULL },

    /* What an interruption leaves. */
    { "n1 n2 n3:unlisted n4:new,joining,replaces", "start n4; retire n3; revoke n1 n2 n4", NULL },
    { "n1 n2 n3 n4:unlisted,joining,dead", "remove n4; retire n4; revoke n1 n2 n3", NULL },
    { "n1 n2 n3:unlisted,outside n4", "retire n3; revoke n1 n2 n4", NULL },

    /* A change behind the file is not undone, but does not hold up a revocation. */
    { "n1:crl n2:crl,settings n3:outside,dead", "revoke n1 n2", "n3 is no longer a member" },
    { "n1 n2 n3:outside,dead p4:member", "", "p4 is a member now" },
    { "stranger n1 n2 n3:unlisted", "", "has never listed it" },
    { "fenced n1 n2 n3:unlisted", "", "fenced" },
    { "rejoin n1 n2:outside,dead", "", "reachable by ssh" },
    { "rejoin n1 n2:outside,stopped n3:outside,stopped", "add n2; add n3", NULL },

    /* After a failover. */
    { "n1:outside,stopped n2:new s3:member s4:new", "add s4; start n1; start n2", NULL },
    { "n1:outside,unlisted n2:outside s3:member", "retire n1; revoke n2 s3", NULL },
    { "n1:outside s3:member,unlisted", "refused", "standby switch" },

    /* Restarts. */
    { "n1:settings,leader n2:settings n3:settings s4:settings",
      "restart s4; restart n2; restart n3; restart n1", NULL },
    { "n1:settings n2:settings n3:dead", "", "not safe while n3 is down" },
    { "n1:settings n2:settings n3:settings,starting", "start n3; restart n1; restart n2", NULL },
    { "n1:settings n2", "restart n1 pausing", NULL },
    { "witness n1:settings n2", "restart n1 relying", NULL },
    { "witness n1:settings n2 n3 n4", "restart n1", NULL },
    { "witness n1:settings,tie n2", "refused", "witness remove" },

    /* The old CA goes last. */
    { "n1:cert,old-ca n2:cert,old-ca", "certify n1 n2; distrust n1 n2", NULL },
    { "n1:cert,old-ca n2:unlisted n4:new",
      "certify n1; replace n2 n4; retire n2; revoke n1 n4; distrust n1", NULL },
    { "stranger n1:cert,crl,old-ca", "certify n1; revoke n1; distrust n1", "has never listed it" },
    { "voting-stranger n1:cert,crl,old-ca", "certify n1; revoke n1", "has never listed it" },
};

static struct plan_machine machine_parse(const char *traits, const struct plan_machine *previous)
{
    static const char *const changes[] = { "new-ca",   "old-ca", "cert", "crl",
                                           "settings", "peers",  "tie" };
    const char *name = str_next(&traits, ':');
#define IS(trait) str_list_has(traits, trait)
    struct plan_machine m = {
        .name = name,
        .host = name + 1,
        .zone = str_format("%d", name[1] % 3),
        .role = name[0] == 's'   ? ROLE_STANDBY
                : name[0] == 'p' ? ROLE_SPARE
                                 : ROLE_MEMBER,
        .is_listed = !IS("unlisted"),
        .has_joined = !IS("new"),
        .answers = !IS("unlisted") && !IS("dead") && !IS("no-ssh"),
        .service = IS("starting")               ? PLAN_STARTING
                   : IS("new") || IS("stopped") ? PLAN_STOPPED
                                                : PLAN_RUNNING,
        .changes = IS("new") && !IS("starting") ? ~0u : 0,
        .is_leader = IS("leader"),
        .is_on_trial = IS("trial"),
        .is_in_maintenance = IS("maintenance"),
        .replaces = IS("replaces") ? previous : NULL,
    };
    m.has_data = m.answers && (IS("data") || (!IS("new") && !IS("empty")));
    m.is_up = m.service == PLAN_RUNNING && !IS("dead");
    if (IS("member") || (m.role == ROLE_MEMBER && !IS("new") && !IS("outside")))
        m.membership = PLAN_VOTER;
    m.membership = IS("joining") ? PLAN_JOINING : m.membership;
    for (size_t i = 0; i < sizeof changes / sizeof changes[0]; i++)
        m.changes |= (unsigned)IS(changes[i]) << i;
    return m;
}

static void facts_parse(const char *words, struct plan_facts *f)
{
    *f = (struct plan_facts){ .has_cluster = !strstr(words, "outage"),
                              .has_witness = strstr(words, "witness"),
                              .is_fenced = strstr(words, "fenced"),
                              .stranger = strstr(words, "stranger") ? "x" : NULL,
                              .has_unknown_voter = strstr(words, "voting"),
                              .rejoins = strstr(words, "rejoin") };
    for (const char *word; (word = str_next(&words, ' ')) != NULL;) {
        if (word[1] > '9')
            continue;
        struct plan_machine m =
            machine_parse(word, f->count > 0 ? &f->machines[f->count - 1] : NULL);
        m.membership = f->has_cluster ? m.membership : PLAN_OUTSIDE;
        f->machines[f->count++] = m;
    }
}

static const char *steps_format(const struct plan_facts *f, const struct apply_plan *plan)
{
    static const char *const actions[] = { "trust",     "certify", "revoke", "distrust", "copy",
                                           "bootstrap", "wake",    "start",  "add",      "replace",
                                           "remove",    "retire",  "restart" };
    const char *text = plan->is_refused ? "refused" : "";
    for (const struct plan_step *s = plan->steps; s < plan->steps + plan->count; s++) {
        text = str_join(text, "; ", actions[s->action]);
        text = s->replaced ? str_join(text, " ", s->replaced->name) : text;
        for (size_t i = 0; i < f->count; i++)
            text = s->machines >> i & 1 ? str_join(text, " ", f->machines[i].name) : text;
        text = s->needs_witness ? str_join(text, " ", "relying") : text;
        text = s->pauses_service ? str_join(text, " ", "pausing") : text;
    }
    return text;
}

Test(apply_plan, table)
{
    static struct plan_facts facts;
    static struct apply_plan plan;
    for (const struct row *r = rows; r < rows + sizeof rows / sizeof rows[0]; r++) {
        facts_parse(r->machines, &facts);
        plan_changes(&facts, &plan);
        const char *steps = steps_format(&facts, &plan);
        cr_expect(str_equal(steps, r->steps), "%s: %s", r->machines, steps);
        cr_expect(r->obstacle ? strstr(plan.obstacle.message, r->obstacle) != NULL
                              : !error_is_set(&plan.obstacle),
                  "%s: obstacle \"%s\"", r->machines, plan.obstacle.message);
    }
}
