/* The one rule by which a leader gives up leadership unasked (DESIGN.md, "Who should lead").
 *
 * A leader leaves if it is faulty, or if it is not preferred and another master is.  It goes only to a master that has just passed
 * a check, so if none is better it stays.  Each kind of transfer has a wait, which doubles while such transfers do not help.
 * tests/model/leadership.c runs this code.  Pure; any thread. */
#ifndef DFS_MASTER_RAFT_SUCCESSION_H
#define DFS_MASTER_RAFT_SUCCESSION_H

#include <stdint.h>

/* A failed check has already taken some seconds.  The wait only lets the others repeat it. */
#define SUCCESSION_CHECK_WAIT_MS   1000u
#define SUCCESSION_VERDICT_WAIT_MS 2000u
#define SUCCESSION_SITE_WAIT_MS    30000u
/* A transfer has helped once its successor has been free of faults for this long.  It doubles too, up to two minutes. */
#define SUCCESSION_HELPED_MS       15000u

/* What the voters say about one of them. */
struct check_votes {
    uint32_t voters;
    uint32_t passes;   /* of recent checks; the master itself counts as one */
    uint32_t failures; /* of any age, since a failed check is repeated */
    uint32_t pending;  /* voters whose result is still expected */
};

/* Whether a majority of the voters says so.  One master's complaint therefore never counts. */
bool check_votes_fail(const struct check_votes *v);
bool check_votes_pass(const struct check_votes *v);
/* Whether there is an outcome, and it is not that the master fails. */
bool check_votes_acquit(const struct check_votes *v);

/* The graver fault comes later. */
enum leader_fault {
    LEADER_SOUND,
    LEADER_HAS_VERDICT,  /* the leader finds its own node faulty */
    LEADER_CUT_OFF,      /* it has lost most volume servers, although they run */
    LEADER_FAILS_CHECK,  /* most voters cannot use its ports */
    LEADER_CANNOT_WRITE, /* it cannot write its state */
};

/* Another voter that is up, can write, and has caught up. */
struct successor {
    uint64_t id;
    bool is_preferred; /* by its own -leaderDataCenter; it also reaches as many voters as the leader does */
    bool has_verdict;
    bool fails_leader;        /* the leader's own check of it has failed */
    struct check_votes votes; /* its passes are those since succession.check_ms */
};

struct succession_facts {
    enum leader_fault fault; /* the leader's gravest, or LEADER_SOUND */
    bool is_preferred;
    const struct successor *successors; /* among equals the first is chosen */
    uint32_t count;
};

/* Zeroed at first. */
struct succession {
    uint64_t check_ms;       /* for the owner to read: checks that begin at this time or later are wanted */
    uint8_t fault_transfers; /* that have not helped yet; the owner passes it on from leader to leader */

    uint8_t site_transfers;
    bool is_faulty;
    uint64_t since_ms;                         /* of is_faulty; 0 = it does not lead */
    uint64_t preferred_id, preferred_since_ms; /* the master that is being watched, or 0 */
    uint64_t site_transfer_ms;
};

/* Call it at each step of a leader; now_ms is not 0.  Returns the master to which leadership is to go now, or NULL. */
const struct successor *succession_choose(struct succession *s, const struct succession_facts *f, uint64_t now_ms);
/* That transfer has begun. */
void succession_note_transfer(struct succession *s, enum leader_fault fault, uint64_t now_ms);
/* Call it while this master does not lead. */
void succession_follow(struct succession *s);

#endif
