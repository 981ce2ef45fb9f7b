/* From a message to the disk to the table: see keeper.h. */
#include "volume/sets/keeper.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/store_aside.h"

#define WAITING_BYTES_MAX (64u << 20)
#define TEND_EVERY_MS 5000u
/* A set outlives its volume for as long as others may have a look-up that names this server. */
#define FORGET_AFTER_MS VOLUME_LOOKUP_TTL_MS

/* ---- from a message ---- */
static struct copy_kind *kind_of(const DfsPb__VolumeKind *m)
{
    struct replica_placement placement;
    if (m == NULL || m->replica_placement > UINT8_MAX || m->version > UINT8_MAX || strlen(m->collection) > COLLECTION_NAME_MAX ||
        replica_placement_from_byte((uint8_t)m->replica_placement, &placement) != 0)
        return NULL;
    struct copy_kind *kind = malloc(sizeof *kind + strlen(m->collection) + 1);
    if (kind == NULL)
        return NULL;
    *kind = (struct copy_kind){.placement = placement, .ttl = ttl_from_u32(m->ttl), .version = (uint8_t)m->version};
    memcpy(kind->collection, m->collection, strlen(m->collection) + 1);
    return kind;
}

static const struct members *newest(const struct copy *c)
{
    return c->coming != NULL ? c->coming : c->set;
}

/* Within a generation only the leader may know better: `awaits` changes, and a recovered log may count the same number anew. */
static bool is_newer(const struct members *m, const struct members *had, enum news_source source)
{
    if (had == NULL || m->generation != had->generation)
        return had == NULL || m->generation > had->generation;
    return source == NEWS_OF_LEADER && (!members_equal(m, had) || m->awaits != had->awaits);
}

/* Takes m. */
static int stage_locked(struct copies *t, const DfsPb__ReplicaSet *told, struct members *m, enum news_source source)
{
    struct copy *c = copies_get(t, told->volume_id);
    bool may_lack_kind = source == NEWS_OF_SISTER || source == NEWS_OF_MASTER;
    if (c == NULL || !is_newer(m, newest(c), source) || (may_lack_kind && told->kind == NULL && copy_needs_making(c, m))) {
        free(m);
        return c != NULL ? 0 : DFS_ENOMEM;
    }
    if (told->kind != NULL) {
        free(c->kind);
        c->kind = kind_of(told->kind);
    }
    free(c->coming);
    c->coming = m;
    if (source != NEWS_OF_DISK)
        t->dirty |= 1ull << copy_home(c, m) | 1ull << copy_home(c, c->set != NULL ? c->set : m);
    return 0;
}

static int stage(struct copies *t, const DfsPb__SetNews *news, enum news_source source)
{
    struct place **known = calloc(news->n_places + 1, sizeof *known);
    int rc = known != NULL ? 0 : DFS_ENOMEM;
    for (size_t i = 0; rc == 0 && i < news->n_places; i++)
        rc = places_learn(&t->places, news->places[i], source == NEWS_OF_LEADER, &known[i]);
    for (size_t i = 0; rc == 0 && i < news->n_sets; i++) {
        struct members *m;
        rc = members_from_message(news->sets[i], known, news->n_places, &m);
        pthread_mutex_lock(&t->lock);
        if (rc == 0)
            rc = stage_locked(t, news->sets[i], m, source);
        pthread_mutex_unlock(&t->lock);
    }
    free(known);
    return rc;
}

/* ---- to the disk ---- */
static int write_kept(struct keeper *k, uint32_t folder, const DfsPb__KeptSets *kept)
{
    uint8_t *packed = malloc(dfs_pb__kept_sets__get_packed_size(kept));
    if (packed == NULL)
        return DFS_ENOMEM;
    struct bytes body = bytes_of(packed, dfs_pb__kept_sets__pack(kept, packed));
    int rc = store_folder_writable(k->table->store, folder);
    if (rc == 0)
        rc = set_file_write(&k->files[folder], body);
    if (rc == DFS_ENOSPC && store_folder_make_room(k->table->store, folder))
        rc = set_file_write(&k->files[folder], body);
    free(packed);
    return rc;
}

static int save_folder(struct keeper *k, uint32_t folder)
{
    struct copies *t = k->table;
    DfsPb__KeptSets kept = DFS_PB__KEPT_SETS__INIT;
    struct set_list list = {.failed = false};
    pthread_mutex_lock(&t->lock);
    kept.incomplete = (t->incomplete >> folder & 1) != 0;
    kept.partial = calloc(t->count + 1, sizeof *kept.partial);
    for (struct copy *c = NULL; kept.partial != NULL && (c = copies_next(t, c)) != NULL;) {
        const struct members *m = newest(c);
        if (m == NULL || copy_home(c, m) != folder || (c->deleted && !copy_is_partial(c, m)))
            continue;
        set_list_add(&list, c->id, m);
        if (copy_is_partial(c, m))
            kept.partial[kept.n_partial++] = c->id;
    }
    pthread_mutex_unlock(&t->lock);
    DfsPb__SetNews news = set_list_news(&list);
    kept.folder = k->uuids[folder];
    kept.news = &news;
    int rc = kept.partial == NULL || list.failed ? DFS_ENOMEM : write_kept(k, folder, &kept);
    free(kept.partial);
    set_list_release(&list);
    return rc;
}

static uint64_t take_dirty(struct copies *t)
{
    pthread_mutex_lock(&t->lock);
    uint64_t dirty = t->dirty;
    for (struct copy *c = NULL; t->places.moved && (c = copies_next(t, c)) != NULL;)
        if (c->set != NULL)
            dirty |= 1ull << copy_home(c, c->set);
    t->places.moved = false;
    t->dirty = 0;
    pthread_mutex_unlock(&t->lock);
    return dirty;
}

static void save(struct keeper *k, uint64_t folders)
{
    for (uint32_t i = 0; i < store_location_count(k->table->store); i++) {
        uint64_t bit = 1ull << i;
        if ((folders & bit) == 0)
            continue;
        int rc = save_folder(k, i);
        if (rc != 0 && (k->failed & bit) == 0)
            log_error("cannot write '%s/" SET_FILE_NAME "': %s; volumes there whose set changes take no writes", k->files[i].dir,
                      dfs_err_text(rc));
        k->failed = rc != 0 ? k->failed | bit : k->failed & ~bit;
    }
}

/* ---- into the table ---- */
/* Also what could not be written: one bad disk must not cost the other folders their lease. */
static void install(struct keeper *k)
{
    struct copies *t = k->table;
    pthread_mutex_lock(&t->lock);
    for (struct copy *c = NULL; (c = copies_next(t, c)) != NULL;) {
        if (c->coming == NULL && !c->unsaved)
            continue;
        c->unsaved = (k->failed >> copy_home(c, newest(c)) & 1) != 0;
        if (c->coming != NULL)
            copy_install(t, c);
        else
            copy_settle(t, c);
    }
    pthread_mutex_unlock(&t->lock);
}

static bool is_over(struct copies *t, const struct copy *c)
{
    bool told = t->masters != MASTERS_KEEP_SETS ? c->set == NULL : !c->untold && c->last_beat <= t->answered;
    if (c->present || c->chore != CHORE_NONE || !told || clock_mono_ms() < c->since_ms + FORGET_AFTER_MS)
        return false;
    return c->deleted || (members_ours(c->set) == NOT_OURS && !store_has_unserved(t->store, c->id));
}

static void forget_what_is_over(struct copies *t)
{
    pthread_mutex_lock(&t->lock);
    for (struct copy *c = NULL; (c = copies_next(t, c)) != NULL;)
        if (is_over(t, c))
            copy_forget(t, c);
    pthread_mutex_unlock(&t->lock);
}

/* ---- turns ---- */
static void run_turn(struct work *w)
{
    struct keeper *k = CONTAINER_OF(w, struct keeper, work);
    if (k->tends) {
        forget_what_is_over(k->table);
        places_resolve(&k->table->places);
    }
    for (struct news *n = k->taking; n != NULL; n = n->next)
        n->rc = stage(k->table, n->m, n->source);
    save(k, take_dirty(k->table) | (k->tends ? k->failed : 0));
    install(k);
}

static void free_news(struct news *n)
{
    for (struct news *next; n != NULL; n = next) {
        next = n->next;
        dfs_pb__set_news__free_unpacked(n->m, NULL);
        free(n);
    }
}

static void done_turn(struct work *w)
{
    struct keeper *k = CONTAINER_OF(w, struct keeper, work);
    for (const struct news *n = k->taking; n != NULL; n = n->next)
        if (n->source == NEWS_OF_LEADER)
            k->taken(k->arg, n);
    free_news(k->taking);
    k->taking = NULL;
    k->busy = false;
    keeper_wake(k);
}

void keeper_wake(struct keeper *k)
{
    pthread_mutex_lock(&k->table->lock);
    bool due = k->waiting != NULL || k->tend_due || k->table->dirty != 0;
    pthread_mutex_unlock(&k->table->lock);
    if (!due || k->busy || k->pool == NULL)
        return;
    k->taking = k->waiting;
    k->waiting = NULL;
    k->waiting_bytes = 0;
    k->tends = k->tend_due;
    k->tend_due = false;
    k->busy = true;
    work_submit(k->pool, &k->work);
}

int keeper_take(struct keeper *k, DfsPb__SetNews *m, enum news_source source, uint64_t stream)
{
    bool room = k->waiting_bytes < WAITING_BYTES_MAX;
    struct news *n = room ? malloc(sizeof *n) : NULL;
    if (n == NULL) {
        dfs_pb__set_news__free_unpacked(m, NULL);
        return room ? DFS_ENOMEM : DFS_EBUSY;
    }
    *n = (struct news){.m = m, .source = source, .stream = stream};
    *(k->waiting != NULL ? &k->last->next : &k->waiting) = n;
    k->last = n;
    k->waiting_bytes += sizeof *n + sizeof *m + dfs_pb__set_news__get_packed_size(m);
    keeper_wake(k);
    return 0;
}

static void on_tend(void *arg)
{
    struct keeper *k = arg;
    k->tend_due = true;
    keeper_wake(k);
    loop_timer_set(&k->timer, TEND_EVERY_MS);
}

/* ---- life ---- */
static int take_kept(struct keeper *k, uint32_t folder, const DfsPb__KeptSets *kept)
{
    struct copies *t = k->table;
    if (kept == NULL || kept->news == NULL)
        return DFS_ECORRUPT;
    if (strcmp(kept->folder, k->uuids[folder]) != 0)
        return DFS_ESTALE;
    int rc = stage(t, kept->news, NEWS_OF_DISK);
    for (size_t i = 0; i < kept->n_partial; i++) {
        struct copy *c = copies_find(t, kept->partial[i]);
        if (c != NULL && c->coming != NULL)
            c->partial = true;
    }
    t->in_force = t->in_force || kept->news->n_sets > 0;
    t->incomplete |= (uint64_t)(kept->incomplete != 0) << folder;
    t->dirty |= (uint64_t)k->files[folder].uneven << folder;
    return rc;
}

static void load_folder(struct keeper *k, uint32_t folder)
{
    char *body;
    size_t bytes;
    int rc = set_file_read(&k->files[folder], &body, &bytes);
    if (rc == 0) {
        ProtobufCMessage *kept = grpc_unpack(&dfs_pb__kept_sets__descriptor, bytes_of(body, bytes));
        rc = take_kept(k, folder, (const DfsPb__KeptSets *)kept);
        protobuf_c_message_free_unpacked(kept, NULL);
        free(body);
    }
    if (rc == 0 || rc == DFS_ENOTFOUND)
        return;
    k->table->incomplete |= 1ull << folder;
    log_warning("cannot use '%s/" SET_FILE_NAME "': %s; the volumes there wait for the leader to tell their sets",
                k->files[folder].dir, rc == DFS_ESTALE ? "it is another folder's" : dfs_err_text(rc));
}

static int add_folder(struct keeper *k, uint32_t folder, DfsPb__Place self)
{
    struct location_info info;
    struct place *p;
    store_location_info(k->table->store, folder, &info);
    self.uuid = (char *)(uintptr_t)info.uuid; /* only read */
    int rc = places_learn(&k->table->places, &self, true, &p);
    if (rc != 0)
        return rc;
    if (p->folder == NOT_OURS)
        p->folder = folder;
    k->uuids[folder] = p->uuid;
    k->files[folder].dir = info.dir;
    return 0;
}

int keeper_init(struct keeper *k, struct copies *table, struct loop *control, DfsPb__Place self)
{
    uint32_t folders = store_location_count(table->store);
    k->table = table;
    k->work = (struct work){.loop = control, .run = run_turn, .done = done_turn};
    loop_timer_init(&k->timer, control, on_tend, k);
    for (uint32_t i = 0; i < folders; i++) {
        int rc = add_folder(k, i, self);
        if (rc != 0)
            return rc;
    }
    for (uint32_t i = 0; i < folders; i++)
        load_folder(k, i);
    install(k);
    save(k, take_dirty(table));
    return work_pool_new("vs-sets", 1, &k->pool);
}

void keeper_start(struct keeper *k)
{
    loop_timer_set(&k->timer, TEND_EVERY_MS);
}

void keeper_stop(struct keeper *k)
{
    if (k->pool != NULL)
        work_pool_free(k->pool);
    k->pool = NULL;
}

void keeper_release(struct keeper *k)
{
    free_news(k->waiting);
    loop_timer_release(&k->timer);
}
