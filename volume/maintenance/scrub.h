/* Scrub: every record is read back from the disk within -scrubDays, and a corrupt one is replaced from a sister.  One thread for
 * each disk.  volume/maintenance/DESIGN.md says how it is decided which copy is sound. */
#ifndef DFS_VOLUME_MAINTENANCE_SCRUB_H
#define DFS_VOLUME_MAINTENANCE_SCRUB_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"

struct jsonw;
struct text_buffer;
struct scrub;
struct volume_info;

/* All of it is borrowed until scrub_free(). */
struct scrub_deps {
    const struct volume_node *node;
    struct store *store;
    struct sets *sets;
    struct budget *budget;
    struct grpc_caller *caller;
    /* Fetches a record from the peers of a managed replica, with the contract of repair_fetch_record(). */
    int (*fetch)(void *arg, uint32_t volume_id, uint64_t key, int (*use)(void *use_arg, struct bytes record), void *use_arg);
    void *fetch_arg;
};

/* Reads what the folders say of earlier passes.  Blocks.  DFS_ENOMEM. */
int scrub_new(const struct scrub_deps *deps, struct scrub **out);
/* Once the store is loading.  DFS_ENOMEM, DFS_ENOTHREAD. */
int scrub_start(struct scrub *s);
/* Another -scrubDays.  Thread of scrub_new(). */
void scrub_set_days(struct scrub *s, double days);
/* After budget_stop(): ends the threads.  NULL is fine. */
void scrub_stop(struct scrub *s);
/* Between store_stop() and store_free(): writes down how far it has come.  NULL is fine. */
void scrub_free(struct scrub *s);

/* Puts the volume in line.  False: it is not here.  Any thread; does not block. */
bool scrub_soon(struct scrub *s, uint32_t volume_id);
/* Adds "Scrub" to an object, and samples to /metrics.  Any thread. */
void scrub_status(struct scrub *s, struct jsonw *w);
void scrub_metrics(struct scrub *s, struct text_buffer *out);

/* Faults that could not be mended so far, and one of them; key 0: it is not that of one file.  Any thread. */
struct scrub_faults {
    uint64_t count, key;
    uint32_t volume_id;
};
struct scrub_faults scrub_faults(struct scrub *s);
/* Whether that volume has one of them.  Any thread. */
bool scrub_has_faults(struct scrub *s, const struct volume_info *v);

struct scrub_order {
    uint32_t volume_id;
    bool index_only;                            /* the rows are checked, and no record is read */
    void (*found)(void *arg, const char *what); /* a sentence for each fault that is left; may be NULL */
    bool (*cancelled)(void *arg);               /* asked now and then; may be NULL */
    void *arg;

    /* out */
    uint64_t rows;    /* of the index, dead ones and tombstones included */
    uint32_t corrupt; /* faults that are left */
    uint32_t repaired;
};
/* Scrubs one volume on the calling thread, within the disk's budget.  Blocks.  DFS_ENOVOLUME, DFS_ELOADING, DFS_ECANCELLED,
 * DFS_EUNAVAILABLE, DFS_ENOMEM; DFS_EIO: the volume is broken, or has no index; DFS_ESTALE: it was vacuumed meanwhile. */
int scrub_now(struct scrub *s, struct scrub_order *order);

#endif
