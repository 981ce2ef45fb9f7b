/* Writes, reads and removes the files of a mount.  Nothing is flushed, because no mount survives a restart of the host. */
#include "cli/csi/mount_state.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "net/sys/log.h"

#define HASH_BYTES    16u
#define KEY_BYTES_MAX (64u << 10) /* no request is longer */
#define TAIL_BYTES    8192
#define LOG_BYTES_MAX (256 << 10)

int mount_state_prepare(const char *parent)
{
    char inside[PATH_MAX / 2];

    if (parent[0] != '/')
        return EINVAL;
    if (snprintf(inside, sizeof inside, "%s/", parent) >= (int)sizeof inside)
        return ENAMETOOLONG;
    if (mkdir(parent, 0700) != 0 && errno != EEXIST)
        return errno;
    return access(inside, W_OK) == 0 ? 0 : errno;
}

static void path_of(const struct mount_state *s, const char *name, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/%s", s->dir, name);
}

void mount_state_init(struct mount_state *s, const char *parent, const char *mount_point)
{
    unsigned char hash[crypto_hash_sha256_BYTES];
    char name[2 * HASH_BYTES + 1];

    crypto_hash_sha256(hash, (const unsigned char *)mount_point, strlen(mount_point));
    sodium_bin2hex(name, sizeof name, hash, HASH_BYTES);
    mount_state_init_named(s, parent, name);
}

void mount_state_init_named(struct mount_state *s, const char *parent, const char *name)
{
    snprintf(s->dir, sizeof s->dir, "%s/%s", parent, name);
    path_of(s, "key", s->key);
    path_of(s, "log", s->log);
}

static int write_file(const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    if (fd == -1)
        return errno;
    int error = dprintf(fd, "%s", text) < 0 ? errno : 0;
    close(fd);
    return error;
}

int mount_state_write(const struct mount_state *s, const char *name, const char *text)
{
    char temporary[PATH_MAX], path[PATH_MAX];

    if (mkdir(s->dir, 0700) != 0 && errno != EEXIST)
        return errno;
    snprintf(temporary, sizeof temporary, "%s/%s.new", s->dir, name);
    path_of(s, name, path);
    int error = write_file(temporary, text);
    if (error != 0)
        return error;
    return rename(temporary, path) == 0 ? 0 : errno;
}

bool mount_state_read(const struct mount_state *s, const char *name, char *out, size_t cap)
{
    char path[PATH_MAX];

    path_of(s, name, path);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd == -1)
        return false;
    ssize_t n = read(fd, out, cap);
    close(fd);
    if (n == -1 || (size_t)n == cap)
        return false;
    out[n] = '\0';
    return true;
}

int mount_state_set_key(const struct mount_state *s, const char *text)
{
    return mount_state_write(s, basename(s->key), text);
}

bool mount_state_has_key(const struct mount_state *s, const char *text)
{
    char present[KEY_BYTES_MAX];
    bool is_equal = mount_state_read(s, basename(s->key), present, sizeof present) && strcmp(present, text) == 0;

    sodium_memzero(present, sizeof present);
    return is_equal;
}

int mount_state_create_log(const struct mount_state *s, int *fd)
{
    *fd = open(s->log, O_WRONLY | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, 0600);
    if (*fd == -1)
        return errno;
    if (flock(*fd, LOCK_EX | LOCK_NB) == 0)
        return 0;
    int error = errno;
    close(*fd);
    return error;
}

bool mount_state_has_process(const struct mount_state *s)
{
    int fd = open(s->log, O_RDONLY | O_CLOEXEC);

    if (fd == -1)
        return errno != ENOENT;
    bool is_locked = flock(fd, LOCK_SH | LOCK_NB) != 0;
    close(fd);
    return is_locked;
}

int mount_state_mark(const struct mount_state *s, const char *mark)
{
    char path[PATH_MAX];

    path_of(s, mark, path);
    return write_file(path, "");
}

void mount_state_unmark(const struct mount_state *s, const char *mark)
{
    char path[PATH_MAX];

    path_of(s, mark, path);
    (void)unlink(path);
}

bool mount_state_has_mark(const struct mount_state *s, const char *mark)
{
    char path[PATH_MAX];

    path_of(s, mark, path);
    return access(path, F_OK) == 0;
}

unsigned mount_state_count_marks(const struct mount_state *s, const char *prefix)
{
    DIR *dir = opendir(s->dir);
    unsigned count = 0;

    if (dir == NULL)
        return errno == ENOENT ? 0 : UINT_MAX;
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir))
        count += strncmp(entry->d_name, prefix, strlen(prefix)) == 0;
    closedir(dir);
    return count;
}

static void copy_log(const struct mount_state *s, char last_line[MOUNT_STATE_LINE_MAX])
{
    FILE *file = fopen(s->log, "re");
    char line[TAIL_BYTES];

    last_line[0] = '\0';
    if (file == NULL)
        return;
    (void)fseek(file, -TAIL_BYTES, SEEK_END); /* a shorter file is read from its start */
    while (fgets(line, sizeof line, file) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        log_info("mount %.8s: %s", basename(s->dir), line);
        snprintf(last_line, MOUNT_STATE_LINE_MAX, "%.*s", (int)MOUNT_STATE_LINE_MAX - 1, line);
    }
    fclose(file);
}

/* The process appends, so it continues at the new end.  The log of one that has ended stays, because it says why. */
void mount_state_trim_log(const struct mount_state *s)
{
    char unused[MOUNT_STATE_LINE_MAX];
    struct stat st;

    if (stat(s->log, &st) != 0 || st.st_size <= LOG_BYTES_MAX || !mount_state_has_process(s))
        return;
    copy_log(s, unused);
    if (truncate(s->log, 0) != 0)
        log_warning("cannot truncate '%s': %s", s->log, strerror(errno));
}

void mount_state_remove_log(const struct mount_state *s, char last_line[MOUNT_STATE_LINE_MAX])
{
    copy_log(s, last_line);
    (void)unlink(s->log);
}

int mount_state_remove(const struct mount_state *s, char last_line[MOUNT_STATE_LINE_MAX])
{
    mount_state_remove_log(s, last_line);
    DIR *dir = opendir(s->dir);
    if (dir == NULL)
        return errno == ENOENT ? 0 : errno;
    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir))
        if (entry->d_name[0] != '.')
            (void)unlinkat(dirfd(dir), entry->d_name, 0);
    closedir(dir);
    return rmdir(s->dir) == 0 ? 0 : errno;
}
