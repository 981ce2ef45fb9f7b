/* The journals' part of every backup: pins them before the volumes are copied, verifies them afterwards, and chooses for each
 * between its new state and that of the previous point.  Main thread; all calls block, and print their errors on the console. */
#ifndef DFS_CLI_BACKUP_PIN_SET_H
#define DFS_CLI_BACKUP_PIN_SET_H

#include "cli/backup/check_file.h"
#include "cli/backup/pin_job.h"
#include "gateway/tools/journal/needles.h"
#include "volume/tools/tools.h"

struct pin_set {
    /* The caller zeroes the set, and sets these. */
    struct console *console;
    const char *masters;
    bool is_mirror; /* its pins may be dropped, and its partitions wait for a volume that is offline */
    uint32_t timeout_ms;
    char id[BACKUP_ID_CHARS + 1];
    struct check_file check_file;
    bool verifies; /* the first run does not rely on that file */

    struct journal_collections collections; /* after pin_set_begin() */

    /* private */
    struct journal_admin admin;
    bool is_open;
    struct journal_counts counts;
    struct saved_journals previous, next;
    struct pin_job *jobs;
    struct pinned_journal *journals; /* one for each job */
    uint32_t count;
    bool have_separate_volumes; /* the journals differ in their replication, so no volume has the metadata of all */
    struct cached_list *lists;  /* dead lists, which never change, of this run and the last */
    uint32_t list_count, list_cap;
    uint64_t next_check_ms, next_recheck_ms; /* for the journals that were last found whole, and for the others */
    uint32_t next_checked;
    struct check_cache cache; /* during the checks of a run, it has one entry for each job */
    bool has_cache;
    bool had_error; /* the last run has failed to pin or copy something, or has made no point */
};

/* Begins a run, and takes the saved journals of the newest point.  Returns 0 if a point may follow. */
int pin_set_begin(struct pin_set *s, struct saved_journals *previous, bool masters_have_journals);
/* What the journals keep in the volumes of this collection. */
enum journal_need pin_set_needs(const struct pin_set *s, const char *collection);
/* After the volumes are copied.  Returns 0 if a point may follow. */
int pin_set_save(struct pin_set *s, const struct pin_terms *terms, struct pin_result *out);
/* Prints what that has saved. */
void pin_set_describe(const struct pin_set *s);
/* Ends the run after any outcome, and drops the pins that the newest point does not use.  A second call does nothing. */
void pin_set_end(struct pin_set *s, bool has_new_point);
/* Frees what is kept between runs. */
void pin_set_release(struct pin_set *s);

#endif
