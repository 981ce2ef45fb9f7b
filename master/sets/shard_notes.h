/* The leader's in-memory state about shards: the files and tasks that the servers report.  Like soft_state.h, it is dropped when
 * the leader epoch ends.  Internal to this directory; runs on the master's loop. */
#ifndef DFS_MASTER_SETS_SHARD_NOTES_H
#define DFS_MASTER_SETS_SHARD_NOTES_H

#include "master/sets/soft_state.h"

/* Files without a usable manifest are filed under this volume id, unless their server knows their shard set. */
#define SHARD_NO_VOLUME (UINT32_MAX - 1)

/* A server's report of one shard file, or of one task.  Freed when its stream ends. */
struct shard_note {
    struct shard_note *next; /* of the volume */
    LIST_ENTRY(shard_note) entry;
    struct session *session;
    uint64_t id, noted_ms;
    uint32_t volume_id;
    uint8_t shard, dir;
    bool is_task;
    union {
        struct shard_task_report task;
        struct {
            DfsPb__ShardState state;
            uint32_t corrupt_blocks;
            uint64_t bytes;
            uint8_t data_shards, parity_shards;
            bool offline;
            uint32_t kept_generation;    /* as in ShardReport */
            uint32_t removal_generation; /* of the shard set, when its removal was last ordered */
        } file;
    };
};

/* Exists for each volume that has notes, or whose shard sets have been reviewed. */
struct shard_volume {
    uint32_t id;
    struct shard_note *notes;
    uint64_t changed_ms; /* when a shard set was last committed, a file reported, or a task ended */
    uint64_t begun;      /* a shard set that this leader has proposed, and not yet listed as next */
    uint64_t discarded;  /* the unknown shard set that this leader last discarded */
    uint64_t restore_ms; /* no restore is ordered before this time */
    uint32_t restores;   /* how many have been ordered in a row */
    char *failure;       /* shard_sets_failure() */
};

/* Finds or creates the entry; valid until another one is created or dropped.  NULL if out of memory. */
struct shard_volume *shard_notes_volume(struct controller *controller, uint32_t volume_id);
/* The first note of the volume, or NULL. */
struct shard_note *shard_notes_first(const struct controller *controller, uint32_t volume_id);
/* 0 while its server's directories are not committed. */
uint32_t shard_note_location(const struct shard_note *n);
/* Whether it is a file of a shard set that has no record in the log, not even a deleted one. */
bool shard_note_is_unknown(struct controller *controller, const struct shard_note *n);
/* Stores what the heartbeat says about shards, and touches their volumes.  Returns false if there is no room. */
bool shard_notes_take(struct session *session, const DfsPb__SetHeartbeat *b);
/* Forgets the server's reports. */
void shard_notes_forget(struct session *session);
/* Drops the volume's entry if it has neither notes nor a failure. */
void shard_notes_drop_if_blank(struct controller *controller, uint32_t volume_id);
/* Checks the notes against their counts.  Linear in their number. */
void shard_notes_verify(const struct controller *controller);
/* No stream may be open. */
void shard_notes_clear(struct controller *controller);

#endif
