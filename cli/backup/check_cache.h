/* What the checks of earlier runs have found in a backup, so that the next check reads only what is new.  DESIGN.md explains why
 * that is safe.  It is only a cache: any part of it may be dropped, which costs a full check.  Main thread. */
#ifndef DFS_CLI_BACKUP_CHECK_CACHE_H
#define DFS_CLI_BACKUP_CHECK_CACHE_H

#include "gateway/journal/root.h"
#include "volume/backup/index_mark.h"

/* Without needles, nothing is known about the journal. */
struct checked_journal {
    uint64_t id;
    char pin[JOURNAL_NAME_MAX]; /* of the last state whose dead runs were removed from `needles` */
    uint64_t full_check_s;      /* Unix time */
    struct fid last_blob;       /* of a disk's block map at the last check; volume 0 if it had none */
    struct key_runs needles;    /* joined; those of the last check's state that have not died since */
};

/* Zeroed, it is empty. */
struct check_cache {
    struct checked_journal *journals; /* sorted by id */
    size_t count;
    struct index_mark *marks; /* sorted by volume; all needles of the journals were live at these marks */
    size_t mark_count;
};

/* Forgets everything but the id. */
void checked_journal_clear(struct checked_journal *j);
/* Moves on from the state with the pin `kept` to that of a root which still has that pin, and removes the needles that have died.
 * Clears the entry if it is of another state, or if a full check is due. */
void checked_journal_advance(struct checked_journal *j, const char *kept, const struct journal_root *root, const char *pin);

/* Gives the cache one entry for each of the ascending ids that id_at() returns, and drops the others.  DFS_ENOMEM. */
int check_cache_align(struct check_cache *c, size_t count, uint64_t (*id_at)(const void *arg, size_t index), const void *arg);
/* Whether the backup still has all needles of the cache, in volumes that the cluster has too.  Blocks. */
bool check_cache_holds(const struct check_cache *c, struct backup_lookup *lookup);
/* Moves the marks to the present ends of the indexes, in which all needles must have been found. */
void check_cache_mark(struct check_cache *c, const struct backup_lookup *lookup);
/* Clears all entries, and keeps their places. */
void check_cache_clear(struct check_cache *c);
/* Frees everything, and leaves the cache empty. */
void check_cache_release(struct check_cache *c);

#endif
