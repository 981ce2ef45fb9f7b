/* Records which cluster a data directory belongs to, in a small file.
 *
 * The file keeps the directory from being mistaken for part of another cluster with the same volume ids. It also tells a master
 * that has lost its state the cluster id, the highest volume id, and how many directories to wait for. SeaweedFS's directories,
 * and those that no master has seen yet, have no such file.
 *
 *   CLUSTER-ID VOLUME-ID TERM DIRECTORIES
 *   DIRECTORY-ID crc32c=XXXXXXXX
 *
 * The checksum covers all before its eight digits.  Releases up to 0.6.0 read and write only the first line.  The masters take
 * these numbers as proof that their log is outdated, so a file that fails its checksum says nothing, and the leader supplies the
 * values again.  The second line also repeats vol_dir.uuid, which SeaweedFS reads, and which has no room for a checksum. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/cluster/fencing_token.h"
#include "net/health/file_error.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"

#define CLUSTER_FILE_MAX  4096u
#define CLUSTER_PATH_MAX  (VOLUME_PATH_MAX + sizeof LOCATION_CLUSTER_NAME)
#define CHECKSUM_MARK     " crc32c="
#define CHECKSUM_BYTES    9u /* the digits and the line feed */
#define SECOND_LINE_BYTES (UUID_BYTES + sizeof CHECKSUM_MARK - 1 + CHECKSUM_BYTES)

static void format_checksum(const char *text, size_t n, char out[CHECKSUM_BYTES + 1])
{
    (void)snprintf(out, CHECKSUM_BYTES + 1, "%08" PRIx32 "\n", crc32c(0, text, n));
}

static bool is_verified(const char *text, size_t n)
{
    char checksum[CHECKSUM_BYTES + 1];

    if (n < SECOND_LINE_BYTES)
        return false;
    format_checksum(text, n - CHECKSUM_BYTES, checksum);
    return memcmp(text + n - CHECKSUM_BYTES, checksum, CHECKSUM_BYTES) == 0;
}

/* Both signs of a second line are tested, because damage may have removed one. */
static bool is_of_earlier_release(const char *text, size_t n)
{
    size_t line_bytes = strcspn(text, "\n");

    return line_bytes + strspn(text + line_bytes, "\r\n") == n && strstr(text, CHECKSUM_MARK) == NULL;
}

static bool parse(const char *text, size_t n, struct cluster_mark *out)
{
    struct cluster_mark m = {.volume_id = 0};

    if (!is_verified(text, n) && !is_of_earlier_release(text, n))
        return false;
    if (sscanf(text, "%36s %" SCNu32 " %" SCNu64 " %" SCNu32, m.id, &m.volume_id, &m.term, &m.directories) < 1 ||
        !uuid_is_text(bytes_str(m.id)))
        return false;
    if (m.term > FENCING_TOKEN_TERM_MAX) /* corrupt: no leader could exceed this term */
        m.term = 0;
    *out = m;
    return true;
}

/* Sets `path` also if that fails. */
static int read_file_in(const char *dir, char path[CLUSTER_PATH_MAX], char **text, size_t *n)
{
    (void)snprintf(path, CLUSTER_PATH_MAX, "%s/" LOCATION_CLUSTER_NAME, dir);
    return disk_read_file(path, CLUSTER_FILE_MAX, text, n);
}

void location_cluster_read(struct disk_location *loc)
{
    char path[CLUSTER_PATH_MAX], *text = NULL;
    size_t n = 0;
    int rc = read_file_in(loc->dir, path, &text, &n);

    if (rc == 0 && !parse(text, n, &loc->cluster))
        log_warning("'%s' is damaged, or does not contain a cluster id: the directory is treated as belonging to no cluster "
                    "until the masters have admitted it again",
                    path);
    else if (rc != 0 && rc != DFS_ENOTFOUND)
        log_warning("cannot read '%s', so the directory is treated as belonging to no cluster: %s", path,
                    phrase_file_error(loc->dir, path, rc).text);
    free(text);
}

bool store_dir_read_cluster(const char *path, struct cluster_mark *out)
{
    char file[CLUSTER_PATH_MAX], *text = NULL;
    size_t n = 0;
    bool found = read_file_in(path, file, &text, &n) == 0 && parse(text, n, out);

    free(text);
    return found;
}

bool location_cluster_correct_uuid(const char *dir, char uuid[UUID_BYTES])
{
    char path[CLUSTER_PATH_MAX], *text = NULL;
    size_t n = 0, differences = 0;
    const char *copy = read_file_in(dir, path, &text, &n) == 0 && is_verified(text, n) ? text + n - SECOND_LINE_BYTES : NULL;

    for (size_t i = 0; copy != NULL && i < UUID_BYTES; i++)
        differences += copy[i] != uuid[i];
    if (differences == 1)
        memcpy(uuid, copy, UUID_BYTES);
    free(text);
    return differences == 1;
}

void store_cluster(struct store *s, uint32_t index, struct cluster_mark *out)
{
    struct disk_location *loc = s->locations[index];

    pthread_mutex_lock(&loc->lock);
    *out = loc->cluster;
    pthread_mutex_unlock(&loc->lock);
}

static int keep(struct disk_location *loc, const struct cluster_mark *m)
{
    char path[VOLUME_PATH_MAX], text[UUID_BYTES + 48 + SECOND_LINE_BYTES];
    int n = snprintf(text, sizeof text, "%s %" PRIu32 " %" PRIu64 " %" PRIu32 "\n%.36s" CHECKSUM_MARK, m->id, m->volume_id, m->term,
                     m->directories, loc->uuid);
    int rc = disk_location_path(loc, LOCATION_CLUSTER_NAME, path);

    format_checksum(text, (size_t)n, text + n);
    if (rc == 0)
        rc = disk_location_verify(loc); /* do not write into an empty mount point */
    if (rc == 0)
        rc = disk_replace_file(path, text, (size_t)n + CHECKSUM_BYTES);
    if (rc != 0) {
        log_warning("cannot write '%s', which records the directory's cluster: %s", path, dfs_err_text(rc));
        return rc;
    }
    pthread_mutex_lock(&loc->lock);
    loc->cluster = *m;
    pthread_mutex_unlock(&loc->lock);
    return 0;
}

struct cluster_write {
    struct disk_location *loc;
    struct cluster_mark mark;
    int rc;
};

/* An earlier write may still be waiting for the disk. */
static void run_cluster_write(void *arg)
{
    struct cluster_write *w = arg;

    if (atomic_exchange(&w->loc->writing_cluster, true))
        return;
    w->rc = keep(w->loc, &w->mark);
    atomic_store(&w->loc->writing_cluster, false);
}

static bool is_news(const struct cluster_mark *m, const struct cluster_mark *had)
{
    if (strcmp(had->id, m->id) != 0)
        return uuid_succeeds(m->id, had->id);
    return had->volume_id != m->volume_id || had->term != m->term || had->directories != m->directories;
}

int store_join_cluster(struct store *s, const struct cluster_mark *m, bool claim_unowned)
{
    static const struct disk_job job = {.run = run_cluster_write, .arg_bytes = sizeof(struct cluster_write)};
    int rc = 0;

    CHECK(m != NULL);
    if (!uuid_is_text(bytes_str(m->id)))
        return DFS_EINVAL;
    for (uint32_t i = 0; i < s->location_count; i++) {
        struct cluster_write w = {s->locations[i], *m, DFS_ETIMEOUT};
        struct cluster_mark had;

        store_cluster(s, i, &had);
        if (m->directories == 0)
            w.mark.directories = had.directories;
        if (w.loc->read_only || disk_location_is_released(w.loc) || !(had.id[0] == '\0' ? claim_unowned : is_news(&w.mark, &had)))
            continue;
        (void)disk_location_run(w.loc, &job, &w);
        rc = rc != 0 ? rc : w.rc;
    }
    return rc;
}
