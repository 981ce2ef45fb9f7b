/* Knows the gateway collections, gives their volumes their role, and keeps the names in each data directory, so that the roles
 * also apply after a restart without a master. The file is one line: the log and the data collection; the S3 collection, if
 * there is one; and "fs=" with the collection of file systems, if there is one. */
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/err.h"
#include "net/cluster/uuid.h"
#include "net/http/http_util.h"
#include "net/sys/log.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/checked_file.h"
#include "volume/engine/store_health.h"

#define FS_MARK         " fs="
#define FILE_BYTES_MAX  (4 * (COLLECTION_NAME_MAX + 1) + sizeof FS_MARK)
#define LOG_INTERVAL_MS 60000u

static bool is_valid_name(const char *name)
{
    return name[0] != '\0' && strlen(name) <= COLLECTION_NAME_MAX && name_is_safe(bytes_str(name));
}

static bool are_valid_names(struct gateway_collections names)
{
    return is_valid_name(names.log) && is_valid_name(names.data) && strcmp(names.log, names.data) != 0 &&
           (names.s3[0] == '\0' || (is_valid_name(names.s3) && collection_role_of(names.s3, names) == COLLECTION_S3)) &&
           (names.fs[0] == '\0' || (is_valid_name(names.fs) && collection_role_of(names.fs, names) == COLLECTION_FS));
}

/* Returns whether the name has changed. */
static bool set_name(char name[COLLECTION_NAME_MAX + 1], const char *to)
{
    bool differs = strcmp(name, to) != 0;

    if (differs)
        (void)snprintf(name, COLLECTION_NAME_MAX + 1, "%s", to);
    return differs;
}

/* A master whose log is outdated may lack the content collections, so those stay unless the journals' names change. */
static bool set_names_locked(struct store *s, struct gateway_collections names)
{
    bool is_new = set_name(s->log_collection, names.log);

    is_new |= set_name(s->data_collection, names.data);
    bool has_new_s3 = (is_new || names.s3[0] != '\0') && set_name(s->s3_collection, names.s3);
    bool has_new_fs = (is_new || names.fs[0] != '\0') && set_name(s->fs_collection, names.fs);

    return is_new || has_new_s3 || has_new_fs;
}

enum collection_role store_collection_role(struct store *s, const char *collection)
{
    struct gateway_collections names = {s->log_collection, s->data_collection, s->s3_collection, s->fs_collection};

    pthread_mutex_lock(&s->lock);
    enum collection_role role = collection_role_of(collection, names);
    pthread_mutex_unlock(&s->lock);
    return role;
}

bool store_knows_gateway_collections(struct store *s)
{
    pthread_mutex_lock(&s->lock);
    bool is_known = s->log_collection[0] != '\0';
    pthread_mutex_unlock(&s->lock);
    return is_known;
}

void store_set_gateway_collections(struct store *s, struct gateway_collections names)
{
    if (!are_valid_names(names))
        return;
    pthread_mutex_lock(&s->lock);
    if (set_names_locked(s, names)) {
        store_table_assign_roles_locked(s);
        for (uint32_t i = 0; i < s->location_count; i++)
            atomic_store(&s->locations[i]->journal_names_saved, false);
    }
    pthread_mutex_unlock(&s->lock);
}

int store_journal_volumes(struct store *s, uint32_t disk, enum collection_role role, struct volume_info **out, uint32_t *count)
{
    struct volume_info *infos = NULL;
    struct volume **list = NULL;
    uint32_t all = 0, n = 0, cap = 0;

    pthread_mutex_lock(&s->lock);
    bool has_journals = s->log_collection[0] != '\0';
    pthread_mutex_unlock(&s->lock);
    int rc = has_journals ? store_volumes(s, &list, &all) : 0;
    for (uint32_t i = 0; i < all && rc == 0; i++) {
        if (volume_role(list[i]) != role || store_disk_of(s, list[i]->location->index) != disk)
            continue;
        if (ARRAY_RESERVE(infos, cap, n + 1))
            volume_info_get(list[i], &infos[n++]);
        else
            rc = DFS_ENOMEM;
    }
    store_volumes_free(list, all);
    if (rc != 0) {
        free(infos);
        return rc;
    }
    *out = infos;
    *count = n;
    return 0;
}

/* ---- the file ---- */

/* Whether another directory of the store belongs to an unrelated cluster. */
static bool is_among_other_clusters(const struct disk_location *loc)
{
    for (uint32_t i = 0; i < loc->store->location_count; i++) {
        const char *own = loc->cluster.id, *other = loc->store->locations[i]->cluster.id;

        if (other[0] != '\0' && !uuid_is_same_cluster(own, other))
            return true;
    }
    return false;
}

/* Whether dfs.cluster is missing, and not merely damaged. */
static bool is_detached(const struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX];
    struct stat st;

    return loc->cluster.id[0] == '\0' && disk_location_path(loc, LOCATION_CLUSTER_NAME, path) == 0 &&
           disk_stat(path, &st) == DFS_ENOTFOUND;
}

static void load_names(struct disk_location *loc)
{
    char path[VOLUME_PATH_MAX], *text = NULL, *rest = NULL;
    size_t n = 0;
    bool is_intact = false;
    int rc = disk_location_path(loc, LOCATION_JOURNALS_NAME, path);

    /* No master accepts such a server, and the other cluster's directories must not learn and keep these names. */
    if (loc->cluster.id[0] != '\0' && is_among_other_clusters(loc))
        return;
    if (rc == 0)
        rc = checked_file_read(path, FILE_BYTES_MAX, &text, &n, &is_intact);
    if (rc == DFS_ENOTFOUND)
        return;
    /* The operator has detached the directory from its cluster. In the next one, a user's collections may have these names. */
    if (is_detached(loc)) {
        if (!loc->read_only)
            checked_file_remove(path);
        free(text);
        return;
    }
    bool is_line = rc == 0 && n > 0 && text[n - 1] == '\n';
    char *fs_mark = is_line ? strstr(text, FS_MARK) : NULL;

    if (fs_mark != NULL)
        *fs_mark = text[n - 1] = '\0';
    const char *log_name = is_line ? strtok_r(text, " ", &rest) : NULL;
    const char *data_name = log_name != NULL ? strtok_r(NULL, " \n", &rest) : NULL;
    const char *s3_name = data_name != NULL ? strtok_r(NULL, "\n", &rest) : NULL;
    struct gateway_collections names = {log_name, data_name, s3_name != NULL ? s3_name : "",
                                        fs_mark != NULL ? fs_mark + strlen(FS_MARK) : ""};

    if (data_name != NULL && are_valid_names(names)) {
        store_set_gateway_collections(loc->store, names);
        set_name(loc->s3_collection, names.s3);
        set_name(loc->fs_collection, names.fs);
        bool is_current = strcmp(loc->store->s3_collection, names.s3) == 0 && strcmp(loc->store->fs_collection, names.fs) == 0;

        atomic_store(&loc->journal_names_saved, is_intact && is_current);
    } else {
        log_warning("'%s' is ignored, and the masters will name the gateway collections again: %s", path,
                    rc != 0 ? dfs_err_text(rc) : "it does not contain two to four collection names");
    }
    free(text);
}

void store_load_gateway_collections(struct store *s)
{
    for (uint32_t i = 0; i < s->location_count; i++)
        if (!disk_location_is_released(s->locations[i]))
            load_names(s->locations[i]);
}

static void save_names_locked(struct disk_location *loc)
{
    static struct log_gate gate;
    struct store *s = loc->store;
    char path[VOLUME_PATH_MAX], text[FILE_BYTES_MAX + 1];
    uint64_t suppressed;

    pthread_mutex_lock(&s->lock);
    bool is_due = s->log_collection[0] != '\0' && !loc->read_only && !atomic_exchange(&loc->journal_names_saved, true);
    int n = snprintf(text, sizeof text, "%s %s%s%s%s%s\n", s->log_collection, s->data_collection,
                     s->s3_collection[0] != '\0' ? " " : "", s->s3_collection, s->fs_collection[0] != '\0' ? FS_MARK : "",
                     s->fs_collection);
    memcpy(loc->fs_collection, s->fs_collection, sizeof loc->fs_collection);
    memcpy(loc->s3_collection, s->s3_collection, sizeof loc->s3_collection);
    pthread_mutex_unlock(&s->lock);
    if (!is_due)
        return;
    int rc = disk_location_path(loc, LOCATION_JOURNALS_NAME, path);
    if (rc == 0)
        rc = disk_location_verify(loc); /* do not write into an empty mount point */
    if (rc == 0)
        rc = checked_file_write(path, bytes_of(text, (size_t)n), disk_replace_file);
    if (rc == 0)
        return;
    atomic_store(&loc->journal_names_saved, false);
    if (log_every(&gate, LOG_INTERVAL_MS, &suppressed))
        log_warning("cannot write '%s', which names the gateway collections: %s", path, dfs_err_text(rc));
}

void store_save_gateway_collections(struct disk_location *loc)
{
    pthread_mutex_lock(&loc->names_lock);
    save_names_locked(loc);
    pthread_mutex_unlock(&loc->names_lock);
}

void store_save_role(struct store *s, uint32_t volume_id)
{
    struct volume *v = store_get(s, volume_id);

    if (v == NULL)
        return;
    store_save_gateway_collections(v->location);
    volume_unref(v);
}
