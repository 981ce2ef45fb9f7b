/* Keeps the cluster id and the term in memory and in the data directories, and checks fencing tokens against them. */
#include "volume/base/fence.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/backoff.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/store.h"

#define RETRY ((struct backoff){.first_ms = 1000, .limit_ms = 60000})

struct fence {
    struct store *store;
    pthread_mutex_t writing; /* taken before `lock`, and held during disk writes */
    pthread_mutex_t lock;    /* protects the fields below */
    struct cluster_mark mark;
    struct cluster_mark tried; /* by the last write, even if that failed */
    bool belongs;              /* the server belongs to mark.id; otherwise that is only the last cluster seen */
    bool joined;               /* directories without a cluster id are to record it too */
    bool dirty;
    uint32_t failures; /* of writes, in a row */
    uint64_t retry_ms; /* when the next write is due after a failure */
    struct log_gate rejections;
};

int fence_new(struct store *store, struct fence **out)
{
    struct fence *f = calloc(1, sizeof *f);
    if (f == NULL)
        return DFS_ENOMEM;
    f->store = store;
    pthread_mutex_init(&f->writing, NULL);
    pthread_mutex_init(&f->lock, NULL);
    /* A crash may have left only some directories updated. */
    for (uint32_t i = 0; i < store_location_count(store); i++) {
        struct cluster_mark m;
        store_cluster(store, i, &m);
        if (f->mark.id[0] == '\0' || uuid_succeeds(m.id, f->mark.id)) {
            f->mark = m;
        } else if (strcmp(m.id, f->mark.id) == 0) {
            f->mark.term = m.term > f->mark.term ? m.term : f->mark.term;
            f->mark.volume_id = m.volume_id > f->mark.volume_id ? m.volume_id : f->mark.volume_id;
        }
    }
    f->mark.directories = 0; /* only a leader may count a new directory, which could otherwise pass for a missing one */
    f->belongs = f->mark.id[0] != '\0';
    f->tried = f->mark;
    *out = f;
    return 0;
}

void fence_free(struct fence *f)
{
    if (f == NULL)
        return;
    pthread_mutex_destroy(&f->writing);
    pthread_mutex_destroy(&f->lock);
    free(f);
}

/* Returns whether this is the server's cluster, or has just become it. */
static bool take_cluster_locked(struct fence *f, const char *id)
{
    if (strcmp(id, f->mark.id) == 0)
        return true;
    if (f->belongs && !uuid_succeeds(id, f->mark.id))
        return false;
    if (f->belongs)
        log_warning("cluster %s was recovered as %s: masters of the old cluster are rejected from now on", f->mark.id, id);
    memcpy(f->mark.id, id, sizeof f->mark.id);
    f->mark.term = 0;
    f->dirty = f->belongs;
    return true;
}

static bool hear_locked(struct fence *f, const struct fencing_token *m)
{
    if (!take_cluster_locked(f, m->cluster_id) || m->term < f->mark.term)
        return false;
    f->dirty |= f->belongs && m->term > f->mark.term;
    f->mark.term = m->term;
    return true;
}

bool fence_hear(struct fence *f, const struct fencing_token *m)
{
    pthread_mutex_lock(&f->lock);
    bool holds = hear_locked(f, m);
    pthread_mutex_unlock(&f->lock);
    return holds;
}

int fence_admit(struct fence *f, const struct fencing_token *m, const char *what, char *why, size_t cap)
{
    uint64_t more;
    pthread_mutex_lock(&f->lock);
    bool holds = hear_locked(f, m);
    if (holds) { /* under the lock, so that the log shows the decisions in order */
        log_info("executing %s of term %" PRIu64 ", cluster %s", what, m->term, m->cluster_id);
    } else {
        snprintf(why, cap, "rejected %s of term %" PRIu64 ", cluster %s: this server follows term %" PRIu64 " of cluster %s", what,
                 m->term, m->cluster_id, f->mark.term, f->mark.id);
        if (log_every(&f->rejections, 1000, &more))
            log_warning("%s (and %" PRIu64 " earlier calls)", why, more);
    }
    pthread_mutex_unlock(&f->lock);
    return holds ? 0 : DFS_ESTALE;
}

void fence_join(struct fence *f, const char *cluster_id, uint32_t volume_id, uint32_t directories)
{
    pthread_mutex_lock(&f->lock);
    if (uuid_is_text(bytes_str(cluster_id)) && take_cluster_locked(f, cluster_id)) {
        f->dirty |= !f->joined || f->mark.volume_id != volume_id || f->mark.directories != directories;
        f->belongs = f->joined = true;
        f->mark.volume_id = volume_id;
        f->mark.directories = directories;
    }
    pthread_mutex_unlock(&f->lock);
}

void fence_add_dir(struct fence *f)
{
    pthread_mutex_lock(&f->lock);
    f->dirty |= f->belongs;
    pthread_mutex_unlock(&f->lock);
    fence_keep(f);
}

struct fencing_token fence_known(struct fence *f)
{
    struct fencing_token m = {.term = 0};
    pthread_mutex_lock(&f->lock);
    if (f->belongs)
        memcpy(m.cluster_id, f->mark.id, sizeof m.cluster_id);
    m.term = f->mark.term;
    pthread_mutex_unlock(&f->lock);
    return m;
}

static bool is_dirty_locked(const struct fence *f)
{
    return f->dirty || (f->failures != 0 && clock_mono_ms() >= f->retry_ms);
}

bool fence_is_dirty(struct fence *f)
{
    pthread_mutex_lock(&f->lock);
    bool dirty = is_dirty_locked(f);
    pthread_mutex_unlock(&f->lock);
    return dirty;
}

void fence_keep(struct fence *f)
{
    pthread_mutex_lock(&f->writing);
    pthread_mutex_lock(&f->lock);
    struct cluster_mark mark = f->mark;
    bool dirty = is_dirty_locked(f), joined = f->joined;
    f->dirty = false;
    pthread_mutex_unlock(&f->lock);
    if (dirty) {
        int rc = store_join_cluster(f->store, &mark, joined);
        pthread_mutex_lock(&f->lock);
        f->tried = mark;
        f->failures = rc == 0 ? 0 : f->failures + 1;
        f->retry_ms = clock_mono_ms() + backoff_ms(RETRY, f->failures);
        pthread_mutex_unlock(&f->lock);
    }
    pthread_mutex_unlock(&f->writing);
}

void fence_keep_term(struct fence *f)
{
    pthread_mutex_lock(&f->lock);
    bool due = f->belongs && (f->tried.term != f->mark.term || strcmp(f->tried.id, f->mark.id) != 0);
    pthread_mutex_unlock(&f->lock);
    if (due)
        fence_keep(f);
}
