/* systemd-run creates a scope only for its own process, so that process is a shell, which then moves the relay in. */
#include "cli/nbd/attach/own_unit.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/admin/program.h"
#include "gateway/nbd/disk_names.h"

#define GROUPS         "/sys/fs/cgroup"
#define SERVICES       GROUPS "/system.slice"
#define NAME_MAX_BYTES 128u

static bool exists(const char *path)
{
    return access(path, F_OK) == 0;
}

static bool has_systemd(void)
{
    return exists("/run/systemd/system");
}

/* The unit of this process, if that belongs to a user. */
static bool find_session(char name[NAME_MAX_BYTES])
{
    FILE *f = fopen("/proc/self/cgroup", "re");

    if (f == NULL)
        return false;
    bool is_found = fscanf(f, "0::/user.slice/%*[^/]/%127[^/\n]", name) == 1;

    fclose(f);
    return is_found;
}

/* A unit stops before those after which it has started.  The sessions, and most services that use network storage, should end
 * first.  But a gateway that is no service of the package has probably been started in the relay's own session. */
static void format_order(char *out, size_t bytes, bool has_local_gateway)
{
    char session[NAME_MAX_BYTES];

    if (has_local_gateway && !exists(SERVICES "/dfs-nbd.service") && !exists(SERVICES "/dfs-server.service") &&
        find_session(session))
        snprintf(out, bytes, "-pAfter=%s", session);
    else
        snprintf(out, bytes, "-pBefore=remote-fs.target");
}

bool own_unit_enter(const char *disk, bool has_local_gateway)
{
    char unit[64], description[DISK_NAME_BYTES_MAX + 64], order[NAME_MAX_BYTES + 16], script[128];
    const char *argv[] = {"systemd-run",
                          "--scope",
                          "--quiet",
                          "--collect",
                          "--slice=system.slice",
                          unit,
                          description,
                          order,
                          "-pAfter=network.target network-online.target",
                          "-pAfter=dfs-server.service dfs-master.service dfs-volume.service dfs-nbd.service",
                          "-pTimeoutStopSec=10min",
                          "/bin/sh",
                          "-c",
                          script,
                          NULL};
    int self = (int)getpid();

    if (!has_systemd())
        return true;
    snprintf(unit, sizeof unit, "--unit=dfs-attach-%d.scope", self);
    snprintf(description, sizeof description, "--description=dfs virtual disk %s", disk);
    snprintf(script, sizeof script, "echo %d >" SERVICES "/dfs-attach-%d.scope/cgroup.procs", self, self);
    format_order(order, sizeof order, has_local_gateway);
    return program_run(argv) == 0;
}

void own_unit_leave_all(void)
{
    int fd = has_systemd() ? open(GROUPS "/cgroup.procs", O_WRONLY | O_CLOEXEC) : -1;

    if (fd == -1)
        return;
    (void)!write(fd, "0", 1);
    close(fd);
}
