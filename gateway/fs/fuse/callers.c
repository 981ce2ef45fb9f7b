/* On the loop only /proc/TID/status and uid_map may be read.  The other files wait for an exec() or a page fault, which may be
 * waiting for this mount. */
#include "gateway/fs/fuse/callers.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "needle/array.h"

#define PROC_PATH_MAX 64u
#define UID_MAP_MAX   64u
#define ANCESTORS_MAX 256u
#define KTHREADD      2u /* the parent of all threads of the kernel */

#define SIGNAL_BIT(number) (UINT64_C(1) << ((number)-1))
#define SIGNALS_THAT_DO_NOT_KILL                                                                                                   \
    (SIGNAL_BIT(SIGCHLD) | SIGNAL_BIT(SIGCONT) | SIGNAL_BIT(SIGURG) | SIGNAL_BIT(SIGWINCH) | SIGNAL_BIT(SIGSTOP) |                 \
     SIGNAL_BIT(SIGTSTP) | SIGNAL_BIT(SIGTTIN) | SIGNAL_BIT(SIGTTOU))

struct thread_status {
    uint64_t pending_signals, harmless_signals;
    uint32_t process;
    uint32_t parent; /* 0: none in this PID namespace */
    bool has_memory;
    bool is_root; /* by its real uid */
    bool is_named_nfsd, is_named_ganesha;
};

/* A /proc that was mounted for another PID namespace has other threads under the same ids. */
static bool has_own_proc(void)
{
    char self[PROC_PATH_MAX] = "";

    if (readlink("/proc/self", self, sizeof self - 1) <= 0)
        return false;
    return strtol(self, NULL, 10) == getpid();
}

static FILE *open_of_thread(uint32_t thread, const char *name)
{
    char path[PROC_PATH_MAX];

    if (thread == 0 || !has_own_proc())
        return NULL;
    snprintf(path, sizeof path, "/proc/%" PRIu32 "/%s", thread, name);
    return fopen(path, "re");
}

/* The value of a line that begins with `field`, or 0. */
static uint64_t value_of(const char *line, const char *field, int base)
{
    if (strncmp(line, field, strlen(field)) != 0)
        return 0;
    return strtoull(line + strlen(field), NULL, base);
}

static bool read_status(uint32_t thread, struct thread_status *out)
{
    char line[128];
    FILE *f = open_of_thread(thread, "status");

    if (f == NULL)
        return false;
    *out = (struct thread_status){.harmless_signals = SIGNALS_THAT_DO_NOT_KILL};
    while (fgets(line, sizeof line, f) != NULL) {
        out->pending_signals |= value_of(line, "SigPnd:", 16) | value_of(line, "ShdPnd:", 16);
        out->harmless_signals |= value_of(line, "SigBlk:", 16) | value_of(line, "SigIgn:", 16) | value_of(line, "SigCgt:", 16);
        if (value_of(line, "TracerPid:", 10) != 0) /* a debugger may discard any other signal */
            out->harmless_signals |= ~SIGNAL_BIT(SIGKILL);
        out->process |= (uint32_t)value_of(line, "Tgid:", 10);
        out->parent |= (uint32_t)value_of(line, "PPid:", 10);
        out->has_memory |= value_of(line, "VmSize:", 10) != 0;
        out->is_root |= strncmp(line, "Uid:\t0\t", strlen("Uid:\t0\t")) == 0;
        out->is_named_nfsd |= strcmp(line, "Name:\tnfsd\n") == 0;
        out->is_named_ganesha |= strcmp(line, "Name:\tganesha.nfsd\n") == 0;
    }
    bool is_complete = ferror(f) == 0;
    fclose(f);
    return is_complete;
}

/* A fatal signal does not show as SIGKILL if another signal was pending before it, or if the thread is already closing its files.
 * An exiting thread gives up its memory before it closes them. */
enum caller_state caller_state_of(uint32_t thread)
{
    struct thread_status status;

    if (!read_status(thread, &status))
        return CALLER_UNKNOWN;
    if ((status.pending_signals & ~status.harmless_signals) != 0)
        return CALLER_KILLED;
    return status.has_memory ? CALLER_RUNNING : CALLER_EXITING;
}

/* Any user can give a thread any name, so the name alone does not count. */
enum nfs_server caller_nfs_server(uint32_t thread)
{
    struct thread_status status;

    if (!read_status(thread, &status))
        return NFS_SERVER_NONE;
    if (status.process != thread && !read_status(status.process, &status))
        return NFS_SERVER_NONE;
    if (!status.has_memory)
        return status.is_named_nfsd && status.parent == KTHREADD ? NFS_SERVER_KERNEL : NFS_SERVER_NONE;
    return status.is_named_ganesha && status.is_root ? NFS_SERVER_GANESHA : NFS_SERVER_NONE;
}

/* ---- processes and sessions ---- */

static uint32_t process_of(uint32_t thread)
{
    struct thread_status status;

    if (!read_status(thread, &status))
        return 0;
    return status.process;
}

static uint32_t session_of(uint32_t thread)
{
    if (thread == 0)
        return 0;
    pid_t session = getsid((pid_t)thread);
    return session > 0 ? (uint32_t)session : 0;
}

static bool may_descend_from(uint32_t thread, uint32_t session)
{
    for (uint32_t i = 0; i < ANCESTORS_MAX; i++) {
        struct thread_status status;

        if (session_of(thread) == session || !read_status(thread, &status))
            return true;
        if (status.parent == 0)
            return false;
        thread = status.parent;
    }
    return true;
}

/* ---- credentials ---- */

/* Returns what follows the name of the field, or NULL for another line. */
static const char *groups_in(const char *line)
{
    static const char field[] = "Groups:";

    return strncmp(line, field, strlen(field)) == 0 ? line + strlen(field) : NULL;
}

/* Returns false at the end of the list. */
static bool next_group(const char **list, uint32_t *out)
{
    char *end;

    if (*list == NULL)
        return false;
    *out = (uint32_t)strtoul(*list, &end, 10);
    bool is_number = end != *list;

    *list = end;
    return is_number;
}

static bool lists_group(const char *line, uint32_t group)
{
    uint32_t listed;

    for (const char *list = groups_in(line); next_group(&list, &listed);)
        if (listed == group)
            return true;
    return false;
}

static int list_groups(uint32_t thread, uint32_t out[MOUNT_GROUPS_MAX])
{
    FILE *f = open_of_thread(thread, "status");
    const char *list = NULL;
    char *line = NULL;
    size_t cap = 0;
    uint32_t count = 0;

    if (f == NULL)
        return -1;
    while (list == NULL && getline(&line, &cap, f) > 0)
        list = groups_in(line);
    bool is_known = list != NULL;

    for (uint32_t group; next_group(&list, &group); count++)
        if (count < MOUNT_GROUPS_MAX)
            out[count] = group;
    free(line);
    fclose(f);
    return is_known ? (int)count : -1;
}

/* Its first line, or "". */
static void read_uid_map(uint32_t thread, char out[UID_MAP_MAX])
{
    FILE *f = open_of_thread(thread, "uid_map");

    if (f == NULL || fgets(out, UID_MAP_MAX, f) == NULL)
        out[0] = '\0';
    if (f != NULL)
        fclose(f);
}

/* Any user can have all capabilities in a user namespace of their own, but cannot give that the mount's map. */
static bool shares_user_namespace(uint32_t thread)
{
    char own[UID_MAP_MAX], other[UID_MAP_MAX];

    read_uid_map((uint32_t)getpid(), own);
    read_uid_map(thread, other);
    return strcmp(own, other) == 0;
}

static void read_credentials(uint32_t thread, uint32_t group, struct mount_credentials *credentials)
{
    FILE *f = open_of_thread(thread, "status");
    char *line = NULL;
    size_t cap = 0;
    uint64_t capabilities = 0;

    if (f == NULL)
        return;
    credentials->is_in_group = false;
    while (getline(&line, &cap, f) > 0) {
        credentials->is_in_group |= lists_group(line, group);
        capabilities |= value_of(line, "CapEff:", 16);
    }
    free(line);
    fclose(f);
    credentials->capabilities = capabilities != 0 && shares_user_namespace(thread) ? capabilities : 0;
}

/* For a thread in another user namespace.  True if that is unknown. */
static bool maps_user(uint32_t thread, uint32_t user)
{
    FILE *f = open_of_thread(thread, "uid_map");
    char first[16], count[16];
    bool is_mapped = false;

    if (f == NULL)
        return true;
    while (!is_mapped && fscanf(f, "%*s %15s %15s", first, count) == 2) {
        uint64_t start = strtoull(first, NULL, 10);

        is_mapped = user >= start && user - start < strtoull(count, NULL, 10);
    }
    fclose(f);
    return is_mapped;
}

/* In another user namespace, an overlay may act for the thread with capabilities that its status does not show. */
static bool has_namespace_over(uint32_t thread, uint32_t owner)
{
    return !shares_user_namespace(thread) && maps_user(thread, owner);
}

/* ---- open files ---- */

/* This does not touch the file, which may belong to a file system that hangs. */
static bool has_inode_number(uint32_t thread, const char *descriptor, uint64_t number)
{
    char name[sizeof "fdinfo/2147483647"], line[128];
    uint64_t found = 0;

    snprintf(name, sizeof name, "fdinfo/%.10s", descriptor);
    FILE *f = open_of_thread(thread, name);
    if (f == NULL)
        return false;
    while (found == 0 && fgets(line, sizeof line, f) != NULL)
        found = value_of(line, "ino:", 10);
    fclose(f);
    return found == number;
}

static int open_if_same(DIR *descriptors, const char *descriptor, uint32_t connection, uint64_t number)
{
    int fd = openat(dirfd(descriptors), descriptor, O_PATH | O_CLOEXEC);
    struct statx s;

    if (fd == -1)
        return -1;
    int rc = statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &s);
    if (rc == 0 && s.stx_dev_major == 0 && s.stx_dev_minor == connection && s.stx_ino == number)
        return fd;
    close(fd);
    return -1;
}

int caller_open_file(uint32_t thread, uint32_t connection, uint64_t inode_number)
{
    char path[PROC_PATH_MAX];
    int fd = -1;

    snprintf(path, sizeof path, "/proc/%" PRIu32 "/fd", thread);
    DIR *descriptors = opendir(path);
    if (descriptors == NULL)
        return -1;
    for (const struct dirent *e = readdir(descriptors); e != NULL && fd == -1; e = readdir(descriptors))
        if (e->d_name[0] != '.' && has_inode_number(thread, e->d_name, inode_number))
            fd = open_if_same(descriptors, e->d_name, connection, inode_number);
    closedir(descriptors);
    return fd;
}

/* ---- mappings ---- */

/* A line has the addresses, the permissions, the offset, the device and the inode number.  A mount has the major number 0. */
static bool add_mapping(const char *line, struct mount_mappings *out)
{
    char number[24];

    if (sscanf(line, "%*s %*cw%*cs %*s 00:%*s %23s", number) != 1)
        return true;
    if (!ARRAY_RESERVE(out->inode_numbers, out->cap, out->count + 1))
        return false;
    out->inode_numbers[out->count++] = strtoull(number, NULL, 10);
    return true;
}

enum maps_outcome { MAPS_READ, MAPS_EXITED, MAPS_UNKNOWN };

static bool has_ended(uint32_t thread)
{
    return getsid((pid_t)thread) == -1 && errno == ESRCH;
}

static enum maps_outcome read_maps(uint32_t thread, struct mount_mappings *out)
{
    FILE *f = open_of_thread(thread, "maps");
    enum maps_outcome outcome = MAPS_EXITED;
    char *line = NULL;
    size_t cap = 0;

    if (f == NULL)
        return has_ended(thread) ? MAPS_EXITED : MAPS_UNKNOWN;
    while (outcome != MAPS_UNKNOWN && getline(&line, &cap, f) > 0)
        outcome = add_mapping(line, out) ? MAPS_READ : MAPS_UNKNOWN;
    if (feof(f) == 0)
        outcome = MAPS_UNKNOWN;
    free(line);
    fclose(f);
    return outcome;
}

/* A process keeps its mappings until its last thread exits, which makes the kernel write their pages. */
static bool list_mappings(uint32_t thread, struct mount_mappings *out)
{
    enum maps_outcome outcome = read_maps(thread, out);
    char path[PROC_PATH_MAX];

    if (outcome != MAPS_EXITED)
        return outcome == MAPS_READ;
    snprintf(path, sizeof path, "/proc/%" PRIu32 "/task", thread);
    DIR *threads = opendir(path);
    if (threads == NULL)
        return has_ended(thread);
    for (const struct dirent *e = readdir(threads); e != NULL && outcome == MAPS_EXITED; e = readdir(threads))
        if (e->d_name[0] != '.')
            outcome = read_maps((uint32_t)strtoul(e->d_name, NULL, 10), out);
    closedir(threads);
    return outcome != MAPS_UNKNOWN;
}

const struct mount_callers fuse_callers = {
    .session_of = session_of,
    .process_of = process_of,
    .may_descend_from = may_descend_from,
    .list_mappings = list_mappings,
    .read_credentials = read_credentials,
    .list_groups = list_groups,
    .has_namespace_over = has_namespace_over,
    .nfs_server_of = caller_nfs_server,
};
