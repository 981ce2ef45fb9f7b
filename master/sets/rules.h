/* What follows from a view: the next set, and orders to servers (DESIGN.md in this directory has the rules as a table).
 * Pure; any thread. */
#ifndef DFS_MASTER_SETS_RULES_H
#define DFS_MASTER_SETS_RULES_H

#include "master/sets/controller.h"

/* A set that becomes sure leaps over so many generations, which the lost log may have used. */
#define RULES_LEAP 1024u

struct decision {
    bool changes;
    struct set_record set; /* with its next generation, if it changes */
    bool again;            /* time alone may lead to another decision */
    /* By the index of the view's replicas: */
    uint8_t causes[VIEW_REPLICAS_MAX]; /* enum set_cause */
    uint8_t orders[VIEW_REPLICAS_MAX]; /* DfsPb__OrderKind, for the present generation */
};

/* What is due without anybody's asking. */
void rules_judge(const struct set_view *s, struct decision *out);
/* Whether this full member of a managed set stays one although its server has stopped.  Nothing is acknowledged without a member,
 * so it misses no write, and still counts if the others fail before it returns.  It goes OUT when another member needs that. */
bool rules_defer_out(const struct set_view *s, const struct replica_view *c);
/* Whether the replica knows of a set that the log lacks. */
bool rules_is_ahead(const struct set_view *s, uint32_t generation);
/* A backfill makes a set managed.  That takes deletes without those who are away, and a legacy replica can never catch up.  So
 * there is none beside a legacy member, nor while the set would still need a member that is away: the log does not say of which
 * kind that one is.  Such a set gets its replicas by VolumeCopy. */
bool rules_forbid_backfill(const struct set_view *s);
/* The log takes over such a set, of which a server has told generation, members and SET_IS_UNMANAGED. */
void rules_adopt(const struct set_view *s, const struct set_record *told, struct decision *out);

/* What the calls of controller.h with these names do, and their errors. */
int rules_backfill(const struct set_view *s, uint32_t location, struct decision *out);
int rules_retire(const struct set_view *s, uint32_t location, struct decision *out);
int rules_abandon(const struct set_view *s, uint32_t location, struct decision *out);
int rules_accept(const struct set_view *s, uint32_t location, struct decision *out);
int rules_write_off(const struct set_view *s, struct decision *out);

#endif
