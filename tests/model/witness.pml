/* A model of Raft with a witness (docs/internals/consensus.md), with membership changes and repair.
 * tests/model/run sets the bounds, and checks every reachable state with Spin.
 *
 * Properties:
 *   W1  A term has at most one leader.
 *   W2  Every leader has all committed entries.
 *   W3  No leader can confirm a read once a later leader has been elected.
 *   W4  While the witness and all members that have not been removed are healthy, one of the
 *       members can be elected.
 *
 * Terms run one after the other. This loses no behaviour, because Raft is communication-closed
 * (Elrad and Francez, 1982; Damian et al., CAV 2019): neither a member nor the witness acts on a
 * request from a term before its own, so the steps of any run can be sorted by term. LATE checks
 * that claim for the witness, by delivering a request in any later term.
 *
 * Entries are numbered in the order of their creation, and a log is a set of them, stored as a bit
 * mask. The more up-to-date of two logs is therefore the larger number. A leader writes to its own
 * disk as it does to a follower's, so it may lose entries that its followers have.
 *
 * Any member may stop at any time, which covers crashes, partitions and lost disks. A member that
 * is in no configuration yet is a learner. To replace a blank member is to remove one ID and add
 * another. */

/* ---- bounds ---- */

#ifndef MEMBERS
#define MEMBERS 2 /* member IDs, at most 5 */
#endif
#ifndef VOTERS
#define VOTERS 2 /* how many of them are voters at the start */
#endif
#ifndef WITNESSES
#define WITNESSES 1 /* witness IDs, at most 2 */
#endif
#ifndef FIRST_WITNESS
#define FIRST_WITNESS 1 /* whether the first configuration has a witness */
#endif
#ifndef TERMS
#define TERMS 3
#endif
#ifndef WRITES
#define WRITES 0 /* besides the first entry of each term */
#endif
#ifndef CHANGES
#define CHANGES 0 /* configuration entries; a joint change takes two */
#endif
#ifndef JOINT
#define JOINT 0 /* whether changes are joint or single-step */
#endif
#ifndef REPAIRS
#define REPAIRS 0
#endif
#ifndef KEEPS_POSITION
#define KEEPS_POSITION 0 /* whether a damaged member knows where its log ended */
#endif
#ifndef LATE
#define LATE 0
#endif

/* ---- weakened rules, each of which must violate a property ---- */

#define ANY_TERM              1  /* the term need not be above the record's */
#define FIRST_COME            2  /* a higher term is enough */
#define SAME_TERM_IS_ENOUGH   3  /* rule 2 without a voter from the half */
#define ANY_SHARED_VOTER      4  /* rule 2 without an entry of the record's term */
#define PART_OF_THE_HALF      5  /* the witness has what any member of the half has */
#define HALF_SHRINKS          6  /* a removed member no longer belongs to the half */
#define HALF_OMITS_CANDIDATE  7  /* a candidate that is not a voter is not in its half */
#define HALF_OUTLIVES_WITNESS 8  /* the half also counts for a witness that is added later */
#define COUNTS_WITHOUT_RECORD 9  /* asking is enough for the witness to count */
#define WITNESS_IS_NO_CHANGE  10 /* a single step may change the witness and a member */
#define DAMAGED_MEMBER_VOTES  11 /* a member votes before it is repaired */
#define LONE_MEMBER           12 /* a configuration may consist of one member and the witness */
#define FORGETS_POSITION      13 /* it votes by what it has received since */
#ifndef WEAKENED
#define WEAKENED 0
#endif

/* ---- sets of voters: members in bits 0 to 4, witnesses in bits 5 and 6 ---- */

#define BIT(i)        (1 << (i))
#define HAS(set, i)   (((set) >> (i)) & 1)
#define SUBSET(a, b)  (((a) & ~(b)) == 0)
#define ALL_MEMBERS   (BIT(MEMBERS) - 1)
#define ALL_WITNESSES ((BIT(WITNESSES) - 1) << 5)
#define COUNT(s) \
    (HAS(s, 0) + HAS(s, 1) + HAS(s, 2) + HAS(s, 3) + HAS(s, 4) + HAS(s, 5) + HAS(s, 6))
#define MAJORITY(set, of) ((of) == 0 || 2 * COUNT((set) & (of)) > COUNT(of))
#define QUORUM(set)       (MAJORITY(set, voters) && MAJORITY(set, outgoing))
#define WITNESS           ((voters | outgoing) & ALL_WITNESSES)
#define RECORD(witness)   ((witness) >> 6)

#define ENTRIES (TERMS + WRITES + CHANGES)
#define NOBODY  7

/* ---- state ---- */

byte term = 1;
short log[MEMBERS]; /* durable */
byte vote[MEMBERS] = NOBODY;
short committed;

byte entry_count;
byte entry_term[ENTRIES];
byte entry_voters[ENTRIES]; /* 0: not a configuration */
byte entry_outgoing[ENTRIES];

byte record_term[2];
byte record_half[2];

/* The latest leader. */
bool is_leading;     /* it was elected in the current term */
bool is_replicating; /* the elections of the current term are over */
bool serves_reads;   /* it has committed an entry of its term */
short leader_log;
short acked[MEMBERS]; /* the entries of its term that each member has acknowledged */
byte leader_half;
byte leader_witness; /* the witness that elected it; 0: none */
byte loyal;          /* the members that have not entered a later term */

byte damaged = NOBODY;
short repair_target;
short discarded; /* with KEEPS_POSITION, the log that it has lost */

/* A request that is still on its way to the witness. */
byte late_witness, late_term, late_last_term, late_half;

byte writes, changes, repairs;
byte used_witnesses = FIRST_WITNESS << 5;

/* The arguments of a step; 0 between steps. */
byte who, set, outcome;

/* Scratch space within a step. */
hidden byte voters, outgoing, earlier_voters, last_term, half, counted, alive, ok, found, e, m, c;
hidden short config_entry, missing, kept;

/* ---- configurations and quorums ---- */

/* The latest configuration in a log is in force. */
inline read_log(entries) {
    voters = (BIT(VOTERS) - 1) | (FIRST_WITNESS << 5);
    outgoing = 0;
    earlier_voters = 0;
    config_entry = 0;
    last_term = 0;
    for (e : 0 .. ENTRIES - 1) {
        last_term = (HAS(entries, e) -> entry_term[e] : last_term);
        if
        :: HAS(entries, e) && entry_voters[e] != 0 ->
            earlier_voters = voters | outgoing;
            voters = entry_voters[e];
            outgoing = entry_outgoing[e];
            config_entry = BIT(e)
        :: else
        fi
    }
}

/* Adds the witness to `counted` if the leader's whole half is in it. raft/quorum.c is stricter: it
 * does not hear from members that have been removed. */
inline count_witness() {
    half = (WEAKENED == HALF_SHRINKS -> leader_half & (voters | outgoing) : leader_half);
    ok = (WEAKENED == PART_OF_THE_HALF -> (half & counted) != 0 : SUBSET(half, counted));
    if
    :: leader_witness != 0 && ok ->
        counted = counted | (WEAKENED == HALF_OUTLIVES_WITNESS -> WITNESS : leader_witness)
    :: else
    fi
}

/* ---- the witness ---- */

/* raft_witness_grants */
inline apply_rule(w, ask_term, ask_last_term, ask_half) {
    ok = (ask_term > record_term[w] || WEAKENED == ANY_TERM) &&
         (WEAKENED == FIRST_COME ||
          ask_last_term > record_term[w] ||
          ((ask_last_term == record_term[w] || WEAKENED == ANY_SHARED_VOTER) &&
           ((ask_half & record_half[w]) != 0 || WEAKENED == SAME_TERM_IS_ENOUGH)) ||
          SUBSET(record_half[w], ask_half))
}

inline ask_witness(w, ask_term, ask_last_term, ask_half) {
    apply_rule(w, ask_term, ask_last_term, ask_half);
    if
    :: ok -> record_term[w] = ask_term; record_half[w] = ask_half
    :: else
    fi
}

inline deliver_late_request() {
    ask_witness(RECORD(late_witness), late_term, late_last_term, late_half);
    late_witness = 0; late_term = 0; late_last_term = 0; late_half = 0
}

/* ---- elections ---- */

#define ANSWERED    0
#define ANSWER_LOST 1
#define DELAYED     2

inline append(new_voters, new_outgoing) {
    entry_term[entry_count] = term;
    entry_voters[entry_count] = new_voters;
    entry_outgoing[entry_count] = new_outgoing;
    leader_log = leader_log | BIT(entry_count);
    entry_count++
}

inline become_leader(witness) {
    c = witness;
    assert(!is_leading /* W1 */);
    assert(SUBSET(committed, log[who]) /* W2 */);
    read_log(leader_log);
    counted = loyal;
    count_witness();
    assert(!(serves_reads && QUORUM(counted)) /* W3 */);

    is_leading = true;
    serves_reads = false;
    loyal = ALL_MEMBERS;
    leader_witness = c;
    leader_half = (c != 0 -> set : 0);
    leader_log = log[who];
    repair_target = (damaged != NOBODY -> leader_log : 0);
    append(0, 0)
}

/* The members in `set` vote for `who`, which is one of them. A candidate need not be a voter in its
 * own configuration (raft_is_voter). */
inline campaign() {
    read_log(log[who]);
    ok = HAS(voters | outgoing | earlier_voters, who) && SUBSET(set, voters | outgoing | BIT(who)) &&
         QUORUM(set | WITNESS) && (outcome == ANSWERED || !QUORUM(set));
    if
    :: ok ->
        for (m : 0 .. MEMBERS - 1) {
            vote[m] = (HAS(set, m) -> who : vote[m])
        }
        loyal = (is_leading -> loyal : loyal & ~set);
        if
        :: QUORUM(set) -> become_leader(0)
        :: !QUORUM(set) && outcome == DELAYED ->
            late_witness = WITNESS; late_term = term; late_last_term = last_term; late_half = set
        :: else ->
            ask_witness(RECORD(WITNESS), term, last_term, set);
            if
            :: ok && WEAKENED == HALF_OMITS_CANDIDATE ->
                set = set & (voters | outgoing);
                record_half[RECORD(WITNESS)] = set
            :: else
            fi;
            if
            :: ok && outcome == ANSWERED -> become_leader(WITNESS)
            :: else
            fi
        fi
    :: else
    fi
}

/* A removed member exits once its removal is committed. */
inline check_electable() {
    read_log(committed);
    alive = voters | outgoing;
    for (e : 0 .. ENTRIES - 1) {
        alive = alive | (BIT(e) > committed -> entry_voters[e] : 0)
    }
    found = false;
    for (c : 0 .. MEMBERS - 1) {
        read_log(log[c]);
        half = BIT(c);
        for (m : 0 .. MEMBERS - 1) {
            half = half | (log[m] <= log[c] -> BIT(m) & alive & (voters | outgoing) : 0)
        }
        apply_rule(RECORD(WITNESS), term + 1, last_term, half);
        counted = half | (ok -> WITNESS : 0);
        found = found ||
                (HAS(alive & (voters | outgoing | earlier_voters), c) && QUORUM(counted))
    }
    assert(found || repairs > 0 /* W4 */)
}

inline next_term() {
    check_electable();
    for (m : 0 .. MEMBERS - 1) {
        vote[m] = NOBODY;
        acked[m] = 0
    }
    if
    :: !serves_reads -> leader_log = 0; leader_half = 0; leader_witness = 0; loyal = 0
    :: else
    fi;
    is_leading = false;
    is_replicating = false;
    repair_target = 0;
    term++
}

/* ---- the leader ---- */

inline advance_commit() {
    read_log(leader_log);
    for (c : 0 .. ENTRIES - 1) {
        counted = 0;
        for (m : 0 .. MEMBERS - 1) {
            counted = counted | (HAS(acked[m], c) << m)
        }
        count_witness();
        if
        :: counted != 0 && QUORUM(counted) ->
            committed = committed | (leader_log & (BIT(c + 1) - 1));
            serves_reads = true
        :: else
        fi
    }
}

inline end_elections() {
    for (m : 0 .. MEMBERS - 1) {
        vote[m] = NOBODY
    }
    is_replicating = true;
#if WEAKENED == COUNTS_WITHOUT_RECORD
    if
    :: late_term == term -> leader_witness = late_witness; leader_half = late_half
    :: else
    fi
#endif
}

inline acknowledge() {
    for (e : 0 .. ENTRIES - 1) {
        acked[who] = acked[who] | ((who != damaged || KEEPS_POSITION) && entry_term[e] == term -> log[who] & BIT(e) : 0)
    }
    advance_commit()
}

/* Sends `who` the first entry that it lacks, which replaces any that conflict with it. */
inline replicate() {
    missing = leader_log & ~log[who];
    if
    :: missing != 0 ->
        kept = (missing ^ (missing - 1));
        log[who] = leader_log & kept;
        acknowledge()
    :: else
    fi
}

#define IS_VALID(s) \
    (COUNT((s) & ALL_MEMBERS) > (((s) & ALL_WITNESSES) != 0 && WEAKENED != LONE_MEMBER))

/* Proposes `set` as the new voters (raft_config_check). A witness that has been removed never
 * returns, and a configuration has at most one. */
inline change_members() {
    read_log(leader_log);
    half = (set ^ voters) & (WEAKENED == WITNESS_IS_NO_CHANGE -> ALL_MEMBERS : 255);
    ok = serves_reads && SUBSET(config_entry, committed);
    if
    :: ok && outgoing != 0 && set == voters ->
        append(set, 0);
        changes++
    :: ok && outgoing == 0 && SUBSET(set, ALL_MEMBERS | ALL_WITNESSES) && IS_VALID(set) &&
       COUNT((set | voters) & ALL_WITNESSES) <= 1 && (set & ~voters & used_witnesses) == 0 &&
       (JOINT -> COUNT(half) == 2 : COUNT(half) == 1) ->
        append(set, JOINT * voters);
        used_witnesses = used_witnesses | (set & ALL_WITNESSES);
        changes++
    :: else
    fi;
    advance_commit()
}

/* ---- repair (raft/repair.c) ---- */

/* What the member has acknowledged still counts. Its target is the leader's last entry, taken after
 * the restart if the leader is of this term, and otherwise as early as the leader's election. */
inline damage() {
    damaged = who;
    discarded = (KEEPS_POSITION -> log[who] : 0);
    log[who] = 0;
    repair_target = (is_leading -> leader_log : 0);
    repairs++
}

inline finish_repair() {
    who = damaged;
    damaged = NOBODY;
    discarded = 0;
    repair_target = 0;
    acknowledge()
}

/* ---- all steps ---- */

inline choose_member() {
    if
    :: who = 0
    :: who = 1
    :: MEMBERS > 2 -> who = 2
    :: MEMBERS > 3 -> who = 3
    :: MEMBERS > 4 -> who = 4
    fi
}

inline choose(i) {
    if
    :: HAS(ALL_MEMBERS | ALL_WITNESSES, i) -> set = set | BIT(i)
    :: true
    fi
}

#define MAY_VOTE(i)                                                                   \
    (i < MEMBERS && log[i] <= log[who] && (vote[i] == NOBODY || vote[i] == who) && \
     (i != damaged || WEAKENED == DAMAGED_MEMBER_VOTES ||                           \
      (KEEPS_POSITION && i != who && (discarded <= log[who] || WEAKENED == FORGETS_POSITION))))

inline choose_voter(i) {
    if
    :: MAY_VOTE(i) -> set = set | BIT(i)
    :: i != who
    fi
}

inline done() {
    who = 0; set = 0; outcome = 0
}

active proctype cluster() {
    do
    :: atomic {
        !is_replicating ->
        choose_member();
        if
        :: MAY_VOTE(who) && !(is_leading && vote[who] == who) ->
            choose_voter(0); choose_voter(1); choose_voter(2); choose_voter(3); choose_voter(4);
            if
            :: outcome = ANSWERED
            :: term < TERMS -> outcome = ANSWER_LOST
            :: term < TERMS && LATE && late_witness == 0 -> outcome = DELAYED
            fi;
            d_step { campaign(); done() }
        :: else -> done()
        fi
    }
    :: d_step { late_witness != 0 -> deliver_late_request() }
    :: d_step { term < TERMS -> next_term() }
    :: d_step { is_leading && !is_replicating && term < TERMS -> end_elections() }
    :: atomic { is_replicating -> choose_member(); d_step { replicate(); done() } }
    :: d_step { is_replicating && writes < WRITES -> append(0, 0); writes++ }
    :: atomic {
        is_replicating && serves_reads && changes < CHANGES ->
        choose(0); choose(1); choose(2); choose(3); choose(4); choose(5); choose(6);
        d_step { change_members(); done() }
    }
    :: atomic {
        damaged == NOBODY && repairs < REPAIRS && (is_replicating || !is_leading) ->
        choose_member();
        d_step { damage(); done() }
    }
    :: d_step {
        is_replicating && damaged != NOBODY &&
        (KEEPS_POSITION -> log[damaged] >= discarded : SUBSET(repair_target, log[damaged])) ->
        finish_repair();
        done()
    }
    od
}
