/* Groups the findings that describe one event, such as the loss of a node, into a cause and its consequences.  The list stays flat
 * and in its order, so its counts and its verdict do not depend on the groups.  Pure; any thread.
 *
 * A finding is a consequence if exactly one event explains it: a problem of that event reports a fault that the finding can follow,
 * is at the same place, is at least as severe, and has not begun much later.  In doubt a finding stands alone. */
#ifndef DFS_NET_HEALTH_EVENTS_H
#define DFS_NET_HEALTH_EVENTS_H

#include "net/health/findings.h"

/* States that one of those faults (enum fault) of the server at "host:port" would explain the finding. */
void finding_follows_server(struct finding *f, unsigned faults, const char *address);
/* The same for any server on the host of that address.  Does nothing if the address is invalid. */
void finding_follows_host(struct finding *f, unsigned faults, const char *address);

/* The "host:port" or host whose faults would explain the finding, or "" if it is one of the whole cluster. */
const char *finding_place(const struct finding *f);
/* Whether one of those faults at that place would explain it. */
bool finding_can_follow(const struct finding *f, unsigned faults);
/* Whether it is of a kind whose text repeats the error of a failed request. */
bool finding_quotes_errors(const struct finding *f);
/* Whether `cause` alone would explain `f`.  Call it after findings_date(). */
bool finding_explains(const struct finding *cause, const struct finding *f);

/* Puts `f`, with its consequences, into the event of `cause`.  This is for a check that knows them to have one cause. */
void findings_fold(struct findings *all, const struct finding *cause, const struct finding *f);
/* Merges the events of the list as far as they explain each other, and so may be repeated after findings were added.  Call it after
 * findings_date(). */
void findings_group(struct findings *all);
/* The finding of the list beneath which `f` is shown, or NULL.  The result never has a cause itself. */
const struct finding *findings_cause_of(const struct findings *all, const struct finding *f);

#endif
