/* Examines a directory on a thread that the caller can abandon. */
#include "volume/disks/dir_probe.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/guarded_call.h"
#include "net/sys/mounts.h"

#define VOLUME_SUFFIX ".dat"

struct job {
    char path[PATH_MAX];
    const char *marker; /* static */
    struct dir_probe *result;
};

/* ---- the file calls ---- */

static int note_name(const char *name, void *arg)
{
    struct job *j = arg;
    struct dir_probe *p = j->result;
    const char *suffix = strrchr(name, '.');

    p->has_id_file |= strcmp(name, LOCATION_UUID_NAME) == 0;
    p->has_lock_file |= strcmp(name, LOCATION_LOCK_NAME) == 0;
    p->has_volumes |= suffix != NULL && strcmp(suffix, VOLUME_SUFFIX) == 0;
    if (j->marker != NULL)
        p->is_used |= strcmp(name, j->marker) == 0;
    else
        p->is_used |= p->has_id_file || p->has_volumes;
    return 0;
}

static int reject_name(const char *, void *)
{
    return DFS_EEXIST;
}

static void examine_parent(struct dir_probe *p)
{
    char parent[PATH_MAX];

    memcpy(parent, p->now.listed, sizeof parent);
    char *slash = strrchr(parent, '/');
    if (slash != NULL)
        *slash = '\0';
    p->can_be_created = path_can_be_created(p->now.listed);
    p->parent_is_empty = strchr(p->now.below + 1, '/') != NULL && disk_list(parent, reject_name, NULL) == 0;
}

/* The names of a dead disk may still be in the kernel's cache, and a server does not start without its lock file. */
static void read_files(struct dir_probe *p, const char *dir)
{
    char path[PATH_MAX + sizeof DIR_LIST_NAME];
    int fd = -1;

    (void)snprintf(path, sizeof path, "%s/" LOCATION_LOCK_NAME, dir);
    if (p->has_lock_file && disk_open(path, O_RDONLY, &fd) == DFS_EIO)
        p->error = EIO;
    disk_close(&fd);
    if (p->error != 0 || !store_dir_read_cluster(dir, &p->cluster))
        p->cluster = (struct cluster_mark){0};
    if (!p->has_id_file || store_dir_read_uuid(dir, p->now.uuid) != 0)
        return;
    (void)snprintf(path, sizeof path, "%s/" DIR_LIST_NAME, dir);
    (void)disk_read_file(path, DIR_LIST_BYTES_MAX, &p->list, &p->list_bytes);
}

static void examine(void *arg)
{
    struct job *j = arg;
    struct dir_probe *p = j->result;
    struct stat st;

    dir_record_locate(&p->now, j->path);
    if (disk_stat(j->path, &st) != 0 || disk_list(j->path, note_name, j) != 0)
        p->error = errno != 0 ? errno : EIO;
    if (p->error == ENOENT)
        examine_parent(p);
    if (p->error == 0 && j->marker == NULL)
        read_files(p, j->path);
}

/* ---- the probe ---- */

static void discard_job(void *arg)
{
    struct job *j = arg;

    dir_probe_free(j->result);
    free(j);
}

struct dir_probe *dir_probe_run(const char *path, const char *marker, bool is_guarded)
{
    struct dir_probe *result = calloc(1, sizeof *result);
    struct job *j = calloc(1, sizeof *j);

    if (result == NULL || j == NULL) {
        free(result);
        free(j);
        return NULL;
    }
    (void)snprintf(j->path, sizeof j->path, "%s", path);
    j->marker = marker;
    j->result = result;
    struct guarded_call call = {
        .subject = path, .timeout_ms = DIR_PROBE_TIMEOUT_S * 1000ull, .run = examine, .discard = discard_job, .arg = j};

    if (!is_guarded)
        examine(j);
    else if (!guarded_call_run(&call))
        return dir_probe_of_hanging(path);
    free(j);
    return result;
}

struct dir_probe *dir_probe_of_hanging(const char *path)
{
    struct dir_probe *p = calloc(1, sizeof *p);

    if (p == NULL)
        return NULL;
    p->error = ETIMEDOUT;
    path_make_absolute(path, p->now.listed);
    return p;
}

void dir_probe_free(struct dir_probe *p)
{
    if (p == NULL)
        return;
    free(p->list);
    free(p);
}
