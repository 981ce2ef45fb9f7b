/* Finds the file whose owner denies an access, and suggests the chown that cures it. */
#include "net/health/file_error.h"

#include <errno.h>
#include <limits.h>
#include <pwd.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/health/advice.h"
#include "net/marker_files.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "net/text/reporter.h"

#define PASSWD_ENTRY_BYTES 4096u

/* Users in containers often have only a number. */
static struct phrase user_name(uid_t uid)
{
    char buffer[PASSWD_ENTRY_BYTES];
    struct passwd entry, *found = NULL;
    struct phrase name;

    if (getpwuid_r(uid, &entry, buffer, sizeof buffer, &found) == 0 && found != NULL)
        snprintf(name.text, sizeof name.text, "%s", found->pw_name);
    else
        snprintf(name.text, sizeof name.text, "%u", (unsigned)uid);
    return name;
}

/* Shortens the path to its longest prefix that can be examined. */
static bool find_obstacle(char *path, struct stat *st)
{
    while (disk_stat(path, st) != 0) {
        char *slash = strrchr(path, '/');

        if (slash == NULL || slash == path)
            return false;
        *slash = '\0';
    }
    return true;
}

struct contents {
    bool has_dfs_file, has_any_file;
};

static int note_name(const char *name, void *arg)
{
    static const char *const markers[] = {MARKER_FILE_NAMES};
    struct contents *c = arg;

    for (size_t i = 0; i < ARRAY_LEN(markers); i++)
        c->has_dfs_file |= strcmp(name, markers[i]) == 0;
    c->has_any_file |= strcmp(name, "lost+found") != 0;
    return 0;
}

/* False if it cannot be listed, as is usual for a directory that dfs has created for another user. */
static bool has_only_foreign_files(const char *dir)
{
    struct contents c = {0};

    (void)disk_list(dir, note_name, &c);
    return c.has_any_file && !c.has_dfs_file;
}

/* A recursive chown must not be suggested for a directory that others use too, such as /, /tmp or /var/lib. */
static bool may_change_owner(const char *dir)
{
    struct stat st, root;

    if (disk_stat(dir, &st) != 0 || disk_stat("/", &root) != 0)
        return false;
    bool is_root = st.st_dev == root.st_dev && st.st_ino == root.st_ino;

    return !is_root && (st.st_mode & S_ISVTX) == 0 && !has_only_foreign_files(dir);
}

/* The slash makes chown follow `dir` if it is a symbolic link, but no link below it. */
static struct advice_command chown_command(uid_t uid, const char *dir)
{
    char contents[PATH_MAX + 1];

    snprintf(contents, sizeof contents, "%s/", dir);
    return advice_command("chown -R %s %s", user_name(uid).text, contents);
}

/* Appends all or nothing, because a truncated command would name another directory. */
static void append_remedy(struct file_error *e, const char *dir)
{
    size_t length = strlen(e->text);
    size_t room = sizeof e->text - length;
    int n = snprintf(e->text + length, room, "; run dfs as the owner, or change the owner as root: %s",
                     chown_command(geteuid(), dir).text);

    if ((size_t)n >= room)
        e->text[length] = '\0';
}

struct file_error phrase_file_error(const char *dir, const char *path, int rc)
{
    char obstacle[PATH_MAX];
    struct file_error e;
    struct stat st;

    snprintf(e.text, sizeof e.text, "%s", dfs_err_text(rc));
    snprintf(obstacle, sizeof obstacle, "%s", path);
    if (find_obstacle(obstacle, &st) && strcmp(obstacle, path) != 0 && !S_ISDIR(st.st_mode))
        return phrase_file_errno(dir, path, ENOTDIR);
    bool may_be_wrong_owner = rc == DFS_EACCES && geteuid() != 0;

    if (!may_be_wrong_owner || !find_obstacle(obstacle, &st) || st.st_uid == geteuid())
        return e;
    snprintf(e.text, sizeof e.text, "permission denied, because '%.200s' belongs to %s, and dfs runs as %s", obstacle,
             user_name(st.st_uid).text, user_name(geteuid()).text);
    if (may_change_owner(dir))
        append_remedy(&e, dir);
    return e;
}

struct file_error phrase_file_errno(const char *dir, const char *path, int error)
{
    struct file_error e;

    if (error == EACCES)
        return phrase_file_error(dir, path, DFS_EACCES);
    snprintf(e.text, sizeof e.text, "%s", strerror(error));
    return e;
}

bool file_error_is_damage(int rc)
{
    return rc == DFS_ECORRUPT || rc == DFS_ESHORT || rc == DFS_ETOOBIG || rc == DFS_EINVAL || rc == DFS_EIO;
}

void warn_of_root_in(const char *dir)
{
    struct stat st;

    if (geteuid() != 0 || disk_stat(dir, &st) != 0 || st.st_uid == 0 || !may_change_owner(dir))
        return;
    log_warning("dfs runs as root, but '%s' belongs to %s; before that user runs dfs there again, restore the owner: %s", dir,
                user_name(st.st_uid).text, chown_command(st.st_uid, dir).text);
}
