/* Searches SeaweedFS's directories for a configuration file, in the order of its library viper, and reads one. */
#include "conf/settings_file.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "conf/parsers/settings_formats.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/text_file.h"

static const struct format {
    const char *suffix;
    settings_parser *parse;
} formats[] = {
    {"json", settings_parse_json}, {"toml", toml_parse}, {"yaml", settings_parse_yaml}, {"yml", settings_parse_yaml},
    {"properties", NULL}, {"props", NULL}, {"prop", NULL}, {"hcl", NULL}, {"tfvars", NULL},
    {"dotenv", settings_parse_dotenv}, {"env", settings_parse_dotenv}, {"ini", NULL},
};

static const char *first_directory = "";

void settings_file_set_directory(const char *config_dir)
{
    first_directory = config_dir != NULL ? config_dir : "";
}

/* ---- searching ---- */

static bool is_found(const char *directory, const char *path, const struct format *format, bool for_server)
{
    struct stat st;

    if (stat(path, &st) == 0)
        return !S_ISDIR(st.st_mode) && (for_server || access(path, R_OK) == 0);
    if (!for_server)
        return false;
    if (lstat(path, &st) == 0)
        return true;
    /* An inaccessible directory is reported once, under the usual name.  The working directory may belong to anyone. */
    return errno == EACCES && format->parse == toml_parse && strcmp(directory, ".") != 0 && lstat(directory, &st) == 0;
}

static bool is_listed(const struct settings_files *files, const char *path)
{
    struct stat a, b;

    for (size_t i = 0; i < files->count; i++)
        if (strcmp(files->list[i].path, path) == 0 ||
            (stat(path, &a) == 0 && stat(files->list[i].path, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino))
            return true;
    return false;
}

static void search(const char *directory, const char *name, bool dfs_only, bool for_server, struct settings_files *out)
{
    for (size_t i = 0; i < ARRAY_LEN(formats) && out->count < SETTINGS_FILES_MAX; i++) {
        struct settings_file *f = &out->list[out->count];
        int n = snprintf(f->path, sizeof f->path, "%s/%s.%s", directory, name, formats[i].suffix);

        f->supported = formats[i].parse != NULL;
        f->dfs_only = dfs_only;
        if (n < (int)sizeof f->path && is_found(directory, f->path, &formats[i], for_server) && !is_listed(out, f->path))
            out->count++;
    }
}

void settings_file_find(const char *name, const char *ini_path, bool for_server, struct settings_files *out)
{
    const char *slash = ini_path != NULL ? strrchr(ini_path, '/') : NULL, *home = getenv("HOME");
    bool in_home = strcmp(first_directory, "~") == 0 || strncmp(first_directory, "~/", 2) == 0;
    char ini_directory[PATH_MAX] = "", directory[PATH_MAX];
    const struct {
        const char *base, *rest;
        bool dfs_only;
    } places[] = {
        {in_home ? home : first_directory, in_home ? first_directory + 1 : "", false},
        {".", "", false},
        {home, "/.seaweedfs", false},
        {"/usr/local/etc/seaweedfs", "", false},
        {"/etc/seaweedfs", "", false},
        {ini_directory, "", true},
        {"/etc/dfs", "", true},
    };

    if (slash != NULL)
        snprintf(ini_directory, sizeof ini_directory, "%.*s", (int)(slash - ini_path), ini_path);
    out->count = 0;
    for (size_t i = 0; i < ARRAY_LEN(places); i++)
        if (places[i].base != NULL && places[i].base[0] != '\0' &&
            snprintf(directory, sizeof directory, "%s%s", places[i].base, places[i].rest) < (int)sizeof directory)
            search(directory, name, places[i].dfs_only, for_server, out);
}

bool settings_file_has_other_format(const char *directory, const char *name, char out[PATH_MAX])
{
    for (size_t i = 0; i < ARRAY_LEN(formats); i++)
        if (formats[i].parse != NULL && formats[i].parse != toml_parse &&
            snprintf(out, PATH_MAX, "%s/%s.%s", directory, name, formats[i].suffix) < PATH_MAX && access(out, F_OK) == 0)
            return true;
    return false;
}

/* ---- reading ---- */

const char *settings_file_place(const char *path, unsigned line, char out[PATH_MAX])
{
    if (line != 0)
        snprintf(out, PATH_MAX, "%s:%u", path, line);
    else
        snprintf(out, PATH_MAX, "%s", path);
    return out;
}

/* A file that was named on the command line may have any name, and is TOML by default. */
static settings_parser *parser_of(const char *path)
{
    const char *dot = strrchr(path, '.');

    for (size_t i = 0; dot != NULL && i < ARRAY_LEN(formats); i++)
        if (formats[i].parse != NULL && strcasecmp(dot + 1, formats[i].suffix) == 0)
            return formats[i].parse;
    return toml_parse;
}

int settings_file_read(const char *path, toml_entry_cb *on_entry, void *arg, char error[SETTINGS_ERROR_MAX])
{
    settings_parser *parse = parser_of(path);
    struct text_file file;
    char place[PATH_MAX];
    unsigned line = 0;
    int rc = text_file_read(path, TEXT_ANY_FILE, SETTINGS_FILE_BYTES_MAX, &file);
    bool is_read = rc == 0 || (rc == DFS_EPROTO && parse == settings_parse_yaml); /* YAML may be UTF-16, also for SeaweedFS */
    const char *wrong = is_read ? parse(text_file_bytes(&file), &line, on_entry, arg) : NULL;

    text_file_release(&file);
    if (!is_read)
        snprintf(error, SETTINGS_ERROR_MAX, "%s", file.error);
    else if (wrong != NULL && wrong != error) /* on_entry() may have written the whole message there */
        snprintf(error, SETTINGS_ERROR_MAX, "%.512s: %s", settings_file_place(path, line, place), wrong);
    return is_read && wrong == NULL ? 0 : -1;
}

struct variable_name settings_variable_name(const char *prefix, const char *name)
{
    struct variable_name out;

    snprintf(out.text, sizeof out.text, "%s%s", prefix, name);
    for (char *p = out.text; *p != '\0'; p++)
        *p = (char)(*p == '.' ? '_' : toupper((unsigned char)*p));
    return out;
}
