/* Keeps the issued key in the data directories of a server that has shards or coded volumes.
 *
 * The file has one line: the directory's cluster id, a space, and the key. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/keyring.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "volume/base/fence.h"
#include "volume/engine/location/checked_file.h"
#include "volume/engine/store_health.h"
#include "volume/holder/state.h"

#define FILE_NAME    "dfs.issued-key"
#define LINE_BYTES   (UUID_BYTES + 1 + CLUSTER_KEY_BYTES + 1)
#define LOG_EVERY_MS 600000u

struct key_file {
    char path[PATH_MAX];
    char line[LINE_BYTES + 1];
    int rc;
};

/* Returns false if the directory is not in use, or belongs to no cluster. */
static bool describe(struct holder *h, uint32_t dir_index, const char *key, struct location_info *dir, struct key_file *out)
{
    struct cluster_mark cluster;

    store_location_info(h->deps.store, dir_index, dir);
    store_cluster(h->deps.store, dir_index, &cluster);
    (void)snprintf(out->line, sizeof out->line, "%s %s\n", cluster.id, key);
    return !dir->offline && dir->disk.state == DISK_HEALTHY && cluster.id[0] != '\0' &&
           snprintf(out->path, sizeof out->path, "%s/" FILE_NAME, dir->dir) < PATH_MAX;
}

void holder_load_key(struct holder *h)
{
    for (uint32_t i = 0; i < store_location_count(h->deps.store) && !h->keeps_key; i++) {
        struct location_info dir;
        struct key_file f;
        char *text;
        size_t n;

        if (!describe(h, i, "", &dir, &f) || checked_file_read(f.path, LINE_BYTES, &text, &n, NULL) != 0)
            continue;
        if (n == LINE_BYTES && memcmp(text, f.line, UUID_BYTES + 1) == 0) {
            text[n - 1] = '\0';
            cluster_key_set(h->deps.cluster_key, text + UUID_BYTES + 1);
            h->keeps_key = cluster_key_is_text(text + UUID_BYTES + 1);
        }
        free(text);
    }
}

static void write_file(void *arg)
{
    struct key_file *f = arg;

    f->rc = checked_file_write(f->path, bytes_str(f->line), disk_replace_private_file);
}

static void save_locked(struct holder *h, uint32_t dir_index, const char key[CLUSTER_KEY_BYTES + 1])
{
    static const struct disk_job job = {.run = write_file, .arg_bytes = sizeof(struct key_file)};
    static struct log_gate rate;
    struct saved_key *saved = &h->saved_keys[dir_index];
    struct key_file f = {.rc = DFS_ETIMEOUT};
    struct location_info dir;
    uint64_t skipped;

    if (!describe(h, dir_index, key, &dir, &f) || dir.read_only ||
        (strcmp(saved->key, key) == 0 && strcmp(saved->uuid, dir.uuid) == 0))
        return;
    (void)store_run_on_disk(h->deps.store, dir_index, &job, &f);
    if (f.rc == 0) {
        (void)snprintf(saved->uuid, sizeof saved->uuid, "%s", dir.uuid);
        memcpy(saved->key, key, sizeof saved->key);
    } else if (log_every(&rate, LOG_EVERY_MS, &skipped)) {
        log_warning("cannot write '%s': %s; after a restart, shards may need a master to be read", f.path, dfs_err_text(f.rc));
    }
}

void holder_keep_key(struct holder *h)
{
    char key[CLUSTER_KEY_BYTES + 1];

    h->keeps_key = true;
    fence_keep_term(h->deps.fence);
    if (keyring_enforced() || cluster_key_text(h->deps.cluster_key, key)[0] == '\0')
        return;
    pthread_mutex_lock(&h->key_lock);
    for (uint32_t i = 0; i < store_location_count(h->deps.store); i++)
        save_locked(h, i, key);
    pthread_mutex_unlock(&h->key_lock);
}

static bool uses_shards(struct store *store)
{
    struct shard_file_info *shards = NULL;
    struct volume_info *volumes = NULL;
    uint32_t count = 0;
    bool uses = store_shards_list(store, SHARD_ANY_DIR, &shards, &count) == 0 && count > 0;

    if (!uses && store_snapshot(store, &volumes, &count) == 0)
        for (uint32_t i = 0; i < count; i++)
            uses |= volumes[i].shard_set != 0;
    free(shards);
    free(volumes);
    return uses;
}

void holder_review_key(struct holder *h)
{
    if (!keyring_enforced() && (h->keeps_key || uses_shards(h->deps.store)))
        holder_keep_key(h);
}
