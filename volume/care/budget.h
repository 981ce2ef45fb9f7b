/* How fast repair, scrub, moves and vacuum may use a disk, all together: -backgroundMBps.  Any thread. */
#ifndef DFS_VOLUME_CARE_BUDGET_H
#define DFS_VOLUME_CARE_BUDGET_H

#include <stdint.h>

struct budget;

/* Who goes first when several wait. */
enum budget_use { BUDGET_COPY, BUDGET_VACUUM, BUDGET_SCRUB };

/* Books bytes on the disk of that folder and sleeps until they are due; not on a loop.  DFS_EUNAVAILABLE: the server stops. */
int budget_spend(struct budget *b, uint32_t folder, enum budget_use use, uint64_t bytes);
/* Bytes a second that the disk of that folder is allowed at present. */
uint64_t budget_rate(struct budget *b, uint32_t folder);

#endif
