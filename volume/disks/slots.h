/* What the files of volume/disks share: the state of each slot of the store, and the steps that put a directory into use and
 * release it.  Internal.  Except where noted, everything here belongs to the thread of `pool`. */
#ifndef DFS_VOLUME_DISKS_SLOTS_H
#define DFS_VOLUME_DISKS_SLOTS_H

#include <pthread.h>

#include "net/text/reporter.h"
#include "volume/disks/discovery.h"
#include "volume/disks/disks.h"
#include "volume/disks/replacements.h"
#include "volume/disks/write_marks.h"
#include "volume/engine/location_journal_dir.h"
#include "volume/holder/holder.h"

struct slot {
    char mount_point[PATH_MAX];    /* of the directory when it was opened; "" if that is unknown */
    atomic_bool lacks_mount_point; /* for disks_replace_obstacle() */
    uint32_t max_volumes;          /* as given */
    char waits_for[DIR_WHY_MAX];   /* why the new disk of a replacement is not in use yet */
    char why_missing[DIR_WHY_MAX]; /* the same for disks_is_missing(), under disks.lock; "" unless it was missing at the start */
    const char *listed;            /* as in the options, if the start has found the directory at another path; else NULL */
    struct dir_record record;
    bool has_record;
    bool is_mark_loaded;            /* since its directory was opened */
    _Atomic uint64_t lost_write_ns; /* for disks_lost_write_ns() */
};

/* A data directory of an earlier start that still has volumes, and that -dir does not name.  Any thread may read it. */
struct unlisted_dir {
    struct unlisted_dir *next;
    struct dir_record record;
    atomic_bool is_listed_again; /* by a reload; the rest is constant after the start */
};

struct disks {
    struct disks_deps deps;
    const struct discovery *discovery; /* may be NULL */
    uint64_t list_version;             /* of dfs.directories */
    struct slot slots[STORE_LOCATIONS_MAX];
    struct replacement *replacements[STORE_LOCATIONS_MAX];     /* by slot; NULL = none is pending */
    bool unsaved;                                              /* some directory has an outdated list of them, or of the records */
    uint64_t save_again_ms;                                    /* when the list is written next, if so */
    char state_dirs[VOLUME_STATE_DIRS][PATH_MAX];              /* volume_options.state_dirs, resolved if they existed */
    char journal_dir_ids[JOURNAL_DIR_IDS_MAX][STORE_UUID_MAX]; /* these two are constant after the start */
    uint32_t journal_dir_count;
    struct unlisted_dir *unlisted;
    struct write_marks marks;
    uint64_t mark_again_ms; /* passes between the threads with `watch` */

    pthread_mutex_t lock; /* protects `pool` and slot.why_missing; any thread */
    struct work_pool *pool;
    atomic_bool watching;    /* there is work for `watch` */
    struct loop_timer timer; /* these two: control loop */
    struct work watch;
};

/* Returns false if the server is starting or stopping.  Any thread. */
bool slots_submit(struct disks *d, struct work *w);

/* store_dirs_open(), after checking that the disks are mounted. */
int slots_open(struct disks *d, const struct dir_spec *specs, uint32_t count, struct disk_location **out, char why[DIR_WHY_MAX]);
/* The same with store_dirs_check(), so that nothing is written. */
int slots_check(struct disks *d, const struct dir_spec *specs, uint32_t count, char why[DIR_WHY_MAX]);
/* Puts an open directory into a slot and into use, and tells all parts of the server.  Takes ownership of loc. */
int slot_fill(struct disks *d, uint32_t index, struct disk_location *loc, const struct dir_spec *spec, char why[DIR_WHY_MAX]);

/* What would be given up with a directory. */
struct slot_contents {
    bool has_failed;    /* its disk has failed or is missing */
    uint32_t replicas;  /* that are being served */
    uint32_t needed;    /* those that may be the only current replica of their volume */
    uint32_t needed_id; /* one of these */
    uint32_t unserved;  /* volumes that are unmounted, erasure-coded or on a remote tier */

    struct holder_stake stake; /* its shards */
};
/* The holders of other shards are asked only if the disk has failed, or with `forced`.  DFS_ENOMEM. */
int slot_examine(struct disks *d, uint32_t index, bool forced, struct slot_contents *out);
/* The same from what is in memory, without asking anyone.  Any thread. */
int slot_glance(struct disks *d, uint32_t index, struct slot_contents *out);
/* Counts its replicas, or its shards if it has no replica. */
struct phrase slot_phrase_held(const struct slot_contents *has);
/* Returns the master's or a gateway's directory if it lies in this data directory, or else NULL. */
const char *slot_state_dir(const struct disks *d, const struct location_info *dir);
/* Releases a directory that is fenced, and tells all parts of the server.  After DFS_ENOMEM it is still fenced. */
int slot_release(struct disks *d, uint32_t index);

/* Sets or ends the pending replacement of a slot, and stores the list.  Takes ownership of r.  Returns whether it was stored. */
bool slot_set_replacement(struct disks *d, uint32_t index, struct replacement *r);
/* Takes the new disk of a pending replacement into use, or with `old_disk` the old one.  Otherwise sets slot.waits_for. */
int slot_complete_replacement(struct disks *d, uint32_t index, bool old_disk);

/* ---- slot_records.c ---- */
/* Brings the record of a slot up to date with the directory that has just been opened in it. */
void slot_note_opened(struct disks *d, uint32_t index, const struct dir_spec *spec);
/* Stores the records wherever they have changed.  Returns false if a directory could not be written. */
bool slots_save_records(struct disks *d);

/* ---- unlisted_dirs.c ---- */
/* Sets disks.unlisted at the start, before the records are stored again.  Blocks. */
void unlisted_dirs_find(struct disks *d);
/* A directory that has been opened is no longer unlisted, and neither is its path. */
void unlisted_dirs_note_opened(struct disks *d, const struct dir_record *opened);
/* Call it when no other thread reads them. */
void unlisted_dirs_free(struct disks *d);

#endif
