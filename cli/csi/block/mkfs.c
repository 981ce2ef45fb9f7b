/* Runs mkfs on a file without a name, so that a kill leaves nothing behind. */
#include "cli/csi/block/mkfs.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/eintr.h"

#define WORDS_MAX       24u
#define OUTPUT_MAX      512u
/* The largest file of ext4.  The node grows the file system to the size of its disk. */
#define IMAGE_BYTES_MAX (VDISK_SIZE_MAX - VDISK_BLOCK_BYTES)
#define IMAGE_FD        3
#define IMAGE_PATH      "/proc/self/fd/3"
#define SYSTEM_PATH     "/sbin/" /* which the PATH of a user may lack */

/* A newer mkfs has newer defaults, so every feature is named. */
static const char ext4_features[] = "-Onone,has_journal,ext_attr,resize_inode,dir_index,filetype,extent,64bit,flex_bg,sparse_super,"
                                    "large_file,huge_file,dir_nlink,extra_isize,metadata_csum";
static const char xfs_features[] = "crc=1,finobt=1,reflink=1,rmapbt=0,bigtime=1,inobtcount=1";

const struct disk_format disk_formats[] = {
    {.type = "ext4",
     .least_bytes = 16u << 20,
     .magic_offset = 1080,
     .magic = "\x53\xef",
     .command = (const char *const[]){"mkfs.ext4", "-qF", "-b4096", "-I256", "-i16384", "-m0", ext4_features, NULL}},
    {.type = "xfs",
     .least_bytes = 300u << 20,
     .magic = "XFSB",
     .mount_option = "nouuid", /* a clone has the UUID of its source */
     .command = (const char *const[]){"mkfs.xfs", "-q", "-s", "size=4096", "-m", xfs_features, "-i", "sparse=1,nrext64=0", NULL},
     .newer_options = (const char *const[]){"-m", "metadir=0", "-i", "exchange=0", "-n", "parent=0", NULL}},
    {.type = NULL},
};

/* XFS writes its whole log, which is up to 2 GiB. */
static pthread_mutex_t scratch_mutex = PTHREAD_MUTEX_INITIALIZER;

const struct disk_format *disk_format_named(const char *type)
{
    for (const struct disk_format *f = disk_formats; f->type != NULL; f++)
        if (strcmp(f->type, type) == 0)
            return f;
    return NULL;
}

/* The last match counts, because the magic of ext4 has only two bytes. */
const struct disk_format *disk_format_of(const char block[VDISK_BLOCK_BYTES])
{
    const struct disk_format *found = NULL;

    for (const struct disk_format *f = disk_formats; f->type != NULL; f++)
        if (memcmp(block + f->magic_offset, f->magic, strlen(f->magic)) == 0)
            found = f;
    return found;
}

/* Returns 0 or an errno. */
static int start_mkfs(const struct disk_format *format, const char *const *more, int image_fd, int output_fd, pid_t *out)
{
    char *argv[WORDS_MAX] = {0}, fallback[PATH_MAX];
    posix_spawn_file_actions_t files;
    size_t count = 0;

    for (; format->command[count] != NULL; count++)
        argv[count] = (char *)format->command[count];
    while (more != NULL && *more != NULL)
        argv[count++] = (char *)*more++;
    CHECK(count + 1 < WORDS_MAX);
    argv[count] = (char *)IMAGE_PATH;
    snprintf(fallback, sizeof fallback, SYSTEM_PATH "%s", format->command[0]);
    int error = posix_spawn_file_actions_init(&files);

    if (error != 0)
        return error;
    if ((error = posix_spawn_file_actions_adddup2(&files, output_fd, STDOUT_FILENO)) == 0 &&
        (error = posix_spawn_file_actions_adddup2(&files, output_fd, STDERR_FILENO)) == 0 &&
        (error = posix_spawn_file_actions_adddup2(&files, image_fd, IMAGE_FD)) == 0 &&
        (error = posix_spawnp(out, format->command[0], &files, NULL, argv, environ)) == ENOENT)
        error = posix_spawn(out, fallback, &files, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&files);
    return error;
}

/* Reads to the end, and keeps the first line. */
static void read_output(int fd, char line[OUTPUT_MAX])
{
    char rest[OUTPUT_MAX];
    size_t used = 0;
    ssize_t n;

    while (used < OUTPUT_MAX - 1 && (n = RETRY_EINTR(read(fd, line + used, OUTPUT_MAX - 1 - used))) > 0)
        used += (size_t)n;
    while (RETRY_EINTR(read(fd, rest, sizeof rest)) > 0)
        continue;
    line[used] = '\0';
    line[strcspn(line, "\n")] = '\0';
}

/* A program that does not know the newer options does not turn their features on either. */
static int run_mkfs(struct journal_admin *a, const struct disk_format *format, const char *const *more, int image_fd)
{
    char line[OUTPUT_MAX];
    int ends[2], status;
    pid_t child;

    if (pipe2(ends, O_CLOEXEC) != 0)
        return journal_admin_fail(a, DFS_EUNAVAILABLE, "cannot run %s: %s", format->command[0], strerror(errno));
    int error = start_mkfs(format, more, image_fd, ends[1], &child);

    close(ends[1]);
    read_output(ends[0], line);
    close(ends[0]);
    if (error != 0)
        return journal_admin_fail(a, DFS_EUNSUPPORTED, "the controller cannot run %s: %s", format->command[0], strerror(error));
    if (RETRY_EINTR(waitpid(child, &status, 0)) != -1 && status == 0)
        return 0;
    if (more != NULL && strstr(line, "unknown option") != NULL)
        return run_mkfs(a, format, NULL, image_fd);
    return journal_admin_fail(a, DFS_EUNSUPPORTED, "%s has failed in the controller's TMPDIR: %s", format->command[0], line);
}

static int format_and_import(struct disk_copy *c, const struct disk_format *format, const char *name)
{
    const char *dir = getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp";
    char path[sizeof "/proc/self/fd/2147483647"];
    int rc, fd = open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    if (fd == -1 || ftruncate(fd, (off_t)min_u64(c->size_bytes, IMAGE_BYTES_MAX)) != 0)
        rc = journal_admin_fail(c->admin, DFS_EUNSUPPORTED, "cannot create a sparse file in the controller's TMPDIR '%s': %s", dir,
                                strerror(errno));
    else if ((rc = run_mkfs(c->admin, format, format->newer_options, fd)) == 0)
        rc = disk_import(c, path, name);
    if (fd != -1)
        close(fd);
    return rc;
}

int disk_create_formatted(struct disk_copy *c, const struct disk_format *format, const char *name)
{
    pthread_mutex_lock(&scratch_mutex);
    int rc = format_and_import(c, format, name);

    pthread_mutex_unlock(&scratch_mutex);
    return rc;
}

static int copy_block(void *arg, uint64_t, struct bytes data)
{
    memcpy(arg, data.p, data.n);
    return 0;
}

int disk_has_format(struct journal_admin *a, uint64_t id, const struct disk_format *format, bool *out)
{
    char block[VDISK_BLOCK_BYTES] = "";
    struct root_read r = {.id = id, .wants_manifest = true};
    struct open_disk d = {.admin = a, .take = copy_block, .arg = block};
    int rc = journal_admin_read(a, &r);

    if (rc == 0 && (rc = open_disk_read_only(&d, r.manifest)) == 0 && (rc = open_disk_read(&d, 0, sizeof block)) == 0)
        rc = open_disk_drain(&d);
    rc = open_disk_close(&d, rc);
    root_read_release(&r);
    *out = disk_format_of(block) == format;
    return rc;
}
