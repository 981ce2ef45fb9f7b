/* Imports and exports raw images.  A new disk is filled under another name and then renamed, and a new file has no name until it
 * is complete. */
#include "cli/nbd/disk_copy.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "cli/nbd/raw_image.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"
#include "net/sys/memory.h"
#include "net/text/reporter.h"

#define CHUNK_BYTES (1u << 20)
#define SPAN_BYTES  (1u << 30) /* a hole of this size is skipped at once */
#define DRAW_MS     200u
#define LINE_MS     10000u

void disk_copy_show(struct disk_copy *c, uint64_t done_bytes)
{
    uint64_t now_ms = clock_mono_ms();

    if (c->began_ms == 0)
        c->began_ms = c->shown_ms = now_ms;
    if (now_ms < c->shown_ms + (c->bar.is_shown ? DRAW_MS : LINE_MS))
        return;
    c->shown_ms = now_ms;
    double share = (double)done_bytes / (double)max_u64(max_u64(c->total_bytes, done_bytes), 1);
    double elapsed_s = (double)(now_ms - c->began_ms) / 1000;
    if (c->bar.is_shown)
        progress_draw(&c->bar,
                      &(struct progress_state){
                          .what = "copy", .share = share, .elapsed_s = elapsed_s, .requests_per_s = -1, .bytes_per_s = -1});
    else
        fprintf(stderr, "%.0f%% done, %s copied\n", 100 * share, phrase_bytes(c->copied_bytes).text);
}

/* ---- a new disk ---- */

/* The command that fills it may finish while this one waits, and the name is then in use. */
static int remove_predecessor(struct journal_admin *a, const char *unfinished_name)
{
    struct register_call found;
    int rc = journal_admin_get(a, 0, unfinished_name, &found);

    if (rc == 0 && (rc = journal_admin_remove_import(a, found.reg.id)) == DFS_EBUSY)
        return journal_admin_fail(a, rc, "another command is creating that disk: %s", found.reg.address);
    return rc == DFS_ENOTFOUND ? 0 : rc;
}

static int prepare_names(struct disk_copy *c, const char *name, char unfinished_name[JOURNAL_NAME_MAX])
{
    struct journal_admin *a = c->admin;

    snprintf(unfinished_name, JOURNAL_NAME_MAX, "%s" IMPORT_SUFFIX, name);
    a->first_contact_ms = a->timeout_ms; /* the cluster may have been started just before this command */
    bool needs_check = c->collection != NULL && !c->is_collection_kept;
    int rc = needs_check ? journal_admin_check_collection(a, JOURNAL_KIND_DISK, c->collection) : 0;
    if (rc == 0)
        rc = remove_predecessor(a, unfinished_name);
    if (rc == 0)
        rc = journal_admin_prepare_name(a, name);
    return rc == DFS_EEXIST && c->replaced_id != 0 ? 0 : rc;
}

static int apply_limit(struct disk_copy *c, uint64_t id)
{
    struct register_call call = {.op = REGISTER_LIMIT, .reg = {.id = id, .limit = c->limit}};

    return rate_limit_is_set(c->limit) ? journal_admin_call(c->admin, &call) : 0;
}

/* After the failure `rc`.  Returns that, or 0 if the disk is complete after all. */
static int discard_unfinished(const struct disk_copy *c, uint64_t id, const char *name, int rc)
{
    struct journal_admin cleaner = *c->admin; /* keeps the cause in the other */
    struct register_call now;

    if (journal_admin_get(&cleaner, id, NULL, &now) != 0)
        return rc;
    if (strcmp(now.reg.name, name) == 0) /* only the release has failed */
        return 0;
    (void)journal_admin_remove_import(&cleaner, id);
    return rc;
}

static int fill_and_rename(struct disk_copy *c, uint64_t id, const char *name, int (*fill)(void *arg, struct open_disk *d),
                           void *arg)
{
    struct open_disk d = {.admin = c->admin};
    int rc = open_disk_take(&d, id);

    if (rc == 0)
        rc = fill(arg, &d);
    if (rc == 0)
        rc = open_disk_drain(&d);
    if (rc == 0)
        rc = apply_limit(c, id);
    if (rc == 0 && c->replaced_id != 0)
        rc = journal_admin_remove(c->admin, c->replaced_id, false);
    if (rc == 0) /* the disk may have closed during the removal */
        rc = open_disk_poll(&d);
    if (rc == 0 && vdisk_journal(d.disk) != NULL)
        journal_rename(vdisk_journal(d.disk), name);
    return open_disk_close(&d, rc);
}

int disk_create_filled(struct disk_copy *c, const char *name, int (*fill)(void *arg, struct open_disk *d), void *arg)
{
    struct journal_admin *a = c->admin;
    char unfinished_name[JOURNAL_NAME_MAX];
    struct journal_create create = {.name = unfinished_name,
                                    .kind = JOURNAL_KIND_DISK,
                                    .replication = c->replication,
                                    .collection = c->collection,
                                    .usage.size_bytes = c->size_bytes};
    int rc = prepare_names(c, name, unfinished_name);

    if (rc == 0 && (rc = vdisk_manifest_empty(c->size_bytes, &create.manifest)) != 0)
        journal_admin_fail(a, rc, "%s", dfs_err_text(rc));
    if (rc == 0)
        rc = journal_admin_create(a, &create);
    free((void *)create.manifest.p);
    if (rc != 0 || (rc = fill_and_rename(c, create.id, name, fill, arg)) == 0)
        return rc;
    return discard_unfinished(c, create.id, name, rc);
}

int disk_create_cloned(struct disk_copy *c, struct disk_clone *clone, const char *name)
{
    const struct journal_request resize = {.kind = JOURNAL_REQUEST_RESIZE, .value = c->size_bytes};
    char unfinished_name[JOURNAL_NAME_MAX];
    int rc = prepare_names(c, name, unfinished_name);

    clone->name = unfinished_name;
    clone->replication = c->replication;
    clone->collection = c->collection != NULL ? c->collection : "";
    if (rc == 0)
        rc = disk_clone(c->admin, clone);
    clone->name = name;
    if (rc != 0)
        return rc;
    rc = journal_admin_apply(c->admin, clone->id, &resize);
    if (rc == 0)
        rc = apply_limit(c, clone->id);
    if (rc == 0)
        rc = journal_admin_rename(c->admin, clone->id, name);
    return rc == 0 ? 0 : discard_unfinished(c, clone->id, name, rc);
}

/* ---- import ---- */

struct image {
    struct disk_copy *copy;
    const char *path;
    int fd;
    char *chunk;
};

static int file_failed(struct image *i, int rc, const char *verb)
{
    return journal_admin_fail(i->copy->admin, rc, "cannot %s '%s': %s", verb, i->path,
                              rc == DFS_ESHORT ? "it was truncated meanwhile" : strerror(errno));
}

static int import_chunk(struct image *i, struct open_disk *d, uint64_t at, size_t bytes)
{
    int rc = disk_read(i->fd, i->chunk, bytes, at, NULL);

    if (rc != 0)
        return file_failed(i, rc, "read");
    if (i->chunk[0] == 0 && memcmp(i->chunk, i->chunk + 1, bytes - 1) == 0)
        return open_disk_poll(d);
    i->copy->copied_bytes += bytes;
    return open_disk_write(d, at, bytes_of(i->chunk, bytes));
}

/* A range beyond the end of a file looks like a hole, so the size is checked again. */
static int import_all(void *arg, struct open_disk *d)
{
    struct image *i = arg;
    uint64_t size_bytes = i->copy->total_bytes, bytes;
    int rc = 0;

    for (uint64_t at = 0; at < size_bytes && rc == 0; at += bytes) {
        bytes = min_u64(size_bytes - at, SPAN_BYTES);
        if (at % SPAN_BYTES == 0 && disk_is_hole(i->fd, at, bytes))
            continue;
        bytes = min_u64(bytes, CHUNK_BYTES);
        if (!disk_is_hole(i->fd, at, bytes))
            rc = import_chunk(i, d, at, bytes);
        disk_copy_show(i->copy, at);
    }
    if (rc == 0 && (disk_size(i->fd, &bytes) != 0 || bytes < size_bytes))
        return file_failed(i, DFS_ESHORT, "read");
    return rc;
}

static int open_image(struct image *i)
{
    struct disk_copy *c = i->copy;
    char why[RAW_IMAGE_ERROR_MAX];
    struct stat st;
    int rc = disk_open(i->path, O_RDONLY | O_NONBLOCK, &i->fd);

    if (rc != 0 || (rc = disk_fstat(i->fd, &st)) != 0)
        return file_failed(i, rc, "open");
    if (!S_ISREG(st.st_mode))
        return journal_admin_fail(c->admin, DFS_EINVAL, "'%s' is not a regular file", i->path);
    c->total_bytes = (uint64_t)st.st_size;
    c->size_bytes = max_u64(c->size_bytes, c->total_bytes);
    memset(i->chunk, 0, RAW_IMAGE_START_BYTES);
    if ((rc = disk_read(i->fd, i->chunk, min_u64(c->total_bytes, RAW_IMAGE_START_BYTES), 0, NULL)) != 0)
        return file_failed(i, rc, "read");
    return raw_image_check(i->chunk, c->total_bytes, why) ? 0 : journal_admin_fail(c->admin, DFS_EINVAL, "'%s' %s", i->path, why);
}

int disk_import(struct disk_copy *c, const char *path, const char *name)
{
    struct image i = {c, path, -1, memory_io_buffer(CHUNK_BYTES)};
    int rc = i.chunk != NULL ? open_image(&i) : journal_admin_fail(c->admin, DFS_ENOMEM, "%s", dfs_err_text(DFS_ENOMEM));

    if (rc == 0)
        rc = disk_create_filled(c, name, import_all, &i);
    disk_close(&i.fd);
    free(i.chunk);
    return rc;
}

/* ---- export ---- */

static int write_image(void *arg, uint64_t offset, struct bytes data)
{
    struct image *i = arg;
    int rc = disk_write(i->fd, data.p, data.n, offset);

    i->copy->copied_bytes += data.n;
    disk_copy_show(i->copy, i->copy->copied_bytes);
    return rc == 0 ? 0 : file_failed(i, rc, "write");
}

/* Neighbouring runs are read together, so that the disk can join those of one segment. */
static int read_mapped(struct open_disk *d, uint64_t size_bytes)
{
    uint64_t start = 0, at = 0;
    bool is_mapped;
    int rc = 0;

    while (at < size_bytes && rc == 0 && d->disk != NULL) {
        uint64_t bytes = vdisk_extent(d->disk, at, size_bytes - at, &is_mapped);
        uint64_t end = is_mapped ? min_u64(at + bytes, start + CHUNK_BYTES) : at;

        at = is_mapped ? end : at + bytes;
        if (is_mapped && end < start + CHUNK_BYTES && end < size_bytes)
            continue;
        if (end > start)
            rc = open_disk_read(d, start, (uint32_t)(end - start));
        start = at;
    }
    return rc != 0 ? rc : open_disk_drain(d);
}

static int export_all(struct image *i, struct bytes manifest)
{
    struct open_disk d = {.admin = i->copy->admin, .take = write_image, .arg = i};
    int rc = open_disk_read_only(&d, manifest);

    if (rc == 0 && (rc = disk_truncate(i->fd, i->copy->size_bytes = vdisk_size(d.disk))) != 0)
        file_failed(i, rc, "write");
    if (rc == 0)
        rc = read_mapped(&d, i->copy->size_bytes);
    if (rc == 0 && (rc = disk_sync(i->fd)) != 0)
        file_failed(i, rc, "write");
    return open_disk_close(&d, rc);
}

/* Where the file system has no unnamed files, a killed export leaves PATH.partial, which the next one replaces. */
static int export_to_new_file(struct image *i, struct bytes manifest)
{
    char copy[PATH_MAX], source[PATH_MAX];

    snprintf(copy, sizeof copy, "%s", i->path);
    const char *dir = dirname(copy);
    bool is_unnamed = disk_open(dir, O_TMPFILE | O_WRONLY, &i->fd) == 0;
    if (is_unnamed)
        snprintf(source, sizeof source, "/proc/self/fd/%d", i->fd);
    else
        snprintf(source, sizeof source, "%s.partial", i->path);
    int rc = is_unnamed ? 0 : disk_open(source, O_CREAT | O_TRUNC | O_WRONLY | O_NOFOLLOW, &i->fd);
    if (rc != 0)
        return file_failed(i, rc, "create");
    rc = export_all(i, manifest);
    if (rc == 0 &&
        ((is_unnamed ? linkat(AT_FDCWD, source, AT_FDCWD, i->path, AT_SYMLINK_FOLLOW) : disk_rename(source, i->path)) != 0 ||
         disk_sync_folder(dir) != 0))
        rc = file_failed(i, DFS_EIO, "create");
    if (rc != 0 && !is_unnamed)
        (void)disk_unlink(source);
    disk_close(&i->fd);
    return rc;
}

/* No pin is set, so a kill leaves none.  Needles never change, so a disk that is used meanwhile can only make a read fail. */
int disk_export(struct disk_copy *c, uint64_t id, const char *pin, const char *path)
{
    struct journal_admin *a = c->admin;
    struct root_read r = {.id = id, .wants_manifest = true, .pin = pin};
    struct register_call now;
    struct stat st;
    uint64_t next_epoch;

    if (disk_stat(path, &st) == 0)
        return journal_admin_fail(a, DFS_EEXIST, "the file '%s' already exists", path);
    int rc = pin == NULL ? journal_admin_settle(a, id, &next_epoch) : 0;
    if (rc == DFS_EBUSY)
        return journal_admin_fail(a, rc, "%s; export a snapshot of it", a->error);
    if (rc == 0 && (rc = journal_admin_read(a, &r)) == 0) {
        c->total_bytes = pin != NULL ? journal_pins_find(&r.root.pins, pin)->live_bytes : r.root.usage.live_bytes;
        rc = export_to_new_file(&(struct image){.copy = c, .path = path, .fd = -1}, r.manifest);
    }
    if ((rc == DFS_EIO || rc == DFS_ECORRUPT) && journal_admin_get(a, id, NULL, &now) == 0 && now.reg.version != r.reg.version)
        journal_admin_fail(a, rc, "%s; it may have been %s during the export", a->error, pin != NULL ? "removed" : "changed");
    root_read_release(&r);
    return rc;
}
