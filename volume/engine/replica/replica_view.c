/* Reads the index and the records of a volume concurrently with its writer. */
#include "volume/engine/replica/replica_view.h"

#include <fcntl.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/sys/clock.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/digest/digest_state.h"

#define ENTRIES_PER_READ 4096u

int replica_access_error(struct volume *v)
{
    unsigned bits = atomic_load(&v->no_write);

    if ((bits & VOLUME_UNMOUNTED) != 0)
        return DFS_ENOVOLUME;
    if ((bits & (VOLUME_BROKEN | VOLUME_LOADING)) != 0)
        return (bits & VOLUME_BROKEN) != 0 ? DFS_EIO : DFS_ELOADING;
    if (volume_has_moved(v))
        return DFS_EUNAVAILABLE;
    return (bits & (VOLUME_CLOSING | VOLUME_OFFLINE)) != 0 || volume_gen_peek(v) == NULL ? DFS_EUNAVAILABLE : 0;
}

int replica_view_advance(struct replica_view *view)
{
    struct volume *v = view->volume;
    int rc = replica_access_error(v);

    if (rc != 0)
        return rc;
    if (view->gen != volume_gen_peek(v) || v->idx_fd < 0)
        return DFS_EUNAVAILABLE;
    volume_index_flush(v);
    view->entry_count = v->digest_state->entry_count;
    view->inherited_ns = v->digest_state->kept.inherited_ns;
    view->lost_order = (view->gen->shard_set != 0 || v->digest_state->kept.converted) && !v->digest_state->kept.in_order;
    digest_state_marks(v->digest_state, &view->marks);
    return v->idx_behind ? DFS_EBUSY : 0;
}

/* A vacuum that was swapping the files has finished before this runs, and no other vacuum will swap them. */
static int open_on_writer(struct volume *v, void *arg)
{
    struct replica_view *view = arg;

    view->reader.gen = view->gen = volume_gen_ref(v);
    return replica_view_advance(view);
}

int replica_view_open(struct store *s, uint32_t volume_id, struct replica_view *view)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct volume *v = store_get(s, volume_id);
    int rc;

    if (v == NULL)
        return DFS_ENOVOLUME;
    *view = (struct replica_view){.volume = v, .idx_fd = -1, .section = read_section_enter(&v->read_sections)};
    atomic_fetch_add(&v->digest_state->views, 1);
    rc = volume_try_on_writer(v, open_on_writer, view);
    if (rc == 0)
        rc = disk_open(volume_path(v, ".idx", path), O_RDONLY, &view->idx_fd);
    if (rc == 0 && epoch_register(v->shared->epoch, &view->epoch) != 0)
        rc = DFS_EBUSY;
    if (rc == 0)
        epoch_offline(view->epoch);
    else
        replica_view_close(view);
    return rc == DFS_ENOTFOUND ? DFS_EUNAVAILABLE : rc;
}

void replica_view_close(struct replica_view *view)
{
    if (view->epoch != NULL)
        epoch_unregister(view->volume->shared->epoch, view->epoch);
    version_reader_release(&view->reader);
    disk_close(&view->idx_fd);
    volume_gen_unref(view->gen);
    atomic_fetch_sub(&view->volume->digest_state->views, 1);
    read_section_leave(&view->section);
    volume_unref(view->volume);
}

void replica_view_hold(struct replica_view *view, uint32_t hold_ms)
{
    digest_state_hold(view->volume->digest_state, hold_ms);
}

int replica_view_each_entry(struct replica_view *view, uint64_t from, uint64_t to, int (*fn)(void *arg, const struct idx_row *row),
                            void *arg)
{
    unsigned width = view->volume->offset_width;
    size_t entry_bytes = idx_row_bytes(width);
    uint8_t *piece = malloc(ENTRIES_PER_READ * entry_bytes);
    int rc = piece == NULL ? DFS_ENOMEM : 0;

    for (; from < to && rc == 0; from += ENTRIES_PER_READ) {
        size_t count = to - from < ENTRIES_PER_READ ? (size_t)(to - from) : ENTRIES_PER_READ;
        struct idx_row row;

        rc = replica_access_error(view->volume); /* closing the volume waits for its readers */
        if (rc == 0 && disk_read(view->idx_fd, piece, count * entry_bytes, from * entry_bytes, NULL) != 0)
            rc = DFS_EIO;
        for (size_t i = 0; i < count && rc == 0; i++) {
            idx_row_decode(width, piece + i * entry_bytes, &row);
            rc = fn(arg, &row);
        }
    }
    free(piece);
    return rc;
}

int replica_view_find(struct replica_view *view, uint64_t key, struct idx_row *out)
{
    struct needle_value value;
    int rc;

    epoch_online(view->epoch);
    rc = volume_gen_find(view->gen, key, &value);
    epoch_offline(view->epoch);
    if (rc != 0 || value.deleted)
        return rc != 0 ? rc : DFS_ENOTFOUND;
    *out = (struct idx_row){key, value.offset, value.size};
    return 0;
}

/* A timestamp that damage has made up would lie beyond every watermark, so no comparison would ever replace its record. */
static bool is_possible_time(const struct volume *v, uint64_t time_ns)
{
    struct replica_facts facts;

    if (append_time_is_plausible(time_ns, clock_wall_ns()))
        return true;
    digest_state_facts(v->digest_state, &facts);
    return time_ns <= facts.newest_ns;
}

uint64_t replica_earliest_delete_ns(const struct volume_gen *g, struct epoch_slot *epoch, uint64_t key)
{
    struct version_reader reader = {.gen = g};
    struct needle_value deleted;
    struct version_id id;

    if (g->version != NEEDLE_V3)
        return 0;
    epoch_online(epoch);
    int rc = volume_gen_find(g, key, &deleted);
    epoch_offline(epoch);
    if (rc != 0 || !deleted.deleted)
        return 0;
    rc = version_read(&reader, &(struct idx_row){key, deleted.offset, deleted.size}, &id);
    version_reader_release(&reader);
    return rc == 0 && id.time_ns != 0 && is_possible_time(g->volume, id.time_ns) ? id.time_ns + 1 : 0;
}

int replica_view_version(struct replica_view *view, const struct idx_row *row, struct version_id *out)
{
    int rc = version_read(&view->reader, row, out);

    if (rc != 0)
        return rc;
    if (!is_possible_time(view->volume, out->time_ns))
        out->time_ns = 0;
    if (out->time_ns == 0 && idx_row_deletes(row))
        out->time_ns = replica_earliest_delete_ns(view->gen, view->epoch, row->key);
    return 0;
}

struct tombstone_search {
    struct replica_view *view;
    uint64_t after_ns;
    struct key_time *keys;
    uint32_t count;
};

static int note_tombstone(void *arg, const struct idx_row *row)
{
    const struct tombstone_search *s = arg;
    struct key_time wanted = {.key = row->key};
    struct key_time *asked = idx_row_deletes(row) ? bsearch(&wanted, s->keys, s->count, sizeof *s->keys, order_by_u64) : NULL;
    struct version_id id;
    int rc;

    if (asked == NULL)
        return 0;
    rc = replica_view_version(s->view, row, &id);
    asked->time_ns = id.time_ns > s->after_ns ? id.time_ns : 0;
    return rc;
}

int replica_view_tombstones(struct replica_view *view, uint64_t after_ns, struct key_time *keys, uint32_t count)
{
    struct tombstone_search search = {view, after_ns, keys, count};

    for (uint32_t i = 0; i < count; i++)
        keys[i].time_ns = 0;
    return count == 0 ? 0
                      : replica_view_each_entry(view, replica_view_entry_after(view, after_ns), view->entry_count, note_tombstone,
                                                &search);
}
