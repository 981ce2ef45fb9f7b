/* The rules of replica sets: from a set_view they derive the next set and the orders for servers.  DESIGN.md has them as a
 * table.
 * Pure; any thread. */
#ifndef DFS_MASTER_SETS_RULES_H
#define DFS_MASTER_SETS_RULES_H

#include "master/sets/controller.h"

/* A set that becomes confirmed skips this many generations, which the lost log may have used. */
#define RULES_LEAP 1024u

struct decision {
    bool changes;
    struct set_record set; /* with its next generation, if it changes */
    bool again;            /* the decision may change with time alone */
    bool follows_move;     /* the only change is that a member's location is replaced by the target of its move */
    /* Indexed like the view's replicas: */
    enum set_cause causes[VIEW_REPLICAS_MAX];
    uint8_t orders[VIEW_REPLICAS_MAX]; /* DfsPb__OrderKind, for the present generation */
};

/* Decides the automatic changes. */
void rules_judge(const struct set_view *s, struct decision *out);
/* Whether this full member of a managed set stays one although its server has stopped.  No write is acknowledged without every
 * member, so it misses none, and is still valid if the others fail before it returns.  It goes OUT when another member needs
 * that, which a put does only if it can then succeed. */
bool rules_defer_out(const struct set_view *s, const struct replica_view *replica);
/* Whether a replica that reports this generation knows a newer set than the log. */
bool rules_is_ahead(const struct set_view *s, uint32_t generation);
/* A backfill makes a set managed.  A managed set accepts deletes without its offline members, and a legacy replica can never
 * catch up.  So backfill is forbidden beside a legacy member, and while the set would still need an offline member, because the
 * log does not say whether that one is legacy.  Such a set gets its replicas by VolumeCopy. */
bool rules_forbid_backfill(const struct set_view *s);
/* Why the member at that location cannot begin a local move now, as a clause; NULL if it can. */
const char *rules_why_no_move(const struct set_view *s, uint32_t location);
/* Adopts such a newer set, of which a server has reported the generation, the members, the coding and SET_IS_UNMANAGED. */
void rules_adopt(const struct set_view *s, const struct set_record *told, struct decision *out);

/* The decisions behind the controller.h functions of the same names, with the same errors. */
int rules_backfill(const struct set_view *s, uint32_t location, struct decision *out);
int rules_replace(const struct set_view *s, uint32_t from, uint32_t location, struct decision *out);
int rules_retire(const struct set_view *s, uint32_t location, struct decision *out);
int rules_move(const struct set_view *s, uint32_t location, struct decision *out);
int rules_abandon(const struct set_view *s, uint32_t location, struct decision *out);
int rules_accept(const struct set_view *s, uint32_t location, struct decision *out);
int rules_write_off(const struct set_view *s, struct decision *out);
/* Changes the volume's shard sets or its number of replicas.  DFS_EDENIED: the set is unconfirmed, or a server is ahead of it. */
int rules_recode(const struct set_view *s, const struct set_coding *coding, struct decision *out);

#endif
