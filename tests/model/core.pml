/* A model of the consensus core (docs/internals/consensus.md): elections, replication, crashes,
 * repair, commit offers and reads. Membership changes and the witness are in witness.pml.
 * tests/model/run sets the bounds, and checks every reachable state with Spin.
 *
 * Properties:
 *   C1  Agreement: no two members commit different entries at the same index.
 *   C2  Leader completeness: a member that can be elected has every entry that any member has
 *       committed.
 *   C3  Linearizable reads: a read index covers every entry that any member had committed when the
 *       read began. The requester waits until it has committed that index, so by C1 it sees every
 *       write that was acknowledged, or seen by another read, before then.
 *
 * Three abstractions keep the state space small.
 *
 * There are no message queues. The model records the highest index that was ever appended,
 * acknowledged or offered in the term, and the recipient may act on that index or a lower one at
 * any later time, even after a crash. This covers loss, delay, duplication and reordering. It also
 * means that the leader never learns that a member awaits repair: it keeps counting that member and
 * making it offers. The real leader is stricter, but safety cannot depend on that, because a delayed
 * response hides a repair from it (raft_repair_on_response).
 *
 * Only the latest leader replicates, because replication steps can be sorted by term (see
 * witness.pml). Reads cannot, since linearizability is about real time. A deposed leader therefore
 * keeps answering reads until it learns of a later term.
 *
 * Members have no identity, and are sorted after each step (symmetry reduction). In a
 * counterexample, a process number is thus a position in that order. */

/* ---- bounds ---- */

#ifndef MEMBERS
#define MEMBERS 3 /* at most 5 */
#endif
#ifndef TERMS
#define TERMS 2 /* C2 is also checked for the election after the last term */
#endif
#ifndef WRITES
#define WRITES 1 /* besides the first entry of each term; TERMS + WRITES is at most 5 */
#endif
#ifndef READS
#define READS 0 /* whether there are reads: any number of them, one at a time */
#endif
#ifndef REPAIRS
#define REPAIRS 0
#endif
#ifndef KEEPS_POSITION
#define KEEPS_POSITION 0 /* whether a damaged member knows where its log ended */
#endif

/* ---- weakened rules, each of which must violate a property ---- */

#define IGNORES_DURABLE           1  /* a follower commits offered entries before it syncs them */
#define IGNORES_VERIFIED          2  /* it commits entries that may not be the leader's */
#define COUNTS_UNSYNCED_LOG       3  /* an offer counts entries that the leader has not synced */
#define READ_IGNORES_OFFERS       4  /* the read index is the commit index, as in plain Raft */
#define OFFER_BEFORE_FIRST_COMMIT 5  /* Figure 8 of the Raft paper, at a follower */
#define OFFER_OUTLIVES_TERM       6  /* a follower applies an offer to the next leader's entries */
#define ANY_REQUESTER_COUNTS      7  /* a request of another term confirms the read */
#define EARLIER_REQUEST_COUNTS    8  /* a read shares a request that was sent before it began */
#define VOTES_BY_DAMAGED_LOG      9  /* a member that awaits repair votes by the log that it has */

/* This one violates nothing: what a damaged member has verified and synced since its restart is as
 * good as any other copy. */
#define COMMITS_DURING_REPAIR     10

#ifndef WEAKENED
#define WEAKENED 0
#endif

/* ---- logs: one octal digit per entry, which is its term; index 1 is the lowest digit ---- */

#define PREFIX(log, n)  ((log) & ((1 << 3 * (n)) - 1))
#define LENGTH(log)     ((log > 0) + (log > 7) + (log > 63) + (log > 511) + (log > 4095))
#define MATCH(a, b, n)  (PREFIX((a) ^ (b), n) == 0)
/* The last term and then the length, so that the more up-to-date log has the higher position. */
#define POSITION(log)   (8 * ((log << 3) >> 3 * LENGTH(log)) + LENGTH(log))

#define MIN(a, b)   ((a) < (b) -> (a) : (b))
#define MAX(a, b)   ((a) > (b) -> (a) : (b))
#define HAS(set, i) (((set) >> (i)) & 1)
#define QUORUM      (MEMBERS / 2 + 1)
/* The number of members that satisfy a predicate. */
#define COUNT(is)   (is(0) + is(1) + is(2) + (MEMBERS > 3 && is(3)) + (MEMBERS > 4 && is(4)))

/* ---- state ---- */

typedef Member {
    short log;          /* in memory */
    short disk;         /* the log after a crash */
    byte durable;       /* the index up to which the two match */
    byte verified;      /* the index up to which `log` is known to match the latest leader's */
    byte acked;         /* the highest index that it has acknowledged to that leader */
    byte offer;         /* the highest offer that this leader has sent it */
    byte current_term;
    byte acknowledged;  /* the acknowledged index, if it considers itself leader; otherwise 0 */
    bool awaits_repair;
    bool confirms;      /* it has confirmed the read */
    bool holds_read     /* it is the leader at which the read is queued */
}
Member member[MEMBERS];
#define me member[_pid]

/* The latest leader. Its log outlives a crash, in the appends that are still in flight. */
byte term;
short leader_log;
byte first_index;
byte commit; /* 0 until the entry at first_index is committed */
#define IS_LEADER(i) (member[i].acknowledged > 0 && member[i].current_term == term)

/* The longest log that any member has committed. A client may have seen all of it. */
short committed;

#define IDLE      0
#define REQUESTED 1
#define QUEUED    2
byte read_state;
byte read_term; /* the request's, and once it is queued, the leader's */
byte read_index;
byte must_see;  /* the length of `committed` when the read began */

/* One member at a time awaits repair. */
byte repair_target;
byte discarded; /* with KEEPS_POSITION, the position of the log that it has lost */

byte writes, repairs;

/* The argument of a step; 0 between steps. */
byte choice;

/* Scratch space within a step. */
hidden byte m, n, is_agreed, is_complete;
hidden short swapped;

/* ---- replication (raft/append.c, raft/replication.c) ---- */

/* Only reads depend on a follower's term, so it is not recorded without them. */
inline enter_term(i) {
    member[i].current_term = (READS -> term : 0);
    member[i].acknowledged = 0
}

inline append() {
    me.log = me.log | (term << 3 * LENGTH(me.log));
    me.verified = LENGTH(me.log);
    leader_log = me.log
}

/* Receives the next entry. A conflicting tail is dropped from memory, but stays on disk for now. */
inline receive_entry() {
    enter_term(_pid);
    me.verified++;
    if
    :: !MATCH(me.log, leader_log, me.verified) ->
        me.log = PREFIX(leader_log, me.verified);
        me.durable = MIN(me.durable, me.verified - 1)
    :: else
    fi
}

inline sync_entry() {
    me.durable++;
    me.disk = PREFIX(me.log, me.durable)
}

/* The leader counts its own log in the same way. Entries of earlier terms are never counted. */
inline acknowledge() {
    n = MIN(me.verified, me.durable);
    n = (n >= first_index || WEAKENED == OFFER_BEFORE_FIRST_COMMIT -> n : 0);
    me.acked = MAX(me.acked, n)
}

inline commit_up_to(index) {
    is_agreed = MATCH(me.log, committed, MIN(index, LENGTH(committed)));
    assert(is_agreed /* C1 */);
    committed = committed | PREFIX(me.log, index)
}

#define NEXT_COMMIT        MAX(commit + 1, first_index)
#define HAS_NEXT_COMMIT(i) (member[i].acked >= NEXT_COMMIT)

inline advance_commit() {
    commit = NEXT_COMMIT;
    commit_up_to(commit);
    me.acknowledged = MAX(me.acknowledged, commit)
}

/* ---- offers (raft/offer.c) ---- */

/* The leader offers this member an index that would have a quorum if the member had it too. Offers
 * at or below the commit index are omitted, as are commit notices: they commit nothing new. */
#define NEXT_OFFER (MAX(me.offer, commit) + 1)
#define HAS_NEXT_OFFER(i)                            \
    (i == _pid || member[i].acked >= NEXT_OFFER ||   \
     (WEAKENED == COUNTS_UNSYNCED_LOG && IS_LEADER(i) && LENGTH(leader_log) >= NEXT_OFFER))
#define MAY_GET_OFFER                                                             \
    ((commit > 0 || WEAKENED == OFFER_BEFORE_FIRST_COMMIT) && !IS_LEADER(_pid) && \
     COUNT(IS_LEADER) > 0 && COUNT(HAS_NEXT_OFFER) >= QUORUM)

inline get_offer() {
    for (m : 0 .. MEMBERS - 1) {
        if
        :: IS_LEADER(m) && WEAKENED != READ_IGNORES_OFFERS ->
            member[m].acknowledged = MAX(member[m].acknowledged, NEXT_OFFER)
        :: else
        fi
    }
    me.offer = NEXT_OFFER
}

/* A follower commits as early as it can, which is the worst case for every property. */
inline commit_offered() {
    n = (me.awaits_repair && WEAKENED != COMMITS_DURING_REPAIR -> 0 : me.offer);
    n = (WEAKENED == IGNORES_VERIFIED -> n : MIN(n, me.verified));
    n = (WEAKENED == IGNORES_DURABLE -> n : MIN(n, me.durable));
    n = (IS_LEADER(_pid) -> 0 : n);
    commit_up_to(n)
}

/* ---- elections (raft/vote.c) ---- */

/* A pre-vote changes no state, so it is only the precondition of an election. Elections that fail
 * are omitted: they merely make members ignore the leader, which they may do here anyway. That a
 * term has one leader is W1 in witness.pml. */
inline pre_vote() {
    n = POSITION(me.log);
    for (m : 0 .. MEMBERS - 1) {
        if
        :: POSITION(member[m].log) <= n &&
           (!member[m].awaits_repair || (KEEPS_POSITION && discarded <= n) ||
            WEAKENED == VOTES_BY_DAMAGED_LOG) ->
            choice = choice | (1 << m)
        :: else
        fi
    }
    is_complete = MATCH(me.log, committed, LENGTH(committed))
}

#define VOTES(i)     HAS(choice, i)
#define LOSE_VOTE(i) COUNT(VOTES) > QUORUM && VOTES(i) && i != _pid -> choice = choice ^ (1 << i)

/* A vote is sent once it is durable, and with it everything earlier in the journal. */
inline become_leader() {
    term++;
    for (m : 0 .. MEMBERS - 1) {
        if
        :: VOTES(m) ->
            enter_term(m);
            member[m].disk = member[m].log;
            member[m].durable = LENGTH(member[m].log)
        :: !VOTES(m) && !READS -> enter_term(m)
        :: else
        fi;
        member[m].verified = 0;
        member[m].acked = 0;
        member[m].offer = (WEAKENED == OFFER_OUTLIVES_TERM -> member[m].offer : 0);
        repair_target = (member[m].awaits_repair -> LENGTH(me.log) : repair_target)
    }
    append();
    first_index = LENGTH(me.log);
    commit = 0;
    me.current_term = term;
    me.acknowledged = first_index
}

/* Any quorum of the members that granted the pre-vote may elect the candidate. */
inline campaign() {
    d_step { pre_vote(); assert(is_complete || COUNT(VOTES) < QUORUM /* C2 */) }
    if
    :: term < TERMS && COUNT(VOTES) >= QUORUM ->
        do
        :: LOSE_VOTE(0)
        :: LOSE_VOTE(1)
        :: LOSE_VOTE(2)
        :: LOSE_VOTE(3)
        :: LOSE_VOTE(4)
        :: else -> break
        od;
        skip; /* Spin cannot jump into a d_step */
        d_step { become_leader() }
    :: else
    fi
}

/* ---- crashes and repair (raft/repair.c) ---- */

/* `acked` and `offer` survive, because they stand for messages that may still be in flight. */
inline restart() {
    me.log = me.disk;
    me.durable = LENGTH(me.disk);
    me.verified = 0;
    me.acknowledged = 0;
    me.current_term = (READS -> me.current_term : 0)
}

inline lose_log() {
    discarded = (KEEPS_POSITION -> POSITION(me.disk) : 0);
    repair_target = LENGTH(leader_log);
    me.awaits_repair = true;
    me.disk = 0;
    restart();
    repairs++
}

#define AWAITS_REPAIR(i) member[i].awaits_repair
#define HAS_CAUGHT_UP                                                      \
    (KEEPS_POSITION -> POSITION(PREFIX(me.log, me.durable)) >= discarded : \
                       MIN(me.verified, me.durable) >= repair_target)

inline finish_repair() {
    me.awaits_repair = false;
    repair_target = 0;
    discarded = 0
}

/* ---- reads (raft/read_index.c) ---- */

/* The request may reach any leader at any later time, including the requester itself. */
inline begin_read() {
    read_state = REQUESTED;
    read_term = me.current_term;
    must_see = LENGTH(committed);
    me.confirms = true
}

inline end_read() {
    for (m : 0 .. MEMBERS - 1) {
        member[m].confirms = false;
        member[m].holds_read = false
    }
    read_state = IDLE; read_term = 0; read_index = 0; must_see = 0
}

/* The leader counts itself, and the requester if their terms are equal. A read whose index is high
 * enough can no longer violate C3, so only the others are followed further. */
inline queue_read() {
    for (m : 0 .. MEMBERS - 1) {
        member[m].confirms = m == _pid ||
            (member[m].confirms && (read_term == me.current_term || WEAKENED == ANY_REQUESTER_COUNTS))
    }
    me.holds_read = true;
    read_state = QUEUED;
    read_term = me.current_term;
    read_index = me.acknowledged;
    must_see = (WEAKENED == EARLIER_REQUEST_COUNTS -> LENGTH(committed) : must_see);
    if
    :: read_index >= must_see -> end_read()
    :: else
    fi
}

/* Responds to a heartbeat round that started after the read was queued. */
inline confirm_read() {
    me.confirms = true
}

/* The real leader also waits until its first entry is committed. With fixed membership C3 holds
 * without that, because the read index is never below that entry. */
#define CONFIRMS(i) member[i].confirms
#define MAY_ANSWER \
    (me.holds_read && me.acknowledged > 0 && me.current_term == read_term && COUNT(CONFIRMS) >= QUORUM)

/* ---- symmetry reduction ---- */

/* Any order is sound. The fewer ties it has, the more states it merges. */
#define RANK(i)                                                                        \
    (member[i].log << 16 | member[i].durable << 13 | member[i].verified << 10 |        \
     member[i].acked << 7 | member[i].offer << 4 | member[i].current_term << 2 |       \
     member[i].awaits_repair << 1 | member[i].confirms)
#define SWAP(field) \
    swapped = member[m].field; member[m].field = member[m - 1].field; member[m - 1].field = swapped

inline sort_members() {
    m = 1;
    do
    :: m == MEMBERS -> break
    :: m < MEMBERS && RANK(m) > RANK(m - 1) ->
        SWAP(log); SWAP(disk); SWAP(durable); SWAP(verified); SWAP(acked); SWAP(offer);
        SWAP(current_term); SWAP(acknowledged); SWAP(awaits_repair); SWAP(confirms); SWAP(holds_read);
        m = MAX(m - 1, 1)
    :: else -> m++
    od
}

/* ---- all steps ---- */

active [MEMBERS] proctype node() {
    do
    :: atomic {
        if
        :: !me.awaits_repair && (term < TERMS || !MATCH(me.log, committed, LENGTH(committed))) ->
            campaign()
        :: d_step { IS_LEADER(_pid) && writes < WRITES -> append(); writes++ }
        :: d_step { me.verified < LENGTH(leader_log) -> receive_entry() }
        :: d_step { me.durable < LENGTH(me.log) -> sync_entry() }
        :: d_step { IS_LEADER(_pid) && COUNT(HAS_NEXT_COMMIT) >= QUORUM -> advance_commit() }
        :: d_step { MAY_GET_OFFER -> get_offer() }
        :: d_step { me.verified > 0 || me.log != me.disk -> restart() }
#if REPAIRS
        :: d_step { repairs < REPAIRS && COUNT(AWAITS_REPAIR) == 0 -> lose_log() }
        :: d_step { me.awaits_repair && HAS_CAUGHT_UP -> finish_repair() }
#endif
#if READS
        :: d_step { read_state == IDLE -> begin_read() }
        :: d_step { read_state == REQUESTED && me.acknowledged > 0 -> queue_read() }
        :: d_step { read_state == QUEUED && me.current_term <= read_term -> confirm_read() }
        :: d_step { MAY_ANSWER -> assert(read_index >= must_see /* C3 */) }
#endif
        fi;
        d_step { acknowledge(); commit_offered(); sort_members(); choice = 0 }
    }
    od
}
