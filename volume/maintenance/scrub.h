/* Scrub verifies every record on disk within -scrubDays, and replaces corrupt ones from a peer. It has one task for each disk.
 * volume/maintenance/DESIGN.md explains how it decides which replica is intact. */
#ifndef DFS_VOLUME_MAINTENANCE_SCRUB_H
#define DFS_VOLUME_MAINTENANCE_SCRUB_H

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
    /* Is called between the passes of a disk's task, with the contract of holder_scrub_disk(). */
    bool (*scrub_shards)(void *arg, uint32_t disk, uint64_t period_ms);
    void *shards_arg;
};

/* Loads the scrub state of the directories, and reports the corrupt records in it. Call it before sets_start(), so that the leader
 * never takes such a replica for an intact one. Blocks. DFS_ENOMEM. */
int scrub_new(const struct scrub_deps *deps, struct scrub **out);
/* Adds the tasks, once the store is loading. DFS_ENOMEM. */
int scrub_start(struct scrub *s);
/* Takes on a directory that was added to the store, before its volumes are listed.  Blocks.  DFS_ENOMEM. */
int scrub_add_dir(struct scrub *s, uint32_t dir_index);
/* Reports the saved corrupt records of such a directory, once its volumes are listed. Any thread; does not block. */
void scrub_report_saved(struct scrub *s, uint32_t dir_index);
/* Changes -scrubDays. Call it on the thread that called scrub_new(). */
void scrub_set_days(struct scrub *s, double days);
/* After budget_stop(): ends the tasks.  NULL is allowed. */
void scrub_stop(struct scrub *s);
/* Saves the progress, and frees s. Call it between store_stop() and store_free(). NULL is allowed. */
void scrub_free(struct scrub *s);

/* Queues the volume for a scrub. Returns false if it is not on this server. Any thread; does not block. */
bool scrub_soon(struct scrub *s, uint32_t volume_id);
/* Call it before storing a record that is corrupt. It counts the record durably, and reports it to the leader without waiting for a
 * pass. After an error the record must not be stored: DFS_ENOVOLUME, DFS_ENOMEM, or that of the disk. Any thread; blocks. */
int scrub_begin_corrupt_copy(struct scrub *s, uint32_t volume_id, uint64_t key);
/* Follows each successful call of the above, whether or not the record was stored. It queues the volume for a scrub, which corrects
 * the count. Any thread; does not block. */
void scrub_end_corrupt_copy(struct scrub *s, uint32_t volume_id);

struct scrub_progress {
    uint64_t volumes, bytes, volumes_left, bytes_left;
    uint64_t unreadable; /* volumes whose pass has failed */
    uint64_t corrupt;    /* records that the finished passes could not repair */
    uint64_t repaired;   /* records that any pass has repaired since the server started */
    uint32_t faulty_id;  /* one of the volumes that are unreadable or have corrupt records; 0 = none */
};
/* Adds the volume to *p, and queues it unless a pass has begun at since_ms (Unix time) or later.  A replica that is being
 * backfilled or retired is ignored.  Any thread; does not block. */
void scrub_follow(struct scrub *s, const struct volume_info *v, uint64_t since_ms, struct scrub_progress *p);

/* Adds "Scrub" to an object, and samples to /metrics.  Any thread. */
void scrub_status(struct scrub *s, struct jsonw *w);
void scrub_metrics(struct scrub *s, struct text_buffer *out);

/* The errors that are not repaired yet. Any thread. */
struct scrub_faults {
    /* Those for which no intact replica has been found, and one example; its key is 0 if it affects no single file. */
    uint64_t count, key;
    uint32_t volume_id;
    /* The others, whose reads are served by peer replicas, and one of their volumes. */
    uint64_t covered_count;
    uint32_t covered_volume_id;
};
struct scrub_faults scrub_faults(struct scrub *s);
/* The same for one volume. */
struct scrub_faults scrub_faults_of(struct scrub *s, const struct volume_info *v);

/* The volumes whose scrub is overdue by more than a tenth of -scrubDays. A delay counts from the call that first sees it, so
 * a restart, a shorter period, a jump of the clock or a new mount causes none. Call it every few seconds. Any thread. */
struct scrub_delay {
    uint32_t volumes;
    uint64_t longest_ms, period_ms;
};
struct scrub_delay scrub_delay(struct scrub *s);

struct scrub_order {
    uint32_t volume_id;
    bool index_only;                            /* check only the index entries, and read no record */
    void (*found)(void *arg, const char *what); /* gets a message for each unrepaired error; may be NULL */
    bool (*cancelled)(void *arg);               /* polled during the scrub; may be NULL */
    void *arg;

    /* out */
    uint64_t rows;    /* index entries, including dead ones and tombstones */
    uint32_t corrupt; /* errors that were not repaired */
    uint32_t repaired;
};
/* Scrubs one volume on the calling thread, within the disk's budget.  Blocks.  DFS_ENOVOLUME, DFS_ELOADING, DFS_ECANCELLED,
 * DFS_EUNAVAILABLE, DFS_ENOMEM; DFS_EIO: the volume is broken, or has no index; DFS_ESTALE: it was vacuumed meanwhile. */
int scrub_now(struct scrub *s, struct scrub_order *order);

#endif
