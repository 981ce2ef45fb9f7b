/* Tries the disk of the journal directory on a thread that a start can abandon. */
#include <libgen.h>
#include <limits.h>
#include <stdio.h>

#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/thread.h"
#include "volume/engine/location/location_journal_dir.h"

/* It is static, because the thread may never end. */
static struct {
    char path[PATH_MAX];
    bool has_started, hangs; /* main thread */
    pthread_mutex_t lock;
    pthread_cond_t ended;
    bool has_ended; /* under the lock */
} probe = {.lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER};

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
    const char *dir = probe.path;
    struct stat st;

    (void)arg;
    if (disk_stat(dir, &st) == DFS_ENOTFOUND)
        dir = dirname(probe.path);
    write_and_flush(dir);
    pthread_mutex_lock(&probe.lock);
    probe.has_ended = true;
    pthread_cond_signal(&probe.ended);
    pthread_mutex_unlock(&probe.lock);
    return NULL;
}

static bool ends_in_time(void)
{
    struct timespec deadline = thread_deadline(JOURNAL_DIR_TIMEOUT_S * 1000ull);
    int rc = 0;

    pthread_mutex_lock(&probe.lock);
    while (!probe.has_ended && rc == 0)
        rc = thread_wait(&probe.ended, &probe.lock, &deadline);
    bool has_ended = probe.has_ended;
    pthread_mutex_unlock(&probe.lock);
    return has_ended;
}

bool journal_dir_hangs(const char *path)
{
    pthread_t thread;

    if (path[0] == '\0')
        return false;
    if (probe.has_started)
        return probe.hangs;
    probe.has_started = true;
    snprintf(probe.path, sizeof probe.path, "%s", path);
    if (thread_start(&thread, probe_main, NULL) != 0)
        return false;
    probe.hangs = !ends_in_time();
    if (probe.hangs)
        pthread_detach(thread);
    else
        pthread_join(thread, NULL);
    return probe.hangs;
}
