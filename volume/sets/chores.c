/* Making and removing copies: see chores.h. */
#include "volume/sets/chores.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/store_aside.h"

#define SWEEP_EVERY_S 600u
#define SWEEPS_IN_A_LIFE 10u
/* Ids that were handed out just before a copy left its set still name this server, which relays their writes meanwhile. */
#define LINGER_MS 5000u
#define LOOK_AGAIN_MS 250u

/* ---- on the chores' thread ---- */
static bool has_a_use(struct chores *h)
{
    pthread_mutex_lock(&h->table->lock);
    const struct copy *c = copies_get(h->table, h->volume_id);
    bool usable = c != NULL && c->present && !c->broken && c->folder == h->folder;
    pthread_mutex_unlock(&h->table->lock);
    return usable;
}

static int make(struct chores *h, char why[COPY_WHY_MAX])
{
    struct store *store = h->table->store;
    const struct copy_kind *k = h->kind;
    if (has_a_use(h))
        return 0;
    int rc = k != NULL ? store_folder_writable(store, h->folder) : DFS_EPROTO;
    if (rc == 0)
        rc = store_set_aside(store, h->volume_id);
    if (rc == 0 || rc == DFS_ENOVOLUME)
        rc = store_set_leftovers_aside(store, h->volume_id);
    if (rc == 0)
        rc = store_allocate_in(store, h->folder, h->volume_id, bytes_str(k->collection), k->placement, k->ttl, k->version, why);
    return rc;
}

static void finish(struct chores *h, int rc, const char *why)
{
    struct copies *t = h->table;
    pthread_mutex_lock(&t->lock);
    struct copy *c = copies_get(t, h->volume_id);
    if (c != NULL && c->chore == h->chore && copy_generation(c) == h->generation) {
        c->chore = CHORE_NONE;
        if (h->chore == CHORE_MAKE && rc != 0)
            copy_say(t, c, DFS_PB__COPY_STATE__COPY_STUCK, why);
        else if (h->chore != CHORE_MAKE && !c->present && !store_has_unserved(t->store, c->id))
            copy_deleted(t, c);
        copy_settle(t, c);
    }
    pthread_mutex_unlock(&t->lock);
}

/* What was set aside may be the best that is left, until the copy in its place is whole. */
static bool is_still_needed(struct copies *t, uint32_t volume_id)
{
    pthread_mutex_lock(&t->lock);
    const struct copy *c = copies_find(t, volume_id);
    bool needed = c != NULL && !c->deleted && members_ours(c->set) != NOT_OURS && (c->partial || c->resigned);
    pthread_mutex_unlock(&t->lock);
    return needed;
}

static void sweep(struct chores *h)
{
    struct store *store = h->table->store;
    struct aside *v;
    uint32_t count;
    if (store_list_aside(store, &v, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++) {
        if (!h->swept) /* a crash may have come between two files */
            (void)store_set_leftovers_aside(store, v[i].volume_id);
        if (clock_wall_s() > v[i].since_s + h->aside_s && !is_still_needed(h->table, v[i].volume_id))
            (void)store_remove_aside(store, &v[i]);
    }
    h->swept = true;
    free(v);
}

static void run_chore(struct work *w)
{
    struct chores *h = CONTAINER_OF(w, struct chores, work);
    char why[COPY_WHY_MAX] = "";
    int rc = 0;
    switch (h->chore) {
    case CHORE_NONE:
        sweep(h);
        return;
    case CHORE_MAKE:
        rc = make(h, why);
        break;
    case CHORE_SET_ASIDE:
        rc = store_set_aside(h->table->store, h->volume_id);
        break;
    case CHORE_DROP:
        rc = store_drop_volume(h->table->store, h->volume_id);
        break;
    }
    if (why[0] == '\0')
        snprintf(why, sizeof why, "%s", dfs_err_text(rc));
    if (rc != 0 && rc != DFS_ENOVOLUME)
        log_warning("cannot %s copy of volume %" PRIu32 ": %s", h->chore == CHORE_MAKE ? "begin a" : "give up the", h->volume_id,
                    why);
    finish(h, rc, why);
}

/* ---- on the control loop ---- */
static void done_chore(struct work *w)
{
    struct chores *h = CONTAINER_OF(w, struct chores, work);
    free(h->kind);
    h->kind = NULL;
    h->busy = false;
    chores_wake(h);
}

/* The leader gives an order once, so a removal is kept until the disk can carry it out. */
static bool waits_for_disk(const struct chores *h, const struct copy *c)
{
    struct volume_info v;
    return c->chore != CHORE_MAKE && store_volume_info(h->table->store, c->id, &v) &&
           (v.no_write & (VOLUME_DISK_STALLED | VOLUME_DISK_FAILED)) != 0;
}

static bool has_to_wait(const struct copy *c)
{
    bool loading = c->present && !c->open && !c->broken;
    return loading || (c->chore == CHORE_SET_ASIDE && clock_mono_ms() < c->full_until_ms + LINGER_MS);
}

/* Writes wait for a volume that is to be made, so that comes first. */
static struct copy *most_urgent_locked(struct chores *h)
{
    struct copy *best = NULL;
    for (struct copy *c = NULL; (c = copies_next(h->table, c)) != NULL;) {
        if (c->chore == CHORE_NONE)
            continue;
        if (has_to_wait(c) || waits_for_disk(h, c))
            loop_timer_set(&h->again, LOOK_AGAIN_MS);
        else if (best == NULL || c->chore == CHORE_MAKE)
            best = c;
    }
    return best;
}

void chores_wake(struct chores *h)
{
    if (h->busy || h->pool == NULL)
        return;
    pthread_mutex_lock(&h->table->lock);
    struct copy *c = most_urgent_locked(h);
    h->chore = c != NULL ? c->chore : CHORE_NONE;
    if (c != NULL) {
        h->volume_id = c->id;
        h->generation = copy_generation(c);
        h->folder = copy_home(c, c->set);
    }
    if (c != NULL && c->chore == CHORE_MAKE) {
        h->kind = c->kind;
        c->kind = NULL;
    }
    pthread_mutex_unlock(&h->table->lock);
    if (c == NULL && !h->sweep_due)
        return;
    h->sweep_due &= c != NULL;
    h->busy = true;
    work_submit(h->pool, &h->work);
}

static void on_again(void *arg)
{
    chores_wake(arg);
}

static void on_sweep(void *arg)
{
    struct chores *h = arg;
    h->sweep_due = true;
    chores_wake(h);
    loop_timer_set(&h->timer, 1000 * min_u64(SWEEP_EVERY_S, 1 + h->aside_s / SWEEPS_IN_A_LIFE));
}

int chores_init(struct chores *h, struct copies *table, struct loop *control, uint64_t aside_s)
{
    h->table = table;
    h->aside_s = aside_s;
    h->work = (struct work){.loop = control, .run = run_chore, .done = done_chore};
    loop_timer_init(&h->timer, control, on_sweep, h);
    loop_timer_init(&h->again, control, on_again, h);
    return work_pool_new("vs-chores", 1, &h->pool);
}

void chores_start(struct chores *h)
{
    on_sweep(h);
}

void chores_stop(struct chores *h)
{
    loop_timer_release(&h->timer);
    loop_timer_release(&h->again);
    if (h->pool != NULL)
        work_pool_free(h->pool);
    h->pool = NULL;
}
