/* What reads need of the sets beyond a view (sets.h).  Any thread. */
#ifndef DFS_VOLUME_SETS_SETS_READ_H
#define DFS_VOLUME_SETS_SETS_READ_H

#include "volume/sets/sets.h"

/* For so long after a volume was opened or got a set, reads wait for its role or its check. */
#define SETS_SETTLE_MS 2000u

/* Asks all other members, after this call, whether they know a generation after w->generation; deadline_ms is not used.  done gets
 * 0: none does; DFS_ESTALE: there is one, and it is being taken over; DFS_EUNAVAILABLE: one could not say. */
void sets_confirm(struct sets *s, struct set_wait *w);
/* As sets_await(), but a full member has to be checked, too, and a sole one leased, as has one with sisters in a loose set.  It
 * ends with SETS_SETTLE_MS. */
void sets_await_settled(struct sets *s, struct set_wait *w);
/* The server at "host:port" has left the last question unanswered. */
bool sets_is_silent(struct sets *s, const char *url);
/* Whether the masters' log keeps sets, as far as this server has heard. */
bool sets_in_force(struct sets *s);
/* Whether it does or may have begun to: then volumes move by themselves. */
bool sets_may_move(struct sets *s);
/* A half-filled copy while no master that keeps sets is known: it is not served. */
bool sets_hides(struct sets *s, uint32_t volume_id);

#endif
