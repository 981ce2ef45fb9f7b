/* Paces repair, scrub, moves and vacuum. They take turns with the clients of a disk, as the tenants "repair" and
 * "maintenance", and -backgroundMBps can also cap their combined rate. Any thread. */
#ifndef DFS_VOLUME_BASE_BUDGET_H
#define DFS_VOLUME_BASE_BUDGET_H

#include <stdint.h>

struct budget;
struct store;

/* Creates a budget for each disk of the store, which is borrowed. If bytes_per_s is 0, there is no cap. DFS_ENOMEM. */
int budget_new(struct store *store, uint64_t bytes_per_s, struct budget **out);
/* Changes the rate, with the same meaning as in budget_new(). */
void budget_set(struct budget *b, uint64_t bytes_per_s);
/* Cancels all current and future waits. Both functions accept NULL. */
void budget_stop(struct budget *b);
void budget_free(struct budget *b);

/* In order of decreasing priority. */
enum budget_use { BUDGET_REPAIR, BUDGET_VACUUM, BUDGET_SCRUB };

/* Charges bytes to that directory's disk, and waits for its turn and for the cap.
 * Not on a loop. DFS_EUNAVAILABLE: the server stops. */
int budget_spend(struct budget *b, uint32_t dir_index, enum budget_use use, uint64_t bytes);
/* The same for an encode or a conversion.  Writes to a full directory wait for it, so only a configured rate applies there. */
int budget_spend_to_free(struct budget *b, uint32_t dir_index, uint64_t bytes);
/* Whether the operator has set the rate. Urgent work need not wait for its turn, but must obey that. */
bool budget_is_configured(struct budget *b);
/* Returns the cap in bytes per second. Without one, it is a rate for those who need a number, such as a SeaweedFS
 * server that copies a volume: a lower one while clients wait for that directory's disk. */
uint64_t budget_rate(struct budget *b, uint32_t dir_index);
/* Whether there is no cap, or the work on that disk is further below it than it is allowed to catch up. */
bool budget_goes_unused(struct budget *b, uint32_t dir_index);

#endif
