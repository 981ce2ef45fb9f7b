/* The commands that work on volume files: backup, restore, check, fix, export and show. Used only by cli.
 *
 * Each blocks on the main thread, prints errors on standard error, and returns the exit status. Each can be killed safely. */
#ifndef DFS_VOLUME_TOOLS_TOOLS_H
#define DFS_VOLUME_TOOLS_TOOLS_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"
#include "needle/superblock.h"
#include "net/cluster/uuid.h"

struct file_tool_options {
    const char *masters;
    const char *dirs, *master_dir;         /* for restore: a comma-separated list, and one directory or "" */
    const char *volumes;                   /* "3,7-12"; "" = all */
    const char *keep, *every, *seeds, *at; /* as on the command line; "" = not given */
    uint64_t at_s;                         /* `at` in Unix seconds; 0 = the newest recovery point */
    uint64_t keep_s, every_s;              /* parsed; 0 also if not given */
    const char *accept_loss;               /* for restore: names, separated by commas */
    uint32_t metrics_port;
    const char *metrics_ip;
    bool verify, prune, rows, list, accept, in_place, json;
};

/* Returns NULL if the text is a valid list of volumes, or else the reason why not. */
const char *volume_choice_check(const char *text);

/* The masters' state that a backup keeps beside its volumes. */
enum saved_part { SAVED_JOURNALS, SAVED_POLICIES, SAVED_PARTS };

struct key_run {
    uint32_t volume_id, count;
    uint64_t end_key; /* the first that is not in the run */
};

/* A set of needle ids.  Zeroed, it is empty.  The owner frees `v`. */
struct key_runs {
    struct key_run *v;
    size_t count, cap;
};

/* Adds `count` ids with consecutive keys.  DFS_ENOMEM. */
int key_runs_add(struct key_runs *runs, const struct fid *first, uint32_t count);
/* Must precede key_runs_have(). */
void key_runs_sort(struct key_runs *runs);
/* Whether the set has the id.  It may miss one where runs overlap. */
bool key_runs_have(const struct key_runs *runs, uint32_t volume_id, uint64_t key);

struct console;
struct backup_lookup;
/* Returns 0 if the backup has a live needle with that volume and key.  DFS_ENOVOLUME: it has, but the cluster no longer has the
 * volume.  DFS_ENOTFOUND, DFS_ENOMEM. */
int backup_lookup_find(struct backup_lookup *l, const struct fid *fid);

/* What the journals keep in the volumes of a collection. */
enum journal_need {
    NEED_NOTHING,
    NEED_CONTENT,  /* the data of some tenants */
    NEED_METADATA, /* roots, block maps and tables, without which no journal can be checked */
};

#define BACKUP_ID_CHARS 8u
#define FIRST_ERROR_MAX 320u

/* Prints a line on standard error, sets the exit status, and returns 1. */
int console_error(struct console *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* A recovery point that must not expire, because no later one is known to have as much of a journal. */
struct point_hold {
    uint64_t journal_id, point;
    uint32_t lost; /* how much the journal had lost at that point; 0: it is whole there */
};

struct point_holds {
    struct point_hold *v;
    size_t count, cap;
};

/* Which state a journal gets in a recovery point. */
struct pin_terms {
    bool holds_back;      /* a volume with their metadata is outdated, so all journals keep their previous states */
    bool awaits_volumes;  /* a volume is outdated, so a journal that lacks needles waits for it */
    bool is_overdue;      /* a state that may be damaged is better than no point at all */
    bool has_gone_volume; /* the previous point has a volume of the journals' collections that the cluster no longer has */
    bool has_error;       /* this run has failed to pin or copy something */
    struct backup_lookup *lookup;
    uint64_t previous_point, next_point; /* their numbers */
    struct point_holds previous_holds;
};

/* The caller frees journals.p and holds.v after any outcome. */
struct pin_result {
    struct bytes journals; /* empty if the cluster has none */
    struct point_holds holds;
    bool may_need_gone_volumes;
};

struct mirror_figures {
    char id[BACKUP_ID_CHARS + 1]; /* "" until the cluster has been recognized; the leader gets no report until then */
    bool has_point, is_expiry_stopped, is_space_low;
    uint64_t free_bytes;
    /* On the monotonic clock, and negative for a time before its start: when the runs of the newest and of the newest complete
     * point began, or else when the mirror started. */
    int64_t point_ms, complete_ms;
    uint64_t held_s; /* the time of the oldest point that is kept because the later ones lack data, or 0 */
    uint64_t runs, failed_runs, fetched_bytes, last_run_ms;
    char trouble[FIRST_ERROR_MAX];
};

/* How a backup includes journals, whose needles change while the volumes are copied.  cli/backup/pin_set.h describes the first four
 * hooks.  Each prints its own errors, and an error on the console makes the point incomplete. */
struct backup_hooks {
    void *arg;
    int (*begin)(void *arg, struct console *c, const char *id, struct bytes previous, bool masters_have_journals);
    enum journal_need (*needs)(void *arg, const char *collection);
    int (*save)(void *arg, const struct pin_terms *terms, struct pin_result *out);
    void (*end)(void *arg, bool has_new_point);
    /* Prints what the last save() has saved. */
    void (*describe)(void *arg);
    /* Receives the figures whenever they change. */
    void (*publish)(void *arg, const struct mirror_figures *f);
    /* Runs once, with -every.  Returns 0 if the mirror can go on. */
    int (*start_reports)(void *arg);
    /* The live bytes of the virtual disks in saved journals. */
    uint64_t (*disk_bytes)(struct bytes journals);
    /* Lists the needles that saved journals are about to delete, sorted.  DFS_ENOMEM, DFS_ECORRUPT. */
    int (*list_garbage)(struct bytes journals, struct key_runs *out);
    /* The caller frees out->p.  Returns the exit status. */
    int (*fetch_policies)(const char *masters, struct bytes *out);
};

/* A volume of the backup that is being restored. */
struct restore_volume {
    uint32_t id;
    const char *collection;
    struct replica_placement placement;
    bool expires_soon;   /* by its TTL, so that its server may never report it */
    bool is_lost;        /* one of its files is missing or truncated */
    bool is_written_off; /* and the operator has accepted that */
};

/* The backup that is being restored, with all its volumes, whatever -volumes selects.  Valid during a hook. */
struct restore_source {
    const char *dir;
    const char *cluster_id; /* of the new cluster; it is known after prepare() */
    uint64_t key_ceiling;
    uint32_t max_volume_id;
    uint64_t min_replicas, balance_mode; /* as in struct backup_info */
    bool has_auto_replication;           /* likewise */
    struct restore_volume *volumes;      /* by id */
    size_t count;
    uint32_t *missing; /* the ids of the volumes that the backup should have too, and whose loss is not accepted */
    size_t missing_count;
    bool has_point;        /* false: the directory has no recovery points, or none that can be read */
    bool may_lack_needles; /* the run may have found a journal damaged in the cluster, or has left one as it was */

    /* private */
    const struct backup_dir *backup_dir;
    struct backup_index *indexes; /* of each volume, once it is needed */
};

/* Returns 0 if the backup has a live needle with that volume and key, or else DFS_ENOTFOUND or the error of reading the index. */
int restore_source_find(struct restore_source *s, const struct fid *fid);

/* Whether the backup tells the volumes that the run left outdated from those that were lost.  Release 0.7.0 has not recorded them,
 * and the record is only that of the last run. */
bool restore_source_records_outages(const struct restore_source *s);
/* Whether the volume is an outdated one.  Without that record, any may be, unless it is a point without an outage. */
bool restore_source_may_be_outdated(const struct restore_source *s, uint32_t volume_id);

/* Reads the saved journals or policies, from their file or from the recovery point.  The caller frees out->p.  DFS_ENOTFOUND if the
 * backup has none, or another error of disk_read_file(). */
int restore_source_saved(const struct restore_source *s, enum saved_part part, struct bytes *out);

struct restore_needle {
    struct fid fid;
    struct bytes content;
};

/* How a restore changes the volumes of one collection.  Every run on the same backup must ask for the same changes, because the
 * volumes may be restored on different machines. */
struct restore_changes {
    const char *collection;                  /* NULL: no volume is changed */
    bool (*is_obsolete)(struct bytes start); /* by the first RESTORE_START_BYTES of its data; such a needle is deleted */
    const struct restore_needle *added;
    size_t added_count;
    const struct key_runs *garbage; /* needles of any collection that may be left out; sorted, or NULL */
    bool has_s3, has_fs;            /* the restored cluster needs these gateways */
};

#define RESTORE_START_BYTES 64u

/* The names of the losses that are neither one volume nor one journal. */
#define LOSS_INCOMPLETE "incomplete"
#define LOSS_JOURNALS   "journals"
#define LOSS_VOLUMES    "volumes"

/* For prepare(): whether -acceptLoss has that name. */
bool restore_accepts_loss(struct restore_source *s, const char *name);
/* For prepare(): prints what cannot be restored, and returns whether -acceptLoss has that name.  If not, the restore will fail. */
bool restore_note_loss(struct restore_source *s, const char *name, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* Whose volumes, or whose master's state, a directory holds.  Zeroed, it holds none. */
struct dir_owner {
    char cluster_id[UUID_BYTES + 1]; /* "" if it is unknown */
    bool is_used;                    /* it is anything but the result of a restore on which no server has run */
};

/* Reads the owner of the master's state in a directory, which need not exist. */
typedef struct dir_owner dir_owner_fn(const char *dir);

/* How a restore includes the masters' state.  Each hook prints its own errors. */
struct restore_hooks {
    void *arg;
    /* Runs before anything is written.  What *changes points to stays the hook's.  Returns 0 if the restore can go on. */
    int (*prepare)(void *arg, struct restore_source *source, struct restore_changes *changes);
    /* Creates a master's directory, before the first volume is restored.  Returns 0 or an error code. */
    int (*seed)(void *arg, const struct restore_source *source, const char *master_dir);
    dir_owner_fn *owner_of_state;
};

/* Whether a restore has begun in that data or state directory and has not finished, or the directory is a backup; logs it as an
 * error if so. */
bool restore_is_unfinished(const char *dir);
/* Whether the data directory is newly restored, and master_dir lacks the state of that restore; logs it as an error if so. */
bool restore_lacks_its_master(const char *dir, const char *master_dir, dir_owner_fn *owner_of_state);
/* A server starts on the data directory, so it no longer counts as newly restored. */
void restore_note_start(const char *dir);
/* For a restore with an invalid command line: keeps servers off those of its directories that are empty. */
void restore_mark_failed(const struct file_tool_options *o, const struct restore_hooks *hooks);

/* dfs backup, whose options have been checked.  With -every, only a signal or a failed start ends it. */
int backup_main(const struct file_tool_options *o, const struct backup_hooks *hooks, const char *dir);
/* dfs restore -dir, whose options have been checked. */
int restore_main(const struct file_tool_options *o, const struct restore_hooks *hooks, const char *backup);
/* dfs restore -inPlace.  If it is interrupted, no server and no backup can use the directory until it has run again. */
int promote_main(const struct file_tool_options *o, const struct restore_hooks *hooks, const char *dir);

#define COLLECTION_SCAN_WHY_MAX 800u

/* The start of a needle, valid during the call that receives it. */
struct scanned_needle {
    struct fid fid;
    uint64_t modified_s;
    struct bytes prefix;
    bool is_verified; /* false: the needle is corrupt on this replica, or very large */
};

/* Reads the start of every live needle of a collection in a running cluster, from one up-to-date replica of each volume. */
struct collection_scan {
    const char *masters;
    const char *collection; /* with those that are derived from it; NULL: only set `incomplete` */
    uint32_t prefix_bytes;
    bool skips_content; /* only the ids are wanted, so a server need not read and verify the needles */
    bool skips_headers; /* with skips_content: a server may take the cookies from its version tables */
    void *arg;
    /* A needle may come more than once.  DFS_ECORRUPT: the volume is also read from another replica.  DFS_ENOMEM ends the scan. */
    int (*take)(void *arg, const struct scanned_needle *needle);
    /* May be NULL.  Receives the id of each volume of the collection, in ascending order.  An error ends the scan. */
    int (*take_volume)(void *arg, uint32_t id, const char *collection);

    /* Why a volume may have been missed, or "".  The masters do not report the collection of a volume that is offline. */
    char incomplete[COLLECTION_SCAN_WHY_MAX];
};

/* Prints nothing.  After an error, `incomplete` describes it. */
int collection_scan_run(struct collection_scan *scan);

/* argv: data directories or volume files. show takes one of them, followed by file ids. */
int check_main(const struct file_tool_options *o, bool fix, int argc, char **argv);
int export_main(const struct file_tool_options *o, int argc, char **argv);
int show_main(const struct file_tool_options *o, int argc, char **argv);
/* argv: shard files of one shard set.  o->dirs: the directory for the new volume. */
int join_main(const struct file_tool_options *o, int argc, char **argv);

#endif
