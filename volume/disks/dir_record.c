/* Encodes the records of directories, and stores them on the system disk. */
#include "volume/disks/dir_record.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/sys/mounts.h"

#define LOCAL_NAME_BYTES 16u
#define CRC_TEXT_BYTES   9u
#define OWN_DEVICE       "m"
#define DISPLACED        "d"

/* ---- the format ---- */

static bool take_text(struct bytes *rest, char *out, size_t cap)
{
    const char *end = rest->n > 0 ? memchr(rest->p, '\0', rest->n) : NULL;

    if (end == NULL || (size_t)(end - rest->p) >= cap)
        return false;
    size_t n = (size_t)(end - rest->p) + 1;
    memcpy(out, rest->p, n);
    *rest = bytes_of(rest->p + n, rest->n - n);
    return true;
}

static void put_text(struct text_buffer *file, const char *text)
{
    text_append(file, bytes_of(text, strlen(text) + 1));
}

static void format_crc(struct bytes contents, char out[CRC_TEXT_BYTES])
{
    (void)snprintf(out, CRC_TEXT_BYTES, "%08" PRIx32, crc32c(0, contents.p, contents.n));
}

/* Removes the checksum from the end.  Returns whether it is right. */
static bool take_crc(struct bytes *file)
{
    char crc[CRC_TEXT_BYTES];

    if (file->n < sizeof crc)
        return false;
    file->n -= sizeof crc;
    format_crc(*file, crc);
    return memcmp(file->p + file->n, crc, sizeof crc) == 0;
}

bool dir_list_decode(struct bytes file, struct dir_list *out)
{
    char version[sizeof "4294967295"], *end;

    if (!take_crc(&file))
        return false;
    if (!take_text(&file, version, sizeof version) || !take_text(&file, out->state_uuid, sizeof out->state_uuid) ||
        !take_text(&file, out->state_listed, sizeof out->state_listed))
        return false;
    out->version = strtoull(version, &end, 10);
    out->records = file;
    return end != version && *end == '\0' && out->version < UINT32_MAX;
}

bool dir_record_next(struct bytes *records, struct dir_record *out)
{
    char flags[16];

    if (!take_text(records, out->listed, sizeof out->listed) || !take_text(records, out->mount_point, sizeof out->mount_point) ||
        !take_text(records, out->below, sizeof out->below) || !take_text(records, out->uuid, sizeof out->uuid) ||
        !take_text(records, out->type, sizeof out->type) || !take_text(records, out->limits, sizeof out->limits) ||
        !take_text(records, flags, sizeof flags))
        return false;
    out->has_own_device = strstr(flags, OWN_DEVICE) != NULL;
    out->is_displaced = strstr(flags, DISPLACED) != NULL;
    return out->listed[0] != '\0' && (out->mount_point[0] == '\0' || out->mount_point[0] == '/');
}

void dir_list_encode(struct text_buffer *file, uint64_t version, const char *state_uuid, const char *state_listed)
{
    text_printf(file, "%" PRIu64 "%c", version, '\0');
    put_text(file, state_uuid);
    put_text(file, state_listed);
}

void dir_record_encode(struct text_buffer *file, const struct dir_record *r)
{
    put_text(file, r->listed);
    put_text(file, r->mount_point);
    put_text(file, r->below);
    put_text(file, r->uuid);
    put_text(file, r->type);
    put_text(file, r->limits);
    text_printf(file, "%s%s%c", r->has_own_device ? OWN_DEVICE : "", r->is_displaced ? DISPLACED : "", '\0');
}

void dir_list_finish(struct text_buffer *file)
{
    char crc[CRC_TEXT_BYTES];

    if (file->failed)
        return;
    format_crc(bytes_of(file->data, file->len), crc);
    put_text(file, crc);
}

/* ---- the fields ---- */

void dir_record_locate(struct dir_record *r, const char *path)
{
    char resolved[PATH_MAX];

    path_make_absolute(path, r->listed);
    path_resolve_existing(r->listed, resolved);
    mount_point_of(MOUNTS_CURRENT, resolved, r->mount_point);
    if (strcmp(r->mount_point, "/") == 0)
        r->mount_point[0] = '\0';
    (void)snprintf(r->below, sizeof r->below, "%s", resolved + strlen(r->mount_point));
    r->has_own_device = r->mount_point[0] != '\0' && mount_has_own_device(r->mount_point);
}

void dir_record_set_options(struct dir_record *r, const struct dir_spec *spec)
{
    (void)snprintf(r->type, sizeof r->type, "%s", spec->disk_type);
    (void)snprintf(r->limits, sizeof r->limits, "%" PRIu32 " %" PRIu64 " %g", spec->max_volumes, spec->min_free.bytes,
                   spec->min_free.percent);
}

bool dir_record_path(const char *mount_point, const char *below, char out[PATH_MAX])
{
    return snprintf(out, PATH_MAX, "%s%s", mount_point, below) < PATH_MAX;
}

/* ---- the system disk ---- */

static const char *absolute_variable(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] == '/' ? value : NULL;
}

/* systemd sets the first variable for a service, perhaps to a list. */
static int print_local_dir(char out[PATH_MAX])
{
    const char *of_service = absolute_variable("STATE_DIRECTORY");
    const char *of_user = absolute_variable("XDG_STATE_HOME");
    const char *home = absolute_variable("HOME");

    if (of_service != NULL)
        return snprintf(out, PATH_MAX, "%.*s/mounts", (int)strcspn(of_service, ":"), of_service);
    if (of_user != NULL)
        return snprintf(out, PATH_MAX, "%s/dfs/mounts", of_user);
    if (home != NULL)
        return snprintf(out, PATH_MAX, "%s/.local/state/dfs/mounts", home);
    return -1;
}

/* The file is named after the resolved path, which is the same whether or not the disk is mounted. */
static bool find_local_file(const struct dir_record *r, char out[PATH_MAX])
{
    char resolved[PATH_MAX];
    unsigned char hash[crypto_hash_sha256_BYTES];
    int n = print_local_dir(out);

    if (n < 0 || n + 2 * LOCAL_NAME_BYTES + 2 > PATH_MAX || !dir_record_path(r->mount_point, r->below, resolved))
        return false;
    crypto_hash_sha256(hash, (const unsigned char *)resolved, strlen(resolved));
    out[n] = '/';
    sodium_bin2hex(out + n + 1, 2 * LOCAL_NAME_BYTES + 1, hash, LOCAL_NAME_BYTES);
    return true;
}

bool dir_record_load_local(const struct dir_record *now, struct dir_record *out)
{
    char path[PATH_MAX], *file = NULL;
    struct dir_list list;
    size_t n = 0;

    if (!find_local_file(now, path) || disk_read_file(path, DIR_LIST_BYTES_MAX, &file, &n) != 0)
        return false;
    bool is_intact = dir_list_decode(bytes_of(file, n), &list) && dir_record_next(&list.records, out);
    free(file);
    return is_intact;
}

static bool has_contents(const char *path, const struct text_buffer *wanted)
{
    char *file = NULL;
    size_t n = 0;
    bool is_equal =
        disk_read_file(path, DIR_LIST_BYTES_MAX, &file, &n) == 0 && n == wanted->len && memcmp(file, wanted->data, n) == 0;

    free(file);
    return is_equal;
}

/* Under sudo, HOME may be that of another user, who could not use a ~/.local that belongs to root.  Errors are ignored, because the
 * write of the file reports them. */
static void make_parents(char path[PATH_MAX])
{
    bool is_own = false;
    struct stat st;

    for (char *slash = strchr(path + 1, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        if (is_own)
            (void)disk_mkdir(path);
        is_own = disk_stat(path, &st) == 0 && st.st_uid == geteuid();
        *slash = '/';
    }
}

/* A file on the disk itself could be read only when it is wrong.  Directories for temporary files get new names all the time, so
 * their records would accumulate. */
static bool needs_local_file(const struct dir_record *r, const char *file)
{
    static const char *const exempt[] = {"", "/tmp", "/var/tmp", "/dev/shm"};
    char resolved[PATH_MAX];

    for (size_t i = 0; i < ARRAY_LEN(exempt); i++)
        if (strcmp(r->mount_point, exempt[i]) == 0)
            return false;
    path_resolve_existing(file, resolved);
    return !path_is_within(resolved, r->mount_point);
}

void dir_record_save_local(const struct dir_record *r)
{
    struct text_buffer file = {0};
    char path[PATH_MAX];
    struct stat st;

    if (!find_local_file(r, path))
        return;
    if (!needs_local_file(r, path)) {
        if (disk_stat(path, &st) == 0)
            (void)disk_unlink(path);
        return;
    }
    dir_list_encode(&file, 0, "", "");
    dir_record_encode(&file, r);
    dir_list_finish(&file);
    if (!file.failed && !has_contents(path, &file)) {
        make_parents(path);
        int rc = disk_replace_file(path, file.data, file.len);
        if (rc != 0)
            log_info("cannot record in '%s' that '%s' is on a mounted disk: %s", path, r->listed, dfs_err_text(rc));
    }
    text_release(&file);
}
