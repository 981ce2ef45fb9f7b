/* What is in a data folder: finishing or clearing what a crash left, then one volume for each .dat. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/text/ascii.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/files/location_import.h"
#include "volume/engine/files/version_table.h"
#include "volume/engine/files/volume_remove.h"
#include "volume/engine/location/location_names.h"
#include "volume/engine/move/move_mark.h"
#include "volume/engine/open/dat_scan.h"
#include "volume/engine/raw/arrival_files.h"
#include "volume/engine/records/stub_table.h"
#include "volume/engine/vacuum/vacuum.h"

#define SIDE_SUFFIX_NOTE ".note"

/* ---- unfinished copies and creations ---- */

/* B.note: a copy from another server was under way.  What there is of it is no replica, and may still be all that is left: it
 * is set aside, the note last, so that a crash in between finds the note again. */
static int set_aside(struct disk_location *loc, const char *base)
{
    static const char *const suffixes[] = {".dat", ".idx", ".vif"};
    char note[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;
    int rc = 0;

    (void)snprintf(note, sizeof note, "%s" SIDE_SUFFIX_NOTE, base);
    if (disk_stat(note, &st) == 0 && !S_ISREG(st.st_mode)) {
        log_warning("'%s' is not a regular file: renamed to *" VOLUME_INCOMPLETE_SUFFIX, note);
        return volume_quarantine_file(base, SIDE_SUFFIX_NOTE);
    }
    for (size_t i = 0; i < ARRAY_LEN(suffixes) && rc == 0; i++)
        rc = volume_quarantine_file(base, suffixes[i]);
    if (rc == 0)
        rc = disk_sync_folder(loc->dir);
    if (rc == 0)
        rc = disk_unlink(note);
    if (rc == 0)
        log_warning("'%s' is an unfinished copy of a volume: its files are renamed to '*%s'", base, VOLUME_INCOMPLETE_SUFFIX);
    else
        log_error("cannot rename the unfinished copy '%s': %s", base, strerror(errno));
    return rc;
}

/* After a power cut, a superblock that was not flushed may be missing, zeros or garbage. */
static bool lacks_superblock(const char *path)
{
    struct superblock sb;
    char *content = NULL;
    size_t n = 0;
    bool lacks = disk_read_file(path, SUPERBLOCK_BYTES, &content, &n) == 0 && superblock_decode(bytes_of(content, n), &sb) != 0;

    free(content);
    return lacks;
}

/* A creation flushes the superblock before it makes any other file.  So a .dat without one beside such a file was damaged later,
 * and has to be reported. */
static bool is_unfinished_creation(const char *base)
{
    static const char *const suffixes[] = {".idx", ".vif", VOLUME_CHECKPOINT_SUFFIX, VACUUM_COMMIT_SUFFIX};
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;

    (void)snprintf(path, sizeof path, "%s.dat", base);
    if (disk_stat(path, &st) != 0 || !S_ISREG(st.st_mode) || (uint64_t)st.st_size > SUPERBLOCK_BYTES || !lacks_superblock(path))
        return false;
    for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
        (void)snprintf(path, sizeof path, "%s%s", base, suffixes[i]);
        if (disk_stat(path, &st) != DFS_ENOTFOUND)
            return false;
    }
    return true;
}

/* The file is not removed, because an operator may just have begun to move a volume into it. */
static void quarantine_creation(const char *base)
{
    if (volume_quarantine_file(base, ".dat") == 0)
        log_warning("the creation of '%s.dat' was interrupted: the file is renamed to *" VOLUME_INCOMPLETE_SUFFIX, base);
    else
        log_error("cannot rename the unfinished file '%s.dat': %s", base, strerror(errno));
}

/* ---- one name ---- */

/* A stat() of each volume would read all inodes of the directory, with hundreds of seeks, before anything is served.  Names come
 * in sorted order, so the earlier ones usually tell as much: B.ckp, B.dat, B.ver. */
struct listing {
    struct disk_location *loc;
    char with_checkpoint[NAME_MAX + 1], with_dat[NAME_MAX + 1]; /* the last such base names */
};

static void note_base(struct bytes name, const char *suffix, char out[NAME_MAX + 1])
{
    struct bytes base;

    if (name_strip_suffix(name, suffix, &base))
        (void)snprintf(out, NAME_MAX + 1, "%.*s", (int)base.n, base.p);
}

/* Our path for a base name, or false when the name is none of a volume. */
static bool base_path(const struct disk_location *loc, struct bytes base, char out[VOLUME_PATH_MAX])
{
    struct bytes collection;
    uint32_t id;
    int n;

    if (volume_base_parse(base, &collection, &id) != 0)
        return false;
    n = snprintf(out, VOLUME_PATH_MAX, "%s/%.*s", loc->dir, (int)base.n, base.p);
    return n > 0 && n + VOLUME_SUFFIX_MAX < VOLUME_PATH_MAX;
}

/* The leveldb map was made of files that are no longer these.  The checkpoint stays: its revision tells that it is from before the
 * vacuum, and that a power cut since then can have torn no more than a tail. */
static void drop_map(const char *base)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];

    (void)snprintf(path, sizeof path, "%s" VOLUME_LDB_SUFFIX, base);
    (void)volume_remove_folder(path);
}

/* Whether there is a .dat, or a marker that makes the copy one.  Otherwise the copy was not left over by a vacuum, and may be all
 * that there is of the volume. */
static bool has_volume(const char *base)
{
    static const char *const suffixes[] = {".dat", VACUUM_COMMIT_SUFFIX};
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;

    for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
        (void)snprintf(path, sizeof path, "%s%s", base, suffixes[i]);
        if (disk_stat(path, &st) != DFS_ENOTFOUND)
            return true;
    }
    return false;
}

static int recover_vacuum(struct disk_location *loc, struct bytes base)
{
    char path[VOLUME_PATH_MAX];
    bool swapped = false;
    int rc;

    if (!base_path(loc, base, path) || !has_volume(path) || !location_import_vacuum(loc, base))
        return 0;
    rc = vacuum_recover(path, &swapped);
    if (rc != 0)
        log_error("cannot finish or clean up the vacuum of '%s': %s", path, strerror(errno));
    else if (swapped)
        drop_map(path);
    return 0; /* B.cpc still there keeps the volume from being opened */
}

static bool is_unfinished_versions(const struct disk_location *loc, const char *name)
{
    const char *infix = strstr(name, VERSION_BUILDER_INFIX);
    char path[VOLUME_PATH_MAX];
    uint64_t revision;

    return infix != NULL && bytes_u64(bytes_str(infix + strlen(VERSION_BUILDER_INFIX)), &revision) &&
           base_path(loc, bytes_of(name, (size_t)(infix - name)), path);
}

/* Release 0.5.0 has left the tables of volumes that it removed. */
static bool is_orphaned_versions(const struct listing *l, const char *name)
{
    char path[VOLUME_PATH_MAX];
    struct bytes base;

    return name_strip_suffix(bytes_str(name), VERSION_TABLE_SUFFIX, &base) && !bytes_eq(base, bytes_str(l->with_dat)) &&
           base_path(l->loc, base, path) && !has_volume(path);
}

/* A crash has left it, and a volume without writes would keep it. */
static bool is_unfinished_checkpoint(struct bytes name)
{
    struct bytes base, collection;

    return name_strip_suffix(name, VOLUME_CHECKPOINT_SUFFIX ".tmp", &base) &&
           volume_base_parse(base, &collection, &(uint32_t){0}) == 0;
}

static int on_side_file(const char *name, void *arg)
{
    struct listing *l = arg;
    struct bytes base, text = bytes_str(name);
    char path[VOLUME_PATH_MAX];

    if (l->loc->read_only)
        return 0; /* what is unfinished keeps its volume from being opened */
    arrival_files_recover(l->loc->dir, name);
    note_base(text, VOLUME_CHECKPOINT_SUFFIX, l->with_checkpoint);
    note_base(text, ".dat", l->with_dat);
    if ((is_unfinished_checkpoint(text) || is_unfinished_versions(l->loc, name) || is_orphaned_versions(l, name)) &&
        disk_location_path(l->loc, name, path) == 0)
        (void)disk_unlink(path);
    if (name_strip_suffix(text, SIDE_SUFFIX_NOTE, &base) && base_path(l->loc, base, path))
        (void)set_aside(l->loc, path);
    if (name_strip_suffix(text, ".dat", &base) && !bytes_eq(base, bytes_str(l->with_checkpoint)) &&
        base_path(l->loc, base, path) && is_unfinished_creation(path))
        quarantine_creation(path);
    if (name_strip_suffix(text, VACUUM_COMMIT_SUFFIX, &base) || name_strip_suffix(text, VACUUM_DAT_SUFFIX, &base) ||
        name_strip_suffix(text, VACUUM_IDX_SUFFIX, &base) || name_strip_suffix(text, VACUUM_LDB_SUFFIX, &base) ||
        name_strip_suffix(text, DEFERRED_SOURCE_SUFFIX, &base) || name_strip_suffix(text, DEFERRED_MAP_SUFFIX, &base))
        return recover_vacuum(l->loc, base);
    return 0;
}

/* A marker that could not be dealt with: opening could take half of two volumes for one. */
static void refuse_if_unfinished(struct volume *v)
{
    static const char *const suffixes[] = {VACUUM_COMMIT_SUFFIX, SIDE_SUFFIX_NOTE};
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct stat st;

    v->index_in_dir_idx = !location_import_index(v->location, bytes_str(volume_base_name(v)));
    for (size_t i = 0; i < ARRAY_LEN(suffixes); i++) {
        (void)snprintf(path, sizeof path, "%s%s", v->base, suffixes[i]);
        if (disk_stat(path, &st) != DFS_ENOTFOUND)
            volume_set_no_write(v, VOLUME_BROKEN, "'%s' marks an interrupted operation that could not be completed", path);
    }
}

static int add_volume(struct disk_location *loc, uint32_t id, struct bytes collection)
{
    struct volume *v;
    int rc = volume_new(loc, id, collection, &v);

    if (rc != 0)
        return rc;
    refuse_if_unfinished(v);
    rc = store_table_add(loc->store, v);
    if (rc != 0)
        volume_unref(v);
    return rc;
}

/* ---- a volume that is there twice ---- */

/* How far a copy of a volume has come. */
struct progress {
    bool unread; /* the disk does not say */
    bool served; /* by us: it has a checkpoint */
    struct needle_header first;
    uint16_t revision;           /* vacuums */
    uint64_t last_ns, dat_bytes; /* last_ns 0: that cannot be told */
    uint64_t idx_bytes;
    uint64_t modified_s;   /* of the .dat; UINT64_MAX: that cannot be told */
    struct move_mark move; /* generation 0: it has no mark */
};

/* When the record of the last row was written; 0 = that cannot be told. */
static uint64_t last_row_ns(struct dat_scan *scan, int idx_fd, unsigned width)
{
    uint8_t raw[IDX_ROW_BYTES_MAX];
    size_t n = idx_row_bytes(width);
    struct needle_header h;
    struct idx_row row;
    uint64_t bytes;

    if (disk_size(idx_fd, &bytes) != 0 || bytes < n || disk_read(idx_fd, raw, n, bytes / n * n - n, NULL) != 0)
        return 0;
    idx_row_decode(width, raw, &row);
    if (row.offset.units8 == 0 || dat_scan_header(scan, needle_offset_bytes(row.offset), &h) != 0 || !idx_row_agrees(&row, &h))
        return 0;
    return dat_scan_time(scan, needle_offset_bytes(row.offset), h.size);
}

static uint64_t last_ns_of_rows(const char *base, struct dat_scan *scan)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    uint64_t last = 0;
    int fd = -1;

    (void)snprintf(path, sizeof path, "%s.idx", base);
    for (unsigned width = 4; width <= 5 && disk_open(path, O_RDONLY, &fd) == 0; width++) {
        uint64_t ns = last_row_ns(scan, fd, width);
        last = ns > last ? ns : last;
        disk_close(&fd);
    }
    return last;
}

static struct progress progress_of(const struct volume *v)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct volume_checkpoint ckp;
    struct progress p = {.modified_s = UINT64_MAX};
    struct superblock sb;
    struct dat_scan scan;
    struct stat st;
    int rc, fd = -1;

    (void)move_mark_read(v, &p.move);
    if (disk_stat(volume_path(v, ".idx", path), &st) == 0)
        p.idx_bytes = (uint64_t)st.st_size;
    (void)snprintf(path, sizeof path, "%s.dat", v->base);
    if (disk_stat(path, &st) == 0)
        p.modified_s = (uint64_t)st.st_mtime;
    rc = disk_open(path, O_RDONLY, &fd);
    if (rc == 0)
        rc = disk_size(fd, &p.dat_bytes);
    if (rc == 0 && deferred_read_superblock(fd, &sb) != 0)
        rc = superblock_read(fd, &sb);
    if (rc == DFS_EVERSION || rc == DFS_ECORRUPT)
        rc = DFS_ESHORT; /* no volume, as if it were cut */
    if (rc == 0)
        rc = dat_scan_init(&scan, fd, sb.version, p.dat_bytes);
    p.unread = rc != 0 && rc != DFS_ESHORT;
    if (rc == 0) {
        p.revision = sb.compact_revision;
        rc = volume_checkpoint_read(v->base, &ckp);
        p.served = rc != DFS_ENOTFOUND;
        if (superblock_is_coded(&sb) || dat_scan_header(&scan, superblock_end(&sb), &p.first) != 0)
            p.first = (struct needle_header){0};
        p.last_ns = last_ns_of_rows(v->base, &scan);
        if (rc == 0 && ckp.revision == p.revision && ckp.last_append_ns > p.last_ns)
            p.last_ns = ckp.last_append_ns;
        dat_scan_release(&scan);
    }
    disk_close(&fd);
    return p;
}

/* A folder from elsewhere may have another volume under that number.  Copies begin with the same record, unless a vacuum has taken
 * it away from one of them; an empty one is no loss. */
static bool may_be_copies(const struct progress *a, const struct progress *b)
{
    return a->first.key == 0 || b->first.key == 0 ||
           (a->first.key == b->first.key && a->first.cookie == b->first.cookie);
}

/* Whether `a` has a record that `b` can neither have nor have lost in a vacuum. */
static bool was_written_after(const struct progress *a, const struct progress *b)
{
    return a->last_ns > b->last_ns && a->last_ns / NS_PER_S > b->modified_s;
}

static bool is_newer(const struct volume *v, const struct volume *than)
{
    struct progress a = progress_of(v), b = progress_of(than);

    if (a.unread || b.unread)
        return b.unread && a.move.generation > b.move.generation; /* an older one would take the writes */
    if (a.served != b.served && !may_be_copies(&a, &b))
        return a.served;
    /* A replica that was rebuilt while the other one's disk was missing counts its vacuums from zero. */
    if (was_written_after(&a, &b) || was_written_after(&b, &a))
        return a.last_ns > b.last_ns;
    if (a.revision != b.revision)
        return (int16_t)(uint16_t)(a.revision - b.revision) > 0;
    if (a.last_ns != b.last_ns && a.last_ns != 0 && b.last_ns != 0)
        return a.last_ns > b.last_ns;
    if (a.move.generation != b.move.generation) /* the target of a move wins against an equal source */
        return a.idx_bytes != b.idx_bytes ? a.idx_bytes > b.idx_bytes : a.move.generation > b.move.generation;
    return a.dat_bytes > b.dat_bytes;
}

/* A volume that was copied to another disk may have been used there: the older copy would answer with what was overwritten and
 * deleted since.  So the newer one takes its place, before any volume is opened. */
static int add_if_newer(struct disk_location *loc, uint32_t id, struct bytes collection)
{
    struct volume *other = store_get(loc->store, id), *v = NULL;
    int rc = other == NULL ? DFS_EEXIST : volume_new(loc, id, collection, &v);

    if (rc == 0 && (strcmp(v->collection, other->collection) != 0 || !is_newer(v, other)))
        rc = DFS_EEXIST;
    if (rc == 0) {
        log_warning("volume %" PRIu32 " exists twice: '%s.dat' is served, and '%s.dat' is not", id, v->base, other->base);
        refuse_if_unfinished(v);
        (void)store_table_remove(loc->store, other);
        rc = store_table_add(loc->store, v);
    }
    if (rc != 0 && v != NULL)
        volume_unref(v);
    if (other != NULL)
        volume_unref(other);
    return rc;
}

static int on_dat(const char *name, void *arg)
{
    struct listing *l = arg;
    struct bytes base, collection;
    uint32_t id;
    int rc;

    if (!name_strip_suffix(bytes_str(name), ".dat", &base))
        return 0;
    if (volume_base_parse(base, &collection, &id) != 0) {
        log_warning("'%s/%s' is not a valid volume file name: ignored", l->loc->dir, name);
        return 0;
    }
    rc = add_volume(l->loc, id, collection);
    if (rc == DFS_EEXIST && l->loc->state != DIR_JOINING) /* in a running store, the other one is being served */
        rc = add_if_newer(l->loc, id, collection);
    /* Another one of that id is served, or the name is too long to be told: left alone, and its id is taken. */
    return rc == DFS_EEXIST || rc == DFS_ETOOBIG ? 0 : rc;
}

struct finding {
    struct disk_location *loc;
    uint32_t id;
    bool found;
};

static int on_wanted(const char *name, void *arg)
{
    struct finding *f = arg;
    struct bytes base, collection;
    uint32_t id;

    if (f->found || !name_strip_suffix(bytes_str(name), ".dat", &base) || volume_base_parse(base, &collection, &id) != 0 ||
        id != f->id)
        return 0;
    f->found = true;
    int rc = add_volume(f->loc, id, collection);
    return rc == DFS_EEXIST ? add_if_newer(f->loc, id, collection) : rc;
}

/* Names may be in memory alone, of a process that was killed or a copy just made; what is written under them must not vanish with
 * them. */
static int sync_names(const struct disk_location *loc)
{
    int rc = loc->read_only ? 0 : disk_sync_folder(loc->dir);

    if (rc != 0)
        log_error("cannot sync data directory '%s': %s", loc->dir_as_given, strerror(errno));
    return rc;
}

int disk_location_add(struct disk_location *loc, uint32_t id, struct volume **out)
{
    struct finding f = {.loc = loc, .id = id};
    int rc = disk_location_verify(loc);

    if (rc == 0)
        rc = sync_names(loc);
    if (rc == 0)
        rc = disk_list(loc->dir, on_wanted, &f);
    if (rc != 0)
        return rc;
    *out = f.found ? store_get(loc->store, id) : NULL;
    return *out == NULL ? DFS_ENOTFOUND : 0;
}

/* Bytes that earlier openings cut off and kept: they count against the bound. */
static int on_cut(const char *name, void *arg)
{
    struct listing *l = arg;
    const char *cut = strstr(name, VOLUME_CUT_INFIX);
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    struct bytes collection;
    struct volume *v;
    struct stat st;
    uint32_t id;

    if (cut == NULL || volume_base_parse(bytes_of(name, (size_t)(cut - name)), &collection, &id) != 0)
        return 0;
    v = store_get(l->loc->store, id);
    if (v == NULL)
        return 0;
    (void)snprintf(path, sizeof path, "%s/%s", l->loc->dir, name);
    if (v->location == l->loc && disk_stat(path, &st) == 0)
        atomic_fetch_add(&v->cut_bytes, (uint64_t)st.st_size);
    volume_unref(v);
    return 0;
}

int disk_location_list(struct disk_location *loc)
{
    struct listing l = {.loc = loc};
    int rc;

    rc = sync_names(loc);
    if (rc != 0 && loc->state == DIR_JOINING) /* other threads already read read_only */
        return rc;
    if (rc != 0)
        loc->read_only = true; /* what is there can be read all the same */
    rc = disk_list(loc->dir, on_side_file, &l);
    if (rc == 0)
        rc = disk_list(loc->dir, on_dat, &l);
    if (rc == 0)
        rc = disk_list(loc->dir, on_cut, &l);
    if (rc != 0)
        log_error("cannot list data directory '%s': %s", loc->dir_as_given, dfs_err_text(rc));
    return rc;
}
