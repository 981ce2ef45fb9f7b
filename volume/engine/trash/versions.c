/* Lists, reads and stores the past versions of a volume, which are in its .dat and in its trash segments. */
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/location/trash_dir.h"
#include "volume/engine/records/content.h"
#include "volume/engine/records/gen_read.h"
#include "volume/engine/trash/dead_versions.h"
#include "volume/engine/trash/intake.h"
#include "volume/engine/trash/segment.h"

/* ---- listing ---- */

struct listing {
    struct replica_view view;
    uint64_t last_key;
    file_version_fn *fn;
    void *arg;
};

static int show_live(struct listing *l, uint64_t key)
{
    struct version_id id;
    struct idx_row row;
    int rc = replica_view_find(&l->view, key, &row);

    l->last_key = key;
    if (rc == 0)
        rc = version_read(&l->view.reader, &row, &id);
    if (rc != 0)
        return rc == DFS_ENOTFOUND ? 0 : rc;
    return l->fn(l->arg, &(struct file_version){key, id.time_ns, 0, l->view.gen->revision, needle_offset_bytes(row.offset),
                                                id.cookie, id.size, id.checksum, VERSION_LIVE});
}

static int show(void *arg, const struct file_version *file)
{
    struct listing *l = arg;
    int rc = file->kind == VERSION_DEAD && file->key != l->last_key ? show_live(l, file->key) : 0;

    return rc == 0 ? l->fn(l->arg, file) : rc;
}

static int show_all(void *arg, struct version_list *dead)
{
    int rc = 0;

    for (size_t i = 0; i < dead->count && rc == 0; i++)
        rc = show(arg, &dead->v[i]);
    return rc;
}

int trash_each(struct store *s, const struct trash_query *q, file_version_fn *fn, void *arg)
{
    struct listing l = {.fn = fn, .arg = arg};
    int rc = replica_view_open(s, q->volume_id, &l.view);

    if (rc != 0)
        return rc;
    uint64_t since_ns = q->any_age ? q->since_ns : max_u64(q->since_ns, trash_dir_horizon_ns(l.view.volume));
    for (size_t i = 0; q->keys != NULL && i < q->keys->count && rc == 0; i++)
        rc = show_live(&l, q->keys->v[i].key);
    if (rc == 0 && !collection_holds_journals(volume_role(l.view.volume)))
        rc = dead_versions_each(&l.view, since_ns, q->keys, show_all, &l);
    if (rc == 0)
        rc = segment_each(l.view.volume, since_ns, q->keys, show, &l);
    replica_view_close(&l.view);
    return rc;
}

static bool same_write(const struct file_version *a, const struct file_version *b)
{
    return a->key == b->key && a->written_ns == b->written_ns;
}

static int take_new_place(void *arg, const struct file_version *file)
{
    struct file_version *wanted = arg;

    if (file->kind == VERSION_DEAD && same_write(file, wanted) && file->size == wanted->size)
        *wanted = *file;
    return 0;
}

/* Segments are tried first: they allow a binary search, while the .dat costs a full index scan for each file to undelete. */
int trash_relocate(struct store *s, uint32_t volume_id, struct file_version *file)
{
    struct trash_query q = {.volume_id = volume_id, .keys = &(struct version_list){.v = file, .count = 1}};
    struct volume *v = store_get(s, volume_id);
    int rc = v != NULL ? segment_each(v, file->died_ns, q.keys, take_new_place, file) : DFS_ENOVOLUME;

    volume_unref(v);
    return rc != 0 || past_is_in_segment(file) ? rc : trash_each(s, &q, take_new_place, file);
}

/* A rolled-back write also removes its dead version from the list. */
static int drop_if_present(void *list, const struct file_version *had)
{
    struct version_list *l = list;

    for (size_t i = version_list_seek(l, had->key, had->written_ns); i < l->count && same_write(&l->v[i], had); i++)
        if (l->v[i].kind == had->kind || had->kind == VERSION_ROLLED_BACK)
            l->v[i].kind = VERSION_NONE;
    return 0;
}

static uint64_t earliest_died_ns(const struct version_list *list)
{
    uint64_t time_ns = UINT64_MAX;

    for (size_t i = 0; i < list->count; i++)
        if (list->v[i].kind == VERSION_DEAD)
            time_ns = min_u64(time_ns, list->v[i].died_ns);
    return time_ns;
}

int trash_keep_missing(struct store *s, uint32_t volume_id, struct version_list *list)
{
    struct trash_query q = {.volume_id = volume_id, .since_ns = earliest_died_ns(list)};

    for (size_t i = list->count; i-- > 1;)
        if (same_write(&list->v[i], &list->v[i - 1]))
            list->v[i].kind = VERSION_NONE;
    int rc = list->count > 0 ? trash_each(s, &q, drop_if_present, list) : 0;
    version_list_sort(list);
    return rc;
}

/* ---- reading ---- */

struct reader {
    struct volume_gen *gen;
    uint64_t segment; /* the segment that fd refers to */
    int fd;
    bool tolerates_outage; /* records that the shards cannot supply now are given up */
    uint64_t lost_count;   /* parts that the shards did not supply */
};

static int read_from_shards(struct reader *r, const struct file_version *file, uint64_t offset, size_t n, char *out)
{
    int rc = volume_gen_read_record(r->gen, &(struct idx_row){file->key, needle_offset_of(file->pos), file->size}, offset, n, out);

    if (rc != DFS_EIO && rc != DFS_ECORRUPT && (rc != DFS_EUNAVAILABLE || !r->tolerates_outage))
        return rc;
    r->lost_count++;
    memset(out, 0, n);
    return 0;
}

static int read_part(struct reader *r, const struct file_version *file, uint64_t offset, size_t n, char *out)
{
    char path[TRASH_PATH_MAX];
    int rc = 0;

    if (!past_is_in_segment(file) && file->file != r->gen->revision)
        return DFS_ESTALE;
    if (!past_is_in_segment(file) && volume_gen_has_stub(r->gen, needle_offset_of(file->pos)))
        return read_from_shards(r, file, offset, n, out);
    if (past_is_in_segment(file) && (file->file != r->segment || r->fd == -1)) {
        disk_close(&r->fd);
        r->segment = file->file;
        rc = disk_open(trash_dir_path(r->gen->volume, file->file, TRASH_SEGMENT_SUFFIX, path), O_RDONLY, &r->fd);
    }
    if (rc == 0)
        rc = past_is_in_segment(file) ? disk_read(r->fd, out, n, file->pos + offset, NULL)
                                   : volume_gen_read(r->gen, out, n, file->pos + offset);
    if (rc != DFS_EIO && rc != DFS_ESHORT && rc != DFS_ENOTFOUND)
        return rc;
    memset(out, 0, n);
    return 0;
}

static int read_span(struct reader *r, const struct trash_span *span, char *out)
{
    uint64_t offset = span->offset;
    size_t done = 0;
    int rc = 0;

    for (size_t i = 0; i < span->count && offset < file_version_bytes(&span->versions[i]) && rc == 0; i++, offset = 0) {
        size_t n = min_u64(file_version_bytes(&span->versions[i]) - offset, span->n - done);

        rc = read_part(r, &span->versions[i], offset, n, out + done);
        done += n;
    }
    disk_close(&r->fd);
    return rc == 0 && done < span->n ? DFS_EINVAL : rc;
}

int trash_read(struct store *s, uint32_t volume_id, const struct trash_span *span, char *out)
{
    struct volume *v = store_get(s, volume_id);
    struct volume_gen *g = v != NULL ? volume_gen_ref(v) : NULL;
    int rc = g != NULL ? read_span(&(struct reader){.gen = g, .fd = -1}, span, out) : DFS_ENOVOLUME;

    volume_gen_unref(g);
    volume_unref(v);
    return rc;
}

/* ---- storing ---- */

static int by_died_ns_descending(const void *a, const void *b)
{
    const struct file_version *x = a, *y = b;

    return (x->died_ns < y->died_ns) - (x->died_ns > y->died_ns);
}

/* Drops the oldest versions that do not fit into `room` bytes, and returns the size of the rest. */
static uint64_t keep_what_fits(struct version_list *list, uint64_t room)
{
    uint64_t bytes = 0;

    qsort(list->v, list->count, sizeof *list->v, by_died_ns_descending);
    for (struct file_version *file = list->v; file < list->v + list->count; file++) {
        if (VERSION_ENTRY_BYTES + file_version_bytes(file) <= room - bytes)
            bytes += VERSION_ENTRY_BYTES + file_version_bytes(file);
        else
            file->kind = VERSION_NONE;
    }
    version_list_sort(list);
    return bytes;
}

static bool name_fits(const struct volume *v)
{
    char path[TRASH_PATH_MAX];

    return strlen(strrchr(trash_dir_path(v, 0, TRASH_SEGMENT_SUFFIX, path), '/') + 1) <= NAME_MAX;
}

static int put(struct volume *v, struct version_list *list, trash_source_fn *source, void *arg)
{
    version_list_sort(list);
    size_t wanted = list->count;
    if (wanted == 0)
        return 0;
    uint64_t room = name_fits(v) ? trash_dir_prepare(v->location, keep_what_fits(list, UINT64_MAX)) : 0;
    trash_dir_evict(v->location, keep_what_fits(list, room));
    int rc = list->count > 0 ? segment_write(v, list, source, arg) : 0;
    bool lasts = rc == DFS_ENOSPC || dfs_err_is_unwritable(rc); /* waiting for these to clear would stop every vacuum and repair */
    size_t lost = lasts ? wanted : wanted - list->count;
    if (lost > 0) {
        const char *why = dfs_err_is_unwritable(rc) ? "dfs.attic cannot be written" : "there is not enough space";

        atomic_fetch_add(&v->location->trash_losses, 1);
        log_warning("%zu deleted or overwritten files of '%s' are not saved in the trash: %s", lost, v->base,
                    name_fits(v) ? why : "its name is too long");
    }
    trash_dir_evict(v->location, 0);
    return lasts ? 0 : rc;
}

int trash_put(struct store *s, uint32_t volume_id, struct version_list *list, trash_source_fn *source, void *arg)
{
    struct volume *v = store_get(s, volume_id);

    if (v == NULL)
        return DFS_ENOVOLUME;
    uint64_t horizon_ns = trash_dir_horizon_ns(v);
    for (size_t i = 0; i < list->count; i++) {
        struct file_version *file = &list->v[i];

        if (file->kind == VERSION_ROLLED_BACK)
            segment_record_rollback(v, file->key, file->written_ns);
        if (file->kind != VERSION_DEAD || file->died_ns < horizon_ns)
            file->kind = VERSION_NONE;
    }
    int rc = put(v, list, source, arg);
    volume_unref(v);
    return rc;
}

void trash_count_loss(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);

    if (v != NULL)
        atomic_fetch_add(&v->location->trash_losses, 1);
    volume_unref(v);
}

struct taking {
    struct replica_view view;
    struct reader reader;
    int (*pace)(void *arg, uint64_t bytes);
    void *arg;
};

static int read_paced(void *arg, const struct trash_span *span, char *out)
{
    struct taking *t = arg;
    int rc = t->pace(t->arg, span->n);

    return rc == 0 ? read_span(&t->reader, span, out) : rc;
}

/* An uncommitted vacuum may have left a segment with these versions. If that is not readable, they are stored twice. */
static int take(void *arg, struct version_list *dead)
{
    struct taking *t = arg;
    int rc =
        dead->count == 0 ? t->pace(t->arg, 0) : segment_each(t->view.volume, earliest_died_ns(dead), NULL, drop_if_present, dead);

    return rc == 0 || dfs_err_is_unwritable(rc) ? put(t->view.volume, dead, read_paced, t) : rc;
}

int trash_take_dead(struct volume *v, bool tolerates_outage, int (*pace)(void *arg, uint64_t bytes), void *arg)
{
    struct taking t = {.pace = pace, .arg = arg};

    if (!volume_has_trash(v))
        return 0;
    int rc = replica_view_open(v->location->store, v->id, &t.view);
    if (rc != 0)
        return rc;
    t.reader = (struct reader){.gen = t.view.gen, .fd = -1, .tolerates_outage = tolerates_outage};
    rc = dead_versions_each(&t.view, trash_dir_horizon_ns(v), NULL, take, &t);
    replica_view_close(&t.view);
    if (t.reader.lost_count > 0) {
        atomic_fetch_add(&v->location->trash_losses, 1);
        log_warning("some deleted or overwritten files of '%s' are not saved in the trash: the shards cannot supply them", v->base);
    }
    if (rc != DFS_ETOOBIG)
        return rc;
    log_warning("a few files of '%s' have too many versions: not all are saved in the trash", v->base);
    return 0;
}
