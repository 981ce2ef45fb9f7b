/* Loads and stores the maintenance mode, as a VolumeServerState message. */
#include "volume/grpc/maintenance.h"

#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "volume/base/node.h"
#include "volume/engine/location/checked_file.h"
#include "volume/engine/store_quarantine.h"

#define FILE_BYTES_MAX 256u

/* SeaweedFS keeps it in the first directory. Any disk may be missing at a start, so each has the file, and the newest counts. */
static uint32_t count_files(const struct volume_node *node, struct store *store)
{
    return node->o.dir_idx[0] != '\0' ? 1 : store_location_count(store);
}

/* Returns NULL for a directory that is not in use. */
static const char *file_path(struct volume_node *node, struct store *store, uint32_t index, char path[PATH_MAX])
{
    struct location_info location;
    store_location_info(store, index, &location);
    if (location.released && node->o.dir_idx[0] == '\0')
        return NULL;
    snprintf(path, PATH_MAX, "%s/state.pb", node->o.dir_idx[0] != '\0' ? node->o.dir_idx : location.dir);
    return path;
}

static void take(struct volume_node *node, bool on, uint32_t version)
{
    atomic_store(&node->state_version, version);
    if (atomic_exchange(&node->maintenance, on) != on)
        log_info("maintenance mode is %s", on ? "on: new data is rejected" : "off");
}

static void load(struct volume_node *node, struct store *store, uint32_t index)
{
    char path[PATH_MAX], *packed = NULL;
    size_t n = 0;
    if (file_path(node, store, index, path) == NULL)
        return;
    int rc = checked_file_read(path, FILE_BYTES_MAX, &packed, &n, NULL);
    VolumeServerPb__VolumeServerState *m = rc == 0 ? volume_server_pb__volume_server_state__unpack(NULL, n, (void *)packed) : NULL;
    if (m != NULL && m->version >= atomic_load(&node->state_version))
        take(node, m->maintenance != 0, m->version);
    else if (m == NULL && rc != DFS_ENOTFOUND)
        log_warning("cannot read '%s', so maintenance mode is off: %s", path, dfs_err_text(rc != 0 ? rc : DFS_ECORRUPT));
    volume_server_pb__volume_server_state__free_unpacked(m, NULL);
    free(packed);
}

void maintenance_load(struct volume_node *node, struct store *store)
{
    for (uint32_t i = 0; i < count_files(node, store); i++)
        load(node, store, i);
}

VolumeServerPb__VolumeServerState maintenance_state(const struct volume_node *node)
{
    VolumeServerPb__VolumeServerState m = VOLUME_SERVER_PB__VOLUME_SERVER_STATE__INIT;
    m.maintenance = atomic_load(&node->maintenance);
    m.version = atomic_load(&node->state_version);
    return m;
}

/* A failing disk is a reason for maintenance, so the mode applies even if the file cannot be written. */
static void save(struct volume_node *node, struct store *store, uint32_t index)
{
    VolumeServerPb__VolumeServerState m = maintenance_state(node);
    uint8_t packed[FILE_BYTES_MAX];
    char path[PATH_MAX];
    if (file_path(node, store, index, path) == NULL)
        return;
    int rc = node->o.dir_idx[0] != '\0' ? 0 : store_dir_writable(store, index); /* not below an empty mount point */
    if (rc == 0)
        rc = checked_file_write(path, bytes_of(packed, protobuf_c_message_pack(&m.base, packed)), disk_replace_file);
    if (rc != 0)
        log_warning("cannot write '%s', so the change may not survive a restart: %s", path, dfs_err_text(rc));
}

int maintenance_set(struct volume_node *node, struct store *store, const VolumeServerPb__VolumeServerState *wanted)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&lock);
    uint32_t version = atomic_load(&node->state_version);
    int rc = wanted->version == 0 || wanted->version == version ? 0 : DFS_ESTALE;
    if (rc == 0) {
        take(node, wanted->maintenance != 0, version + 1);
        for (uint32_t i = 0; i < count_files(node, store); i++)
            save(node, store, i);
    }
    pthread_mutex_unlock(&lock);
    return rc;
}
