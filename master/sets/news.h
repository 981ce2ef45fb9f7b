/* What servers are told: sets, orders, addresses, and last the answer to their beat, which is their lease.
 * Internal to this folder; belongs to the master's loop. */
#ifndef DFS_MASTER_SETS_NEWS_H
#define DFS_MASTER_SETS_NEWS_H

#include "master/sets/ledger.h"

/* Of one message. */
#define NEWS_SETS_MAX 4096u

/* These have something sent with the next news_send(), if the server attends: whatever is due; */
void news_wake(struct attendant *a);
/* the set, if the server has reported an older one or none; */
void news_of_set(struct attendant *a, uint32_t volume_id);
/* an order, unless it is the same as the last; */
void news_order(struct copy_note *c, DfsPb__OrderKind kind, uint32_t generation);
/* to all who share a set with that server, where it is now. */
void news_of_server(struct attendant *a);
/* The same for one place. */
void news_of_place(struct keeper *k, uint32_t place);

/* To all for whom something is due.  A stream that does not take it is ended. */
void news_send(struct keeper *k);
/* Drops what was to be sent. */
void news_clear(struct attendant *a);
/* Answers GetSets, on any master.  The ids are tidy. */
void news_reply(struct keeper *k, struct grpc_call *call, const struct id_list *volume_ids);

#endif
