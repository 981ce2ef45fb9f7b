#include "cli/s3/import/export.h"

#include <dlfcn.h>
#include <errno.h>
#include <fts.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <zip.h>

#include "gateway/s3/base/names.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/sys/stream.h"
#include "net/sys/text_file.h"

#define DEPTH_MAX 4 /* of a file below the directory that the operator names */

struct reader {
    struct minio_export *export;
    char *why;
    uint64_t packed_left; /* the bytes of the ZIP file that no entry has claimed yet */
};

__attribute__((format(printf, 3, 4))) static int fail(struct reader *r, int rc, const char *fmt, ...)
{
    char text[EXPORT_WHY_MAX];
    va_list args;
    int n = snprintf(text, sizeof text, "'%.200s' ", r->export->path);

    va_start(args, fmt);
    vsnprintf(text + n, sizeof text - (size_t)n, fmt, args);
    va_end(args);
    label_text(bytes_str(text), r->why, EXPORT_WHY_MAX);
    return rc;
}

static int out_of_memory(struct reader *r)
{
    return fail(r, DFS_ENOMEM, "does not fit into the memory");
}

static int too_many_files(struct reader *r)
{
    return fail(r, DFS_ETOOBIG, "has more than the %u files that an export may have", EXPORT_FILES_MAX);
}

/* ---- files ---- */

/* The last component of a path, which it then removes.  ZIP files from Windows may have backslashes. */
static struct bytes take_last(struct bytes *path)
{
    size_t start = path->n;

    while (start > 0 && path->p[start - 1] != '/' && path->p[start - 1] != '\\')
        start--;
    struct bytes last = bytes_of(path->p + start, path->n - start);

    path->n = start - (start != 0);
    return last;
}

static bool is_wanted(const char *path)
{
    struct bytes rest = bytes_str(path), name = take_last(&rest);

    return name.n != 0 && name.p[0] != '.' && is_one_of(bytes_str(strrchr(name.p, '.')), NAMES(".json", ".xml"));
}

/* Adds a file, and returns in *room the memory for its content and one more byte.  end_file() follows. */
static int begin_file(struct reader *r, const char *path, uint64_t size, char **room)
{
    struct minio_export *e = r->export;
    struct bytes rest = bytes_str(path), name = take_last(&rest), dir = take_last(&rest);

    if (size > EXPORT_BYTES_MAX - e->bytes)
        return fail(r, DFS_ETOOBIG, "is larger than the %u MiB that an export may have when it is unpacked",
                    EXPORT_BYTES_MAX >> 20);
    char *block = ARRAY_RESERVE(e->files, e->cap, e->count + 1) ? calloc(1, dir.n + name.n + size + 3) : NULL;
    if (block == NULL)
        return out_of_memory(r);
    struct export_file *file = &e->files[e->count++];

    file->dir = memcpy(block, dir.p, dir.n);
    file->name = memcpy(block + dir.n + 1, name.p, name.n);
    *room = file->name + name.n + 1;
    file->content = bytes_of(*room, size);
    e->bytes += size;
    return 0;
}

static int end_file(struct reader *r)
{
    struct export_file *file = &r->export->files[r->export->count - 1];

    file->content = bytes_skip_bom(file->content);
    if (strlen(file->content.p) != file->content.n)
        return fail(r, DFS_ECORRUPT, "is damaged: %.80s/%.80s " TEXT_IS_NOT_UTF8, file->dir, file->name);
    return 0;
}

static int compare_files(const void *a, const void *b)
{
    const struct export_file *first = a, *second = b;
    int order = strcmp(first->dir, second->dir);

    return order != 0 ? order : strcmp(first->name, second->name);
}

static int sort_files(struct reader *r)
{
    const struct minio_export *e = r->export;

    if (e->count != 0)
        qsort(e->files, e->count, sizeof *e->files, compare_files);
    for (size_t i = 1; i < e->count; i++)
        if (compare_files(&e->files[i - 1], &e->files[i]) == 0)
            return fail(r, DFS_EINVAL, "is not a single export: it has %.80s/%.80s twice", e->files[i].dir, e->files[i].name);
    return 0;
}

/* ---- a ZIP file ---- */

/* clang-format off */
#define LIBZIP_CALLS(X) \
    X(source_buffer_create) X(source_free) X(open_from_source) X(discard) X(get_num_entries) X(stat_index) X(fopen_index) \
    X(fread) X(fclose) X(error_init) X(error_fini)
/* clang-format on */

/* libzip.fread is zip_fread(), and so on. */
static struct {
#define LIBZIP_MEMBER(name) __typeof__ (&zip_##name)(name);
    LIBZIP_CALLS(LIBZIP_MEMBER)
} libzip;

/* Debian 12 numbers the library 4, and everybody else 5. */
static bool load_libzip(void)
{
    void *library = dlopen("libzip.so.5", RTLD_NOW | RTLD_LOCAL);

    if (library == NULL && (library = dlopen("libzip.so.4", RTLD_NOW | RTLD_LOCAL)) == NULL)
        return false;
#define LIBZIP_LOAD(name)                                                                                                          \
    if ((libzip.name = (__typeof__(libzip.name))dlsym(library, "zip_" #name)) == NULL)                                             \
        return false;
    LIBZIP_CALLS(LIBZIP_LOAD)
    return true;
}

static int unzip_file(struct reader *r, zip_t *archive, zip_uint64_t index)
{
    zip_stat_t entry;
    char *room = NULL;

    if (libzip.stat_index(archive, index, 0, &entry) != 0)
        return fail(r, DFS_ECORRUPT, "is damaged: its list of files cannot be read");
    if (!is_wanted(entry.name))
        return 0;
    if (entry.encryption_method != ZIP_EM_NONE)
        return fail(r, DFS_EUNSUPPORTED, "is encrypted: unpack it, and name the directory");
    /* Entries that share their data could make the library read the whole file for each, and yet unpack nothing. */
    if (entry.comp_size > r->packed_left)
        return fail(r, DFS_ECORRUPT, "is damaged: its files overlap");
    r->packed_left -= entry.comp_size;
    int rc = begin_file(r, entry.name, entry.size, &room);
    if (rc != 0)
        return rc;
    zip_file_t *file = libzip.fopen_index(archive, index, 0);
    /* The library verifies the checksum when a read reaches the end. */
    bool is_whole = file != NULL && libzip.fread(file, room, entry.size) == (zip_int64_t)entry.size &&
                    libzip.fread(file, room + entry.size, 1) == 0;

    if (file != NULL)
        libzip.fclose(file);
    return is_whole ? end_file(r)
                    : fail(r, DFS_ECORRUPT, "is damaged: %.160s cannot be unpacked, or fails its checksum", entry.name);
}

static int unzip(struct reader *r, struct bytes zip)
{
    zip_error_t error;

    if (zip.n < 2 || memcmp(zip.p, "PK", 2) != 0)
        return fail(r, DFS_EINVAL,
                    "%s; expected a ZIP file from `mc admin cluster iam export` or `mc admin cluster bucket export`, "
                    "or the directory into which it was unpacked",
                    zip.n == 0 ? "is empty" : "is not a ZIP file");
    if (!load_libzip())
        return fail(r, DFS_EUNSUPPORTED,
                    "needs libzip, which is not installed: install it, or unpack the file and name the directory");
    libzip.error_init(&error);
    zip_source_t *source = libzip.source_buffer_create(zip.p, zip.n, 0, &error);
    /* No checksum covers the names, but each is stored twice, and ZIP_CHECKCONS compares them.  With it, libzip 1.9
     * and earlier also reject the sound archives of macOS. */
    zip_t *archive = source != NULL ? libzip.open_from_source(source, ZIP_RDONLY | ZIP_CHECKCONS, &error) : NULL;

    libzip.error_fini(&error);
    if (archive == NULL) {
        libzip.source_free(source);
        return fail(r, DFS_ECORRUPT,
                    "is truncated or damaged: export it again, or name the unpacked directory if another program has packed it");
    }
    r->packed_left = zip.n;
    zip_int64_t count = libzip.get_num_entries(archive, 0);
    int rc = count > EXPORT_FILES_MAX ? too_many_files(r) : 0;

    for (zip_int64_t i = 0; i < count && rc == 0; i++)
        rc = unzip_file(r, archive, (zip_uint64_t)i);
    libzip.discard(archive);
    return rc;
}

static int read_zip(struct reader *r)
{
    char *zip = malloc(EXPORT_ZIP_MAX + 1); /* only what is read takes memory */

    if (zip == NULL)
        return out_of_memory(r);
    ssize_t n = stream_read_path(r->export->path, zip, EXPORT_ZIP_MAX + 1);
    int rc = n == -1              ? fail(r, DFS_EIO, "cannot be read: %s", strerror(errno))
             : n > EXPORT_ZIP_MAX ? fail(r, DFS_ETOOBIG, "is larger than the %u MiB that a ZIP file may have", EXPORT_ZIP_MAX >> 20)
                                  : unzip(r, bytes_of(zip, (size_t)n));

    free(zip);
    return rc;
}

/* ---- a directory ---- */

static int read_entry(struct reader *r, FTS *walk, FTSENT *entry)
{
    char *room = NULL;

    if (entry->fts_level > 0 && (entry->fts_name[0] == '.' || entry->fts_level > DEPTH_MAX)) {
        fts_set(walk, entry, FTS_SKIP);
        return 0;
    }
    if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS)
        return fail(r, DFS_EIO, "cannot be read: %.160s: %s", entry->fts_path, strerror(entry->fts_errno));
    if (!is_wanted(entry->fts_path) || entry->fts_info == FTS_D || entry->fts_info == FTS_DP) /* a bucket may be called a.json */
        return 0;
    if (entry->fts_info != FTS_F)
        return fail(r, DFS_EIO, "cannot be read: %.160s is not a regular file", entry->fts_path);
    size_t size = (size_t)entry->fts_statp->st_size;
    int rc = begin_file(r, entry->fts_path, size, &room);
    if (rc != 0)
        return rc;
    ssize_t n = stream_read_path(entry->fts_path, room, size + 1);

    if (n != (ssize_t)size)
        return fail(r, DFS_EIO, "cannot be read: %.160s: %s", entry->fts_path, n == -1 ? strerror(errno) : "it is being changed");
    return end_file(r);
}

static int read_directory(struct reader *r)
{
    char *roots[] = {realpath(r->export->path, NULL), NULL}; /* the name of "." may be that of a bucket */
    FTS *walk = roots[0] != NULL ? fts_open(roots, FTS_LOGICAL | FTS_NOCHDIR, NULL) : NULL;
    int rc = walk != NULL ? 0 : fail(r, DFS_EIO, "cannot be read: %s", strerror(errno));

    for (uint32_t seen = 0; rc == 0;) {
        FTSENT *entry = fts_read(walk);

        if (entry == NULL) {
            rc = errno == 0 ? 0 : fail(r, DFS_EIO, "cannot be read: %s", strerror(errno));
            break;
        }
        seen += entry->fts_info != FTS_DP;
        rc = seen > EXPORT_FILES_MAX ? too_many_files(r) : read_entry(r, walk, entry);
    }
    if (walk != NULL)
        fts_close(walk);
    free(roots[0]);
    return rc;
}

/* ---- either ---- */

int export_read(struct minio_export *e, const char *path, char why[EXPORT_WHY_MAX])
{
    struct reader r = {.export = e, .why = why};
    struct stat status;

    e->path = path;
    int rc = strcmp(path, "-") != 0 && stat(path, &status) == 0 && S_ISDIR(status.st_mode) ? read_directory(&r) : read_zip(&r);

    return rc != 0 ? rc : sort_files(&r);
}

struct bytes export_find(const struct minio_export *e, const char *dir, const char *name)
{
    const struct export_file wanted = {.dir = (char *)dir, .name = (char *)name};
    const struct export_file *found = e->count != 0 ? bsearch(&wanted, e->files, e->count, sizeof wanted, compare_files) : NULL;

    return found != NULL ? found->content : BYTES_NONE;
}

/* A bucket may have the name of that directory. */
static bool is_of_iam(const struct export_file *file)
{
    return strcmp(file->dir, EXPORT_IAM_DIR) == 0 &&
           is_one_of(bytes_str(file->name),
                     NAMES("users.json", "svcaccts.json", "groups.json", "policies.json", "user_mappings.json",
                           "group_mappings.json", "stsuser_mappings.json", "stsgroup_mappings.json"));
}

int export_take_iam(struct minio_export *e, struct minio_export *iam)
{
    for (size_t i = 0; i < e->count;) {
        if (!is_of_iam(&e->files[i])) {
            i++;
            continue;
        }
        if (!ARRAY_RESERVE(iam->files, iam->cap, iam->count + 1))
            return DFS_ENOMEM;
        iam->path = e->path;
        iam->files[iam->count++] = e->files[i];
        ARRAY_REMOVE(e->files, e->count, i);
    }
    return 0;
}

void export_release(struct minio_export *e)
{
    for (size_t i = 0; i < e->count; i++)
        free(e->files[i].dir); /* the block that also has the name and the content */
    free(e->files);
    *e = (struct minio_export){0};
}
