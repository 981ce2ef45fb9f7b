/* Finds the relay by its lock, signals it, and waits for the lock.  The record then tells how the attachment has ended. */
#include "cli/nbd/attach/detach_command.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>

#include "cli/admin/tool_run.h"
#include "cli/nbd/attach/attach_lock.h"
#include "net/sys/clock.h"
#include "net/sys/disk.h"

#define TOOL    "nbd detach"
#define POLL_MS 20u
#define USER_MS 3000u   /* for a user that has just been stopped to close the device or the socket */
#define UDEV_MS 60000u  /* the same while udev is busy, which reads a device after each writer */
#define STOP_MS 120000u /* more than a relay takes to give up */

struct detach {
    const struct tool_options *options;
    struct disk_name name;
    struct attach_lock lock;
    struct device device; /* without a path if there is none */
};

static bool has_socket(const struct detach *d)
{
    return d->options->socket_path[0] != '\0';
}

static int report_not_attached(const struct detach *d)
{
    if (has_socket(d))
        return tool_complain(TOOL, "'%s' is not attached at '%s'", d->name.disk, d->options->socket_path);
    return tool_complain(TOOL, "'%s' has no device on this host; if it was attached with -socket, give that here too",
                         d->name.disk);
}

/* A device that is not in use is gone afterwards, so that nobody can open it before its relay stops. */
static bool is_in_use(const struct detach *d)
{
    if (has_socket(d))
        return attach_lock_shows_client(&d->lock);
    return d->device.path[0] != '\0' && device_remove_if_unused(&d->device) == EBUSY;
}

static int await_unused(const struct detach *d)
{
    uint64_t began_ms = clock_mono_ms(), until_ms = began_ms + USER_MS;
    struct stat file;

    for (; !d->options->force && is_in_use(d); clock_sleep_ms(POLL_MS)) {
        if (!has_socket(d) && disk_stat("/run/udev/queue", &file) == 0 && clock_mono_ms() < began_ms + UDEV_MS)
            until_ms = clock_mono_ms() + USER_MS;
        if (clock_mono_ms() < until_ms)
            continue;
        if (has_socket(d))
            return tool_complain(TOOL, "'%s' has a client; stop it first, or use -force", d->options->socket_path);
        return tool_complain(TOOL, "%s is in use; unmount it first, or stop the program that has it open, or use -force",
                             d->device.path);
    }
    return 0;
}

/* Returns with the lock, unless it fails.  After a second signal, the relay does not wait for the device's users. */
static int stop_relay(const struct detach *d, pid_t relay)
{
    pid_t holder;

    if ((kill(relay, SIGTERM) == -1 || (d->options->force && kill(relay, SIGINT) == -1)) && errno != ESRCH)
        return tool_complain(TOOL, "cannot stop the relay, which is process %d: %s", (int)relay, strerror(errno));
    if (attach_lock_await(&d->lock, STOP_MS, &holder) != 0)
        return tool_complain(TOOL, "the relay, which is process %d, has not ended; its log may say why", (int)relay);
    return 0;
}

static int remove_remains(const struct detach *d, const struct attach_record *record)
{
    struct stat file;
    int error = d->device.path[0] != '\0' ? device_disconnect(&d->device) : 0;

    if (error != 0)
        return tool_complain(TOOL, "cannot disconnect %s: %s", d->device.path, strerror(error));
    if (has_socket(d) && disk_stat(d->options->socket_path, &file) == 0 && S_ISSOCK(file.st_mode))
        disk_unlink(d->options->socket_path);
    error = attach_lock_write(&d->lock, d->name.disk, record->client_id, ATTACH_ABANDONED);
    return error == 0 ? 0 : tool_complain(TOOL, "cannot write '%s': %s", d->lock.path, strerror(error));
}

static int detach(struct detach *d)
{
    struct attach_record record = attach_lock_read(&d->lock);
    bool has_device = !has_socket(d) && attach_lock_find_device(&d->lock, d->name.disk, &d->device);
    pid_t relay = 0;
    int status, error = attach_lock_take(&d->lock, &relay);

    if (error != 0 && error != EAGAIN)
        return tool_complain(TOOL, "cannot lock '%s': %s", d->lock.path, strerror(error));
    if (record.phase == ATTACH_ATTACHED ? strcmp(record.disk, d->name.disk) != 0 : error == 0 && !has_device)
        return report_not_attached(d);
    if (error == EAGAIN && relay == 0)
        return tool_complain(TOOL, "the relay of '%s' runs in another container; detach the disk there", d->name.disk);
    if ((status = await_unused(d)) != 0 || (error == EAGAIN && (status = stop_relay(d, relay)) != 0))
        return status;
    record = attach_lock_read(&d->lock);
    if (record.phase <= ATTACH_ATTACHED && (status = remove_remains(d, &record)) != 0)
        return status;
    if (record.phase == ATTACH_ENDED)
        printf("detached '%s'\n", d->name.disk);
    else
        printf("detached '%s' here, but no gateway has confirmed it; it is free after a minute, "
               "or after `dfs nbd release %s -force`\n",
               d->name.disk, d->name.disk);
    return 0;
}

int detach_command_run(const struct tool_options *o, int argc, char **argv)
{
    struct detach d = {.options = o};
    int status = attach_parse_disk(TOOL, argc, argv, &d.name);

    if (status != 0)
        return status;
    bool has_device = !has_socket(&d) && device_find(&(struct device){.disk = d.name.disk});
    int error = attach_lock_open(&d.lock, d.name.disk, o->socket_path, has_device);

    if (error == ENOENT)
        return report_not_attached(&d);
    if (error != 0)
        return tool_complain(TOOL, "cannot open '%s': %s", d.lock.path, strerror(error));
    status = detach(&d);
    attach_lock_close(&d.lock);
    return status;
}
