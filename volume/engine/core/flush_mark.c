/* Writes, reads and removes B.unflushed, the marker file that records a failed flush of a volume (flush_mark.h). The file has one
 * line of text: the length of the data file (.dat) that was last recorded as intact on the disk, and the reason for the failure. B
 * is the volume's base name. */
#include "volume/engine/core/flush_mark.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/volume.h"

#define MARK_MAX 4096u

/* Creates the marker, and flushes it and its directory. Each step helps even if the next one fails: the file's existence survives a
 * process exit, and its flush a power failure. */
static void write_mark(const struct volume *v, const char *reason)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], text[sizeof v->reason + 32];
    int fd = -1, rc;

    volume_path(v, VOLUME_UNFLUSHED_SUFFIX, path);
    (void)snprintf(text, sizeof text, "%" PRIu64 " %s\n", atomic_load(&v->ckp_dat_bytes), reason);
    rc = disk_open(path, O_WRONLY | O_CREAT | O_TRUNC, &fd);
    if (rc == 0)
        rc = disk_write(fd, text, strlen(text), 0);
    if (rc == 0)
        rc = disk_sync(fd);
    if (disk_sync_folder(v->location->dir) != 0 || rc != 0)
        log_warning("cannot write '%s' durably: %s", path, strerror(errno));
    disk_close(&fd);
}

void volume_flush_failed(struct volume *v, const char *reason_fmt, ...)
{
    /* The advice is not to reboot, because the page cache holds data that the disk lacks. A restart of the server reopens the
     * volume, and only that shows whether the disk accepts the data now. */
    static const char todo[] = "; check the disk, then restart this server, not the machine";
    unsigned bits = atomic_load(&v->no_write);
    bool known = (bits & VOLUME_FLUSH_FAILED) != 0;
    char reason[sizeof v->reason];
    va_list ap;

    va_start(ap, reason_fmt);
    (void)vsnprintf(reason, sizeof reason, reason_fmt, ap);
    va_end(ap);
    if ((bits & VOLUME_LOADING) == 0 && strlen(reason) + sizeof todo <= sizeof reason)
        memcpy(reason + strlen(reason), todo, sizeof todo);
    volume_set_no_write(v, VOLUME_FLUSH_FAILED, "%s", reason);
    if (!known)
        write_mark(v, reason);
}

bool flush_mark_is_there(const struct volume *v, uint64_t *from)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX], *text = NULL;
    size_t n;
    int rc;

    volume_path(v, VOLUME_UNFLUSHED_SUFFIX, path);
    rc = disk_read_file(path, MARK_MAX, &text, &n);
    *from = rc == 0 ? strtoull(text, NULL, 10) : 0; /* also 0 if the marker was not written completely */
    free(text);
    return rc != DFS_ENOTFOUND;
}

int flush_mark_remove(const struct volume *v)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc;

    volume_path(v, VOLUME_UNFLUSHED_SUFFIX, path);
    rc = disk_unlink(path);
    return rc == 0 ? disk_sync_folder(v->location->dir) : rc;
}
