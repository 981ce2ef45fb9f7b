/* How fast repair, scrub, moves and vacuum may use a disk, all together: -backgroundMBps.  Any thread. */
#ifndef DFS_VOLUME_BASE_BUDGET_H
#define DFS_VOLUME_BASE_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

#define BUDGET_FIRST_BYTES_PER_S (128ull << 20)
#define BUDGET_LEAST_BYTES_PER_S (5ull << 20)

struct budget;
struct store;

/* One budget for each disk of the store, which is borrowed.  bytes_per_s 0 = automatic: the rate halves after a second in which
 * clients had to wait for the disk, and else grows by an eighth.  DFS_ENOMEM. */
int budget_new(struct store *store, uint64_t bytes_per_s, struct budget **out);
/* Another rate, as for budget_new().  Any thread. */
void budget_set(struct budget *b, uint64_t bytes_per_s);
/* Ends all waiting, now and later.  NULL is fine for both. */
void budget_stop(struct budget *b);
void budget_free(struct budget *b);

/* Who goes first when several wait. */
enum budget_use { BUDGET_REPAIR, BUDGET_VACUUM, BUDGET_SCRUB };

/* Books bytes on the disk of that folder and sleeps until they are due; not on a loop.  DFS_EUNAVAILABLE: the server stops. */
int budget_spend(struct budget *b, uint32_t dir_index, enum budget_use use, uint64_t bytes);
/* Bytes a second that the disk of that folder is allowed at present. */
uint64_t budget_rate(struct budget *b, uint32_t dir_index);
/* Whether the work on that disk is further behind this rate than it may make up for. */
bool budget_goes_unused(struct budget *b, uint32_t dir_index);

#endif
