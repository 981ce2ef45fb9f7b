/* The journals' part of a recovery point: pins them before the volumes are copied, and afterwards chooses for each between its new
 * state and that of the previous point.  Main thread; all calls block, and print their errors on the console. */
#ifndef DFS_CLI_MIRROR_PIN_SET_H
#define DFS_CLI_MIRROR_PIN_SET_H

#include "cli/journal/needles.h"
#include "cli/mirror/pin_job.h"
#include "volume/engine/tools/tools.h"

struct pin_set {
    /* The caller zeroes the set, and sets these. */
    struct console *console;
    const char *masters, *suffix; /* PIN_SUFFIX_MIRROR or PIN_SUFFIX_POINTS */
    char id[BACKUP_ID_CHARS + 1];

    struct journal_counts counts; /* after pin_set_save() */

    /* private */
    struct journal_admin admin;
    bool is_open;
    struct journal_collections collections;
    struct saved_journals previous, next;
    struct pin_job *jobs;
    struct pinned_journal *journals; /* one for each job */
    uint32_t count;
    struct cached_list *lists; /* dead lists, which never change, of this run and the last */
    uint32_t list_count, list_cap;
};

/* Begins a run.  `previous` is the saved journals of the newest point.  Returns 0 if a point may follow. */
int pin_set_begin(struct pin_set *s, struct bytes previous, bool masters_have_journals);
/* Whether the journals need the volumes of this collection. */
bool pin_set_needs(const struct pin_set *s, const char *collection);
/* After the volumes are copied.  The caller frees out->p, which is empty without journals.  Returns 0 if a point may follow. */
int pin_set_save(struct pin_set *s, struct pin_terms terms, struct bytes *out);
/* Ends the run after any outcome, and drops the pins that the newest point does not use. */
void pin_set_end(struct pin_set *s, bool has_new_point);
/* Frees what is kept between runs. */
void pin_set_release(struct pin_set *s);

#endif
