/* As in SeaweedFS, only the first security file of the search is used.  A later one that would protect more is a warning. */
#include "conf/security/security_files.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "conf/ini.h"
#include "conf/seaweedfs_options.h"
#include "needle/check.h"

/* The name of a protection that `a` enables and `b` does not, or NULL. */
static const char *protects_more(const struct security_options *a, const struct security_options *b)
{
    const struct setting *const pairs[][2] = {
#define PAIR(field) {&a->field, &b->field}
        PAIR(write.key), PAIR(read.key), PAIR(cluster_key), PAIR(cluster_key_file), PAIR(white_list), PAIR(grpc_master.cert),
        PAIR(grpc_volume.cert), PAIR(https_master.cert), PAIR(https_volume.cert), PAIR(https_master.ca), PAIR(https_volume.ca),
#undef PAIR
    };

    for (size_t i = 0; i < ARRAY_LEN(pairs); i++)
        if (pairs[i][0]->text[0] != '\0' && pairs[i][1]->text[0] == '\0')
            return pairs[i][0]->name;
    return NULL;
}

/* Reads a file that is not in use, unless it is a pipe, which would block. */
static bool peek(const struct settings_file *f, struct security_settings *scratch)
{
    security_settings_init(scratch);
    scratch->strict = false;
    return f->supported && ini_can_be_read_again(f->path) && security_settings_from_file(scratch, f->path) == 0;
}

static bool is_toml(const struct settings_file *f)
{
    return strcmp(strrchr(f->path, '.'), ".toml") == 0;
}

/* A file that protects nothing, such as SeaweedFS's unedited template, does not hide a protecting one that was written for dfs:
 * in a directory that only dfs searches, or as TOML, the one format that earlier releases read. */
static const char *choose(const struct settings_files *found, const struct security_options *defaults,
                          struct security_settings *scratch)
{
    const struct settings_file *first = found->list, *end = found->list + found->count;

    while (first < end && !first->supported)
        first++;
    if (first == end)
        return NULL;
    if (first + 1 == end || !peek(first, scratch) || protects_more(&scratch->options, defaults) != NULL)
        return first->path;
    for (const struct settings_file *f = first + 1; f < end; f++)
        if (((f->dfs_only && !first->dfs_only) || (is_toml(f) && !is_toml(first))) && peek(f, scratch) &&
            protects_more(&scratch->options, defaults) != NULL)
            return f->path;
    return first->path;
}

static int check_unused(const struct security_files *files, struct security_settings *s, struct security_settings *scratch)
{
    int rc = 0;

    for (const struct settings_file *f = files->found.list; f < files->found.list + files->found.count && rc == 0; f++) {
        const char *lost = f->path != files->used && peek(f, scratch) ? protects_more(&scratch->options, &s->options) : NULL;

        if (!f->supported)
            rc = security_settings_warn(s, "'%s' has no effect: dfs cannot read this format; convert it to TOML", f->path);
        else if (lost != NULL)
            rc = security_settings_warn(
                s, "'%s' sets %s, but '%s' takes precedence: remove one of the files, or choose one with -security", f->path, lost,
                files->used);
    }
    return rc;
}

static int check_mode(struct security_settings *s, const char *path)
{
    struct stat st;

    if (s->secret_where == NULL || stat(path, &st) != 0 || (st.st_mode & (S_IROTH | S_IWOTH)) == 0)
        return 0;
    return security_settings_warn(s,
                                  "%s: all users have access to this file, which holds a signing key (mode %04o): chmod o-rw %s, "
                                  "or mount it with such a mode",
                                  s->secret_where, st.st_mode & ACCESSPERMS, path);
}

/* dfs.ini is not shared with SeaweedFS, so an unknown name or a wrong value in it is always an error. */
static int read_ini(struct security_settings *s, const char *path)
{
    bool strict = s->strict;

    security_settings_begin(s, path);
    s->strict = true;
    int rc = ini_read_security(s, path);
    s->strict = strict;
    return rc;
}

int security_files_read(const struct config *c, bool for_server, struct security_files *files, struct security_settings *s,
                        struct security_settings *scratch)
{
    const char *ini = ini_find(c->common.conf_file);

    security_settings_init(s);
    s->strict = c->common.strict_security;
    files->found.count = 0;
    files->used = c->common.security_file;
    if (files->used[0] == '\0') {
        settings_file_find("security", ini, for_server, &files->found);
        files->used = choose(&files->found, &s->options, scratch);
    }
    if (files->used != NULL &&
        (security_settings_from_file(s, files->used) != 0 || (for_server && check_mode(s, files->used) != 0)))
        return -1;
    if (for_server && master_file_read_security(c, s) != 0)
        return -1;
    if (ini != NULL && (for_server || access(ini, R_OK) == 0) &&
        (read_ini(s, ini) != 0 || (for_server && check_mode(s, ini) != 0)))
        return -1;
    return security_settings_from_environment(s) != 0 ? -1 : check_unused(files, s, scratch);
}
