/* The keeper of the replica sets (master/sets/DESIGN.md).  On every master it has look-ups go by the log.  On the leader it hears
 * the servers, gives leases, and makes the changes that need no choice: it founds sets, takes lost members OUT, fills a copy that
 * is back or was brought, takes filled ones IN, and says how long a lost one is awaited.  Where a new copy goes, and which one is
 * too many, it is told.
 *
 * Belongs to the master's loop. */
#ifndef DFS_MASTER_SETS_KEEPER_H
#define DFS_MASTER_SETS_KEEPER_H

#include "master/group/group.h"
#include "master/sets/survey.h"

struct master_server;

/* Why a member's role has changed. */
enum set_cause {
    CAUSE_FOUND,    /* a new set, one that a server told of, or a loose one that follows the heartbeats */
    CAUSE_LOST,     /* OUT: its server is not heard, or stops */
    CAUSE_RESIGNED, /* OUT: the copy's report says why */
    CAUSE_DELETED,  /* OUT, on purpose */
    CAUSE_RETIRED,  /* OUT by keeper_retire() */
    CAUSE_GIVEN_UP, /* awaited no longer */
    CAUSE_BACK,     /* FILL of an awaited copy */
    CAUSE_BROUGHT,  /* FILL of an operator's copy, who may be about to delete another one */
    CAUSE_PLANNED,  /* FILL by keeper_fill() */
    CAUSE_FILLED,   /* IN */
    CAUSE_ACCEPTED,
};

/* Called on the leader, never inside a call of this header.  They only take notes: no call back. */
struct keeper_watch {
    /* Its survey may differ: the set, a report, a server.  After a takeover once for every volume. */
    void (*touched)(void *arg, uint32_t volume_id);
    /* The log has it. */
    void (*changed)(void *arg, uint32_t volume_id, uint32_t place, enum copy_role from, enum copy_role to, enum set_cause cause);
    void *arg;
};

/* After the group and the topology.  DFS_ENOMEM. */
int keeper_new(struct master_server *m, struct keeper **out);
/* After group_stop(), when all calls have ended.  NULL is allowed. */
void keeper_free(struct keeper *k);
/* One watcher; w is copied. */
void keeper_watch(struct keeper *k, const struct keeper_watch *w);
/* The group's view or state has changed. */
void keeper_update(struct keeper *k);
/* The server has come or gone. */
void keeper_server_changed(struct keeper *k, struct data_node *n);

/* Whether this master leads, and the log has the level for sets.  All below is only for that time. */
bool keeper_rules(const struct keeper *k);
/* Whether it has looked at all that has happened, and no change is on its way. */
bool keeper_at_rest(const struct keeper *k);
/* The place of a server's folder (an index into its uuids); 0: the log does not have it yet. */
uint32_t keeper_place(struct keeper *k, const struct data_node *n, uint32_t folder);
/* Whether the server attends and is heard, so that it can take a copy. */
bool keeper_hears(const struct data_node *n);
/* What its disks allow for background work; 0 = it has not said. */
uint64_t keeper_background_bytes_per_s(const struct data_node *n);

/* These return 0 when the change is on its way; the survey shows what came of it.  DFS_ENOTFOUND: no such set or copy; DFS_EBUSY:
 * another change is on its way; DFS_EDENIED: it would not be safe; DFS_ENOSPC; DFS_ENOMEM. */

/* FILL, also of a copy outside.  It needs a sure set, a full member and a target that are heard, and not rules_bar_a_fill().
 * A loose set becomes strict, and loose again when one copy is all that it has and wants. */
int keeper_fill(struct keeper *k, uint32_t volume_id, uint32_t place);
/* The copy resigns, goes OUT, and is set aside.  A full member needs as many others as the replication asks for; a filling one, or
 * a copy outside, needs one.  Not for a foreign copy. */
int keeper_retire(struct keeper *k, uint32_t volume_id, uint32_t place);
/* Forgets an awaited or filling copy, or a member of a loose set that is away and not the last.  Its files stay. */
int keeper_give_up(struct keeper *k, uint32_t volume_id, uint32_t place);
/* Makes that copy, whose server is heard, a full member, and takes OUT all that are away.  DFS_EBUSY while they may hold a lease;
 * DFS_EDENIED when it is no full member and one of those is there. */
int keeper_accept(struct keeper *k, uint32_t volume_id, uint32_t place);
/* Takes a volume of which no copy is there for deleted. */
int keeper_write_off(struct keeper *k, uint32_t volume_id);

#endif
