/* The queue of each subvolume's limit.  A transfer that must wait is sent away with a reservation, which is its place in the queue,
 * and its sender asks again after a pause.  So it holds no memory and no connection meanwhile, it comes back with the rights of
 * that moment, and it loses its place if its sender has gone.  The holder's loop; times are those of clock_mono_ms(). */
#ifndef DFS_GATEWAY_FS_BASE_RESERVATIONS_H
#define DFS_GATEWAY_FS_BASE_RESERVATIONS_H

#include "net/load/rate_limit.h"
#include "net/pb/fs.pb-c.h"

/* No pause is longer, because the limit may be raised, and the holder must know that the sender still waits. */
#define RESERVATION_PAUSE_MAX_MS 1000u

struct reservations;

struct limited_transfer {
    const char *tenant; /* borrowed during each call */
    uint64_t id;        /* of its reservation, within the tenant */
    uint64_t bytes, operations;
};

/* DFS_ENOMEM. */
int reservations_new(struct reservations **out);
/* NULL is allowed. */
void reservations_free(struct reservations *all);
/* Sets or removes a tenant's limit, as throttles_set() does. */
void reservations_set_limit(struct reservations *all, const char *tenant, struct rate_limit limit, uint64_t now_ms);
/* The message that tells a mount this limit of the tenant, with the length of its queue. */
Fs__Limit reservations_describe(struct reservations *all, const char *tenant, struct rate_limit limit, uint64_t now_ms);

/* Gives the transfer a reservation unless it has one.  Returns the pause after which to ask again, or 0 if it may run.  A tenant
 * without a limit never waits. */
uint32_t reservations_ask(struct reservations *all, const struct limited_transfer *t, uint64_t now_ms);
/* Charges a transfer that runs, less what its reservation has paid, which ends.  Returns for how long it has waited. */
uint64_t reservations_charge(struct reservations *all, const struct limited_transfer *t, uint64_t now_ms);

#endif
