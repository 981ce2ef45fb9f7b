/* What the master and operators ask of the store: new volumes, volumes that go, marks.  Blocks: admin threads only. */
#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/append/zero_ahead.h"
#include "volume/engine/core/open_files.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/files/taken_ids.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/engine/store_quarantine.h"
#include "volume/engine/store_slots.h"
#include "volume/engine/trash/intake.h"

/* ---- allocate ---- */

struct allocation {
    uint32_t id;
    struct bytes collection;
    struct superblock sb;
    uint64_t preallocate_bytes;
    bool may_use_reserve; /* a directory that is low on space is the last resort */
};

/* Adds the writable volumes of the collection to the count of their location.  Without memory it adds none. */
static void count_writable(struct store *s, struct bytes collection, uint32_t counts[STORE_LOCATIONS_MAX])
{
    struct volume **volumes;
    uint32_t count;

    if (s->location_count == 1 || store_volumes(s, &volumes, &count) != 0)
        return;
    for (uint32_t i = 0; i < count; i++)
        if (atomic_load(&volumes[i]->no_write) == 0 && bytes_eq(bytes_str(volumes[i]->collection), collection))
            counts[volumes[i]->location->index]++;
    store_volumes_free(volumes, count);
}

/* Of the locations not tried yet, the one with the most free slots for each of its writable volumes of the collection.
 * Smaller disks thus take their share of the writes too. */
static struct disk_location *pick_location(struct store *s, struct bytes collection, const bool *tried)
{
    struct disk_location *best = NULL;
    uint32_t writable[STORE_LOCATIONS_MAX] = {0};
    double best_slots = 0;

    count_writable(s, collection, writable);
    for (uint32_t i = 0; i < s->location_count; i++) {
        double slots = tried[i] ? 0 : disk_location_free_slots(s->locations[i]) / (writable[i] + 1.0);

        if (slots > best_slots) {
            best = s->locations[i];
            best_slots = slots;
        }
    }
    return best;
}

/* Whether nothing but its lack of space keeps a data directory from taking a volume.  With -max 0 the slots follow the room, so
 * a full directory may have none. */
static bool has_slot_in_reserve(struct store *s, struct disk_location *loc)
{
    if (!atomic_load(&loc->low_space) || disk_type_is_journal(store_disk_type(s, loc->index)))
        return false;
    if (loc->read_only || loc->state != DIR_IN_USE || loc->draining || atomic_load(&loc->offline))
        return false;
    if (disk_location_no_write(loc) != 0)
        return false;
    if (!loc->max_volumes_auto)
        return atomic_load(&loc->volume_count) < disk_location_max_volumes(loc);
    struct open_files files = open_files_of(s);

    return files.volumes < files.volumes_max;
}

static struct disk_location *pick_reserve(struct store *s, const bool *tried)
{
    for (uint32_t i = 0; i < s->location_count; i++)
        if (!tried[i] && has_slot_in_reserve(s, s->locations[i]))
            return s->locations[i];
    return NULL;
}

/* Puts the volume into the table, which takes its slot, before any file is made: two requests must not both get one id, or the last
 * slot.  *loc is NULL when there is none.  *out comes with a reference. */
static int take_slot(struct store *s, const struct allocation *a, const bool *tried, struct disk_location **loc,
                     struct volume **out)
{
    static pthread_mutex_t choosing = PTHREAD_MUTEX_INITIALIZER; /* before the store's lock */
    struct volume *v = NULL;
    int rc;

    pthread_mutex_lock(&choosing);
    *loc = pick_location(s, a->collection, tried);
    if (*loc == NULL && a->may_use_reserve)
        *loc = pick_reserve(s, tried);
    rc = *loc != NULL ? volume_new(*loc, a->id, a->collection, &v) : DFS_ENOSPC;
    if (rc == 0) {
        v->offset_width = disk_location_offset_width(*loc);
        v->allocated_ms = clock_mono_ms();
        v->sb = a->sb; /* before a heartbeat may tell of it */
        rc = store_table_add(s, v);
        if (rc == 0) {
            volume_ref(v);
            *out = v;
        } else {
            volume_unref(v);
        }
    }
    pthread_mutex_unlock(&choosing);
    return rc;
}

struct creation {
    struct volume *volume; /* in the table, and with a reference, until it has been tried */
    struct superblock sb;
    uint64_t preallocate_bytes;
    int rc, error; /* error: errno */
};

static void end_creation(void *arg)
{
    struct creation *c = arg;

    if (c->rc != 0)
        store_table_remove(c->volume->location->store, c->volume);
    volume_unref(c->volume);
}

static void run_creation(void *arg)
{
    struct creation *c = arg;

    c->rc = volume_create(c->volume, &c->sb, c->preallocate_bytes);
    c->error = errno;
}

/* Takes the reference.  DFS_ETIMEOUT: the disk hangs, and the volume may still appear when it is back. */
static int create_volume(struct volume *v, const struct allocation *a)
{
    static const struct disk_job job = {.run = run_creation, .release = end_creation, .arg_bytes = sizeof(struct creation)};
    struct creation c = {v, a->sb, a->preallocate_bytes, DFS_ETIMEOUT, 0};

    if (!disk_location_run(v->location, &job, &c))
        return DFS_ETIMEOUT;
    end_creation(&c);
    errno = c.error;
    return c.rc;
}

/* Where it has tried, and in *rc how that went; NULL, and *rc as it was, when no slot is left. */
static struct disk_location *try_allocation(struct store *s, const struct allocation *a, const bool *tried, int *rc)
{
    struct disk_location *loc;
    struct volume *v = NULL;
    int slot_rc = take_slot(s, a, tried, &loc, &v);

    if (loc != NULL)
        *rc = slot_rc;
    if (slot_rc == 0)
        *rc = create_volume(v, a);
    return loc;
}

static void explain_no_slot(struct store *s, char reason[256])
{
    uint32_t low = 0, offline = 0, full = 0, failed = 0;

    for (uint32_t i = 0; i < s->location_count; i++) {
        struct disk_location *loc = s->locations[i];

        if (disk_location_is_released(loc))
            continue;
        if (atomic_load(&loc->offline))
            offline++;
        else if (disk_location_no_write(loc) != 0)
            failed++;
        else if (atomic_load(&loc->low_space))
            low++;
        else
            full++;
    }
    (void)snprintf(reason, 256,
                   "no slot for a volume: of %" PRIu32 " data directories %" PRIu32 " have all slots taken, %" PRIu32
                   " are low on space, %" PRIu32 " are missing",
                   full + low + offline + failed, full, low, offline);
    if (failed > 0)
        (void)snprintf(reason + strlen(reason), 256 - strlen(reason), ", %" PRIu32 " have a stalled or failed disk", failed);
}

/* The first volume of the log collection may be created before the masters have announced its name. */
static bool may_be_log(struct store *s, const char *collection)
{
    return !store_knows_gateway_collections(s) || store_collection_role(s, collection) == COLLECTION_JOURNAL_LOG;
}

/* In one of the locations that do not count as tried. */
static int allocate(struct store *s, struct allocation a, bool *tried, char reason[256])
{
    uint32_t volume_id = a.id;
    struct bytes collection = a.collection;
    char text[COLLECTION_NAME_MAX + 1];
    struct disk_location *loc;
    int rc;

    reason[0] = '\0';
    if (a.sb.version == 0)
        a.sb.version = NEEDLE_V3;
    /* Which names new collections may have is the master's to say. */
    if (volume_id == 0 || collection_name_text(collection, text) != 0 || a.sb.version > NEEDLE_V3) {
        (void)snprintf(reason, 256, "invalid volume id, collection name or version");
        return DFS_EINVAL;
    }
    a.collection = collection = bytes_str(text);
    a.may_use_reserve &= collection_holds_journals(store_collection_role(s, text));
    if (atomic_load(&s->shared.stopping))
        return DFS_EUNAVAILABLE;
    rc = store_check_untaken(s, volume_id, reason);
    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < s->location_count; i++)
        tried[i] |= disk_type_is_journal(store_disk_type(s, i)) && !may_be_log(s, text);
    rc = DFS_ENOSPC;
    explain_no_slot(s, reason);
    while ((loc = try_allocation(s, &a, tried, &rc)) != NULL) {
        if (rc == 0) {
            reason[0] = '\0';
            log_info("volume %" PRIu32 " of collection '%.*s' created in '%s'", volume_id, (int)collection.n, collection.p,
                     loc->dir_as_given);
            shared_changed(&s->shared);
            return 0;
        }
        (void)snprintf(reason, 256, "cannot create volume %" PRIu32 " in '%.120s': %s", volume_id, loc->dir_as_given,
                       dfs_err_text(rc));
        if (rc == DFS_EEXIST || rc == DFS_EINVAL || rc == DFS_ETIMEOUT)
            return rc;
        log_error("%s (%s)", reason, strerror(errno));
        tried[loc->index] = true;
    }
    return rc;
}

int store_allocate(struct store *s, uint32_t volume_id, struct bytes collection, struct replica_placement rp, struct ttl ttl,
                   uint8_t version, uint64_t preallocate_bytes, char reason[256])
{
    return store_allocate_on(s, NULL, volume_id, collection, rp, ttl, version, preallocate_bytes, reason);
}

int store_allocate_on(struct store *s, const char *disk_type, uint32_t volume_id, struct bytes collection,
                      struct replica_placement rp, struct ttl ttl, uint8_t version, uint64_t preallocate_bytes, char reason[256])
{
    struct allocation a = {volume_id, collection, {.version = version, .placement = rp, .ttl = ttl}, preallocate_bytes, true};
    bool tried[STORE_LOCATIONS_MAX] = {false};

    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        tried[i] = i >= s->location_count || !store_dir_suits(s, i, disk_type);
    return allocate(s, a, tried, reason);
}

int store_allocate_in(struct store *s, uint32_t folder, uint32_t volume_id, struct bytes collection, struct replica_placement rp,
                      struct ttl ttl, uint8_t version, char reason[256])
{
    struct allocation a = {volume_id, collection, {.version = version, .placement = rp, .ttl = ttl}, 0, false};
    bool tried[STORE_LOCATIONS_MAX];

    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        tried[i] = i != folder;
    return allocate(s, a, tried, reason);
}

/* ---- closing one ---- */

/* From here on nobody else closes or deletes it.  DFS_ELOADING, DFS_EBUSY; DFS_EUNAVAILABLE: its disk hangs. */
static int begin_closing(struct volume *v)
{
    unsigned before = atomic_load(&v->no_write);

    if (disk_monitor_hangs(v->location->monitor))
        return DFS_EUNAVAILABLE;
    do {
        if ((before & VOLUME_LOADING) != 0 && (before & VOLUME_BROKEN) == 0)
            return DFS_ELOADING;
        if ((before & VOLUME_CLOSING) != 0)
            return DFS_EBUSY;
    } while (!atomic_compare_exchange_weak(&v->no_write, &before, before | VOLUME_CLOSING));
    return 0;
}

/* What has to hold when it is closed for good; NULL: nothing. */
struct closing {
    bool (*may)(struct volume *v, void *arg);
    void *arg;
    bool remove; /* its files are to go */
    bool to_trash;
};

static bool is_empty(struct volume *v, void *arg)
{
    const bool *must_be_unused = arg;
    struct needle_map_stats stats;

    needle_map_stats(volume_gen_peek(v)->map, &stats);
    return stats.live_count == 0 && (!*must_be_unused || stats.deleted_count == 0);
}

/* Whoever moved another file to the volume's name, or took its write permission away, did not want that one to be removed. */
static int check_removable(struct volume *v, const struct volume_gen *g)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;

    (void)snprintf(path, sizeof path, "%s.dat", v->base);
    if (disk_stat(path, &st) != 0)
        return 0; /* there is none to be kept */
    if (g != NULL && (st.st_dev != g->dev || st.st_ino != g->ino)) {
        volume_set_no_write(v, VOLUME_OFFLINE, "'%s' is not the file that was opened: it is not removed", path);
        return DFS_EUNAVAILABLE;
    }
    if (!disk_mode_writable(&st)) {
        volume_set_no_write(v, VOLUME_PROTECTED, "'%s' has no write permission: it is not removed", path);
        return DFS_EREADONLY;
    }
    return 0;
}

static int close_if(struct volume *v, void *arg)
{
    const struct closing *c = arg;
    struct volume_gen *g = volume_gen_peek(v);
    int rc = volume_has_moved(v) ? DFS_EBUSY : c->remove ? check_removable(v, g) : 0;

    if (rc != 0)
        return rc;
    /* What cannot be opened is not known to be empty, or old. */
    if (c->may != NULL && (g == NULL || !c->may(v, c->arg)))
        return DFS_EBUSY;
    (void)volume_close(v); /* it goes, or says itself what it could not do */
    return 0;
}

int store_close_for_good(struct volume *v)
{
    struct closing closing = {.remove = false};
    int rc = begin_closing(v);

    if (rc == 0)
        rc = volume_on_writer(v, close_if, &closing);
    if (rc == 0)
        (void)volume_wait_for_generations(v); /* a slow reader keeps its descriptor, whatever becomes of the name */
    return rc;
}

/* ---- delete ---- */

void store_on_delete(struct store *s, void (*fn)(void *arg, uint32_t volume_id), void *arg)
{
    s->on_delete = fn;
    s->on_delete_arg = arg;
}

/* An older copy in another folder would be served at the next start, with all that was deleted. */
static int set_copies_aside(const struct volume *v)
{
    const char *name = v->base + strlen(v->location->dir) + 1;
    int rc = 0;

    for (uint32_t i = 0; i < v->location->store->location_count && rc == 0; i++) {
        const struct disk_location *loc = v->location->store->locations[i];
        char base[VOLUME_PATH_MAX], path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
        struct stat st;

        if (loc == v->location || disk_location_is_released(loc) || disk_location_path(loc, name, base) != 0)
            continue;
        if (disk_monitor_hangs(loc->monitor)) { /* its last listing has to do */
            rc = store_has_unserved(loc->store, v->id) ? DFS_EUNAVAILABLE : 0;
            continue;
        }
        (void)snprintf(path, sizeof path, "%s.dat", base);
        if (disk_stat(path, &st) != 0)
            continue;
        rc = volume_quarantine_file(base, ".dat");
        if (rc == 0)
            rc = disk_sync_folder(loc->dir);
        if (rc == 0)
            log_warning("'%s' is renamed: it duplicates volume %" PRIu32 ", which is being deleted", path, v->id);
        else
            log_error("'%s' cannot be renamed, so volume %" PRIu32 " is not deleted: %s", path, v->id, strerror(errno));
    }
    return rc;
}

static int delete_closed(struct volume *v, bool to_trash)
{
    struct store *s = v->location->store;

    CHECK((atomic_load(&v->no_write) & VOLUME_CLOSING) != 0);
    int rc = set_copies_aside(v);

    if (rc == 0 && to_trash)
        trash_take_volume(v);
    if (rc == 0)
        rc = volume_remove_files(v);
    if (rc != 0) {
        /* Its .dat is there still: serve it rather than hide it. */
        if (volume_wait_for_generations(v) == 0 && volume_load(v) == 0)
            volume_clear_no_write(v, VOLUME_CLOSING);
        return rc;
    }
    if (s->on_delete != NULL)
        s->on_delete(s->on_delete_arg, v->id);
    store_table_remove(s, v);
    log_info("volume %" PRIu32 " of collection '%s' deleted", v->id, v->collection);
    shared_changed(v->shared);
    return 0;
}

/* Drops the reference.  Returns whether the call met a volume that has moved meanwhile, and is to be repeated. */
static bool unref_and_repeat(struct volume *v, int rc)
{
    bool repeat = rc == DFS_EBUSY && volume_has_moved(v);

    volume_unref(v);
    return repeat;
}

static int close_and_delete(struct store *s, uint32_t volume_id, struct closing closing)
{
    struct volume *v = store_get(s, volume_id);
    int rc;

    if (v == NULL)
        return DFS_ENOVOLUME;
    rc = begin_closing(v);
    if (rc == 0) {
        rc = volume_on_writer(v, close_if, &closing);
        if (rc == 0)
            rc = delete_closed(v, closing.to_trash);
        else
            volume_clear_no_write(v, VOLUME_CLOSING);
    }
    return unref_and_repeat(v, rc) ? close_and_delete(s, volume_id, closing) : rc;
}

int store_delete_if(struct store *s, uint32_t volume_id, bool (*may)(struct volume *v, void *arg), void *arg)
{
    return close_and_delete(s, volume_id, (struct closing){.may = may, .arg = arg, .remove = true});
}

int store_drop_volume(struct store *s, uint32_t volume_id)
{
    return close_and_delete(s, volume_id, (struct closing){.remove = true, .to_trash = true});
}

/* A copy may have reset the file's time, and records before version 3 have none, so the later of the two counts.  The monotonic
 * clock protects the writes that were stamped while the wall clock was behind. */
static int check_expired(struct volume *v, const struct expiry_terms *t)
{
    const unsigned in_doubt = VOLUME_LOADING | VOLUME_BROKEN | VOLUME_OFFLINE | VOLUME_DAMAGED | VOLUME_PROTECTED;
    struct volume_info info;

    volume_info_get(v, &info);
    if ((info.no_write & in_doubt) != 0 || (digest_state_guard(v->digest_state).backfilling && !t->may_be_partial))
        return DFS_EBUSY;
    uint64_t written_s = max_u64(info.last_modified_s, info.last_append_ns / NS_PER_S), now_s = clock_wall_s();
    int64_t written_mono_s = atomic_load(&v->last_modified_mono_ms) / 1000; /* before the clock is read: no negative age */
    uint64_t age_s = min_u64(now_s - min_u64(now_s, written_s), (uint64_t)((int64_t)(clock_mono_ms() / 1000) - written_mono_s));

    return written_s < t->cutoff_s && age_s > t->ttl_s ? 0 : DFS_EEXIST;
}

static bool has_expired(struct volume *v, void *terms)
{
    return check_expired(v, terms) == 0;
}

int store_expire_volume(struct store *s, uint32_t volume_id, struct expiry_terms terms, bool apply)
{
    struct volume *v = store_get(s, volume_id);
    int rc = v == NULL ? DFS_ENOVOLUME : check_expired(v, &terms);

    volume_unref(v);
    if (rc != 0 || !apply)
        return rc;
    return close_and_delete(s, volume_id, (struct closing){.may = has_expired, .arg = &terms, .remove = true, .to_trash = true});
}

static int check_empty(struct volume *v, uint64_t quiet_s)
{
    const unsigned harmless = VOLUME_SEALED | VOLUME_DISK_LOW | VOLUME_CLOSING;
    int64_t written_s = atomic_load(&v->last_modified_mono_ms) / 1000;
    struct volume_info info;

    volume_info_get(v, &info);
    if ((info.no_write & ~harmless) != 0 || info.role != COLLECTION_USER || info.shard_set != 0 || atomic_load(&v->in_move) ||
        digest_state_guard(v->digest_state).backfilling)
        return DFS_EBUSY;
    uint64_t age_s = (uint64_t)((int64_t)(clock_mono_ms() / 1000) - written_s);

    return info.live_count == 0 && age_s >= quiet_s ? 0 : DFS_EEXIST;
}

static bool is_still_empty(struct volume *v, void *arg)
{
    const uint64_t *quiet_s = arg;

    return check_empty(v, *quiet_s) == 0;
}

int store_remove_empty(struct store *s, uint32_t volume_id, uint64_t quiet_s, bool apply)
{
    struct volume *v = store_get(s, volume_id);
    struct volume_info info;

    if (v == NULL)
        return DFS_ENOVOLUME;
    volume_info_get(v, &info);
    int rc = check_empty(v, quiet_s);

    volume_unref(v);
    if (rc != 0 || !apply)
        return rc;
    /* A write that comes after the check is younger than quiet_s, so a volume that was never written has nothing to undelete. */
    struct closing closing = {.may = is_still_empty, .arg = &quiet_s, .remove = true, .to_trash = volume_is_emptied(&info)};

    return close_and_delete(s, volume_id, closing);
}

bool store_empty_takes_slot(struct store *s, const struct volume_info *v)
{
    return !volume_is_emptied(v) || disk_location_counts_emptied(s->locations[v->location_index]);
}

int store_delete_volume(struct store *s, uint32_t volume_id, bool only_empty)
{
    struct volume_info info;

    if (!only_empty)
        return store_delete_if(s, volume_id, NULL, NULL);
    if (!store_volume_info(s, volume_id, &info))
        return DFS_ENOVOLUME;
    bool is_unused = info.file_count == 0 && info.compact_revision == 0;
    struct closing closing = {.may = is_empty, .arg = &is_unused, .remove = true, .to_trash = !is_unused};

    return close_and_delete(s, volume_id, closing);
}

int store_delete_collection(struct store *s, struct bytes collection, uint32_t *deleted)
{
    char text[COLLECTION_NAME_MAX + 1];
    struct volume **list;
    uint32_t count, done = 0;
    int rc;

    if (collection.n == 0 || collection_name_text(collection, text) != 0)
        return DFS_EINVAL;
    if (store_collection_role(s, text) != COLLECTION_USER)
        return DFS_EDENIED;
    rc = store_volumes(s, &list, &count);
    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count; i++) {
        int one;

        if (strcmp(list[i]->collection, text) != 0)
            continue;
        one = store_drop_volume(s, list[i]->id);
        if (one == 0)
            done++;
        else if (one != DFS_ENOVOLUME && rc == 0)
            rc = one;
    }
    store_volumes_free(list, count);
    *deleted = done;
    return rc;
}

/* ---- unmount, mount ---- */

int store_unmount(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    struct closing closing = {.remove = false};
    int rc;

    if (v == NULL)
        return DFS_ENOVOLUME;
    store_keep_read_failed(v);
    rc = begin_closing(v);
    if (rc == 0)
        rc = volume_on_writer(v, close_if, &closing);
    if (rc == 0) {
        volume_set_no_write(v, VOLUME_UNMOUNTED, NULL);
        rc = volume_wait_for_generations(v);
        store_table_remove(s, v);
        taken_ids_look(s, volume_id);
        log_info("volume %" PRIu32 " unmounted", volume_id);
        shared_changed(&s->shared);
    }
    volume_unref(v);
    return rc;
}

/* One that could not be opened may have been mended. */
static int mount_again(struct volume *v)
{
    unsigned before = atomic_load(&v->no_write);
    int rc;

    if ((before & VOLUME_BROKEN) == 0)
        return (before & VOLUME_LOADING) != 0 ? DFS_ELOADING : 0;
    rc = begin_closing(v);
    if (rc != 0)
        return rc;
    volume_clear_no_write(v, VOLUME_BROKEN);
    rc = volume_load(v);
    volume_clear_no_write(v, VOLUME_CLOSING);
    return rc;
}

/* In whatever folder it is; the newer one, where it is in two. */
static int find_unmounted(struct store *s, uint32_t volume_id, struct volume **out)
{
    struct volume *v = NULL;

    for (uint32_t i = 0; i < s->location_count; i++) {
        struct disk_location *loc = s->locations[i];
        struct volume *found;
        bool usable = loc->state == DIR_IN_USE && !disk_monitor_hangs(loc->monitor);
        int rc = !usable ? DFS_ENOTFOUND : disk_location_add(loc, volume_id, &found);

        if (rc != 0 && rc != DFS_ENOTFOUND && v == NULL)
            return rc;
        if (rc != 0)
            continue;
        if (v != NULL)
            volume_unref(v);
        v = found;
    }
    *out = v;
    return v == NULL ? DFS_ENOTFOUND : 0;
}

int store_mount(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);
    int rc;

    if (v != NULL) {
        rc = mount_again(v);
        volume_unref(v);
        return rc;
    }
    rc = find_unmounted(s, volume_id, &v);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? DFS_ENOVOLUME : rc;
    taken_ids_look(s, volume_id);
    rc = (atomic_load(&v->no_write) & VOLUME_BROKEN) != 0 ? DFS_ECORRUPT : volume_load(v);
    volume_unref(v);
    shared_changed(&s->shared);
    return rc;
}

/* ---- marks ---- */

#define VIF_LOG_INTERVAL_MS 60000u

static void vif_path(const struct volume *v, char out[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX])
{
    (void)snprintf(out, VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX, "%s.vif", v->base);
}

/* Reads the file, or what it would say. */
static int read_vif(const struct volume *v, struct volume_vif *vif)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc;

    vif_path(v, path);
    rc = volume_vif_read(path, vif);
    if (rc != 0 && rc != DFS_ECORRUPT)
        return rc;
    if (rc == DFS_ECORRUPT)
        volume_vif_init(vif);
    vif->version = v->sb.version;
    if (vif->offset_width == 0)
        vif->offset_width = v->offset_width;
    return 0;
}

/* The superblock of a damaged volume is not vouched for, so its file keeps what it had. */
static int write_vif(struct volume *v, struct volume_vif *vif)
{
    static struct log_gate gate;
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint64_t suppressed;
    int rc;

    pthread_mutex_lock(&v->lock);
    if ((atomic_load(&v->no_write) & VOLUME_DAMAGED) == 0)
        volume_vif_protect(vif, &v->sb);
    pthread_mutex_unlock(&v->lock);
    vif_path(v, path);
    rc = volume_vif_write(path, vif);
    if (rc != 0 && log_every(&gate, VIF_LOG_INTERVAL_MS, &suppressed))
        log_error("cannot write '%s': %s (%" PRIu64 " more not shown)", path, strerror(errno), suppressed);
    return rc;
}

static void run_cut(struct writer_cmd *cmd)
{
    zero_ahead_cut(cmd->volume);
}

static void set_mark(struct volume *v, enum volume_mark mark)
{
    if (mark == VOLUME_MARK_READONLY)
        volume_set_no_write(v, VOLUME_MARKED, NULL);
    if (mark == VOLUME_MARK_DELETES_ONLY)
        volume_set_no_write(v, VOLUME_MARKED_PUTS, NULL);
    if (mark == VOLUME_MARK_NONE) {
        atomic_store(&v->read_errors, 0);
        v->read_failed_kept = false;
    }
    volume_clear_no_write(v, mark == VOLUME_MARK_NONE ? VOLUME_MARKED | VOLUME_MARKED_PUTS | VOLUME_READ_FAILED
                             : mark == VOLUME_MARK_READONLY ? VOLUME_MARKED_PUTS : VOLUME_MARKED);
}

static int persist_mark(struct volume *v, enum volume_mark mark)
{
    bool read_only = mark != VOLUME_MARK_NONE, can_delete = mark == VOLUME_MARK_DELETES_ONLY;
    struct volume_vif vif;
    int rc = read_vif(v, &vif);

    if (rc != 0 || (vif.read_only == read_only && vif.read_only_can_delete == can_delete))
        return rc;
    vif.read_only = read_only;
    vif.read_only_can_delete = can_delete;
    return write_vif(v, &vif);
}

/* Nothing is written behind a mark that was persisted, and a volume takes writes again only when its file says so. */
static int mark_volume(struct volume *v, enum volume_mark mark, bool persist)
{
    int rc = 0;

    if ((atomic_load(&v->no_write) & (VOLUME_LOADING | VOLUME_BROKEN)) != 0)
        return DFS_ELOADING;
    if (volume_has_moved(v))
        return DFS_EBUSY;
    if (mark != VOLUME_MARK_NONE) {
        set_mark(v, mark);
        writer_run(v->location->inbox, &(struct writer_cmd){.run = run_cut, .volume = v});
    }
    if (persist)
        rc = persist_mark(v, mark);
    if (mark == VOLUME_MARK_NONE && rc == 0)
        set_mark(v, mark);
    return rc;
}

int store_mark(struct store *s, uint32_t volume_id, enum volume_mark mark, bool persist)
{
    struct volume *v = store_get(s, volume_id);
    int rc;

    if (v == NULL)
        return DFS_ENOVOLUME;
    if (disk_monitor_hangs(v->location->monitor)) {
        volume_unref(v);
        return DFS_EUNAVAILABLE;
    }
    pthread_mutex_lock(&v->location->vif_lock);
    rc = mark_volume(v, mark, persist);
    pthread_mutex_unlock(&v->location->vif_lock);
    return unref_and_repeat(v, rc) ? store_mark(s, volume_id, mark, persist) : rc;
}

void store_keep_read_failed(struct volume *v)
{
    const unsigned gone = VOLUME_LOADING | VOLUME_BROKEN | VOLUME_OFFLINE | VOLUME_CLOSING | VOLUME_UNMOUNTED;
    unsigned bits;

    /* An operator's mark may wait for a slow disk: maintenance does not wait with it. */
    if ((atomic_load(&v->no_write) & VOLUME_READ_FAILED) == 0 || pthread_mutex_trylock(&v->location->vif_lock) != 0)
        return;
    bits = atomic_load(&v->no_write);
    if ((bits & VOLUME_READ_FAILED) != 0 && (bits & gone) == 0 && !v->read_failed_kept && !volume_has_moved(v))
        v->read_failed_kept = persist_mark(v, VOLUME_MARK_READONLY) == 0;
    pthread_mutex_unlock(&v->location->vif_lock);
}

void store_protect_vif(struct volume *v)
{
    const unsigned unfit = VOLUME_LOADING | VOLUME_BROKEN | VOLUME_OFFLINE | VOLUME_CLOSING | VOLUME_UNMOUNTED | VOLUME_DAMAGED |
                           VOLUME_PROTECTED;
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct volume_vif vif;

    if (v->location->read_only || pthread_mutex_trylock(&v->location->vif_lock) != 0)
        return;
    vif_path(v, path);
    if ((atomic_load(&v->no_write) & unfit) == 0 && !volume_has_moved(v) && volume_vif_read(path, &vif) == 0 && vif.present &&
        vif.integrity != JSON_INTACT)
        (void)write_vif(v, &vif);
    pthread_mutex_unlock(&v->location->vif_lock);
}

static int configure_on_writer(struct volume *v, void *arg)
{
    const struct replica_placement *rp = arg;
    struct volume_gen *g = volume_gen_peek(v);
    uint8_t byte = replica_placement_to_byte(*rp);
    int rc;

    if (volume_has_moved(v))
        return DFS_EBUSY;
    if (g == NULL)
        return DFS_ESTALE;
    if ((atomic_load(&v->no_write) & VOLUME_PROTECTED) != 0)
        return DFS_EREADONLY;
    if (v->vacuum != NULL)
        return DFS_EBUSY; /* its copy has the old superblock */
    rc = disk_write(g->fd, &byte, 1, 1);
    if (rc == 0)
        rc = volume_gen_sync_or_mark(g);
    if (rc != 0)
        return rc;
    pthread_mutex_lock(&v->lock);
    v->sb.placement = *rp;
    pthread_mutex_unlock(&v->lock);
    return 0;
}

static int write_replication(struct volume *v, struct replica_placement rp)
{
    struct volume_vif vif;
    char text[4];
    int rc = read_vif(v, &vif);

    if (rc != 0)
        return rc;
    replica_placement_format(rp, text);
    (void)snprintf(vif.replication, sizeof vif.replication, "%s", text);
    return write_vif(v, &vif);
}

static int configure(struct volume *v, struct replica_placement rp)
{
    int rc = volume_try_on_writer(v, configure_on_writer, &rp);

    if (rc != 0)
        return rc;
    pthread_mutex_lock(&v->location->vif_lock);
    rc = volume_has_moved(v) ? DFS_EBUSY : write_replication(v, rp);
    pthread_mutex_unlock(&v->location->vif_lock);
    shared_changed(v->shared);
    return rc;
}

int store_configure(struct store *s, uint32_t volume_id, struct replica_placement rp)
{
    struct volume *v = store_get(s, volume_id);
    int rc;

    if (v == NULL)
        return DFS_ENOVOLUME;
    rc = configure(v, rp);
    return unref_and_repeat(v, rc) ? store_configure(s, volume_id, rp) : rc;
}
