/* Tries the disk of the journal directory on a thread that a start can abandon. */
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/thread.h"
#include "volume/engine/location/location_journal_dir.h"

/* It is never freed once its thread is abandoned. */
struct probe {
    char path[PATH_MAX];
    pthread_mutex_t lock;
    pthread_cond_t ended;
    bool has_ended; /* under the lock */
};

/* Errors are ignored, because opening the directory reports them. */
static void write_and_flush(const char *dir)
{
    const char byte = 0;
    int fd = -1;
    int rc = disk_open_unnamed(dir, &fd);

    if (rc == 0)
        rc = disk_write(fd, &byte, sizeof byte, 0);
    if (rc == 0)
        (void)disk_datasync(fd);
    disk_close(&fd);
    (void)disk_sync_folder(dir);
}

static void *probe_main(void *arg)
{
    struct probe *probe = arg;
    const char *dir = probe->path;
    struct stat st;

    if (disk_stat(dir, &st) == DFS_ENOTFOUND)
        dir = dirname(probe->path);
    write_and_flush(dir);
    pthread_mutex_lock(&probe->lock);
    probe->has_ended = true;
    pthread_cond_signal(&probe->ended);
    pthread_mutex_unlock(&probe->lock);
    return NULL;
}

static bool ends_in_time(struct probe *probe)
{
    struct timespec deadline = thread_deadline(JOURNAL_DIR_TIMEOUT_S * 1000ull);
    int rc = 0;

    pthread_mutex_lock(&probe->lock);
    while (!probe->has_ended && rc == 0)
        rc = thread_wait(&probe->ended, &probe->lock, &deadline);
    bool has_ended = probe->has_ended;
    pthread_mutex_unlock(&probe->lock);
    return has_ended;
}

bool journal_dir_probe_hangs(const char *path)
{
    struct probe *probe = calloc(1, sizeof *probe);
    pthread_t thread;

    if (probe == NULL)
        return false;
    snprintf(probe->path, sizeof probe->path, "%s", path);
    pthread_mutex_init(&probe->lock, NULL);
    pthread_cond_init(&probe->ended, NULL);
    if (thread_start(&thread, probe_main, probe) == 0) {
        if (!ends_in_time(probe)) {
            pthread_detach(thread);
            return true;
        }
        pthread_join(thread, NULL);
    }
    pthread_cond_destroy(&probe->ended);
    pthread_mutex_destroy(&probe->lock);
    free(probe);
    return false;
}

bool journal_dir_hangs(const char *path)
{
    static bool is_known, hangs;

    if (path[0] == '\0')
        return false;
    if (!is_known)
        hangs = journal_dir_probe_hangs(path);
    is_known = true;
    return hangs;
}
