/* A mount commits before it is unmounted, so that it is still there for another attempt after an outage.  It is asked again
 * afterwards, for the changes that were made in between, and so that its process has left the holder when a container ends. */
#include "cli/mount/umount_command.h"

#include <errno.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <unistd.h>

#include "cli/admin/program.h"
#include "cli/admin/tool_run.h"
#include "cli/mount/mount_point.h"
#include "cli/mount/mount_wait.h"
#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/mounts.h"

#define TOOL "umount"

/* A mount that has nothing left to commit waits 5 s for a holder that is silent, which must not look like a failure. */
#define EXIT_WAIT_MS       15000u
#define HELPER_WAIT_MS     5000u /* ample for a backlog, and no hang in an outage */
#define HELPER_WORDS_MAX   16
#define EXIT_UMOUNT_FAILED 32

/* Opens the wait for the mount on that directory, or returns false.  It asks the mount nothing, unless a symbolic link names it. */
static bool open_mount(const char *given, char path[PATH_MAX], struct mount_wait *w, uid_t *owner)
{
    struct existing_mount existing;
    char absolute[PATH_MAX];

    path_make_absolute(given, absolute);
    bool is_found = path_resolve_parent(absolute, path) && mount_point_find(path, &existing);

    if (given[0] == '\0' || (!is_found && !(path_resolve(absolute, path) && mount_point_find(path, &existing))))
        return false;
    *owner = existing.owner;
    mount_wait_open(w, path, existing.owner);
    return true;
}

static bool may_unmount(uid_t owner)
{
    return geteuid() == 0 || geteuid() == owner;
}

static enum mount_wait_result commit(struct mount_wait *w, uint64_t end_ms)
{
    mount_wait_ask(w, MOUNT_COMMIT);
    return mount_wait_finish(w, end_ms);
}

/* ---- one mount ---- */

/* The program explains a failure itself.  Returns the exit status. */
static int run_fusermount(const char *path)
{
    int error = program_run((const char *[]){"fusermount3", "-u", path, NULL});

    return error > 0 ? tool_complain(TOOL, "cannot run fusermount3: %s", strerror(error)) : error != 0;
}

/* A process that has got a signal unmounts by itself.  Returns the exit status. */
static int detach(char *path)
{
    struct existing_mount existing;

    if (!mount_point_find(path, &existing) || umount2(path, UMOUNT_NOFOLLOW) == 0)
        return 0;
    if (errno == EPERM)
        return run_fusermount(path);
    return tool_complain(TOOL, "cannot unmount '%.200s': %s", path,
                         errno == EBUSY ? "it is busy, because a process uses it or something is mounted below it"
                                        : strerror(errno));
}

static int unmount(struct mount_wait *w, char *path, uint64_t end_ms)
{
    struct existing_mount existing;
    bool had_socket = w->fd != -1;
    enum mount_wait_result result = commit(w, end_ms);

    /* The process that has ended may have been that of an earlier mount with the same connection. */
    if (had_socket && w->fd == -1 && result == MOUNT_IS_DURABLE && mount_point_find(path, &existing))
        result = commit(w, end_ms);
    if (result == MOUNT_IS_PENDING)
        return tool_complain(TOOL, "'%.200s' stays mounted: %s", path, w->why);
    if (detach(path) != 0)
        return result == MOUNT_HAS_LOST ? tool_complain(TOOL, "'%.200s' stays mounted: %s", path, w->why) : 1;
    if (w->fd != -1 && commit(w, max_u64(end_ms, clock_mono_ms() + EXIT_WAIT_MS)) != MOUNT_IS_DURABLE)
        result = MOUNT_HAS_LOST;
    return result == MOUNT_IS_DURABLE ? 0 : tool_complain(TOOL, "'%.200s' is unmounted, but %s", path, w->why);
}

static int unmount_directory(const char *given, uint64_t end_ms)
{
    char path[PATH_MAX];
    struct mount_wait w;
    uid_t owner;
    int status;

    if (!open_mount(given, path, &w, &owner))
        return tool_complain(TOOL, "cannot unmount '%.200s': no dfs file system is mounted there", given);
    if (may_unmount(owner))
        status = unmount(&w, path, end_ms);
    else
        status = tool_complain(TOOL, "cannot unmount '%.200s': another user has mounted it", path);
    mount_wait_close(&w);
    return status;
}

/* ---- a host's shutdown ---- */

struct asked_mount {
    struct mount_wait wait;
    char *path; /* NULL if only its socket is known */
};

struct shutdown {
    struct asked_mount *mounts;
    size_t count, cap;
    int status;
};

/* Takes the wait over. */
static void ask_to_stop_buffering(struct shutdown *s, struct mount_wait *w, const char *path)
{
    char *copy = path != NULL ? strdup(path) : NULL;

    if ((path != NULL && copy == NULL) || !ARRAY_RESERVE(s->mounts, s->cap, s->count + 1)) {
        s->status = tool_complain(TOOL, "%s", dfs_err_text(DFS_ENOMEM));
        mount_wait_close(w);
        free(copy);
        return;
    }
    w->path = copy;
    mount_wait_ask(w, MOUNT_STOP_BUFFERING);
    s->mounts[s->count++] = (struct asked_mount){.wait = *w, .path = copy};
}

static bool is_asked(const struct shutdown *s, struct mount_socket_name name)
{
    for (size_t i = 0; i < s->count; i++) {
        const struct mount_wait *w = &s->mounts[i].wait;

        if (w->fd != -1 && w->name.connection == name.connection && w->name.time_ns == name.time_ns)
            return true;
    }
    return false;
}

/* Only a socket of root or of its owner speaks for such a mount. */
static void ask_listed_mounts(struct shutdown *s)
{
    FILE *table = setmntent(MOUNTS_CURRENT, "re");

    if (table == NULL) {
        s->status = tool_complain(TOOL, "cannot read " MOUNTS_CURRENT ": %s", strerror(errno));
        return;
    }
    for (const struct mntent *e = getmntent(table); e != NULL; e = getmntent(table)) {
        struct existing_mount existing;
        struct mount_wait w;

        if (strcmp(e->mnt_type, MOUNT_TYPE) != 0 || !mount_point_find(e->mnt_dir, &existing))
            continue;
        mount_wait_open(&w, e->mnt_dir, existing.owner);
        if (w.fd != -1 && is_asked(s, w.name))
            mount_wait_close(&w);
        else
            ask_to_stop_buffering(s, &w, e->mnt_dir);
    }
    endmntent(table);
}

/* These lead to mounts that are hidden, are in other mount namespaces, or are unmounted and still commit. */
static void ask_other_sockets(struct shutdown *s)
{
    struct mount_socket_name *names;
    size_t count = mount_socket_list(&names);

    for (size_t i = 0; i < count; i++) {
        if (is_asked(s, names[i]))
            continue;
        struct mount_wait w = {.fd = mount_socket_connect(names[i]), .name = names[i]};

        if (w.fd != -1)
            ask_to_stop_buffering(s, &w, NULL);
        else if (errno != ECONNREFUSED) /* which means that it has just ended */
            s->status = tool_complain(TOOL, "cannot reach the mount with the device 0:%u: %s", w.name.connection, strerror(errno));
    }
    free(names);
}

/* All mounts are asked before the first wait, so that none takes the time of the others.  The listed ones come first, because any
 * user can create enough sockets to use up the descriptors. */
static int prepare_shutdown(uint64_t end_ms)
{
    struct shutdown s = {0};

    if (geteuid() != 0)
        return tool_complain(TOOL, "only root can use -shutdown");
    ask_listed_mounts(&s);
    ask_other_sockets(&s);
    for (size_t i = 0; i < s.count; i++) {
        struct mount_wait *w = &s.mounts[i].wait;
        bool is_durable = mount_wait_finish(w, end_ms) == MOUNT_IS_DURABLE;

        if (!is_durable && w->path != NULL)
            s.status = tool_complain(TOOL, "the mount on '%.200s' has a problem: %s", w->path, w->why);
        else if (!is_durable)
            s.status = tool_complain(TOOL, "the mount with the device 0:%u has a problem: %s", w->name.connection, w->why);
        mount_wait_close(w);
        free(s.mounts[i].path);
    }
    free(s.mounts);
    return s.status;
}

int umount_command_run(const struct tool_options *o, int argc, char **argv)
{
    uint64_t end_ms = clock_mono_ms() + o->timeout_ms;

    if (o->prepares_shutdown)
        return argc == 0 ? prepare_shutdown(end_ms) : tool_usage(TOOL, "-shutdown applies to all mounts, so name no directory");
    if (argc != 1)
        return tool_usage(TOOL, "name one directory, as in `dfs umount /mnt/home`");
    return unmount_directory(argv[0], end_ms);
}

/* ---- the helper of umount(8) ---- */

bool umount_helper_is_named(const char *program)
{
    return strcmp(basename(program), "umount." MOUNT_TYPE) == 0;
}

/* A lazy or forced unmount is the way out of a mount that hangs, and the paths of another namespace mean nothing here. */
static bool may_wait(int argc, char **argv)
{
    for (int i = 2; i < argc; i++)
        if (argv[i][0] == '-' && strpbrk(argv[i], "lfN") != NULL)
            return false;
    return true;
}

static void wait_briefly(const char *given)
{
    char path[PATH_MAX];
    struct mount_wait w;
    uid_t owner;

    if (!open_mount(given, path, &w, &owner))
        return;
    if (may_unmount(owner) && commit(&w, clock_mono_ms() + HELPER_WAIT_MS) != MOUNT_IS_DURABLE)
        tool_complain(TOOL, "warning: the mount on '%.200s' has a problem: %s", path, w.why);
    mount_wait_close(&w);
}

int umount_helper_run(int argc, char **argv)
{
    /* Without -c, umount(8) calls statfs(), which hangs in an outage.  Only root may give that option. */
    char internal[] = "-i", internal_and_literal[] = "-ic";
    char *words[HELPER_WORDS_MAX + 2] = {(char[]){"/bin/umount"}, getuid() == 0 ? internal_and_literal : internal};

    if (argc < 2 || argc > HELPER_WORDS_MAX) {
        fputs("usage: umount." MOUNT_TYPE " MOUNTPOINT [-nlfvr] [-t TYPE] [-N NAMESPACE]\n", stderr);
        return 1;
    }
    if (may_wait(argc, argv))
        wait_briefly(argv[1]);
    memcpy(words + 2, argv + 1, (size_t)(argc - 1) * sizeof *words);
    execv(words[0], words);
    tool_complain(TOOL, "cannot run %s: %s", words[0], strerror(errno));
    return EXIT_UMOUNT_FAILED;
}
