/* A journal's root, which holds all of the journal's state that is not in the register, and the two tables that a root names: the
 * pin table and dead lists.  This file has their decoded forms and codecs; root_ops.h reads them from a cluster.
 *
 * The encoders return a whole needle, header included, and the caller frees out->p; they fail only with DFS_ENOMEM.  The decoders
 * take a whole needle of any content, fail with DFS_ECORRUPT, DFS_EVERSION or DFS_ENOMEM, and then leave nothing to release.  To
 * find the roots among other needles, use journal_header_peek().  gateway/DESIGN.md has the layouts.  Pure; any thread. */
#ifndef DFS_GATEWAY_JOURNAL_ROOT_H
#define DFS_GATEWAY_JOURNAL_ROOT_H

#include <stdint.h>

#include "gateway/journal/header.h"
#include "gateway/journal/journal.h"
#include "gateway/journal/plan_table.h"

#define ROOT_RANGES_MAX 4096u
#define ROOT_RANGE_IDS_MAX 16384u /* also of a run of dead ids */
#define DEAD_LIST_RUNS_MAX 16384u
#define DEAD_NEVER UINT64_MAX
#define JOURNAL_UNDO_PREFIX "undo:" /* and the number of the checkpoint */
#define JOURNAL_UNDONE_TAG 1u       /* of an undo pin that an undo has set, or has followed */
/* The pin of a mirror ends in the first of these, and a single run of release 0.8.0 has used the second.  No point depends on such
 * a pin, so the holder may drop it. */
#define PIN_SUFFIX_MIRROR   ":mirror"
#define PIN_SUFFIX_POINTS   ":points"

/* The values are stored. */
enum range_kind { RANGE_SMALL_RECORDS, RANGE_LARGE_RECORDS, RANGE_BLOBS, RANGE_KINDS };

/* Open ids: consecutive keys with one volume and cookie, under which the holder of `epoch` may have written.  The root's
 * checkpoint uses none of them. */
struct root_range {
    enum range_kind kind;
    struct fid first;
    uint32_t count;
    uint64_t first_number; /* of the record that has the id `first`; 0 for blobs */
    uint64_t epoch;
};

/* Consecutive ids that the journal no longer uses.  A pin of checkpoint c keeps them if born <= c < died. */
struct dead_run {
    struct fid first;
    uint32_t count;
    uint32_t bytes;      /* of the payloads, if a pin can keep them */
    uint64_t born, died; /* both 0 if no pin can keep them */
    uint64_t due_s;      /* they are not deleted before this Unix time */
    bool is_doubtful;    /* a write may still arrive, so they are deleted again a day later */
    uint64_t version;    /* not stored: the holder deletes them only after it has committed this version */
};

struct dead_runs {
    struct dead_run *v;
    uint32_t count, cap;
};

/* A needle with dead runs that are too many for the root. */
struct dead_list {
    struct fid fid;
    uint64_t due_s;        /* when the first run may be deleted; DEAD_NEVER while pins keep all */
    uint64_t pinned_bytes; /* as of the last time that the list was read or written */
    uint64_t version;      /* not stored; as in a run */
    uint64_t died_before;  /* not stored: more than `died` of each run; 0 until the list has been read or written */
};

struct dead_lists {
    struct dead_list *v;
    uint32_t count, cap;
};

struct journal_pin {
    char name[JOURNAL_NAME_MAX];
    uint64_t tag; /* the value of the request that set it */
    uint64_t checkpoint;
    struct journal_needle manifest;
    uint64_t created_s;              /* Unix time */
    uint64_t size_bytes, live_bytes; /* as in the usage of that checkpoint */
};

/* In the order of their checkpoints. */
struct journal_pins {
    struct journal_pin *v;
    uint32_t count;
};

/* A fid with volume 0 means that there is no such needle. */
struct journal_root {
    uint64_t id, epoch, version;
    enum journal_kind kind;
    char name[JOURNAL_NAME_MAX];       /* it stays after the removal */
    bool is_removed;                   /* there is no manifest then */
    char replication[4];               /* "010", or "" for the masters' default */
    uint64_t parent_id;                /* of the journal that this one was cloned from, or 0 */
    char parent_pin[JOURNAL_NAME_MAX]; /* this journal's pin there; the end of this journal's removal drops it */
    /* Only in a partition: the masters' name for the content collection of its service, which a rebuild gives back to them. */
    char content_collection[JOURNAL_NAME_MAX];
    char collection[JOURNAL_NAME_MAX]; /* only of a disk: the derived collection of its new data, or "" for the base */
    char earlier_collections[JOURNAL_NAME_MAX]; /* see net/cluster/earlier_collections.h */
    uint64_t earlier_through;                   /* the last checkpoint before the last change */
    struct journal_usage usage;

    uint64_t checkpoint;  /* its number, from 1 on */
    uint64_t last_record; /* that it covers */
    struct journal_needle manifest;

    struct root_range *ranges; /* none after a clean close */
    uint32_t range_count;
    struct dead_runs dead;
    struct dead_lists lists;
    struct plan_table plans;

    /* The pins are in a needle of their own, which is written only when they change. */
    struct fid pin_table;
    struct journal_pins pins; /* ignored by journal_root_encode(), and empty after journal_root_decode() */

    struct rate_limit limit; /* that of the register; no needle has it, but a backup saves it with the root */
};

/* Encodes or decodes a root. */
int journal_root_encode(const struct journal_root *root, struct bytes *out);
int journal_root_decode(struct bytes needle, struct journal_root *out);
/* Frees the arrays, those of the pins included, and zeroes the root. */
void journal_root_release(struct journal_root *root);
/* Whether the root lists ids for records, so that there may be a tail. */
bool journal_root_may_have_tail(const struct journal_root *root);

/* Encodes or decodes the pin table of the journal `owner->id`.  The caller frees out->v. */
int journal_pins_encode(const struct journal_root *owner, const struct journal_pins *pins, struct bytes *out);
int journal_pins_decode(const struct journal_root *owner, struct bytes needle, struct journal_pins *out);
/* The pin with that name, or NULL. */
const struct journal_pin *journal_pins_find(const struct journal_pins *pins, const char *name);
/* Whether the name has no colon, which the pins of backups, checks, undos and the clones of disks have. */
bool pin_is_snapshot(const char *pin);
/* Whether the name is that of an undo pin, which keeps the checkpoint before a removal or a rollback. */
bool journal_pin_is_undo(const char *name);
/* The undo pin of the root's removal among `pins`, or NULL.  A removed journal is in the trash for as long as it has that pin. */
const struct journal_pin *journal_removal_pin(const struct journal_root *root, const struct journal_pins *pins);
/* Drops the pins that go with that one: all undo pins, and the snapshots, which are the pins without a colon in their names. */
void journal_pins_drop_trash(struct journal_pins *pins);
/* Whether the pin's name ends in that text. */
bool journal_pin_has_suffix(const struct journal_pin *pin, const char *suffix);
/* Whether a pin keeps the run. */
bool journal_pins_keep(const struct journal_pins *pins, const struct dead_run *run);

/* Encodes or decodes a dead list of at most DEAD_LIST_RUNS_MAX runs.  The caller frees out->v. */
int dead_list_encode(const struct journal_root *owner, const struct dead_run *runs, uint32_t count, struct bytes *out);
int dead_list_decode(const struct journal_root *owner, struct bytes needle, struct dead_runs *out);
/* Appends a run, or extends the last one if the two differ only in their keys and no pin can keep them.  DFS_ENOMEM. */
int dead_runs_add(struct dead_runs *runs, const struct dead_run *run);

#endif
