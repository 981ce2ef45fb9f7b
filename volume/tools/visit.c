/* Finds the volumes that a path names, checks that no server uses them, and opens each for a tool. */
#include "volume/tools/visit.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/backup/backup_dir.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/core/writer_inbox.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/vacuum/deferred_copy.h"
#include "volume/tools/choice.h"

struct place {
    struct visit *visit;
    const char *dir;
    uint32_t only_id; /* 0 = any */
    uint32_t chosen;
};

/* ---- a directory ---- */

static bool is_chosen(const struct place *p, uint32_t id)
{
    return (p->only_id == 0 || id == p->only_id) && volume_choice_has(p->visit->volumes, id);
}

/* SeaweedFS takes no locks, but the kernel denies a read lease on a file that is open for writing. Only the owner and root can
 * test this. File systems without a device, such as NFS, may deny leases for other reasons. */
static bool is_being_written(const char *path)
{
    struct stat st;
    int fd = -1;

    signal(SIGIO, SIG_IGN); /* sent when somebody opens the file during the lease */
    bool refused = disk_open(path, O_RDONLY | O_NONBLOCK, &fd) == 0 && disk_fstat(fd, &st) == 0 && major(st.st_dev) != 0 &&
                   fcntl(fd, F_SETLEASE, F_RDLCK) == -1 && errno == EAGAIN;
    disk_close(&fd);
    return refused;
}

static bool is_locked(const char *path)
{
    int fd = -1, rc = disk_lock_existing(path, &fd);

    disk_close(&fd);
    return rc == DFS_EBUSY;
}

static int look_at_name(const char *name, void *arg)
{
    struct place *p = arg;
    struct console *c = &p->visit->console;
    char path[PATH_MAX + NAME_MAX + 1];
    struct bytes suffix = BYTES_NONE;
    struct stat st;
    uint32_t id = volume_name_id(bytes_str(name), &suffix);
    bool is_dat = id != 0 && bytes_eq(suffix, BYTES_LIT(".dat"));

    snprintf(path, sizeof path, "%s/%s", p->dir, name);
    if (is_dat ? is_being_written(path) : strcmp(name, LOCATION_LOCK_NAME) == 0 && is_locked(path))
        return console_error(c, "'%s' is in use by a server or another tool: stop that first", p->dir);
    if (p->visit->repairs && strcmp(name, BACKUP_INFO_NAME) == 0)
        return console_error(c, "'%s' is a backup: `dfs backup -verify` repairs it", p->dir);
    if (!is_dat || !is_chosen(p, id) || disk_stat(path, &st) != 0)
        return 0;
    if (p->visit->repairs && st.st_uid != geteuid())
        return console_error(c, "run this as the owner of '%s', who otherwise could not access the new files", path);
    c->total_bytes += (uint64_t)st.st_size;
    p->chosen++;
    return 0;
}

static void visit_volume(struct visit *v, struct store *s, uint32_t id)
{
    v->volume = store_get(s, id);
    if ((atomic_load(&v->volume->no_write) & VOLUME_BROKEN) == 0)
        (void)volume_load(v->volume);
    int unfinished = v->repairs ? deferred_copy_finish(v->volume) : 0;

    if (unfinished != 0)
        console_error(&v->console, "the in-place vacuum of volume %u cannot be finished: %s", id, dfs_err_text(unfinished));
    volume_info_get(v->volume, &v->info);
    v->gen = volume_gen_ref(v->volume);
    int rc = v->gen != NULL ? v->use(v) : 0;
    if (v->gen == NULL)
        console_error(&v->console, "volume %u cannot be opened: %s", id, v->info.reason);
    volume_gen_unref(v->gen);
    int closed = volume_on_writer(v->volume, volume_close_on_writer, NULL);
    (void)epoch_reclaim(v->volume->shared->epoch); /* one map at a time is in memory */
    volume_unref(v->volume);
    if (rc == 0 && v->repairs)
        rc = closed;
    if (rc != 0)
        console_error(&v->console, "volume %u: %s", id, dfs_err_text(rc));
    v->console.done_bytes += v->info.dat_bytes;
}

static int visit_store(const struct place *p, struct store *s)
{
    struct volume_info *all = NULL;
    struct taken_id *taken = NULL;
    uint32_t count = 0;
    int rc = store_taken_ids(s, &taken, &count);

    for (uint32_t i = 0; i < count; i++)
        if (is_chosen(p, taken[i].id))
            console_error(&p->visit->console, "'%s/%s' is skipped: %s", p->dir, taken[i].name, taken[i].what);
    free(taken);
    if (rc == 0)
        rc = store_snapshot(s, &all, &count);
    for (uint32_t i = 0; rc == 0 && i < count && ferror(stdout) == 0; i++)
        if (is_chosen(p, all[i].id))
            visit_volume(p->visit, s, all[i].id);
    free(all);
    return rc;
}

static int visit_place(const struct place *p)
{
    struct store_options o;
    struct store *s;

    store_options_init(&o);
    store_options_min_free(&o, (struct min_free){0});
    o.dirs[o.dir_count++] = p->dir;
    o.look_only = !p->visit->repairs;
    log_threshold = p->visit->repairs ? LOG_WARNING : LOG_ERROR; /* log every repair */
    int rc = store_open(&o, &s);
    if (rc != 0)
        return rc;
    rc = visit_store(p, s);
    store_stop(s);
    store_free(s);
    return rc;
}

static int find_place(struct place *p, const char *path, char copy[PATH_MAX])
{
    const char *slash = strrchr(path, '/');
    struct bytes suffix;
    struct stat st;

    if (disk_stat(path, &st) != 0)
        return console_error(&p->visit->console, "cannot read '%s': %s", path, strerror(errno));
    if (S_ISDIR(st.st_mode))
        return 0;
    snprintf(copy, PATH_MAX, "%s", path);
    p->dir = dirname(copy);
    p->only_id = volume_name_id(bytes_str(slash != NULL ? slash + 1 : path), &suffix);
    return p->only_id != 0 ? 0 : console_error(&p->visit->console, "'%s' is not named like a volume, such as 7.dat", path);
}

void visit_path(struct visit *v, const char *path)
{
    struct place p = {.visit = v, .dir = path};
    char copy[PATH_MAX];
    int rc = find_place(&p, path, copy);

    if (rc == 0)
        rc = disk_list(p.dir, look_at_name, &p);
    if (rc == 0)
        rc = p.chosen > 0 ? visit_place(&p) : console_error(&v->console, "no matching volume in '%s'", path);
    if (rc < 0)
        console_error(&v->console, "cannot open '%s': %s", p.dir, dfs_err_text(rc));
}

/* ---- a volume ---- */

const char *visit_load_warning(const struct visit *v)
{
    return v->info.no_write == 0 || (v->info.no_write & (VOLUME_DAMAGED | VOLUME_FLUSH_FAILED)) != 0 ? v->info.reason : "";
}

struct rows {
    struct idx_row *row;
    size_t count, cap;
};

static int add_entry(uint64_t key, const struct needle_value *value, void *arg)
{
    struct rows *r = arg;

    if (r->count == r->cap)
        return DFS_ECORRUPT;
    r->row[r->count++] = (struct idx_row){key, value->offset, value->size};
    return 0;
}

static int by_offset(const void *a, const void *b)
{
    const struct idx_row *x = a, *y = b;

    return (x->offset.units8 > y->offset.units8) - (x->offset.units8 < y->offset.units8);
}

int visit_each_file(struct visit *v, int (*fn)(struct visit *v, const struct idx_row *row))
{
    struct rows r = {.row = calloc(v->info.live_count + 1, sizeof *r.row), .cap = v->info.live_count};
    int rc = r.row != NULL ? needle_map_each(v->gen->map, false, add_entry, &r) : DFS_ENOMEM;

    if (rc == 0)
        qsort(r.row, r.count, sizeof *r.row, by_offset);
    for (size_t i = 0; i < r.count && rc == 0; i++) {
        console_progress(&v->console, needle_offset_bytes(r.row[i].offset));
        rc = fn(v, &r.row[i]);
    }
    free(r.row);
    return rc;
}

int visit_read(const struct visit *v, const struct idx_row *row, struct record *out)
{
    uint64_t pos = needle_offset_bytes(row->offset), n = needle_record_bytes(v->info.version, row->size);

    *out = (struct record){0};
    if (pos + n > v->info.dat_bytes)
        return DFS_ECORRUPT;
    out->bytes = malloc(n);
    int rc = out->bytes != NULL ? deferred_read(v->gen->deferred, v->gen->fd, out->bytes, n, pos, false) : DFS_ENOMEM;
    if (rc == 0)
        rc = needle_decode(v->info.version, bytes_of(out->bytes, n), &out->needle, &out->data);
    return rc == DFS_ESHORT || (rc == 0 && (out->needle.key != row->key || out->needle.body_bytes != row->size)) ? DFS_ECORRUPT
                                                                                                                 : rc;
}

void visit_fid_of(const struct visit *v, const struct idx_row *row, char out[FID_TEXT_MAX])
{
    uint8_t cookie[4] = {0};

    if (row->offset.units8 != 0)
        (void)deferred_read(v->gen->deferred, v->gen->fd, cookie, sizeof cookie, needle_offset_bytes(row->offset), false);
    fid_format(&(struct fid){v->info.id, be32_get(cookie), row->key}, out);
}

void visit_report_unreadable(struct visit *v, const struct idx_row *row, int rc)
{
    char fid[FID_TEXT_MAX];

    visit_fid_of(v, row, fid);
    console_error(&v->console, "file %s at byte %" PRIu64 " cannot be read: %s", fid, needle_offset_bytes(row->offset),
                  dfs_err_text(rc));
}
