/* Looks for journals of which a rebuild has found no root, although they were never removed.  Blocks; one thread. */
#ifndef DFS_CLI_JOURNAL_LOST_JOURNALS_H
#define DFS_CLI_JOURNAL_LOST_JOURNALS_H

#include "cli/journal/log_scan.h"

/* All is borrowed. */
struct lost_journal_search {
    struct journal_admin *admin;
    const char *masters;
    const struct journal_collections *collections;
    const struct log_scan *scan;
    const struct journal_register *registers; /* as the masters had them before the rebuild */
    uint32_t register_count;
    bool masters_need_rebuild;
    void *arg;
    void (*found)(void *arg, const char *subject, const char *why);
};

/* Calls found() for each such journal, or once for all.  After a failure admin->error has one line. */
int lost_journals_find(const struct lost_journal_search *s);

#endif
