/* What fill_names.c and fill_disk.c share: both take a journal that no gateway holds, and write its checkpoints
 * themselves.  Any failure ends the process. */
#ifndef DFS_TESTS_BENCH_FILL_H
#define DFS_TESTS_BENCH_FILL_H

#include <stdio.h>
#include <stdlib.h>

#include "gateway/tools/journal/journal_admin.h"
#include "master/machines/dfs_key.h"
#include "needle/err.h"

#define FILL_TIMEOUT_MS 120000u

static struct journal_admin admin;
static struct journal *journal;
static struct sync_wait event; /* the next one of the journal */

static inline void must(int rc, const char *what)
{
    if (rc == 0)
        return;
    fprintf(stderr, "cannot %s: %s; %s\n", what, dfs_err_text(rc), admin.error);
    exit(1);
}

static inline void await_event(const char *what)
{
    event = (struct sync_wait){0};
    must(sync_wait_for(admin.sync, &event, FILL_TIMEOUT_MS) ? event.rc : DFS_ETIMEOUT, what);
}

static inline void on_event(void *)
{
    sync_finish(&event, 0);
}

static inline void on_progress(void *)
{
}

static inline int on_replay(void *, struct bytes)
{
    return DFS_EBUSY; /* its gateway must have stopped cleanly */
}

static inline void on_request(void *, const struct journal_request *)
{
}

static inline void on_closed(void *, int rc, const char *error)
{
    if (rc != 0)
        must(journal_admin_fail(&admin, rc, "%s", error), "keep the journal");
    sync_finish(&event, 0);
}

/* Connects to the masters with the key in DFS_KEY_PATH, and returns the id of the journal of that kind whose name sorts last. */
static inline uint64_t find_journal(const char *masters, enum journal_kind kind)
{
    const struct journal_register *last = NULL;
    struct journal_register *all;
    struct dfs_key key;
    uint32_t count;

    must(dfs_key_read(getenv("DFS_KEY_PATH") ?: "", &key), "read the cluster key");
    must(dfs_key_use(&key), "use the cluster key");
    must(journal_admin_open(&admin, "fill", masters, FILL_TIMEOUT_MS), "reach the masters");
    must(journal_admin_list(&admin, &all, &count), "list the journals");
    for (uint32_t i = 0; i < count; i++)
        if (all[i].kind == kind && (last == NULL || strcmp(all[i].name, last->name) > 0))
            last = &all[i];
    uint64_t id = last != NULL ? last->id : 0;
    free(all);
    must(id != 0 ? 0 : DFS_ENOTFOUND, "find the journal");
    return id;
}

/* `ops` has load(), checkpoint() and report(), and stays valid. */
static inline void take_journal(uint64_t id, struct journal_ops *ops)
{
    ops->replay = on_replay;
    ops->opened = on_event;
    ops->committed = on_event;
    ops->progress = on_progress;
    ops->request = on_request;
    ops->closed = on_closed;
    must(journal_open(&admin.client, &(struct journal_open_options){.id = id}, ops, NULL, &journal), "take the journal");
    await_event("open the journal");
}

static inline void release_journal(void)
{
    journal_close(journal);
    await_event("release the journal");
}

#endif
