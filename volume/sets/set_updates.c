/* Adopts the replica sets that the leader, another master or a peer has sent, and loads the stored ones at startup.
 *
 * Updates queue on the control loop.  The thread vs-sets then takes all that wait as one batch (run_batch()):
 *
 *   1. stage() decodes each update, and keeps a newer set as its entry's `coming`. Requests still see the old set.
 *   2. save() rewrites the set file of each directory that is affected, once for the whole batch.
 *   3. install() makes the new sets current, which updates the engine's guards and the views.
 *
 * So a server accepts writes of a generation only after that generation is on its disk, and a crash cannot take it back to an older
 * one.  If a set file cannot be written, its sets are installed as `unsaved`, and those replicas reject writes until a later save
 * succeeds.  If a set file is unusable at startup, the volumes of that directory wait for the leader.
 *
 * Terms: a *replica set* lists the replicas of a volume, and the *leader* (the leading master) raises its *generation* with each
 * change. An *entry* is a volume's record in the replica table. A *set file* stores the sets of one data directory. A *shard set*
 * describes erasure-coded data of a volume, and its *holders* are the directories that store the shards. */
#include "volume/sets/set_updates.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/loop_call.h"
#include "volume/engine/store_health.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_shards.h"

#define WAITING_BYTES_MAX (64u << 20)
#define MAINTAIN_EVERY_MS 5000u
/* How long a set is kept after its volume is gone: as long as a client's cached list of the volume's locations may name this
 * server. */
#define FORGET_AFTER_MS VOLUME_LOOKUP_TTL_MS

/* ---- from a message ---- */
static struct replica_spec *kind_of(const DfsPb__VolumeKind *m)
{
    struct replica_placement placement;
    if (m == NULL || m->replica_placement > UINT8_MAX || m->version > UINT8_MAX || strlen(m->collection) > COLLECTION_NAME_MAX ||
        replica_placement_from_byte((uint8_t)m->replica_placement, &placement) != 0)
        return NULL;
    struct replica_spec *kind = malloc(sizeof *kind + strlen(m->collection) + 1);
    if (kind == NULL)
        return NULL;
    *kind = (struct replica_spec){.placement = placement, .ttl = ttl_from_u32(m->ttl), .version = (uint8_t)m->version};
    memcpy(kind->collection, m->collection, strlen(m->collection) + 1);
    return kind;
}

static const struct members *newest(const struct local_replica *replica)
{
    return replica->coming != NULL ? replica->coming : replica->set;
}

/* Whether m should replace the set `had`. A higher generation always does. Within one generation only the leader can update a set,
 * which is needed because the flag `awaits` can change, and because a recovered Raft log may reuse a number. */
static bool is_newer(const struct members *m, const struct members *had, enum update_source source)
{
    if (had == NULL || m->generation != had->generation)
        return had == NULL || m->generation > had->generation;
    return source == UPDATE_FROM_LEADER && (!members_equal(m, had) || m->awaits != had->awaits);
}

/* Makes m the volume's next set (`coming`), if m is newer, and marks the directories whose set files must change. Takes ownership
 * of m. */
static int stage_locked(struct replica_table *t, const DfsPb__ReplicaSet *told, struct members *m, const struct set_update *n)
{
    struct local_replica *replica = replica_table_get(t, told->volume_id);
    const enum update_source source = n->source;
    bool may_lack_kind = source == UPDATE_FROM_PEER || source == UPDATE_FROM_MASTER;

    if (replica != NULL && newest(replica) != NULL && newest(replica)->generation == m->generation && told->source != 0)
        replica->advised_source = told->source; /* take the advised backfill source even if a peer sent the set first */
    /* Ignore a set that is not newer, or that needs a new replica without describing it (`kind`). Also ignore an empty set, which
     * ends a volume, if the local replica may have been put here later, or the leader would have that replica quarantined. */
    if (replica == NULL || !is_newer(m, newest(replica), source) ||
        (may_lack_kind && told->kind == NULL && local_replica_needs_creating(replica, m)) ||
        (m->count == 0 && replica->present && replica->set == NULL && (may_lack_kind || n->received_ms < replica->replaced_ms))) {
        free(m);
        return replica != NULL ? 0 : DFS_ENOMEM;
    }
    if (told->kind != NULL) {
        free(replica->kind);
        replica->kind = kind_of(told->kind);
    }
    free(replica->coming);
    replica->coming = m;
    replica->advised_source = told->source;
    t->in_force = t->masters != MASTERS_KEEP_NONE;
    if (source != UPDATE_FROM_DISK)
        t->dirty |=
            1ull << local_replica_dir(replica, m) | 1ull << local_replica_dir(replica, replica->set != NULL ? replica->set : m);
    return 0;
}

static bool replica_needs(const struct local_replica *replica, uint64_t id)
{
    return replica != NULL && !replica->deleted &&
           (members_shard_set_state(newest(replica), id) != DFS_PB__SHARD_SET_STATE__SHARD_SET_STATE_NONE ||
            replica->uses.by_superblock == id);
}

/* Returns a bit for each local directory whose set file stores the shard set: those that hold a shard, and that of the volume's
 * replica. */
static uint64_t dirs_of(struct replica_table *t, const struct known_shard_set *set)
{
    const struct local_replica *replica = replica_table_find(t, set->volume_id);
    uint64_t dirs = replica != NULL && !replica->deleted ? 1ull << local_replica_dir(replica, newest(replica)) : 0;
    for (const struct known_holder *h = set->holders; h < set->holders + set->count; h++) {
        uint32_t dir_index = h->at->dir_index;
        dirs |= dir_index != NOT_OURS ? 1ull << dir_index : 0;
    }
    return dirs;
}

static bool is_ours(const struct set_updates *in, const char *uuid)
{
    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX && uuid[0] != '\0'; i++)
        if (in->uuids[i] != NULL && strcmp(in->uuids[i], uuid) == 0)
            return true;
    return false;
}

/* Puts a shard set into the table, if it is newer. A version from the leader is always taken, because generations restart if the
 * masters lose their Raft log. Takes ownership of `set`. */
static int stage_shard_set_locked(struct set_updates *in, const DfsPb__ShardSet *told, struct known_shard_set *set,
                                  const struct set_update *n)
{
    struct replica_table *t = in->table;
    const struct known_shard_set *had = shard_table_find(&t->shards, set->id);
    if (had != NULL && n->source != UPDATE_FROM_LEADER && (had->stream != 0 || had->generation >= set->generation)) {
        free(set);
        return 0;
    }
    set->needed_ms = clock_mono_ms();
    if (n->source == UPDATE_FROM_LEADER) {
        set->stream = n->stream;
        set->encodes = is_ours(in, told->encoder_uuid);
        set->verifies = is_ours(in, told->verifier_uuid);
        set->may_encode = had != NULL && had->stream != 0 ? had->may_encode : n->stream == t->shards.briefed_stream;
    }
    if (n->source != UPDATE_FROM_DISK && (had == NULL || !known_shard_set_equal(had, set)))
        t->dirty |= dirs_of(t, set) | (had != NULL ? dirs_of(t, had) : 0);
    t->changed(t);
    return shard_table_put(&t->shards, set);
}

static int stage_shard_sets(struct set_updates *in, const struct set_update *n, struct member_location *const *known)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < n->m->n_shard_sets; i++) {
        struct known_shard_set *set;
        rc = known_shard_set_from_message(n->m->shard_sets[i], known, n->m->n_locations, &set);
        pthread_mutex_lock(&in->table->lock);
        if (rc == 0)
            rc = stage_shard_set_locked(in, n->m->shard_sets[i], set, n);
        pthread_mutex_unlock(&in->table->lock);
    }
    pthread_mutex_lock(&in->table->lock);
    if (n->source == UPDATE_FROM_LEADER && n->m->acked_heartbeat != 0) /* noted now: the same batch may have a later update */
        in->table->shards.briefed_stream = n->stream;
    pthread_mutex_unlock(&in->table->lock);
    return rc;
}

static int stage(struct set_updates *in, const struct set_update *n)
{
    struct replica_table *t = in->table;
    const DfsPb__SetUpdate *set_update = n->m;
    enum update_source source = n->source;
    struct member_location **known = calloc(set_update->n_locations + 1, sizeof *known);
    int rc = known != NULL ? 0 : DFS_ENOMEM;
    for (size_t i = 0; rc == 0 && i < set_update->n_locations; i++) {
        rc = member_locations_learn(&t->member_locations, set_update->locations[i], source == UPDATE_FROM_LEADER, &known[i]);
        if (rc == 0)
            member_location_exempt(known[i]);
        if (rc == 0 && source == UPDATE_FROM_LEADER)
            known[i]->stopped = set_update->locations[i]->stopped != 0;
    }
    for (size_t i = 0; rc == 0 && i < set_update->n_sets; i++) {
        struct members *m;
        rc = members_from_message(set_update->sets[i], known, set_update->n_locations, &m);
        pthread_mutex_lock(&t->lock);
        if (rc == 0)
            rc = stage_locked(t, set_update->sets[i], m, n);
        pthread_mutex_unlock(&t->lock);
    }
    if (rc == 0)
        rc = stage_shard_sets(in, n, known);
    free(known);
    return rc;
}

/* ---- to the disk ---- */
struct sets_write {
    struct set_updates *in;
    uint32_t dir_index;
    uint8_t *packed;
    size_t bytes;
    int rc;
};

static void run_write(void *arg)
{
    struct sets_write *w = arg;
    struct store *store = w->in->table->store;
    struct set_file *file = &w->in->files[w->dir_index];
    struct bytes body = bytes_of(w->packed, w->bytes);
    w->rc = store_dir_writable(store, w->dir_index);
    if (w->rc == 0)
        w->rc = set_file_write(file, body);
    if (w->rc == DFS_ENOSPC && store_dir_release_reserve(store, w->dir_index))
        w->rc = set_file_write(file, body);
}

static void end_write(void *arg)
{
    struct sets_write *w = arg;
    free(w->packed);
    w->in->writing[w->dir_index] = false;
}

static int write_kept(struct set_updates *in, uint32_t dir_index, const DfsPb__SetFile *kept)
{
    static const struct disk_job job = {.run = run_write, .release = end_write, .arg_bytes = sizeof(struct sets_write)};
    if (in->writing[dir_index]) /* an earlier write still waits for the disk */
        return DFS_ETIMEOUT;
    struct sets_write w = {.in = in, .dir_index = dir_index, .packed = malloc(dfs_pb__set_file__get_packed_size(kept))};
    if (w.packed == NULL)
        return DFS_ENOMEM;
    w.bytes = dfs_pb__set_file__pack(kept, w.packed);
    in->writing[dir_index] = true;
    if (!store_run_on_disk(in->table->store, dir_index, &job, &w))
        return DFS_ETIMEOUT;
    end_write(&w);
    return w.rc;
}

static int save_dir(struct set_updates *in, uint32_t dir_index)
{
    struct replica_table *t = in->table;
    DfsPb__SetFile kept = DFS_PB__SET_FILE__INIT;
    struct set_list list = {.failed = false};
    pthread_mutex_lock(&t->lock);
    kept.incomplete = (t->incomplete >> dir_index & 1) != 0;
    kept.partial = calloc(t->count + 1, sizeof *kept.partial);
    for (struct local_replica *replica = NULL; kept.partial != NULL && (replica = replica_table_next(t, replica)) != NULL;) {
        const struct members *m = newest(replica);
        if (m == NULL || local_replica_dir(replica, m) != dir_index || (replica->deleted && !local_replica_is_partial(replica, m)))
            continue;
        set_list_add(&list, replica->id, m);
        if (local_replica_is_partial(replica, m))
            kept.partial[kept.n_partial++] = replica->id;
    }
    for (const struct known_shard_set *set = NULL; (set = shard_table_next(&t->shards, set)) != NULL;)
        if ((dirs_of(t, set) >> dir_index & 1) != 0)
            known_shard_set_list(set, &list);
    pthread_mutex_unlock(&t->lock);
    DfsPb__SetUpdate set_update = set_list_news(&list);
    kept.dir_uuid = in->uuids[dir_index];
    kept.update = &set_update;
    int rc = kept.partial == NULL || list.failed ? DFS_ENOMEM : write_kept(in, dir_index, &kept);
    free(kept.partial);
    set_list_release(&list);
    return rc;
}

static uint64_t take_dirty(struct replica_table *t)
{
    pthread_mutex_lock(&t->lock);
    uint64_t dirty = t->dirty;
    for (struct local_replica *replica = NULL; t->member_locations.moved && (replica = replica_table_next(t, replica)) != NULL;)
        if (replica->set != NULL)
            dirty |= 1ull << local_replica_dir(replica, replica->set);
    for (const struct known_shard_set *set = NULL; t->member_locations.moved && (set = shard_table_next(&t->shards, set)) != NULL;)
        dirty |= dirs_of(t, set);
    t->member_locations.moved = false;
    t->dirty = 0;
    pthread_mutex_unlock(&t->lock);
    return dirty;
}

static void save(struct set_updates *in, uint64_t dirs)
{
    for (uint32_t i = 0; i < store_location_count(in->table->store); i++) {
        uint64_t bit = 1ull << i;
        if ((dirs & bit) == 0 || in->uuids[i] == NULL)
            continue;
        int rc = save_dir(in, i);
        if (rc != 0 && (in->failed & bit) == 0)
            log_error("cannot write '%s/" SET_FILE_NAME "': %s; volumes there reject writes if their replica set changes",
                      in->files[i].dir, dfs_err_text(rc));
        in->failed = rc != 0 ? in->failed | bit : in->failed & ~bit;
        in->starved = rc == DFS_ENOFILES || rc == DFS_ENOMEM ? in->starved | bit : in->starved & ~bit;
    }
}

/* ---- into the table ---- */
/* Makes all coming sets current. That includes sets that could not be written. The server's permission to serve reads (its lease)
 * is renewed only once all sets are installed, so one bad disk would otherwise cost all the others that lease. */
static void install(struct set_updates *in)
{
    struct replica_table *t = in->table;
    pthread_mutex_lock(&t->lock);
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;) {
        if (replica->coming == NULL && !replica->unsaved)
            continue;
        uint32_t dir_index = local_replica_dir(replica, newest(replica));
        bool starved = (in->starved >> dir_index & 1) != 0;
        replica->unsaved = (in->failed >> dir_index & 1) != 0;
        replica->unreported |= replica->starved != starved;
        replica->starved = starved;
        if (replica->coming != NULL)
            local_replica_install(t, replica);
        else
            local_replica_refresh(t, replica);
    }
    pthread_mutex_unlock(&t->lock);
}

/* Whether an entry can be forgotten: its volume has been gone for FORGET_AFTER_MS, and the leader knows that. */
static bool is_over(struct replica_table *t, const struct local_replica *replica)
{
    bool told =
        t->masters != MASTERS_KEEP_SETS ? replica->set == NULL : !replica->unreported && replica->last_heartbeat <= t->responded;
    if (replica->present || replica->set_task != SET_TASK_NONE || !told || clock_mono_ms() < replica->since_ms + FORGET_AFTER_MS)
        return false;
    return replica->deleted || (members_ours(replica->set) == NOT_OURS && !store_has_unserved(t->store, replica->id));
}

/* Whether this server must still know the shard set. It must until the leader has first responded, and while the local replica or a
 * local shard file belongs to the shard set. A local holder that has no file yet needs it only if the present leader has sent
 * it. */
static bool is_needed(struct replica_table *t, const struct known_shard_set *set)
{
    struct shard_file_info file;
    if (t->shards.briefed_stream == 0 || replica_needs(replica_table_find(t, set->volume_id), set->id))
        return true;
    for (const struct known_holder *h = set->holders; h < set->holders + set->count; h++) {
        struct shard_place place = {set->id, h->shard, h->at->dir_index};
        bool is_due = h->role <= DFS_PB__HOLDER_ROLE__HOLDER_ROLE_INCOMING && set->stream >= t->shards.briefed_stream;
        if (place.dir_index != NOT_OURS && (is_due || store_shard_info(t->store, place, &file)))
            return true;
    }
    return false;
}

static void forget_shard_sets_locked(struct replica_table *t)
{
    for (struct known_shard_set *set = shard_table_next(&t->shards, NULL), *next; set != NULL; set = next) {
        next = shard_table_next(&t->shards, set);
        if (is_needed(t, set)) {
            set->needed_ms = clock_mono_ms();
        } else if (clock_mono_ms() >= set->needed_ms + FORGET_AFTER_MS) {
            t->dirty |= dirs_of(t, set);
            shard_table_remove(&t->shards, set);
        }
    }
}

static void forget_what_is_over(struct replica_table *t)
{
    pthread_mutex_lock(&t->lock);
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;)
        if (is_over(t, replica))
            local_replica_forget(t, replica);
    forget_shard_sets_locked(t);
    pthread_mutex_unlock(&t->lock);
}

/* ---- directories ---- */
struct dir_change {
    struct loop_call *call;
    struct set_updates *in;
    uint32_t dir_index;
    bool added;
    const char *uuid;
    struct set_file file; /* the directory's set file; the next three fields are the result of reading it */
    char *body;
    size_t bytes;
    int read_rc;
    int rc;
};

/* Reads the set file of the directory into d. Returns false if the server has released that directory. */
static bool read_dir(struct dir_change *d)
{
    struct location_info info;
    store_location_info(d->in->table->store, d->dir_index, &info);
    if (info.released)
        return false;
    d->uuid = info.uuid;
    d->file = (struct set_file){.dir = info.dir};
    d->read_rc = set_file_read(&d->file, &d->body, &d->bytes);
    return true;
}

static int take_kept(struct set_updates *in, uint32_t dir_index, const DfsPb__SetFile *kept)
{
    struct replica_table *t = in->table;
    if (kept == NULL || kept->update == NULL)
        return DFS_ECORRUPT;
    if (strcmp(kept->dir_uuid, in->uuids[dir_index]) != 0)
        return DFS_ESTALE;
    int rc = stage(in, &(struct set_update){.m = kept->update, .source = UPDATE_FROM_DISK});
    pthread_mutex_lock(&t->lock);
    for (size_t i = 0; i < kept->n_partial; i++) {
        struct local_replica *replica = replica_table_find(t, kept->partial[i]);
        if (replica == NULL || (replica->present && replica->set != NULL && members_ours(replica->set) < replica->set->full))
            continue; /* an incomplete copy here says nothing about an in-sync replica in another directory */
        if (replica->coming != NULL || (replica->set != NULL && !replica->present))
            replica->partial = replica->coming != NULL || members_ours(replica->set) >= replica->set->full;
    }
    t->incomplete |= (uint64_t)(kept->incomplete != 0) << dir_index;
    t->dirty |= (uint64_t)in->files[dir_index].uneven << dir_index;
    pthread_mutex_unlock(&t->lock);
    return rc;
}

static void load_dir(struct set_updates *in, const struct dir_change *d)
{
    int rc = d->read_rc;
    if (rc == 0) {
        ProtobufCMessage *kept = grpc_unpack(&dfs_pb__set_file__descriptor, bytes_of(d->body, d->bytes));
        rc = take_kept(in, d->dir_index, (const DfsPb__SetFile *)kept);
        protobuf_c_message_free_unpacked(kept, NULL);
    }
    if (rc == 0 || rc == DFS_ENOTFOUND)
        return;
    pthread_mutex_lock(&in->table->lock);
    in->table->incomplete |= 1ull << d->dir_index;
    pthread_mutex_unlock(&in->table->lock);
    log_warning("cannot use '%s/" SET_FILE_NAME "': %s; the volumes there wait for the leader to send their replica sets",
                d->file.dir, rc == DFS_ESTALE ? "it belongs to another directory" : dfs_err_text(rc));
}

static int add_dir(struct set_updates *in, const struct dir_change *d)
{
    struct replica_table *t = in->table;
    DfsPb__Location self = in->self;
    struct member_location *p;
    self.uuid = (char *)(uintptr_t)d->uuid; /* only read */
    int rc = member_locations_learn(&t->member_locations, &self, true, &p);
    if (rc != 0)
        return rc;
    in->files[d->dir_index] = d->file;
    pthread_mutex_lock(&t->lock);
    if (p->dir_index == NOT_OURS)
        p->dir_index = d->dir_index;
    p->stopped = false;
    in->uuids[d->dir_index] = p->uuid;
    replica_table_refresh_all(t); /* the sets may already name a directory that comes from another server */
    pthread_mutex_unlock(&t->lock);
    return 0;
}

/* Forgets a data directory.  Afterwards the table is as if the server had started without it. */
static void remove_dir(struct set_updates *in, uint32_t dir_index)
{
    struct replica_table *t = in->table;
    pthread_mutex_lock(&t->lock);
    for (struct local_replica *replica = NULL; (replica = replica_table_next(t, replica)) != NULL;) {
        uint32_t ours = members_ours(replica->set);
        (void)replica_table_get(t, replica->id); /* this notices that the volume is gone */
        if (!replica->present && ours != NOT_OURS && replica->set->v[ours]->dir_index == dir_index)
            local_replica_forget(t, replica);
    }
    for (struct member_location *p = t->member_locations.first; p != NULL; p = p->next)
        if (p->dir_index == dir_index)
            p->dir_index = NOT_OURS;
    in->uuids[dir_index] = NULL;
    t->incomplete &= ~(1ull << dir_index);
    in->failed &= ~(1ull << dir_index);
    replica_table_refresh_all(t);
    pthread_mutex_unlock(&t->lock);
}

static void change_dir(struct set_updates *in, struct dir_change *d)
{
    if (!d->added)
        remove_dir(in, d->dir_index);
    else if ((d->rc = add_dir(in, d)) == 0)
        load_dir(in, d);
}

static void on_dir_change(struct loop_call *call, void *arg)
{
    struct dir_change *d = arg;
    d->call = call;
    d->in->dir_waiting = d;
    set_updates_wake(d->in);
}

/* Adds or removes a data directory. A new directory's set file is read here, on the caller's thread, so that a new disk that hangs
 * cannot hold up the sets of the other directories. */
int set_updates_change_dir(struct set_updates *in, uint32_t dir_index, bool added)
{
    struct dir_change d = {.in = in, .dir_index = dir_index, .added = added};
    if (added && !read_dir(&d))
        return DFS_EUNAVAILABLE;
    int rc = loop_call(in->work.loop, on_dir_change, &d);
    free(d.body);
    return rc;
}

/* ---- batches ---- */
static void run_batch(struct work *w)
{
    struct set_updates *in = CONTAINER_OF(w, struct set_updates, work);
    if (in->dir_taking != NULL)
        change_dir(in, in->dir_taking);
    if (in->maintains) {
        forget_what_is_over(in->table);
        member_locations_resolve(&in->table->member_locations);
    }
    for (struct set_update *n = in->taking; n != NULL; n = n->next)
        n->rc = stage(in, n);
    save(in, take_dirty(in->table) | (in->maintains ? in->failed : 0));
    install(in);
}

static void free_update(struct set_update *n)
{
    for (struct set_update *next; n != NULL; n = next) {
        next = n->next;
        dfs_pb__set_update__free_unpacked(n->m, NULL);
        free(n);
    }
}

static void done_batch(struct work *w)
{
    struct set_updates *in = CONTAINER_OF(w, struct set_updates, work);
    for (const struct set_update *n = in->taking; n != NULL; n = n->next)
        if (n->source == UPDATE_FROM_LEADER)
            in->taken(in->arg, n);
    free_update(in->taking);
    in->taking = NULL;
    if (in->dir_taking != NULL)
        loop_call_end(in->dir_taking->call, in->dir_taking->rc);
    in->dir_taking = NULL;
    in->busy = false;
    set_updates_wake(in);
}

void set_updates_wake(struct set_updates *in)
{
    pthread_mutex_lock(&in->table->lock);
    bool due = in->waiting != NULL || in->dir_waiting != NULL || in->maintenance_due || in->table->dirty != 0;
    pthread_mutex_unlock(&in->table->lock);
    if (!due || in->busy || in->pool == NULL)
        return;
    in->taking = in->waiting;
    in->waiting = NULL;
    in->waiting_bytes = 0;
    in->dir_taking = in->dir_waiting;
    in->dir_waiting = NULL;
    in->maintains = in->maintenance_due;
    in->maintenance_due = false;
    in->busy = true;
    work_submit(in->pool, &in->work);
}

int set_updates_submit(struct set_updates *in, DfsPb__SetUpdate *m, enum update_source source, uint64_t stream)
{
    bool room = in->waiting_bytes < WAITING_BYTES_MAX;
    struct set_update *n = room ? malloc(sizeof *n) : NULL;
    if (n == NULL) {
        dfs_pb__set_update__free_unpacked(m, NULL);
        return room ? DFS_ENOMEM : DFS_EBUSY;
    }
    *n = (struct set_update){.m = m, .source = source, .stream = stream, .received_ms = clock_mono_ms()};
    *(in->waiting != NULL ? &in->last->next : &in->waiting) = n;
    in->last = n;
    in->waiting_bytes += sizeof *n + sizeof *m + dfs_pb__set_update__get_packed_size(m);
    set_updates_wake(in);
    return 0;
}

static void on_maintenance(void *arg)
{
    struct set_updates *in = arg;
    in->maintenance_due = true;
    set_updates_wake(in);
    loop_timer_set(&in->timer, MAINTAIN_EVERY_MS);
}

/* ---- lifecycle ---- */
int set_updates_init(struct set_updates *in, struct replica_table *table, struct loop *control, DfsPb__Location self)
{
    uint32_t dirs = store_location_count(table->store);
    struct dir_change found[STORE_LOCATIONS_MAX];
    int rc = 0;
    in->table = table;
    in->self = self;
    in->work = (struct work){.loop = control, .run = run_batch, .done = done_batch};
    loop_timer_init(&in->timer, control, on_maintenance, in);
    for (uint32_t i = 0; i < dirs; i++) {
        found[i] = (struct dir_change){.in = in, .dir_index = i};
        found[i].added = rc == 0 && read_dir(&found[i]);
        if (found[i].added)
            rc = add_dir(in, &found[i]);
    }
    for (uint32_t i = 0; i < dirs; i++) {
        if (rc == 0 && found[i].added)
            load_dir(in, &found[i]);
        free(found[i].body);
    }
    if (rc != 0)
        return rc;
    install(in);
    save(in, take_dirty(table));
    return work_pool_new("vs-sets", 1, &in->pool);
}

void set_updates_start(struct set_updates *in)
{
    loop_timer_set(&in->timer, MAINTAIN_EVERY_MS);
}

void set_updates_stop(struct set_updates *in)
{
    work_pool_free(in->pool);
    in->pool = NULL;
    loop_timer_release(&in->timer); /* done here, because the timer's loop is freed before set_updates_release() */
}

void set_updates_release(struct set_updates *in)
{
    free_update(in->waiting);
}
