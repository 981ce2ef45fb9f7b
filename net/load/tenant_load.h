/* Counts the recent load of each tenant, in bounded memory: where names compete for a place, the busier ones stay.
 * The counts cover the last one to two periods, so a single look gives rates.  Times are those of clock_mono_ms().
 * Any thread; threads rarely share a lock. */
#ifndef DFS_NET_LOAD_TENANT_LOAD_H
#define DFS_NET_LOAD_TENANT_LOAD_H

#include "net/load/tenant.h"

#define TENANT_LOAD_PERIOD_MS 5000u
#define TENANT_LOAD_ROWS_MAX  100u

struct tenant_load;

struct tenant_counts {
    uint64_t reads, writes; /* operations */
    uint64_t read_bytes, written_bytes;
    uint64_t disk_cost;  /* what the disks did for it, in the unit of fair_queue.h */
    uint64_t wait_us;    /* in queues, summed over the operations */
    uint64_t calls;      /* of mounts, to the metadata of a file system */
    uint64_t continued;  /* operations that began before the counted time; add each once in every further period that it lasts */
    uint64_t limited_us; /* the part of wait_us in which a -rate or -iops has held them back */
};

struct tenant_row {
    char name[TENANT_NAME_MAX];
    struct tenant_counts counts;
};

/* Returns 0 or DFS_ENOMEM. */
int tenant_load_new(struct tenant_load **out);
/* NULL is allowed. */
void tenant_load_free(struct tenant_load *load);
/* Adds to the counts of that name.  Nothing is counted if memory is lacking. */
void tenant_load_add(struct tenant_load *load, const char *name, const struct tenant_counts *counts, uint64_t now_ms);
/* Stores up to rows_max rows, the busiest first, and returns their number, which is 0 if memory is lacking. */
uint32_t tenant_load_busiest(struct tenant_load *load, uint64_t now_ms, struct tenant_row *rows, uint32_t rows_max);
/* Passes what was counted since the last such call to take(), possibly in several parts for one name.  The name is "" for
 * the counts of those that have lost their place meanwhile.  take() runs under a lock, and must not use `load`. */
void tenant_load_drain(struct tenant_load *load, void (*take)(void *arg, const char *name, const struct tenant_counts *counts),
                       void *arg);
/* The time that the rows of that moment cover. */
uint32_t tenant_load_span_ms(uint64_t now_ms);
/* Adds each count of `more` to that of `sum`. */
void tenant_counts_add(struct tenant_counts *sum, const struct tenant_counts *more);

#endif
