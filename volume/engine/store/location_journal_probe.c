/* Tries the disk of the journal directory on a thread that a start can abandon. */
#include <libgen.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/disk.h"
#include "net/sys/guarded_call.h"
#include "volume/engine/location_journal_dir.h"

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

static void probe(void *arg)
{
    char *dir = arg;
    struct stat st;

    if (disk_stat(dir, &st) == DFS_ENOTFOUND)
        dir = dirname(dir);
    write_and_flush(dir);
}

bool journal_dir_probe_hangs(const char *path)
{
    struct guarded_call call = {
        .subject = path, .timeout_ms = JOURNAL_DIR_TIMEOUT_S * 1000ull, .run = probe, .discard = free, .arg = strdup(path)};

    if (call.arg == NULL)
        return false;
    if (!guarded_call_run(&call))
        return true;
    free(call.arg);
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
